//! Learns how many messages per second one pod can handle.
//!
//! Only a backlog shows that for certain, and only a backlog lowers the rate. Without one, messages in flight and CPU
//! time give estimates, which can raise it. A rate that may be too low also rises in slow trials. If they go too far,
//! the backlog that follows corrects the rate, and ends them.

use std::collections::VecDeque;
use std::time::Duration;

use neap_units::Timestamp;

use super::calm::Calm;
use super::ceiling::{CeilingDetector, Saturation};
use super::flow::{BusyWork, Interval, Level};
use super::learnt::{Basis, Learnt, PodRate};
use super::median;
use super::slowdown::Recovery;
use super::starts::{PodRange, push_bounded};
use super::trials::TRIAL_STEP;

/// Shortest measurement: a little less than the time between two commits in Kafka.
const MEASUREMENT_SECONDS: f64 = 4.5;
/// Fewest messages in a measurement. Half as many do for the first one, or after [`SLOW_SECONDS`].
const MEASUREMENT_MESSAGES: f64 = 40.0;
const SLOW_SECONDS: f64 = 60.0;
/// Number of measurements whose median is the rate. A pause of the workers spoils one of them, however long it is.
const MEASUREMENTS: std::ops::RangeInclusive<usize> = 3..=7;
/// Measurements count for this time.
const MAX_AGE: Duration = Duration::from_secs(600);
/// Pods that are less busy than this are there for other reasons than the rate, so a trial would show nothing.
const TRIAL_UTILIZATION: f64 = 0.6;

/// Busy work that is enough to measure the rate.
#[derive(Clone, Copy, Debug, Default)]
struct Measurement {
    work: BusyWork,
    seconds: f64,
    /// Whether some pods may have been idle.
    is_partial: bool,
    at: Timestamp,
}

/// What the learner needs to know of the pods in an interval.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pods {
    pub(super) range: PodRange,
    pub(super) ready: u32,
    pub(super) cpu_share: Option<f64>,
    /// See [`super::QueueEstimate::pods_hold_messages`].
    pub(super) hold_messages: bool,
    /// The rate that the user has stated.
    pub(super) stated_rate: Option<f64>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct PodRateLearner {
    /// Whether a message has been finished since the pods became busy.
    is_measuring: bool,
    unfinished: Measurement,
    measurements: VecDeque<Measurement>,
    calm: Calm,
    /// The intervals since a backlog of partitions began, including those after its end.
    since_backlog: Option<Calm>,
    /// The highest rate per pod in such intervals. It is applied when the backlog is gone.
    handled_in_backlog: Option<f64>,
    ceiling: CeilingDetector,
    recovery: Recovery,
}

impl PodRateLearner {
    pub(super) fn add(
        &mut self,
        interval: &Interval,
        level: &Level,
        pods: &Pods,
        learnt: &mut Learnt,
        now: Timestamp,
    ) {
        if level.partitions.is_some() && pods.ready > 0 {
            self.follow_backlog(interval, level, pods, &mut learnt.pod_rate, now);
        }
        if interval.busy.is_some() && pods.ready > 0 {
            self.calm = Calm::default();
            return self.add_busy(interval, pods, learnt, now);
        }
        self.is_measuring = false;
        // Pieces that are shorter than the time between two commits would not add up.
        if self.unfinished.seconds < MEASUREMENT_SECONDS {
            self.unfinished = Measurement::default();
        }
        let second_of_work = learnt.pod_rate.map_or(0.0, |rate| rate.per_second);
        let is_calm = level.waiting <= f64::from(pods.ready) * second_of_work.max(1.0);
        if is_calm
            && !interval.is_saturated
            && !pods.hold_messages
            && interval.completed.is_some()
            && pods.ready > 0
        {
            self.ceiling.on_backlog_gone(&mut learnt.ceiling, now);
            self.calm
                .add(interval, level, pods.range.most, pods.cpu_share);
            if learnt.slowdown.is_some() {
                self.recover(learnt, now);
            } else if pods.stated_rate.is_none() || learnt.pod_rate.is_some() {
                // The user's figure is better than an estimate.
                self.estimate(&mut learnt.pod_rate, level.partitions.is_some(), now);
            }
        }
    }

    /// Takes the throughput during a backlog as a lower bound of the rate. Rebalances and infrequent commits can leave
    /// too little of that backlog for a measurement.
    fn follow_backlog(
        &mut self,
        interval: &Interval,
        level: &Level,
        pods: &Pods,
        rate: &mut Option<PodRate>,
        now: Timestamp,
    ) {
        if interval.is_saturated || self.since_backlog.is_some() {
            let sums = self.since_backlog.get_or_insert_default();
            sums.add(interval, level, pods.range.most, None);
        }
        if let Some(sums) = self.since_backlog.take_if(|sums| sums.is_enough())
            && !sums.is_one_lump()
        {
            let best = self.handled_in_backlog.get_or_insert(0.0);
            *best = best.max(sums.handled());
        }
        // While the backlog lasts, a rate that is too low would ask for far too many pods.
        let Some(handled) = self.handled_in_backlog.take_if(|_| !interval.is_saturated) else {
            return;
        };
        match rate {
            None if pods.stated_rate.is_none() => *rate = Some(PodRate::guessed(handled, now)),
            Some(known) if matches!(known.basis, Basis::Guess | Basis::Estimated) => {
                known.per_second = known.per_second.max(handled);
            }
            _ => {}
        }
    }

    fn add_busy(&mut self, interval: &Interval, pods: &Pods, learnt: &mut Learnt, now: Timestamp) {
        let Some(measurement) =
            self.complete_measurement(interval, unless_guessed(learnt.pod_rate).is_none(), now)
        else {
            return;
        };
        if !measurement.is_partial {
            let saturation = Saturation {
                pods: pods.range,
                throughput: measurement.work.all.rate() * f64::from(pods.ready),
            };
            self.ceiling.add(saturation, &mut learnt.ceiling, now);
        }
        if learnt.ceiling.is_some() {
            // These pods are slow because there are too many.
            self.measurements.clear();
            return;
        }
        self.measurements
            .retain(|earlier| now.since(earlier.at) < MAX_AGE);
        push_bounded(&mut self.measurements, measurement, *MEASUREMENTS.end());
        self.measure(&mut learnt.pod_rate, pods.stated_rate, now);
        self.recovery.on_measurement(learnt, now);
    }

    fn recover(&mut self, learnt: &mut Learnt, now: Timestamp) {
        if !self.calm.is_complete() {
            return;
        }
        let shown = std::mem::take(&mut self.calm).by_messages_in_flight();
        if self.recovery.on_calm(learnt, shown, now) {
            // They would bring the slow rate back at the next backlog.
            self.measurements.clear();
            self.unfinished = Measurement::default();
        }
    }

    /// Adds busy work to the next measurement, and returns that if it is complete.
    ///
    /// A measurement runs from one finished message to another. Commits come in lumps, and new pods may not work yet.
    fn complete_measurement(
        &mut self,
        interval: &Interval,
        is_first: bool,
        now: Timestamp,
    ) -> Option<Measurement> {
        let busy = interval.busy?;
        let has_finished = busy.certain.messages > 0.0;
        if !std::mem::replace(&mut self.is_measuring, true) {
            self.is_measuring = has_finished;
            return None;
        }
        let next = &mut self.unfinished;
        next.work.all.add(busy.all);
        next.work.certain.add(busy.certain);
        next.seconds += interval.seconds;
        next.is_partial |= !interval.is_saturated;
        next.at = now;
        let is_urgent = is_first || next.seconds >= SLOW_SECONDS;
        let messages = MEASUREMENT_MESSAGES / if is_urgent { 2.0 } else { 1.0 };
        let is_enough =
            next.seconds >= MEASUREMENT_SECONDS && next.work.certain.messages >= messages;
        (has_finished && is_enough).then(|| std::mem::take(next))
    }

    fn measure(&self, rate: &mut Option<PodRate>, stated: Option<f64>, now: Timestamp) {
        let works = || self.measurements.iter().map(|one| one.work);
        let (Some(lowest), Some(highest)) = (
            median(works().map(|work| work.all.rate())),
            median(works().map(|work| work.certain.rate())),
        ) else {
            return;
        };
        let is_early = self.measurements.len() < *MEASUREMENTS.start();
        *rate = Some(match unless_guessed(*rate) {
            None if is_early && stated.is_none() => PodRate::estimated(lowest, now).below(highest),
            Some(known) if is_early && known.basis == Basis::Estimated => {
                PodRate::estimated(known.per_second.max(lowest), now).below(highest)
            }
            // The first backlog ends a trial. Waiting for more would take further ones.
            Some(known) if is_early && known.basis == Basis::Trial => {
                let before = known.per_second / TRIAL_STEP;
                known.measured(before.clamp(lowest, lowest * TRIAL_STEP), now)
            }
            _ if is_early => return,
            None => PodRate::estimated(stated.unwrap_or(lowest), now).measured(lowest, now),
            Some(known) => {
                // A rate that was never measured gets little benefit of the doubt.
                let is_unmeasured = !matches!(known.basis, Basis::Measured | Basis::Confirmed);
                let highest = match (is_unmeasured, self.ceiling.is_suspected()) {
                    (true, _) => highest.min(lowest * TRIAL_STEP),
                    (false, true) => known.per_second,
                    (false, false) => highest,
                };
                known.measured(known.per_second.min(highest).max(lowest), now)
            }
        });
    }

    fn estimate(&mut self, rate: &mut Option<PodRate>, is_partitioned: bool, now: Timestamp) {
        let calm = self.calm;
        if calm.is_complete() {
            self.calm = Calm::default();
        } else if !calm.is_enough() || rate.is_some() {
            return;
        }
        *rate = match (unless_guessed(*rate), calm.estimate(rate.is_some())) {
            (None, None) if is_partitioned && calm.is_complete() => calm.guess(*rate, now),
            (None, estimate) => estimate.map(|estimate| PodRate::estimated(estimate, now)),
            (Some(known), Some(estimate)) => Some(match known.basis {
                Basis::FormerRevision if !calm.is_concurrent() => PodRate::estimated(estimate, now),
                _ if estimate < known.per_second * TRIAL_STEP => known,
                Basis::Estimated | Basis::FormerRevision => PodRate::estimated(estimate, now),
                // The pods are as fast again as they have been.
                Basis::Measured if known.highest() > known.per_second * TRIAL_STEP => PodRate {
                    per_second: estimate.min(known.highest()),
                    ..known
                },
                _ => known.tried(estimate, now),
            }),
            (Some(known), None) if calm.handled() >= TRIAL_UTILIZATION * known.per_second => {
                Some(known.tried(known.highest(), now))
            }
            (known, None) => known,
        };
    }
}

fn unless_guessed(rate: Option<PodRate>) -> Option<PodRate> {
    rate.filter(|rate| rate.basis != Basis::Guess)
}
