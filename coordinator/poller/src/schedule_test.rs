use neap_triggers::{PollCall, PollFuture, Reading};

use super::*;

const INTERVAL: Duration = Duration::from_secs(30);
const START: BootTime = BootTime::from_micros(0);

/// A query that the tests answer.
#[derive(Debug)]
struct Query(u128);

impl PolledTrigger for Query {
    fn poll(&self, _: PollCall) -> PollFuture<'_> {
        Box::pin(std::future::pending())
    }

    fn query_key(&self) -> QueryKey {
        QueryKey(self.0)
    }
}

fn spec(query: u128) -> PollSpec {
    PollSpec {
        trigger: 0,
        source: Arc::new(Query(query)),
        interval: INTERVAL,
        retry_interval: None,
        digests: Arc::default(),
    }
}

fn started_polling() -> PollJobs {
    let mut jobs = PollJobs::new(128);
    jobs.set_polling(true, START);
    jobs
}

fn answer(at: BootTime) -> PollResult {
    let reading = Reading {
        values: Vec::new(),
        active: true,
        no_data: false,
        incomplete: None,
    };
    PollResult {
        reading: Ok(reading),
        at,
        duration: Duration::ZERO,
    }
}

fn timeout(at: BootTime) -> PollResult {
    let waited = Duration::from_secs(3);
    PollResult {
        reading: Err(PollError::Timeout {
            source_name: "test",
            step: neap_triggers::Step::Query,
            waited,
        }),
        at,
        duration: Duration::ZERO,
    }
}

#[test]
fn a_trigger_that_subscribes_during_a_poll_gets_its_result() {
    let (a, b) = (ObjectKey::new("ns", "a"), ObjectKey::new("ns", "b"));
    let mut jobs = started_polling();
    jobs.set_target(&a, vec![spec(0)], START);
    let poll = jobs.start_due(START).remove(0);
    jobs.set_target(&b, vec![spec(0)], START);
    let receivers = jobs.store_result(&poll, &answer(START));
    assert_eq!(receivers, [(a, 0), (b, 0)]);
}

#[test]
fn a_namespace_whose_sources_never_answer_does_not_delay_others() {
    let mut jobs = started_polling();
    for query in 0..1_000 {
        let key = ObjectKey::new("stuck", query.to_string());
        jobs.set_target(&key, vec![spec(query)], START);
    }
    assert_eq!(jobs.start_due(START).len(), 64);
    let other = ObjectKey::new("other", "own");
    jobs.set_target(&other, vec![spec(2_000)], START);
    let started = jobs.start_due(START);
    assert_eq!(started.len(), 1);
    assert_eq!(started[0].key.0, QueryKey(2_000));
    assert_eq!(jobs.waiting(), 936);
    jobs.set_polling(false, START);
    assert_eq!(jobs.waiting(), 0, "a follower does not poll");
}

#[test]
fn a_shared_query_uses_the_slots_of_the_less_busy_namespace() {
    let mut jobs = started_polling();
    for query in 0..1_000 {
        let key = ObjectKey::new("stuck", query.to_string());
        jobs.set_target(&key, vec![spec(query)], START);
    }
    jobs.start_due(START);
    for namespace in ["other", "stuck"] {
        let key = ObjectKey::new(namespace, "shared");
        jobs.set_target(&key, vec![spec(2_000)], START);
    }
    assert_eq!(jobs.start_due(START).len(), 1);
}

#[test]
fn queries_that_time_out_do_not_delay_the_others_of_their_namespace() {
    let mut jobs = started_polling();
    for query in 0..64 {
        let key = ObjectKey::new("ns", query.to_string());
        jobs.set_target(&key, vec![spec(query)], START);
    }
    for poll in jobs.start_due(START) {
        jobs.store_result(&poll, &timeout(START));
        jobs.finish(&poll, START);
    }
    let next = START + INTERVAL;
    assert_eq!(jobs.start_due(next).len(), 64);
    let quick = ObjectKey::new("ns", "quick");
    jobs.set_target(&quick, vec![spec(1_000)], next);
    assert_eq!(jobs.start_due(next).len(), 1);
}

#[test]
fn a_query_that_keeps_timing_out_is_polled_less_often_and_fails_in_each_interval() {
    let mut jobs = started_polling();
    jobs.set_target(&ObjectKey::new("ns", "a"), vec![spec(0)], START);
    let mut polled = Vec::new();
    let mut failures = 0;
    // The first interval is half the normal one.
    let mut now = START;
    for half_interval in 0..32 {
        for poll in jobs.start_due(now) {
            polled.push(half_interval);
            failures += jobs.store_result(&poll, &timeout(now)).len();
            jobs.finish(&poll, now);
        }
        failures += jobs.take_events().len();
        now = now + INTERVAL / 2;
    }
    // At 0, 15, 75, 195, 315 and 435 s.
    assert_eq!(polled, [0, 1, 5, 13, 21, 29]);
    assert_eq!(failures, 17);
    // A new leader polls at once.
    jobs.set_polling(true, now);
    assert_eq!(jobs.start_due(now).len(), 1);
}

#[test]
fn a_reported_change_is_polled_after_a_pause_even_if_it_arrives_during_a_poll() {
    let mut jobs = started_polling();
    jobs.set_target(&ObjectKey::new("ns", "a"), vec![spec(0)], START);
    let poll = jobs.start_due(START).remove(0);
    jobs.poll_soon(poll.key, START);
    assert_eq!(jobs.next_due(), None, "polls do not overlap");
    jobs.finish(&poll, START);
    let soon = START + MIN_PAUSE;
    assert_eq!(jobs.next_due(), Some(soon));

    let poll = jobs.start_due(soon).remove(0);
    jobs.finish(&poll, soon);
    assert_eq!(jobs.next_due(), Some(soon + INTERVAL));
    let later = soon + Duration::from_secs(3);
    jobs.poll_soon(poll.key, later);
    assert_eq!(jobs.next_due(), Some(later));
}
