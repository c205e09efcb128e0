//! How often an endpoint is read: every second, unless that costs the agent or the pod too much.

use std::time::Duration;

/// CPU time that the parser may use per second for one endpoint, and for all of them, microseconds.
pub(super) const CPU_PER_ENDPOINT: u64 = 20_000;
pub(super) const CPU_OF_ALL: u64 = 200_000;
/// Bytes per second of one endpoint.
const BYTES_PER_ENDPOINT: u64 = 1024 * 1024;
/// Time per second that a pod may spend answering, microseconds.
const ANSWER_TIME: u64 = 100_000;
/// Maximum interval for slow answers alone, seconds. An overloaded pod is slow too, and then its metrics matter most.
const MAX_FOR_SLOW_ANSWERS: u64 = 10;
/// Maximum interval, seconds.
const MAX_INTERVAL: u64 = 30;
/// Number of scrapes that are considered.
const SCRAPES: usize = 5;

/// What one scrape cost.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cost {
    pub(super) bytes: u64,
    /// CPU time of the parser. Unlike elapsed time, it does not grow on a busy machine.
    pub(super) cpu_us: u64,
    /// Time from the request to the first byte of the answer.
    pub(super) answer_us: u64,
}

/// The costs of the last scrapes of one endpoint, the latest first.
#[derive(Debug, Default)]
pub(super) struct Pace([Cost; SCRAPES]);

impl Pace {
    pub(super) fn record(&mut self, cost: Cost) {
        self.0.rotate_right(1);
        self.0[0] = cost;
    }

    /// Mean CPU time of a scrape, microseconds.
    pub(super) fn cpu_us(&self) -> u64 {
        self.0.iter().map(|cost| cost.cpu_us / SCRAPES as u64).sum()
    }

    /// Returns the interval, in whole seconds, if the endpoint's fair share of CPU time is `share_us` per second.
    pub(super) fn interval(&self, share_us: u64) -> Duration {
        let for_cpu = self.cpu_us().div_ceil(share_us.clamp(1, CPU_PER_ENDPOINT));
        let for_bytes = self.0[0].bytes.div_ceil(BYTES_PER_ENDPOINT);
        // The fastest answer shows what answering costs. The others may have waited for something else.
        let fastest = self.0.iter().map(|cost| cost.answer_us).min().unwrap_or(0);
        let for_pod = fastest.div_ceil(ANSWER_TIME).min(MAX_FOR_SLOW_ANSWERS);
        Duration::from_secs(for_cpu.max(for_bytes).max(for_pod).clamp(1, MAX_INTERVAL))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(costs: &[(u64, u64, u64)], share_us: u64) -> u64 {
        let mut pace = Pace::default();
        for &(bytes, cpu_us, answer_us) in costs {
            pace.record(Cost {
                bytes,
                cpu_us,
                answer_us,
            });
        }
        pace.interval(share_us).as_secs()
    }

    #[test]
    fn one_slow_answer_does_not_slow_a_cheap_endpoint_down() {
        let (cheap, slow) = ((65_536, 200, 900), (65_536, 50_000, 3_000_000));
        assert_eq!(seconds(&[slow], u64::MAX), 1);
        assert_eq!(seconds(&[cheap, cheap, cheap, cheap, slow], u64::MAX), 1);
    }

    #[test]
    fn each_kind_of_cost_lengthens_the_interval() {
        assert_eq!(seconds(&[(8_000_000, 0, 0)], u64::MAX), 8);
        assert_eq!(seconds(&[(0, 100_000, 0); 5], u64::MAX), 5);
        assert_eq!(seconds(&[(0, 10_000, 0); 5], 2_500), 4);
        assert_eq!(seconds(&[(0, 0, 250_000); 5], u64::MAX), 3);
        assert_eq!(seconds(&[(0, 0, 3_000_000); 5], u64::MAX), 10);
        assert_eq!(seconds(&[(u64::MAX, u64::MAX, u64::MAX); 5], 0), 30);
    }
}
