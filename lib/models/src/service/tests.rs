use super::*;

fn service(serving: Serving, max_latency: f64, pods: u32) -> Service {
    let mut service = Service::new(serving, max_latency, 1);
    service.set_pods(pods);
    service
}

fn traffic(rate: f64, work: f64) -> Traffic {
    Traffic {
        rate,
        work,
        ..Traffic::default()
    }
}

/// Returns the requests that arrive within `seconds`, and those that end.
fn run(service: &mut Service, seconds: u32, traffic: Traffic) -> [Tally; 2] {
    let mut sums = [Tally::default(); 2];
    for _ in 0..10 * seconds {
        let step = service.advance(service.now + 0.1, &traffic);
        sums[0].add(step.arrived, 1.0);
        sums[1].add(step.ended, 1.0);
    }
    sums
}

#[test]
fn the_late_share_is_that_of_queueing_theory() {
    let one = Serving {
        max_slots: 64,
        ..Serving::default()
    };
    let two = Serving {
        concurrency: 2,
        ..one
    };
    let balanced = Serving {
        balancing: Balancing::LeastBusy,
        ..one
    };
    let shedding = Serving {
        max_wait: 0.0,
        ..one
    };
    let half_busy = traffic(50.0, 0.01);
    let with = |distribution| Traffic {
        distribution,
        ..half_busy
    };
    let failing = Traffic {
        failing_share: 0.3,
        ..half_busy
    };
    let slow = Traffic {
        dependency: 1.0,
        ..half_busy
    };
    for (serving, limit, pods, traffic, expected) in [
        // In a half busy M/D/1 queue, half of the requests wait, and 1 - e^0.5 / 2 for longer than one takes.
        (one, 1.0, 40, traffic(20.0, 1.0), 0.5),
        (one, 0.02, 1, half_busy, 0.176),
        (one, 0.02, 1_000_000, traffic(5e7, 0.01), 0.176),
        (one, 1.02, 1, slow, 0.176),
        // The share that waits in a half busy M/D/2 queue.
        (two, 0.1, 10, traffic(100.0, 0.1), 0.323),
        (balanced, 0.01, 2, traffic(100.0, 0.01), 0.323),
        // In an M/M/1 queue, 1 / e takes longer than the mean.
        (one, 0.02, 1, with(Work::Varied), 0.368),
        // Erlang's loss formula holds for any distribution.
        (shedding, 9.0, 1, with(Work::Mixed), 0.333),
        (one, 9.0, 1, failing, 0.3),
        (one, 0.099, 100, traffic(100.0, 0.1), 1.0),
    ] {
        for tally in run(&mut service(serving, limit, pods), 1_000, traffic) {
            let (seconds, share) = (tally.all / traffic.rate, tally.late / tally.all);
            assert!((seconds - 1_000.0).abs() < 30.0, "{traffic:?}: {tally:?}");
            assert!((share - expected).abs() < 0.02, "{traffic:?}: {share}");
        }
    }
}

#[test]
fn overloaded_pods_finish_only_what_they_can_and_keep_the_rest() {
    let mut service = service(Serving::default(), 0.3, 2);
    let [_, ended] = run(&mut service, 100, traffic(1e9, 0.1));
    assert!((1_990.0..=2_000.0).contains(&ended.late), "{ended:?}");
    service.set_pods(20);
    let [_, ended] = run(&mut service, 100, traffic(0.0, 0.1));
    assert!((1_997.0..=2_003.0).contains(&ended.all), "{ended:?}");
    assert!(service.utilization(1) > 0.99 && service.utilization(2) == 0.0);
}

#[test]
fn held_requests_are_served_but_do_not_count() {
    let (mut service, none) = (service(Serving::default(), 2.0, 1), traffic(0.0, 1.0));
    service.release_held(10, 1.0);
    assert_eq!(service.advance(0.1, &none).waiting, 9.0);
    assert_eq!(run(&mut service, 20, none), [Tally::default(); 2]);
    assert_eq!(service.advance(21.0, &none), Step::default());
}

#[test]
fn streams_beyond_the_room_of_the_pods_are_refused() {
    let serving = Serving {
        streams_per_pod: 10.0,
        ..Serving::default()
    };
    let traffic = Traffic {
        streams: 25.0,
        ..traffic(0.0, 1.0)
    };
    let open = [2, 3].map(|pods| service(serving, 1.0, pods).advance(1.0, &traffic).streams);
    assert_eq!(open, [20.0, 25.0]);
}
