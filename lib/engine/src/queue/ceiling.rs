//! Notices when more pods add no throughput, as when a database is the limit.

use std::collections::VecDeque;
use std::time::Duration;

use neap_units::Timestamp;

use super::learnt::Ceiling;
use super::median;
use super::starts::{PodRange, push_bounded};

/// Throughputs are compared once the pods have grown by this share. A trial adds as many.
pub(super) const STEP: f64 = 0.3;
/// Pods that add less than this share of their rate add no throughput.
const MIN_GAIN: f64 = 0.25;
/// A ceiling is tried again after this time.
pub(super) const TRIAL_AFTER: Duration = Duration::from_secs(300);
/// Number of measurements whose median counts.
const MEASUREMENTS: usize = 3;

/// All pods together under a backlog.
#[derive(Clone, Copy, Debug)]
pub(super) struct Saturation {
    pub(super) pods: PodRange,
    /// Messages per second.
    pub(super) throughput: f64,
}

impl Saturation {
    /// Returns how many pods have certainly joined since `earlier`, as a share of those then.
    fn growth(self, earlier: Self) -> f64 {
        f64::from(self.pods.fewest) / f64::from(earlier.pods.most) - 1.0
    }
}

/// Compares the throughputs during one backlog.
#[derive(Clone, Debug, Default)]
pub(super) struct CeilingDetector {
    latest: VecDeque<Saturation>,
    /// Up to here, more pods have helped.
    baseline: Option<Saturation>,
}

impl CeilingDetector {
    /// Sets, renews or removes the `ceiling` after a measurement.
    pub(super) fn add(
        &mut self,
        measured: Saturation,
        ceiling: &mut Option<Ceiling>,
        now: Timestamp,
    ) {
        push_bounded(&mut self.latest, measured, MEASUREMENTS);
        let Some(current) = self.current() else {
            return;
        };
        let pods = |count: u32| i32::try_from(count).unwrap_or(i32::MAX);
        if let Some(known) = ceiling {
            if current.throughput > known.throughput * (1.0 + STEP / 2.0) {
                (*ceiling, self.baseline) = (None, Some(current));
            } else if pods(current.pods.fewest) > known.pods && now.since(known.at) >= TRIAL_AFTER {
                known.at = now;
            } else if pods(current.pods.most) <= known.pods {
                // The messages may change, and a trial has to compare like with like.
                known.throughput += (current.throughput - known.throughput) / MEASUREMENTS as f64;
            }
            return;
        }
        let Some(baseline) = self.baseline.filter(|b| b.pods.most <= current.pods.most) else {
            self.baseline = Some(current);
            return;
        };
        let growth = current.growth(baseline);
        if growth < STEP {
            return;
        }
        if current.throughput >= baseline.throughput * (1.0 + MIN_GAIN * growth) {
            self.baseline = Some(current);
        } else {
            *ceiling = Some(Ceiling {
                pods: pods(current.pods.most),
                throughput: current.throughput,
                at: now,
            });
        }
    }

    /// Whether pods have been added since the baseline, and the throughput has not fallen. If each pod then does less,
    /// that is no reason to add more.
    pub(super) fn is_suspected(&self) -> bool {
        let both = self.baseline.zip(self.current());
        both.is_some_and(|(baseline, current)| {
            current.pods.most > baseline.pods.most
                && current.throughput >= baseline.throughput * (1.0 - STEP / 2.0)
        })
    }

    /// Combines the latest measurements, if there are enough.
    fn current(&self) -> Option<Saturation> {
        let latest = || self.latest.iter();
        let combined = Saturation {
            pods: PodRange {
                fewest: latest().map(|one| one.pods.fewest).min()?,
                most: latest().map(|one| one.pods.most).max()?,
            },
            throughput: median(latest().map(|one| one.throughput))?,
        };
        (self.latest.len() == MEASUREMENTS).then_some(combined)
    }

    /// Called while there is no backlog. A ceiling outlasts it for a while, because the limit may be near.
    pub(super) fn on_backlog_gone(&mut self, ceiling: &mut Option<Ceiling>, now: Timestamp) {
        self.latest.clear();
        self.baseline = None;
        ceiling.take_if(|ceiling| now.since(ceiling.at) >= TRIAL_AFTER);
    }
}

impl Ceiling {
    /// Returns how many pods there may be at `now`.
    pub(super) fn max_pods(&self, now: Timestamp) -> i32 {
        if now.since(self.at) < TRIAL_AFTER {
            self.pods
        } else {
            (f64::from(self.pods) * (1.0 + STEP)).ceil() as i32
        }
    }
}
