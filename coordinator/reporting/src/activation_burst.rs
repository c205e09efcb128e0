//! Lets status and events wait while many workloads are scaled from zero.
//!
//! Each activation causes a status write and an event. They would slow down the API server while requests wait for the
//! remaining activations.

use std::time::Duration;

use neap_units::clock::BootTime;

/// Fewer activations are no burst.
const MIN_ACTIVATIONS: u32 = 10;
/// A burst ends after this time without an activation.
const MAX_GAP: Duration = Duration::from_millis(200);
/// Writes wait for at most this time.
const MAX_PAUSE: Duration = Duration::from_secs(3);
/// Minimum time between the starts of two pauses, so that no tenant can keep the status of others from being written.
const PAUSE_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct ActivationBurst {
    activations: u32,
    last_activation: BootTime,
    pause_started: Option<BootTime>,
}

impl ActivationBurst {
    pub(crate) fn record_activation(&mut self, now: BootTime) {
        if now.since(self.last_activation) > MAX_GAP {
            self.activations = 0;
        }
        self.activations = self.activations.saturating_add(1);
        self.last_activation = now;
        let may_pause = self
            .pause_started
            .is_none_or(|start| now.since(start) >= PAUSE_INTERVAL);
        if self.activations == MIN_ACTIVATIONS && may_pause {
            self.pause_started = Some(now);
        }
    }

    /// Returns until when writes have to wait, if they do.
    pub(crate) fn paused_until(&self, now: BootTime) -> Option<BootTime> {
        let end = (self.pause_started? + MAX_PAUSE).min(self.last_activation + MAX_GAP);
        (end > now).then_some(end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns for how many of 10,000 milliseconds writes wait.
    fn paused_millis(has_activation: impl Fn(u64) -> bool) -> usize {
        let mut burst = ActivationBurst::default();
        let is_paused = |&millis: &u64| {
            let now = BootTime::default() + Duration::from_millis(millis);
            if has_activation(millis) {
                burst.record_activation(now);
            }
            burst.paused_until(now).is_some()
        };
        (0..10_000).filter(is_paused).count()
    }

    #[test]
    fn only_a_burst_delays_writes_and_never_for_long() {
        assert_eq!(paused_millis(|millis| millis % 300 == 0), 0);
        assert_eq!(paused_millis(|millis| millis < 1_010), 1_200);
        assert_eq!(paused_millis(|_| true), 3_000);
        assert!(paused_millis(|millis| millis % 1_000 < 790) <= 3_000);
    }
}
