//! Limits how often the scale of one target is written. The limits of all targets together are those of the `ScaleClient`.

use std::time::Duration;

use neap_decision::write_interval;
use neap_limits::Backoff;
use neap_units::clock::BootTime;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Minimum time between two writes while another client keeps resetting the replicas.
const CONTESTED_WRITE_INTERVAL: Duration = Duration::from_secs(15);
/// Number of consecutive version conflicts that are retried without delay.
const IMMEDIATE_RETRIES: u32 = 3;
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));

/// Spaces the scale writes of one target and backs off after failures. Dropping it cancels the write in flight.
#[derive(Debug, Default)]
pub(crate) struct TargetThrottle {
    /// HTTP requests waited for a pod at the last evaluation.
    pub(crate) has_held_requests: bool,
    /// Number of failures and conflicts since the last success, without the writes that Neap has withdrawn.
    pub(crate) failed_in_a_row: u32,
    /// The id of the write in flight.
    in_flight: Option<u64>,
    /// Cancels the write in flight when it is dropped.
    cancellation: Option<DropGuard>,
    /// An earlier write whose result is unknown may be applied until then.
    no_scale_down_before: Option<BootTime>,
    last_write: Option<BootTime>,
    retry_at: Option<BootTime>,
    /// Number of consecutive failures.
    failures: u32,
    /// Number of consecutive version conflicts.
    conflicts: u32,
}

impl TargetThrottle {
    /// Creates the throttle of a target to which others have written. Their writes may be applied until `end`.
    pub(super) fn after_earlier_writes(end: BootTime) -> Self {
        Self {
            no_scale_down_before: Some(end),
            ..Self::default()
        }
    }

    pub(crate) fn is_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }

    /// Returns whether the write `id` is in flight. It is not if the throttle was replaced after the write was sent.
    pub(crate) fn has_in_flight(&self, id: u64) -> bool {
        self.in_flight == Some(id)
    }

    /// Returns the time from which the next write is allowed, or `None` if it is allowed now. `contested` is
    /// whether another client keeps resetting the replicas.
    ///
    /// Scaling down also waits until no earlier write can be applied any more. While the replicas only grow, they never
    /// return to the number on which such a write is based, so it cannot replace a newer one.
    pub(crate) fn delayed_until(
        &self,
        now: BootTime,
        contested: bool,
        scales_down: bool,
    ) -> Option<BootTime> {
        let interval = if contested {
            CONTESTED_WRITE_INTERVAL
        } else {
            write_interval(self.has_held_requests, scales_down)
        };
        let next_write = self.last_write.map(|last| last + interval);
        let earlier_writes_end = self.no_scale_down_before.filter(|_| scales_down);
        let allowed_at = next_write.max(self.retry_at).max(earlier_writes_end);
        allowed_at.filter(|at| *at > now)
    }

    /// Records that the write `id` was sent. The returned token cancels it.
    pub(crate) fn on_sent(&mut self, id: u64) -> CancellationToken {
        let token = CancellationToken::new();
        self.in_flight = Some(id);
        self.cancellation = Some(token.clone().drop_guard());
        token
    }

    /// Cancels the write in flight, if any. It stays in flight until its result is recorded.
    pub(crate) fn cancel_write(&mut self) {
        self.cancellation = None;
    }

    /// Returns when earlier writes whose result is unknown can no longer be applied.
    pub(crate) fn earlier_writes_end(&self) -> Option<BootTime> {
        self.no_scale_down_before
    }

    /// Records that a write whose result is unknown may be applied until `end`.
    pub(crate) fn delay_scale_down(&mut self, end: BootTime) {
        self.no_scale_down_before = self.no_scale_down_before.max(Some(end));
    }

    /// Records that a write succeeded at `at`.
    pub(crate) fn on_success(&mut self, at: BootTime) {
        *self = Self {
            last_write: Some(at),
            no_scale_down_before: self.no_scale_down_before,
            ..Self::default()
        };
    }

    /// Records that the object had changed before the write, or that the write was cancelled. After
    /// [`IMMEDIATE_RETRIES`], this counts as a write for the interval.
    pub(crate) fn on_conflict(&mut self, now: BootTime) {
        self.in_flight = None;
        self.conflicts += 1;
        if self.conflicts > IMMEDIATE_RETRIES {
            self.last_write = Some(now);
        }
    }

    /// Records that a write failed and returns when to retry. `retry_after` is the delay that the server
    /// asked for.
    pub(crate) fn on_failure(&mut self, now: BootTime, retry_after: Option<Duration>) -> BootTime {
        self.in_flight = None;
        self.last_write = Some(now);
        let backoff = BACKOFF.doubled(self.failures);
        self.failures += 1;
        let retry_at = now + retry_after.unwrap_or(backoff);
        self.retry_at = Some(retry_at);
        retry_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn s(seconds: i64) -> BootTime {
        BootTime::from_micros(seconds * 1_000_000)
    }

    #[test]
    fn writes_after_the_first_are_spaced() {
        let mut throttle = TargetThrottle::default();
        assert_eq!(
            throttle.delayed_until(s(0), false, false),
            None,
            "the first write is not delayed"
        );
        throttle.on_sent(1);
        assert!(throttle.is_in_flight());
        throttle.on_success(s(0));
        assert!(!throttle.is_in_flight());
        assert_eq!(throttle.delayed_until(s(0), false, false), Some(s(1)));
        assert_eq!(throttle.delayed_until(s(0), true, false), Some(s(15)));
        assert_eq!(throttle.delayed_until(s(1), false, false), None);
    }

    #[test]
    fn failures_back_off_and_honour_retry_after() {
        let mut throttle = TargetThrottle::default();
        assert_eq!(throttle.on_failure(s(0), None), s(1));
        assert_eq!(throttle.on_failure(s(1), None), s(3));
        let retry_after = Some(Duration::from_secs(40));
        assert_eq!(throttle.on_failure(s(3), retry_after), s(43));
        assert_eq!(throttle.delayed_until(s(10), false, false), Some(s(43)));
        for _ in 0..40 {
            throttle.on_failure(s(100), None);
        }
        assert_eq!(throttle.on_failure(s(100), None), s(160));
        throttle.on_success(s(200));
        assert_eq!(throttle.on_failure(s(201), None), s(202));
    }

    #[test]
    fn scaling_down_waits_for_the_end_of_earlier_writes() {
        let mut throttle = TargetThrottle::after_earlier_writes(s(10));
        let delays = |throttle: &TargetThrottle, now| {
            [false, true].map(|scales_down| throttle.delayed_until(now, false, scales_down))
        };
        assert_eq!(delays(&throttle, s(0)), [None, Some(s(10))]);
        throttle.on_success(s(1));
        assert_eq!(delays(&throttle, s(2)), [None, Some(s(10))]);
        throttle.delay_scale_down(s(12));
        throttle.delay_scale_down(s(11));
        assert_eq!(delays(&throttle, s(2)), [None, Some(s(12))]);
        assert_eq!(delays(&throttle, s(12)), [None, None]);
    }

    #[test]
    fn a_cancelled_write_stays_in_flight_until_its_result_is_recorded() {
        let mut throttle = TargetThrottle::default();
        let first = throttle.on_sent(1);
        assert!(!first.is_cancelled());
        throttle.cancel_write();
        assert!(first.is_cancelled() && throttle.is_in_flight());
        throttle.on_conflict(s(0));
        assert!(!throttle.is_in_flight());
        let second = throttle.on_sent(2);
        drop(throttle);
        assert!(second.is_cancelled());
    }

    #[test]
    fn only_the_first_conflicts_are_retried_without_delay() {
        let mut throttle = TargetThrottle::default();
        for _ in 0..IMMEDIATE_RETRIES {
            throttle.on_sent(1);
            throttle.on_conflict(s(0));
            assert_eq!(throttle.delayed_until(s(0), false, false), None);
        }
        throttle.on_conflict(s(0));
        assert_eq!(throttle.delayed_until(s(0), false, false), Some(s(1)));
    }
}
