//! Stores what has been learnt about a queue in the decision state.

use std::time::Duration;

use neap_units::{MilliValue, Timestamp};

use crate::queue::{
    Basis, Ceiling, Learnt, PodRate, QueueEstimate, QueueMeter, Slowdown, WaitGoal,
};
use crate::state::{DecisionState, Rate};

/// Follows the metric name in the key of [`DecisionState::rates`]. Releases without goals drop the entry as that of a
/// removed trigger, so it needs no new version of the state.
const KEY_SUFFIX: &str = "#learnt";

/// The stored number of a basis is its position here.
const STORED_BASES: [Basis; 6] = [
    Basis::Estimated,
    Basis::Measured,
    Basis::Trial,
    Basis::Confirmed,
    Basis::FormerRevision,
    Basis::Guess,
];

impl QueueMeter {
    /// Creates the meter of a metric. It continues with what `state` has learnt.
    #[must_use]
    pub fn new(goal: WaitGoal, state: &DecisionState, metric_name: &str) -> Self {
        Self::with_learnt(goal, Learnt::recall(state, metric_name))
    }
}

impl Learnt {
    /// Reads what [`remember`] has stored for a metric. Whatever is not understood has to be learnt again.
    fn recall(state: &DecisionState, metric_name: &str) -> Self {
        let entry = state.rates.get(&key(metric_name));
        let Some(
            [
                rate,
                basis,
                trial_limit,
                start_time,
                revision,
                pods,
                throughput,
                appended @ ..,
            ],
        ) = entry.map(Vec::as_slice)
        else {
            return Self::default();
        };
        let number = |slot: &Rate| u64::try_from(slot.per_pod.get()).ok();
        let positive = |slot| number(slot).map(f64::from_bits).filter(|x| x.is_normal());
        let basis = number(basis).and_then(|index| STORED_BASES.get(usize::try_from(index).ok()?));
        let pods = number(pods).and_then(|pods| i32::try_from(pods).ok());
        Self {
            pod_rate: positive(rate)
                .zip(basis)
                .map(|(per_second, basis)| PodRate {
                    per_second,
                    basis: *basis,
                    trial_limit: positive(trial_limit),
                    at: rate.at,
                }),
            start_time: number(start_time)
                .and_then(|millis| u32::try_from(millis).ok())
                .map(|millis| Duration::from_millis(millis.into())),
            revision: number(revision).and_then(|revision| u32::try_from(revision).ok()),
            ceiling: pods
                .zip(positive(throughput))
                .map(|(pods, per_second)| Ceiling {
                    pods,
                    throughput: per_second,
                    at: throughput.at,
                }),
            slowdown: appended.first().and_then(|slot| {
                Some(Slowdown {
                    former_rate: positive(slot)?,
                    since: slot.at,
                })
            }),
            is_stalled: appended.get(1).and_then(number) == Some(1),
            first_start: appended
                .get(2)
                .and_then(|slot| number(slot).map(|_| slot.at)),
        }
    }

    /// Returns what is stored: one number for each slot, and -1 for what is unknown. Slots may only be appended.
    fn slots(&self) -> [Rate; 10] {
        let slot = |number: Option<u64>, at: Option<Timestamp>| Rate {
            per_pod: MilliValue::new(number.and_then(|n| i64::try_from(n).ok()).unwrap_or(-1)),
            at: at.unwrap_or_default(),
        };
        let (rate, ceiling) = (self.pod_rate, self.ceiling);
        let basis = rate.and_then(|rate| STORED_BASES.iter().position(|b| *b == rate.basis));
        [
            slot(rate.map(|r| r.per_second.to_bits()), rate.map(|r| r.at)),
            slot(basis.map(|index| index as u64), None),
            slot(rate.and_then(|r| r.trial_limit).map(f64::to_bits), None),
            slot(self.start_time.map(|time| time.as_millis() as u64), None),
            slot(self.revision.map(u64::from), None),
            slot(ceiling.map(|c| c.pods.unsigned_abs().into()), None),
            slot(
                ceiling.map(|c| c.throughput.to_bits()),
                ceiling.map(|c| c.at),
            ),
            slot(
                self.slowdown.map(|s| s.former_rate.to_bits()),
                self.slowdown.map(|s| s.since),
            ),
            slot(Some(self.is_stalled.into()), None),
            slot(self.first_start.map(|_| 1), self.first_start),
        ]
    }
}

/// Stores what has been learnt about the queue of a metric.
pub(crate) fn remember(state: &mut DecisionState, metric_name: &str, queue: &QueueEstimate) {
    let slots = state.rates.entry(key(metric_name)).or_default();
    slots.clear();
    slots.extend(queue.learnt.slots());
}

/// Whether [`remember`] uses `key` for this metric.
pub(crate) fn is_key_of(key: &str, metric_name: &str) -> bool {
    key.strip_suffix(KEY_SUFFIX) == Some(metric_name)
}

fn key(metric_name: &str) -> String {
    [metric_name, KEY_SUFFIX].concat()
}
