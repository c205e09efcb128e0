//! Pause before the next attempt to connect to an address.

use std::time::Duration;

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(5);
/// Number of failures that the loss of a leader counts for. The first pause is then 0.8 to 1.6 s.
const LOST_LEADER: u32 = 4;

/// Exponential backoff from 100 ms to 5 s. Half of each pause is random, so that clients that lost
/// the same leader do not reconnect at the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Backoff {
    failures: u32,
}

impl Backoff {
    /// Backoff for the address of a lost leader, while another replica will report the next one.
    /// The first pause leaves time for an election.
    pub(crate) fn after_lost_leader() -> Self {
        Self {
            failures: LOST_LEADER,
        }
    }

    /// Counts a failure and returns the pause. `random` is from 0 to 1.
    pub(crate) fn next(&mut self, random: f64) -> Duration {
        // The limit only prevents an overflow: the maximum is reached after 6 failures.
        let doubled = FIRST_PAUSE * (1u32 << self.failures.min(10));
        self.failures = self.failures.saturating_add(1);
        let whole = doubled.min(MAX_PAUSE);
        whole / 2 + (whole / 2).mul_f64(random.clamp(0.0, 1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_maximum_and_half_is_random() {
        let mut backoff = Backoff::default();
        let pauses: Vec<u128> = (0..8).map(|_| backoff.next(1.0).as_millis()).collect();
        assert_eq!(pauses, [100, 200, 400, 800, 1600, 3200, 5000, 5000]);
        assert_eq!(Backoff::default().next(0.0).as_millis(), 50);
        assert_eq!(Backoff::after_lost_leader().next(0.0).as_millis(), 800);
        assert_eq!(Backoff::after_lost_leader().next(1.0).as_millis(), 1_600);
        for _ in 0..100 {
            assert!(backoff.next(0.5) <= MAX_PAUSE);
        }
    }
}
