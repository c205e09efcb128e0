//! How long it takes until a pod that fits on no node has one.

use std::collections::VecDeque;
use std::time::Duration;

/// Shortest time that is expected.
const MIN_PROVISIONING_TIME: Duration = Duration::from_secs(30);
/// Longest time that is expected. Pods that wait longer lack more than a new node.
pub(crate) const MAX_PROVISIONING_TIME: Duration = Duration::from_secs(600);
/// Expected time before any pod has waited for a node.
const DEFAULT_PROVISIONING_TIME: Duration = Duration::from_secs(120);
/// A pod that waited less did not wait for a new node.
const MIN_WAIT: Duration = Duration::from_secs(15);
/// Number of waits that are kept.
const MAX_WAITS: usize = 50;

/// Estimates the time to provision a node from the time that pods have waited for one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProvisioningTime {
    waits: VecDeque<Duration>,
}

impl ProvisioningTime {
    /// Records that a pod got its node after `wait`. Short waits are ignored.
    pub fn record(&mut self, wait: Duration) {
        if wait < MIN_WAIT {
            return;
        }
        if self.waits.len() == MAX_WAITS {
            self.waits.pop_front();
        }
        self.waits.push_back(wait);
    }

    /// Returns the time within which nine of ten pods got their node: from 30 s to 10 min, and 2 min without any record.
    pub fn estimate(&self) -> Duration {
        let mut waits: Vec<Duration> = self.waits.iter().copied().collect();
        waits.sort_unstable();
        let rank = (waits.len() * 9).div_ceil(10).saturating_sub(1);
        waits.get(rank).map_or(DEFAULT_PROVISIONING_TIME, |wait| {
            (*wait).clamp(MIN_PROVISIONING_TIME, MAX_PROVISIONING_TIME)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_covers_nine_of_ten_waits() {
        let mut time = ProvisioningTime::default();
        time.record(Duration::from_secs(3));
        assert_eq!(time.estimate(), Duration::from_secs(120), "no node was new");
        for seconds in 91..=100 {
            time.record(Duration::from_secs(seconds));
        }
        assert_eq!(time.estimate(), Duration::from_secs(99));
        for _ in 0..MAX_WAITS {
            time.record(Duration::from_secs(7_200));
        }
        assert_eq!(time.estimate(), Duration::from_secs(600));
        assert_eq!(time.waits.len(), MAX_WAITS);
    }
}
