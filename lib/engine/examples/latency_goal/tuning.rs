//! Searches the HPA's other settings for fewer pods than its best target needs with the defaults.

use std::fmt;
use std::time::Duration;

use crate::service::{Outcome, Service};
use crate::support::cpu;
use crate::{ALLOWED, Case};

const DEFAULT: Tuning = Tuning {
    sync: 15,
    window: 300,
    tolerance: 0.1,
};
const SYNCS: [i64; 2] = [15, 1];
const WINDOWS: [u64; 4] = [30, 120, 300, 900];
const TOLERANCES: [f64; 2] = [0.0, 0.03];

#[derive(Clone, Copy)]
pub(crate) struct Tuning {
    /// Seconds between two syncs.
    sync: i64,
    /// Seconds of the stabilisation window for scaling down.
    window: u64,
    tolerance: f64,
}

impl Tuning {
    fn run(self, case: &Case<'_>, percent: i32) -> Outcome {
        let mut service = Service::new(cpu(percent), case.goal, case.seed).under_hpa();
        service.interval = self.sync;
        service.spec.settings.downscale_stabilization = Duration::from_secs(self.window);
        service.spec.settings.tolerance = self.tolerance;
        case.run(service)
    }
}

impl fmt::Display for Tuning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "sync {} s, window {} s, tolerance {}",
            self.sync, self.window, self.tolerance
        )
    }
}

/// Takes the best target with the defaults, and its pods. Returns the cheapest tuning that was found to meet the goal,
/// with its target and pods.
pub(crate) fn cheapest(case: &Case<'_>, (mut target, mut pods): (i32, f64)) -> (Tuning, i32, f64) {
    let mut best = DEFAULT;
    for tuning in candidates() {
        // Pods are about inversely proportional to the target, so lower targets save nothing.
        let break_even = f64::from(target) * tuning.run(case, target).pods / pods;
        for percent in break_even.ceil() as i32..100 {
            let outcome = tuning.run(case, percent);
            if outcome.late_share > ALLOWED {
                break;
            }
            if outcome.pods < pods {
                (best, target, pods) = (tuning, percent, outcome.pods);
            }
        }
    }
    (best, target, pods)
}

fn candidates() -> Vec<Tuning> {
    let mut all = Vec::new();
    for sync in SYNCS {
        for window in WINDOWS {
            all.extend(TOLERANCES.map(|tolerance| Tuning {
                sync,
                window,
                tolerance,
            }));
        }
    }
    all
}
