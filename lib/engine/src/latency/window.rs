//! Shortens the window for scaling down, until removed pods are missed.

use std::time::Duration;

/// The shortest window, as a part of the default.
const MIN_WINDOW: f64 = 0.4;
/// The shortening after a scale-down has left too few pods. It keeps the full window for hours.
const REGRET: f64 = -3.0;
/// Pods have just been removed if less than this part of those of the last [`RECENT_SECONDS`] is left.
const REMOVED: f64 = 0.8;
const RECENT_SECONDS: f64 = 300.0;

/// How long spare pods stay.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Window {
    /// The part by which the window is shorter than the default. Below 0, it has to be earned back first.
    pub(crate) shortening: f64,
    /// The most ready pods of the last minutes, and the seconds since then.
    pub(crate) most_ready: f64,
    pub(crate) age: f64,
}

impl Window {
    /// Returns the window that replaces the `default` one.
    pub(crate) fn length(&self, default: Duration) -> Duration {
        let seconds = default.as_secs_f64() * (1.0 - self.shortening.max(0.0));
        Duration::from_secs(seconds.round() as u64)
    }

    /// Shrinks for `seconds`, twice as fast as the level can rise at that `pace`.
    pub(crate) fn follow(&mut self, ready: f64, seconds: f64, pace: f64) {
        self.shortening = (self.shortening + 2.0 * pace * seconds).min(1.0 - MIN_WINDOW);
        self.age += seconds;
        if ready >= self.most_ready || self.age > RECENT_SECONDS {
            (self.most_ready, self.age) = (ready, 0.0);
        }
    }

    /// Takes note that `serving` pods were too few.
    pub(crate) fn observe_shortage(&mut self, serving: f64) {
        if serving < self.most_ready * REMOVED {
            self.shortening = REGRET;
        }
    }

    pub(crate) fn without_recent_pods(self) -> Self {
        Self {
            shortening: self.shortening,
            ..Self::default()
        }
    }
}
