use super::*;
use crate::upstream::Dialer;

fn address(port: u16) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], port))
}

fn update(slots: &mut Slots, listed: &[(u16, bool)]) {
    let listed = listed.iter().map(|(port, ready)| (address(*port), *ready));
    slots.update(listed.collect(), &Transport::default(), |address| {
        Endpoint::new(address, Transport::default(), Dialer::for_tests())
    });
}

fn assign(slots: &mut Slots) -> Option<u16> {
    slots.assign().map(|endpoint| endpoint.address.port())
}

#[test]
fn the_endpoint_with_the_fewest_requests_is_chosen() {
    let mut slots = Slots {
        max_requests: 2,
        ..Default::default()
    };
    update(&mut slots, &[(1, true), (2, true)]);
    let first = slots.assign().unwrap();
    let second = slots.assign().unwrap();
    assert_ne!(first.address, second.address);
    assert!(assign(&mut slots).is_some() && assign(&mut slots).is_some());
    assert_eq!(assign(&mut slots), None);
    slots.release(&second);
    assert_eq!(assign(&mut slots), Some(second.address.port()));
    // A new pod gets the next requests.
    update(&mut slots, &[(1, true), (2, true), (3, true)]);
    assert_eq!(assign(&mut slots), Some(3));
    assert_eq!(assign(&mut slots), Some(3));
    assert_eq!(assign(&mut slots), None);
}

#[test]
fn endpoints_with_equally_many_requests_take_turns() {
    let mut slots = Slots::default();
    update(&mut slots, &[(1, true), (2, true), (3, true)]);
    let mut chosen = std::collections::HashSet::new();
    for _ in 0..3 {
        let endpoint = slots.assign().unwrap();
        slots.release(&endpoint);
        chosen.insert(endpoint.address);
    }
    assert_eq!(chosen.len(), 3);
}

#[test]
fn an_endpoint_is_probed_until_it_is_ready() {
    let mut slots = Slots::default();
    update(&mut slots, &[(1, false)]);
    assert_eq!(assign(&mut slots), None);
    assert!(slots.unproven(false).is_empty());
    let probed = slots.unproven(true);
    assert_eq!(probed.len(), 1);
    slots.confirm(&probed[0]);
    assert_eq!(assign(&mut slots), Some(1));
    // The coordinator has not noticed it yet.
    update(&mut slots, &[(1, false)]);
    assert!(slots.any_usable());
    // Then its readiness probe fails.
    update(&mut slots, &[(1, true)]);
    update(&mut slots, &[(1, false)]);
    assert_eq!(assign(&mut slots), None);
    assert!(slots.unproven(true).is_empty());
    update(&mut slots, &[(1, true)]);
    assert_eq!(assign(&mut slots), Some(1));
}

#[test]
fn an_endpoint_that_refuses_connections_is_suspended_until_a_probe_succeeds() {
    let mut slots = Slots::default();
    update(&mut slots, &[(1, true)]);
    let endpoint = slots.assign().unwrap();
    slots.suspend(&endpoint);
    slots.release(&endpoint);
    update(&mut slots, &[(1, true)]);
    assert_eq!(assign(&mut slots), None);
    assert_eq!(slots.unproven(false).len(), 1);
    slots.confirm(&endpoint);
    assert_eq!(assign(&mut slots), Some(1));
}

#[test]
fn a_removed_endpoint_keeps_its_requests_until_they_end() {
    let mut slots = Slots {
        max_requests: 1,
        ..Default::default()
    };
    update(&mut slots, &[(1, true)]);
    let endpoint = slots.assign().unwrap();
    update(&mut slots, &[]);
    assert!(!slots.any_usable());
    assert_eq!(slots.endpoints().count(), 1);
    // It returns while its request is still running.
    update(&mut slots, &[(1, true)]);
    assert_eq!(assign(&mut slots), None);
    update(&mut slots, &[]);
    slots.release(&endpoint);
    assert_eq!(slots.endpoints().count(), 0);
}

#[test]
fn the_limit_of_a_new_endpoint_doubles_until_only_the_maximum_is_left() {
    let mut slots = Slots {
        initial_requests: 2,
        max_requests: 500,
        ..Default::default()
    };
    update(&mut slots, &[(1, true)]);
    let mut requests = 0;
    for limit in [2, 4, 8, 16, 32, 64, 500, 500] {
        requests += std::iter::from_fn(|| slots.assign()).count();
        assert_eq!(requests, limit);
        (0..SLOW_START_PERIOD).for_each(|_| slots.tick());
    }
}

#[test]
fn a_drain_spares_new_endpoints_and_ends_by_itself() {
    let mut slots = Slots::default();
    update(&mut slots, &[(1, true)]);
    slots.set_drained(true);
    update(&mut slots, &[(1, true), (2, true)]);
    for _ in 0..DRAIN_TICKS {
        assert_eq!(assign(&mut slots), Some(2));
        slots.tick();
    }
    assert_eq!(assign(&mut slots), Some(1));
}
