//! Memory counts with one peak per pod and day. An OOM kill counts as a peak above what the container had.

use std::collections::BTreeMap;
use std::time::Duration;

use neap_units::Timestamp;
use serde::{Deserialize, Serialize};

use super::checked::Check;
use super::histogram::Histogram;
use super::{DAY, DAY_MILLIS, millis_between, shift};
use crate::Resource;

/// Further pods of one day share the peak of another, which errs towards more memory. Kills in further pods are ignored.
pub(super) const MAX_PODS: usize = 8192;
const SWEEP_INTERVAL: Duration = Duration::from_hours(1);
const MIN_OOM_BUMP: u64 = 100 << 20;

/// The highest usage of a pod in its current day, which starts with its first sample.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct Peak {
    pod: u64,
    end: Timestamp,
    bytes: u64,
    /// The last measurement that raised `bytes`. Bumps start from it, so that those of a crash loop do not compound.
    measured: u64,
}

impl Peak {
    fn count_in(&self, histogram: &mut Histogram) {
        histogram.add(Resource::Memory, self.end, self.bytes, 1.0);
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Peaks {
    closed: Histogram,
    /// Sorted by pod.
    open: Vec<Peak>,
    /// Each pod's last OOM kill, for a day. A pod's status keeps showing it, also to the next leader.
    kills: BTreeMap<u64, Timestamp>,
    swept: Timestamp,
}

impl Peaks {
    pub(super) fn add(&mut self, pod: u64, at: Timestamp, bytes: u64) {
        if at.since(self.swept) >= SWEEP_INTERVAL {
            self.sweep(at);
        }
        let peak = self.current(pod, at);
        if bytes > peak.bytes {
            (peak.bytes, peak.measured) = (bytes, bytes);
        }
    }

    /// Returns whether the kill is new.
    pub(super) fn remember_kill(&mut self, pod: u64, at: Timestamp) -> bool {
        let is_new = match self.kills.get(&pod) {
            Some(known) => at > *known,
            None => self.kills.len() < MAX_PODS,
        };
        if is_new {
            self.kills.insert(pod, at);
        }
        is_new
    }

    pub(super) fn bump(&mut self, pod: u64, at: Timestamp, request: u64) {
        let measured = self.find(pod).map_or(0, |index| self.open[index].measured);
        let had = request.max(measured);
        let needed = had.saturating_add((had / 5).max(MIN_OOM_BUMP));
        let peak = self.current(pod, at);
        peak.bytes = peak.bytes.max(needed);
    }

    /// Returns all peaks, the open ones included.
    pub(super) fn histogram(&self) -> Histogram {
        let mut histogram = self.closed.clone();
        for peak in &self.open {
            peak.count_in(&mut histogram);
        }
        histogram
    }

    /// The open peaks of `other` are taken as final.
    pub(super) fn merge(&mut self, other: &Self) {
        self.closed.merge(&other.histogram());
        for (pod, at) in &other.kills {
            self.remember_kill(*pod, *at);
        }
    }

    /// Kills keep their times, by which they are recognised.
    pub(super) fn shift(&mut self, millis: i64) {
        self.closed.shift(millis);
        shift(&mut self.swept, millis);
        for peak in &mut self.open {
            shift(&mut peak.end, millis);
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.open.len().max(self.kills.len()) >= MAX_PODS
    }

    pub(super) fn heap_bytes(&self) -> usize {
        // The nodes of a B-tree are about half full.
        let kills = 2 * self.kills.len() * size_of::<(u64, Timestamp)>();
        self.closed.heap_bytes() + self.open.capacity() * size_of::<Peak>() + kills
    }

    fn find(&self, pod: u64) -> Result<usize, usize> {
        self.open.binary_search_by_key(&pod, |peak| peak.pod)
    }

    fn current(&mut self, pod: u64, at: Timestamp) -> &mut Peak {
        let index = self.find(pod).unwrap_or_else(|index| {
            if self.open.len() < MAX_PODS {
                self.open.insert(
                    index,
                    Peak {
                        pod,
                        end: at + DAY,
                        bytes: 0,
                        measured: 0,
                    },
                );
            }
            index.min(MAX_PODS - 1)
        });
        let peak = &mut self.open[index];
        if at >= peak.end {
            peak.count_in(&mut self.closed);
            let days = millis_between(peak.end, at) / DAY_MILLIS + 1;
            shift(&mut peak.end, days.saturating_mul(DAY_MILLIS));
            (peak.bytes, peak.measured) = (0, 0);
        }
        peak
    }

    /// Closes the peaks of pods that are gone: any other has begun a new day since the last sweep.
    fn sweep(&mut self, now: Timestamp) {
        let previous = std::mem::replace(&mut self.swept, now);
        for peak in self.open.extract_if(.., |peak| peak.end < previous) {
            peak.count_in(&mut self.closed);
        }
        self.open.shrink_to_fit();
        self.kills.retain(|_, at| now.since(*at) <= DAY);
    }
}

impl Check for Peaks {
    fn flaw(&self) -> Option<&'static str> {
        if self.open.len().max(self.kills.len()) > MAX_PODS {
            return Some("a history has too many pods");
        }
        if !self.open.is_sorted_by(|a, b| a.pod < b.pod) {
            return Some("the pods of a history are out of order");
        }
        self.closed.flaw()
    }
}
