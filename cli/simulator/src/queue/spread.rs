//! Requests that go to a random pod and wait there, even if another pod is idle.
//!
//! All requests take equally long, so a pod that serves N at once gives every Nth to the same *slot*. One slot stands
//! for its pod, and a sample of the pods for all of them. That bounds the cost of a tick at any rate.

use std::collections::VecDeque;
use std::f64::consts::TAU;
use std::time::Duration;

use fastrand::Rng;
use neap_engine::RequestCounts;
use neap_models::Ticks;

use super::service_model::ServiceModel;

/// The sample has as many slots as can start so many requests in a tick.
const REQUESTS_PER_TICK: u64 = 64;
/// The sample for very short requests.
const MIN_SLOTS: u64 = 4;
/// Beyond this multiple of what a slot can start in a tick, requests arrive in groups.
const MAX_OVERLOAD: u64 = 4;

/// Requests, scaled up from the sample.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    all: f64,
    late: f64,
}

impl Tally {
    fn add(&mut self, requests: f64, is_late: bool) {
        self.all += requests;
        if is_late {
            self.late += requests;
        }
    }
}

#[derive(Clone, Debug, Default)]
struct Slot {
    /// The distance to its next request, in mean distances between the requests of the pod.
    gap: f64,
    /// Seconds from the start until it has served all its requests.
    free_at: f64,
    /// Runs of unfinished requests, the oldest first: whether they will be late, and their number.
    runs: VecDeque<(bool, u64)>,
    /// The sum of `runs`.
    unfinished: u64,
}

impl Slot {
    fn push(&mut self, requests: u64, is_late: bool) {
        self.unfinished += requests;
        match self.runs.back_mut() {
            Some(last) if last.0 == is_late => last.1 += requests,
            _ => self.runs.push_back((is_late, requests)),
        }
    }

    /// Finishes all but the last `left` requests. Each counts `weight` times.
    fn finish(&mut self, left: u64, weight: f64, finished: &mut Tally) {
        while self.unfinished > left
            && let Some((is_late, requests)) = self.runs.front_mut()
        {
            let done = (self.unfinished - left).min(*requests);
            finished.add(done as f64 * weight, *is_late);
            self.unfinished -= done;
            *requests -= done;
            if *requests == 0 {
                self.runs.pop_front();
            }
        }
    }
}

#[derive(Debug)]
pub(crate) struct Spread {
    model: ServiceModel,
    ticks: Ticks,
    /// The last tick that does not count in `arrived`.
    warm_up: u64,
    /// Seconds after which a request is late in `arrived`.
    limit: f64,
    /// The same for `finished`. That is the object's own goal.
    own_limit: f64,
    random: Rng,
    pods: u32,
    /// Those of the oldest pods come first.
    slots: Vec<Slot>,
    arrived: Tally,
    finished: Tally,
    waiting: f64,
}

impl Spread {
    /// Returns `None` if the `model` does not judge the latency.
    pub(super) fn new(
        model: ServiceModel,
        own_goal: Option<Duration>,
        ticks: Ticks,
        warm_up: Duration,
    ) -> Option<Self> {
        let limit = model.max_latency?;
        Some(Self {
            model,
            ticks,
            warm_up: ticks.within(warm_up),
            limit: limit.as_secs_f64(),
            own_limit: own_goal.unwrap_or(limit).as_secs_f64(),
            random: Rng::with_seed(!model.seed),
            pods: 0,
            slots: Vec::new(),
            arrived: Tally::default(),
            finished: Tally::default(),
            waiting: 0.0,
        })
    }

    /// Sets the ready pods after `tick`. The first ones serve the `held` requests, which do not count.
    pub(super) fn set_pods(&mut self, pods: u32, held: u64, tick: u64) {
        if pods == self.pods {
            return;
        }
        let (before, after) = (u64::from(self.pods), u64::from(pods));
        let concurrency = self.model.concurrency;
        let mut free_at = self.ticks.duration(tick).as_secs_f64();
        if before == 0 {
            let each = held / (after * u64::from(concurrency));
            free_at += each as f64 * self.model.time.as_secs_f64();
        }
        let most = (REQUESTS_PER_TICK / self.ticks.batch).max(MIN_SLOTS);
        let (old, count) = (std::mem::take(&mut self.slots), after.min(most));
        for index in 0..count {
            // The middle one of the pods for which the slot stands.
            let pod = (2 * index + 1) * after / (2 * count);
            let slot = if pod < before {
                old[(pod * old.len() as u64 / before) as usize].clone()
            } else {
                let turn = self.random.u32(1..=concurrency);
                Slot {
                    gap: gap(turn, &mut self.random),
                    free_at,
                    ..Slot::default()
                }
            };
            self.slots.push(slot);
        }
        self.pods = pods;
    }

    /// Lets `rate` requests per second arrive during `tick`.
    pub(super) fn step(&mut self, tick: u64, rate: f64) {
        self.waiting = 0.0;
        if self.slots.is_empty() {
            return;
        }
        let [from, to] = [tick - 1, tick].map(|tick| self.ticks.duration(tick).as_secs_f64());
        let time = self.model.time.as_secs_f64();
        let (pods, concurrency) = (f64::from(self.pods), f64::from(self.model.concurrency));
        let weight = pods * concurrency / self.slots.len() as f64;
        let per_pod = rate * (to - from) / pods;
        let most = concurrency * (self.ticks.batch * MAX_OVERLOAD) as f64;
        let group = (per_pod / most).ceil().max(1.0);
        let due = per_pod / group;
        for slot in &mut self.slots {
            while slot.gap < due {
                let at = from + (to - from) * slot.gap / due;
                let latency = (slot.free_at - at).max(0.0) + time * group;
                slot.free_at = at + latency;
                slot.push(group as u64, latency > self.own_limit);
                slot.gap += gap(self.model.concurrency, &mut self.random);
                if tick > self.warm_up {
                    self.arrived.add(group * weight, latency > self.limit);
                }
            }
            slot.gap -= due;
            let left = ((slot.free_at - to) / time).ceil() as u64;
            slot.finish(left, weight, &mut self.finished);
            self.waiting += left.saturating_sub(1) as f64 * weight;
        }
    }

    /// Returns the requests that wait at a pod.
    pub(super) fn waiting(&self) -> f64 {
        self.waiting
    }

    /// Returns the requests that have finished since the last call.
    pub(crate) fn take_finished(&mut self) -> RequestCounts {
        let finished = self.finished.all as u64;
        let late = (self.finished.late as u64).min(finished);
        self.finished.all -= finished as f64;
        self.finished.late -= late as f64;
        RequestCounts { finished, late }
    }

    /// Returns the seconds after which a request counts in [`Self::late_share`].
    pub(crate) fn limit(&self) -> f64 {
        self.limit
    }

    /// Requests that still wait count with the latency that they will have.
    pub(crate) fn late_share(&self) -> Option<f64> {
        (self.arrived.all > 0.0).then(|| self.arrived.late / self.arrived.all)
    }
}

/// Returns the time until so many `requests` of a Poisson process with the rate 1 have arrived.
fn gap(requests: u32, random: &mut Rng) -> f64 {
    let exponential = -(1.0 - random.f64()).ln();
    if requests == 1 {
        return exponential;
    }
    // The cube root of a sum of such times is nearly normal (Wilson and Hilferty).
    let normal = (2.0 * exponential).sqrt() * (TAU * random.f64()).cos();
    let variance = 1.0 / (9.0 * f64::from(requests));
    f64::from(requests) * (1.0 - variance + normal * variance.sqrt()).max(0.0).powi(3)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spread(model: &str, limit_millis: u64, pods: u32, held: u64) -> Spread {
        let mut model: ServiceModel = model.parse().unwrap();
        model.max_latency = Some(Duration::from_millis(limit_millis));
        let ticks = Ticks::at_most(Duration::from_millis(100), model.time);
        let mut spread = Spread::new(model, None, ticks, Duration::ZERO).unwrap();
        spread.set_pods(pods, held, 0);
        spread
    }

    #[test]
    fn the_late_share_is_that_of_queueing_theory() {
        for (model, limit, pods, rate, expected) in [
            // In a half busy M/D/1 queue, half of the requests wait, and 1 - e^0.5 / 2 for longer than one takes.
            ("time=1s", 1_000, 40, 20.0, 0.5),
            ("time=10ms", 20, 1, 50.0, 0.176),
            ("time=10ms", 20, 1_000_000, 5e7, 0.176),
            // The share that waits in a half busy M/D/2 queue.
            ("time=100ms,concurrency=2", 100, 10, 100.0, 0.323),
            ("time=100ms", 99, 100, 100.0, 1.0),
        ] {
            let mut spread = spread(model, limit, pods, 0);
            (1..=10_000).for_each(|tick| spread.step(tick, rate));
            let counts = spread.take_finished();
            let finished = counts.finished as f64;
            assert!(
                (finished / rate - 1_000.0).abs() < 30.0,
                "{model}: {counts:?}"
            );
            for share in [spread.late_share().unwrap(), counts.late as f64 / finished] {
                assert!((share - expected).abs() < 0.02, "{model}: {share}");
            }
        }
    }

    #[test]
    fn overloaded_pods_finish_only_what_they_can_and_keep_the_rest() {
        let mut spread = spread("time=100ms", 300, 2, 0);
        (1..=1_000).for_each(|tick| spread.step(tick, 1e9));
        assert!((1_990..=2_000).contains(&spread.take_finished().late));
        spread.set_pods(20, 0, 1_000);
        (1_001..=2_000).for_each(|tick| spread.step(tick, 0.0));
        assert!((1_998..=2_002).contains(&spread.take_finished().finished));
    }

    #[test]
    fn held_requests_are_served_but_do_not_count() {
        let mut spread = spread("time=1s", 2_000, 1, 10);
        spread.step(1, 0.0);
        assert_eq!(spread.waiting(), 9.0);
        (2..=200).for_each(|tick| spread.step(tick, 0.0));
        assert_eq!(spread.take_finished(), RequestCounts::default());
        assert_eq!((spread.waiting(), spread.late_share()), (0.0, None));
    }
}
