//! Means of a value over windows in the recent past.

use std::collections::VecDeque;
use std::time::Duration;

use neap_engine::RECENT_WINDOW;
use neap_units::Timestamp;

#[derive(Clone, Copy, Debug)]
struct Step {
    millis: i64,
    value: f64,
    /// The integral of all earlier steps.
    total: f64,
}

impl Step {
    fn total_at(&self, millis: i64) -> f64 {
        self.total + self.value * (millis - self.millis) as f64
    }
}

/// A value that changes in steps. The first one also applies to the time before it.
#[derive(Clone, Debug)]
pub(crate) struct MovingAverage {
    steps: VecDeque<Step>,
    kept_millis: i64,
}

impl MovingAverage {
    /// Keeps enough for a `window` that ended up to one window ago, and for the engine's short window.
    pub(crate) fn for_window(window: Duration) -> Self {
        let kept = RECENT_WINDOW.max(window * 2);
        Self {
            steps: VecDeque::new(),
            kept_millis: i64::try_from(kept.as_millis()).unwrap_or(i64::MAX),
        }
    }

    pub(crate) fn set(&mut self, from: Timestamp, value: f64) {
        let millis = from.as_millis();
        let total = match self.steps.back() {
            Some(last) if last.value == value => return,
            Some(last) => last.total_at(millis),
            None => 0.0,
        };
        self.steps.push_back(Step {
            millis,
            value,
            total,
        });
        while self.steps.len() > 1 && millis - self.steps[1].millis > self.kept_millis {
            self.steps.pop_front();
        }
    }

    pub(crate) fn last_change(&self) -> Option<Timestamp> {
        Some(Timestamp::from_millis(self.steps.back()?.millis))
    }

    /// Returns the mean over the `window` before `end`.
    pub(crate) fn mean(&self, end: Timestamp, window: Duration) -> f64 {
        let (to, from) = (end.as_millis(), (end - window).as_millis());
        (self.total_at(to) - self.total_at(from)) / (to - from).max(1) as f64
    }

    fn total_at(&self, millis: i64) -> f64 {
        let later = self.steps.partition_point(|step| step.millis <= millis);
        let step = self.steps.get(later.saturating_sub(1));
        step.map_or(0.0, |step| step.total_at(millis))
    }
}
