//! Lets other writes wait while many workloads are scaled up.
//!
//! Each scale-up causes a status write and an event. They would take the time of this process and of the API server from
//! the remaining scale-ups. So they wait during a *burst* of activations, and during a *backlog*, in which scale-ups queue
//! for slots. Scale-downs wait only during a backlog.

use std::time::Duration;

use neap_units::clock::BootTime;

/// Fewer activations are no burst.
const MIN_ACTIVATIONS: u32 = 10;
/// A burst ends after this time without an activation.
const MAX_GAP: Duration = Duration::from_millis(200);
/// Writes wait for a burst for at most this time.
const MAX_BURST_PAUSE: Duration = Duration::from_secs(3);
/// A backlog ends after this time without progress. Writes that are stuck gain nothing if others wait.
const MAX_BACKLOG_GAP: Duration = Duration::from_secs(2);
/// Writes wait for a backlog for at most this time.
const MAX_BACKLOG_PAUSE: Duration = Duration::from_secs(8);
/// Such long pauses start only in this first part of each [`BACKLOG_PERIOD`]. For the rest of it, a tenant that keeps
/// causing backlogs delays others no longer than with bursts.
const LONG_PAUSES_FOR: Duration = Duration::from_secs(120);
const BACKLOG_PERIOD: Duration = Duration::from_secs(900);
/// Minimum time between the starts of two pauses, so that no tenant can keep the status of others from being written.
const PAUSE_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct ScaleUpPriority {
    activations: u32,
    last_activation: BootTime,
    last_backlog: Option<BootTime>,
    period_started: Option<BootTime>,
    pause_started: Option<BootTime>,
}

impl ScaleUpPriority {
    pub(crate) fn record_activation(&mut self, now: BootTime) {
        if now.since(self.last_activation) > MAX_GAP {
            self.activations = 0;
        }
        self.activations = self.activations.saturating_add(1);
        self.last_activation = now;
        if self.activations == MIN_ACTIVATIONS {
            self.start_pause(now);
        }
    }

    /// Records that a backlog begins, or that one of its scale-ups has succeeded.
    pub(crate) fn record_backlog(&mut self, now: BootTime) {
        self.last_backlog = Some(now);
        self.period_started
            .take_if(|start| now.since(*start) >= BACKLOG_PERIOD);
        self.period_started.get_or_insert(now);
        self.start_pause(now);
    }

    fn start_pause(&mut self, now: BootTime) {
        if self
            .pause_started
            .is_none_or(|start| now.since(start) >= PAUSE_INTERVAL)
        {
            self.pause_started = Some(now);
        }
    }

    /// Returns until when status and events have to wait, if they do.
    pub(crate) fn status_paused_until(&self, now: BootTime) -> Option<BootTime> {
        let end = (self.pause_started? + MAX_BURST_PAUSE).min(self.last_activation + MAX_GAP);
        (end > now)
            .then_some(end)
            .max(self.scale_downs_paused_until(now))
    }

    /// Returns until when scale-downs have to wait, if they do.
    pub(crate) fn scale_downs_paused_until(&self, now: BootTime) -> Option<BootTime> {
        let start = self.pause_started?;
        let max_pause = if start < self.period_started? + LONG_PAUSES_FOR {
            MAX_BACKLOG_PAUSE
        } else {
            MAX_BURST_PAUSE
        };
        let end = (start + max_pause).min(self.last_backlog? + MAX_BACKLOG_GAP);
        (end > now).then_some(end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns for how many of 10,000 milliseconds writes wait.
    fn paused_millis(has_activation: impl Fn(u64) -> bool) -> usize {
        let mut burst = ScaleUpPriority::default();
        let is_paused = |&millis: &u64| {
            let now = BootTime::default() + Duration::from_millis(millis);
            if has_activation(millis) {
                burst.record_activation(now);
            }
            burst.status_paused_until(now).is_some()
        };
        (0..10_000).filter(is_paused).count()
    }

    #[test]
    fn a_backlog_delays_writes_while_it_makes_progress_and_leaves_them_a_share() {
        for (progress_until, expected) in [(0, 2), (3, 5), (28, 24), (910, 12 * 8 + 78 * 3 + 8)] {
            let mut priority = ScaleUpPriority::default();
            let is_paused = |&second: &u64| {
                let now = BootTime::default() + Duration::from_secs(second);
                if second <= progress_until {
                    priority.record_backlog(now);
                }
                let end = priority.scale_downs_paused_until(now);
                assert_eq!(priority.status_paused_until(now), end);
                end.is_some()
            };
            assert_eq!((0..910).filter(is_paused).count(), expected);
        }
    }

    #[test]
    fn only_a_burst_delays_writes_and_never_for_long() {
        assert_eq!(paused_millis(|millis| millis % 300 == 0), 0);
        assert_eq!(paused_millis(|millis| millis < 1_010), 1_200);
        assert_eq!(paused_millis(|_| true), 3_000);
        assert!(paused_millis(|millis| millis % 1_000 < 790) <= 3_000);
    }
}
