//! Usage over time, in a fixed number of steps that grow longer as the history does.

use std::time::Duration;

use neap_units::Timestamp;
use serde::{Deserialize, Serialize};

use super::checked::Check;
use crate::{PerResource, Resource};

const MAX_STEPS: i64 = 48;
/// Steps of 256 minutes, which hold eight and a half days.
const MAX_DOUBLINGS: u8 = 8;
const MINUTE_MILLIS: i64 = 60_000;
/// No timestamp is in a step further from 0.
const MAX_INDEX: i64 = i64::MAX / MINUTE_MILLIS + 1;
/// Millicores and KiB, so that a peak fits into 32 bits.
const PEAK_UNIT: PerResource<u64> = PerResource {
    cpu: 1,
    memory: 1024,
};

/// The usage of a container in all pods of a workload.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Timeline {
    /// The time that one point stands for.
    pub step_seconds: u64,
    /// Oldest first. A step without data has no point.
    pub points: Vec<TimelinePoint>,
}

/// One step of a [`Timeline`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TimelinePoint {
    /// The start of the step, in Unix time.
    pub at: Timestamp,
    /// `None` if the resource was not measured.
    pub usage: PerResource<Option<Usage>>,
    /// In all pods.
    pub oom_kills: u32,
}

/// What one pod's container used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The mean of all samples.
    pub mean: u64,
    /// The highest sample.
    pub peak: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
struct Summary {
    seconds: f32,
    /// Usage times seconds.
    integral: f32,
    peak: u32,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
struct Step {
    summaries: PerResource<Summary>,
    oom_kills: u32,
}

impl Step {
    fn plus(self, other: Self) -> Self {
        Self {
            summaries: PerResource::from_fn(|resource| {
                let (a, b) = (self.summaries[resource], other.summaries[resource]);
                Summary {
                    seconds: a.seconds + b.seconds,
                    integral: a.integral + b.integral,
                    peak: a.peak.max(b.peak),
                }
            }),
            oom_kills: self.oom_kills.saturating_add(other.oom_kills),
        }
    }

    fn usage(&self, resource: Resource) -> Option<Usage> {
        let summary = self.summaries[resource];
        let peak = u64::from(summary.peak) * PEAK_UNIT[resource];
        let mean = peak.min((summary.integral / summary.seconds).round() as u64);
        (summary.seconds > 0.0).then_some(Usage { mean, peak })
    }
}

/// The stored form of a [`Timeline`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Steps {
    /// A step is a minute, doubled so many times.
    doublings: u8,
    /// The index of `steps[0]`, counted from the epoch.
    first: i64,
    steps: Vec<Step>,
}

impl Steps {
    pub(super) fn add(&mut self, resource: Resource, at: Timestamp, amount: u64, over: Duration) {
        let mut step = Step::default();
        step.summaries[resource] = Summary {
            seconds: over.as_secs_f32(),
            integral: amount as f32 * over.as_secs_f32(),
            peak: u32::try_from(amount.div_ceil(PEAK_UNIT[resource])).unwrap_or(u32::MAX),
        };
        self.insert(at, step);
    }

    pub(super) fn add_oom_kill(&mut self, at: Timestamp) {
        self.insert(
            at,
            Step {
                oom_kills: 1,
                ..Step::default()
            },
        );
    }

    pub(super) fn merge(&mut self, other: &Self) {
        while self.doublings < other.doublings {
            self.double();
        }
        for (at, step) in other.filled() {
            self.insert(at, *step);
        }
    }

    pub(super) fn shift(&mut self, millis: i64) {
        self.first = (self.first + millis / self.step_millis()).clamp(-MAX_INDEX, MAX_INDEX);
    }

    pub(super) fn latest(&self) -> Option<Timestamp> {
        self.filled().map(|(at, _)| at).max()
    }

    /// Returns the length of the steps with data that reach into the `span` before `now`.
    pub(super) fn filled_within(&self, span: Duration, now: Timestamp) -> Duration {
        let step = Duration::from_mins(1 << self.doublings);
        let recent = self.filled().filter(|(at, _)| now.since(*at) < span + step);
        recent.map(|_| step).sum()
    }

    pub(super) fn peak(&self, resource: Resource) -> Option<u64> {
        self.steps
            .iter()
            .filter_map(|step| Some(step.usage(resource)?.peak))
            .max()
    }

    pub(super) fn timeline(&self) -> Timeline {
        let points = self.filled().map(|(at, step)| TimelinePoint {
            at,
            usage: PerResource::from_fn(|resource| step.usage(resource)),
            oom_kills: step.oom_kills,
        });
        Timeline {
            step_seconds: 60 << self.doublings,
            points: points.collect(),
        }
    }

    pub(super) fn oom_kills(&self) -> u64 {
        self.steps
            .iter()
            .map(|step| u64::from(step.oom_kills))
            .sum()
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.steps.capacity() * size_of::<Step>()
    }

    fn step_millis(&self) -> i64 {
        MINUTE_MILLIS << self.doublings
    }

    fn last(&self) -> i64 {
        self.first + self.steps.len() as i64 - 1
    }

    fn get(&self, index: i64) -> Step {
        let offset = usize::try_from(index - self.first).unwrap_or(usize::MAX);
        self.steps.get(offset).copied().unwrap_or_default()
    }

    fn filled(&self) -> impl Iterator<Item = (Timestamp, &Step)> {
        (self.first..)
            .map(|index| Timestamp::from_millis(index.saturating_mul(self.step_millis())))
            .zip(&self.steps)
            .filter(|(_, step)| **step != Step::default())
    }

    fn insert(&mut self, at: Timestamp, step: Step) {
        let index = at.as_millis().div_euclid(self.step_millis());
        if self.steps.is_empty() {
            self.first = index;
        }
        let (first, last) = (self.first.min(index), self.last().max(index));
        if last - first >= MAX_STEPS && self.doublings < MAX_DOUBLINGS {
            self.double();
            return self.insert(at, step);
        }
        let first = first.max(last + 1 - MAX_STEPS);
        if (first, last) != (self.first, self.last()) {
            self.steps = (first..=last).map(|index| self.get(index)).collect();
            self.first = first;
        }
        if let Ok(offset) = usize::try_from(index - first) {
            self.steps[offset] = self.steps[offset].plus(step);
        }
    }

    fn double(&mut self) {
        let (first, last) = (self.first.div_euclid(2), self.last().div_euclid(2));
        self.steps = (first..=last)
            .map(|index| self.get(2 * index).plus(self.get(2 * index + 1)))
            .collect();
        self.first = first;
        self.doublings += 1;
    }
}

impl Check for Steps {
    fn flaw(&self) -> Option<&'static str> {
        let valid = self.doublings <= MAX_DOUBLINGS
            && self.steps.len() <= MAX_STEPS as usize
            && (-MAX_INDEX..=MAX_INDEX).contains(&self.first);
        (!valid).then_some("the steps of a timeline are out of range")
    }
}
