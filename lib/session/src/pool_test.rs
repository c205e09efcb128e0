use super::*;

const SERVICE: &str = "neap-coordinator:9700";

fn hint(address: &str, leader: &str, term: u64) -> LeaderHint {
    LeaderHint {
        is_leader: address == leader,
        leader_address: leader.into(),
        term,
        replicas: vec!["a:1".into(), "b:1".into(), "c:1".into()],
        address: address.into(),
    }
}

fn plan(pool: &mut Pool, now: Instant) -> Vec<Action> {
    pool.next_actions(now, |_| 0).0
}

fn opened(actions: &[Action]) -> Vec<(StreamId, &str)> {
    actions
        .iter()
        .filter_map(|action| match action {
            Action::Open(id, address) => Some((*id, address.as_str())),
            _ => None,
        })
        .collect()
}

/// A pool with an active stream to `a` and an idle one to `b`.
fn settled(now: Instant) -> (Pool, StreamId, StreamId) {
    let mut pool = Pool::new(SERVICE.into());
    let first = opened(&plan(&mut pool, now))[0].0;
    pool.handle_hint(first, hint("a:1", "a:1", 1));
    assert_eq!(plan(&mut pool, now), [Action::Activate(Some(first))]);
    let actions = plan(&mut pool, now + IDLE_DELAY);
    let opened = opened(&actions);
    assert_eq!(opened.len(), 1);
    assert_eq!(opened[0].1, "b:1");
    pool.handle_hint(opened[0].0, hint("b:1", "a:1", 1));
    assert_eq!(plan(&mut pool, now), []);
    (pool, first, opened[0].0)
}

#[tokio::test]
async fn the_first_stream_goes_to_the_service_and_an_idle_one_follows() {
    settled(Instant::now());
}

#[tokio::test]
async fn with_one_replica_there_is_no_idle_stream() {
    let now = Instant::now();
    let mut pool = Pool::new(SERVICE.into());
    let id = opened(&plan(&mut pool, now))[0].0;
    pool.handle_hint(
        id,
        LeaderHint {
            replicas: vec!["a:1".into()],
            ..hint("a:1", "a:1", 1)
        },
    );
    assert_eq!(plan(&mut pool, now), [Action::Activate(Some(id))]);
    assert_eq!(plan(&mut pool, now), []);
}

#[tokio::test]
async fn a_follower_reports_the_leader_and_keeps_the_idle_stream() {
    let now = Instant::now();
    let mut pool = Pool::new(SERVICE.into());
    let first = opened(&plan(&mut pool, now))[0].0;
    pool.handle_hint(first, hint("c:1", "a:1", 3));
    let actions = plan(&mut pool, now);
    let second = opened(&actions)[0];
    assert_eq!((second.1, pool.active()), ("a:1", None));
    pool.handle_hint(second.0, hint("a:1", "a:1", 3));
    assert_eq!(plan(&mut pool, now), [Action::Activate(Some(second.0))]);
}

#[tokio::test]
async fn the_idle_stream_becomes_active_when_its_replica_leads() {
    let now = Instant::now();
    let (mut pool, active, idle) = settled(now);
    // The old leader is cut off and still claims to lead.
    pool.handle_hint(idle, hint("b:1", "b:1", 2));
    assert_eq!(plan(&mut pool, now), [Action::Activate(Some(idle))]);
    pool.handle_end(active, now, 0.0);
    assert_eq!(plan(&mut pool, now), []);
    // Another idle stream is opened after its delay.
    assert_eq!(opened(&plan(&mut pool, now + IDLE_DELAY)).len(), 1);
}

#[tokio::test]
async fn a_silent_leader_is_replaced_by_a_newer_one_that_another_replica_reports() {
    let now = Instant::now();
    let (mut pool, stopped, idle) = settled(now);
    // The machine of `a` has stopped. Its stream is open, and its last hint is unchanged.
    pool.handle_hint(idle, hint("b:1", "c:1", 2));
    let actions = plan(&mut pool, now);
    let (newer, address) = opened(&actions)[0];
    assert_eq!(address, "c:1");
    assert_eq!(
        actions,
        [Action::Activate(None), Action::Open(newer, "c:1".into())]
    );
    // `a` does not become active again while no leader is known.
    pool.handle_hint(idle, hint("b:1", "", 3));
    assert_eq!(plan(&mut pool, now), []);
    // `a` is first in the order of elections, but its stream is closed.
    pool.handle_hint(newer, hint("c:1", "c:1", 2));
    assert_eq!(
        plan(&mut pool, now),
        [Action::Activate(Some(newer)), Action::Close(stopped)]
    );
    let streams: Vec<StreamId> = pool.streams.iter().map(|stream| stream.id).collect();
    assert_eq!(streams, [idle, newer]);
}

#[tokio::test]
async fn a_former_leader_that_answers_keeps_an_idle_stream() {
    let now = Instant::now();
    let (mut pool, former, idle) = settled(now);
    pool.handle_hint(idle, hint("b:1", "c:1", 2));
    let newer = opened(&plan(&mut pool, now))[0].0;
    pool.handle_hint(former, hint("a:1", "c:1", 2));
    assert_eq!(plan(&mut pool, now), []);
    pool.handle_hint(newer, hint("c:1", "c:1", 2));
    let next = [Action::Activate(Some(newer)), Action::Close(idle)];
    assert_eq!(plan(&mut pool, now), next, "`a` is likely to lead next");
}

#[tokio::test]
async fn a_newer_hint_without_another_leader_changes_nothing() {
    let now = Instant::now();
    let (mut pool, active, idle) = settled(now);
    for leader in ["", "a:1", ""] {
        let term = pool
            .streams
            .iter()
            .filter_map(|stream| stream.hint.as_ref());
        let term = term.map(|hint| hint.term).max().unwrap() + 1;
        pool.handle_hint(idle, hint("b:1", leader, term));
        assert_eq!(plan(&mut pool, now), [], "{leader:?} of term {term}");
    }
    // The leader reports the new term itself.
    pool.handle_hint(active, hint("a:1", "a:1", 3));
    assert_eq!(plan(&mut pool, now), []);
    assert_eq!(pool.active(), Some(active));
}

#[tokio::test]
async fn when_the_leader_ends_the_idle_stream_reports_the_next() {
    let now = Instant::now();
    let (mut pool, active, idle) = settled(now);
    pool.handle_end(active, now, 1.0);
    let (actions, wait) = pool.next_actions(now, |_| 0);
    assert_eq!(actions, [Action::Activate(None)]);
    // `a` is not dialled before an election can have ended, because `b` will report the result.
    assert_eq!(wait, Some(Duration::from_millis(1_600)));
    pool.handle_hint(
        idle,
        LeaderHint {
            is_leader: true,
            ..hint("b:1", "b:1", 2)
        },
    );
    assert!(plan(&mut pool, now).contains(&Action::Activate(Some(idle))));
}

#[tokio::test]
async fn an_idle_stream_is_opened_after_a_random_delay_and_one_to_the_leader_at_once() {
    let now = Instant::now();
    let (mut pool, active, idle) = settled(now);
    pool.handle_end(active, now, 1.0);
    // The leader's address is tried again after its pause. The third replica is not needed yet.
    let (actions, wait) = pool.next_actions(now, |max| max / 2);
    assert_eq!(actions, [Action::Activate(None)]);
    assert_eq!(wait, Some(Duration::from_millis(1_600)));
    // The random delay is drawn once per stream.
    let (_, wait) = pool.next_actions(now, |max| max - 1);
    assert_eq!(wait, Some(Duration::from_millis(1_600)));
    pool.handle_hint(idle, hint("b:1", "c:1", 2));
    let (actions, _) = pool.next_actions(now, |max| max - 1);
    let dialled = opened(&actions);
    assert_eq!(dialled.len(), 1);
    let (leader, address) = dialled[0];
    assert_eq!(address, "c:1");
    pool.handle_hint(leader, hint("c:1", "c:1", 2));
    assert_eq!(plan(&mut pool, now), [Action::Activate(Some(leader))]);
    // After the idle stream has ended, another one is opened with a delay.
    pool.handle_end(idle, now, 1.0);
    let (actions, wait) = pool.next_actions(now, |max| max / 2);
    assert_eq!(
        (actions, wait),
        (vec![], Some(IDLE_DELAY + IDLE_JITTER / 2))
    );
    let at = now + IDLE_DELAY + IDLE_JITTER / 2;
    assert_eq!(opened(&plan(&mut pool, at)).len(), 1);
}

#[tokio::test]
async fn a_lost_leader_that_is_elected_again_is_dialled_at_once() {
    let now = Instant::now();
    let (mut pool, active, idle) = settled(now);
    pool.handle_end(active, now, 1.0);
    plan(&mut pool, now);
    pool.handle_hint(idle, hint("b:1", "a:1", 2));
    assert_eq!(opened(&plan(&mut pool, now))[0].1, "a:1");
}

#[tokio::test]
async fn the_idle_stream_goes_to_the_replica_that_is_likely_to_lead_next() {
    let now = Instant::now();
    let mut pool = Pool::new(SERVICE.into());
    let leader = opened(&plan(&mut pool, now))[0].0;
    let leads = |replicas: [&str; 3]| LeaderHint {
        replicas: replicas.map(str::to_owned).to_vec(),
        ..hint("a:1", "a:1", 1)
    };
    pool.handle_hint(leader, leads(["a:1", "c:1", "b:1"]));
    plan(&mut pool, now);
    // The leader determines the order.
    let (actions, _) = pool.next_actions(now + IDLE_DELAY + IDLE_JITTER, |max| max - 1);
    let (idle, address) = opened(&actions)[0];
    assert_eq!(address, "c:1");
    pool.handle_hint(idle, hint("c:1", "a:1", 1));
    assert_eq!(pool.next_actions(now, |_| 0), (vec![], None));

    // The order has changed. The old stream is kept until the new one has answered.
    pool.handle_hint(leader, leads(["a:1", "b:1", "c:1"]));
    assert_eq!(
        pool.next_actions(now, |_| 0),
        (vec![], Some(REPLACEMENT_DELAY))
    );
    let actions = plan(&mut pool, now + REPLACEMENT_DELAY);
    let (better, address) = opened(&actions)[0];
    assert_eq!((actions.len(), address), (1, "b:1"));
    assert_eq!(
        pool.next_actions(now + REPLACEMENT_DELAY, |_| 0),
        (vec![], None)
    );
    pool.handle_hint(better, hint("b:1", "a:1", 1));
    assert_eq!(
        plan(&mut pool, now + REPLACEMENT_DELAY),
        [Action::Close(idle)]
    );

    // If the replica cannot be reached, the old stream remains.
    pool.handle_hint(leader, leads(["a:1", "c:1", "b:1"]));
    plan(&mut pool, now);
    let (failed, _) = opened(&plan(&mut pool, now + REPLACEMENT_DELAY))[0];
    pool.handle_end(failed, now + REPLACEMENT_DELAY, 1.0);
    assert_eq!(
        pool.next_actions(now + REPLACEMENT_DELAY, |_| 0),
        (vec![], Some(REPLACEMENT_DELAY))
    );
    assert_eq!(pool.streams.len(), 2);
}

#[tokio::test]
async fn a_failed_address_is_tried_again_after_its_pause() {
    let now = Instant::now();
    let mut pool = Pool::new(SERVICE.into());
    let mut at = now;
    for _ in 0..5 {
        let actions = plan(&mut pool, at);
        let (id, address) = opened(&actions)[0];
        assert_eq!(address, SERVICE);
        pool.handle_end(id, at, 1.0);
        let (actions, wait) = pool.next_actions(at, |_| 0);
        assert_eq!(actions, []);
        at += wait.unwrap();
    }
    assert!(at - now > Duration::from_secs(3));
}

#[tokio::test]
async fn an_answer_resets_the_failures_of_an_address() {
    let now = Instant::now();
    let (mut pool, active, _) = settled(now);
    pool.handle_end(active, now, 1.0);
    assert_eq!(pool.failures.len(), 1);
    let later = now + Duration::from_secs(2);
    let actions = plan(&mut pool, later);
    let (id, address) = opened(&actions)[0];
    assert_eq!(address, "a:1");
    pool.handle_hint(id, hint("a:1", "a:1", 4));
    assert!(pool.failures.is_empty());
}

#[tokio::test]
async fn a_second_stream_to_the_same_replica_is_closed() {
    let now = Instant::now();
    let mut pool = Pool::new(SERVICE.into());
    let first = opened(&plan(&mut pool, now))[0].0;
    pool.handle_hint(first, hint("c:1", "", 1));
    plan(&mut pool, now);
    let actions = plan(&mut pool, now + IDLE_DELAY);
    let second = opened(&actions)[0];
    assert_eq!(second.1, "a:1");
    // The other address belongs to the same replica.
    pool.handle_hint(second.0, hint("c:1", "", 1));
    let actions = plan(&mut pool, now);
    assert_eq!(
        actions
            .iter()
            .filter(|action| matches!(action, Action::Close(_)))
            .count(),
        1
    );
    assert!(pool.streams.len() <= 2);
}

#[tokio::test]
async fn the_number_of_remembered_failures_is_limited() {
    let now = Instant::now();
    let mut pool = Pool::new(SERVICE.into());
    let first = opened(&plan(&mut pool, now))[0].0;
    for round in 0..1_000u64 {
        let leader = format!("leader-{round}:1");
        pool.handle_hint(
            first,
            LeaderHint {
                replicas: vec![],
                ..hint("a:1", &leader, round)
            },
        );
        for (id, _) in opened(&plan(&mut pool, now)) {
            pool.handle_end(id, now, 1.0);
        }
    }
    assert!(pool.failures.len() <= MAX_FAILURES && pool.streams.len() <= 3);
}
