//! The highest recent working set of a container, including peaks between two readings.

use neap_units::clock::BootTime;

use crate::cgroup::parse::MemoryStat;

/// A peak is kept for the rest of its period and three more: 90 to 120 s. The leader looks once a
/// minute, and may change in between.
const PERIOD_NS: u64 = 30_000_000_000;
const PERIODS: usize = 4;

/// Growth beyond the known peak, as a divisor of it, that is not worth a reading.
const NEGLIGIBLE: u64 = 32;

/// The memory files of a cgroup at one time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    /// Bytes charged, including the page cache.
    pub(super) usage: u64,
    /// The highest `usage` ever. The agent cannot reset it, because its mount is read-only.
    pub(super) high_water: Option<u64>,
    pub(super) stat: MemoryStat,
}

impl Reading {
    /// A cgroup in which nothing has run.
    pub(super) fn unused() -> Self {
        Self {
            usage: 0,
            high_water: Some(0),
            stat: MemoryStat::default(),
        }
    }

    pub(super) fn working_set(&self) -> u64 {
        self.usage.saturating_sub(self.stat.inactive_file)
    }

    /// Estimates the working set at a record that was set after `earlier`.
    fn record_since(&self, earlier: &Self) -> Option<u64> {
        let record = self.high_water?;
        if record <= earlier.high_water? {
            return None;
        }
        let (before, after) = (earlier.stat, self.stat);
        // Cache that has gone since may still have been there at the record.
        let cache = before.inactive_file.max(after.inactive_file);
        // Neither reading shows the cache of a file that was written and deleted in between. But
        // processes get their own memory by page faults, and writing a file causes none. This is only
        // an estimate: it misses writes to tmpfs, and counts memory that was freed again.
        let page = procfs::page_size();
        // A huge page replaces a page table, whose entries have 8 bytes.
        let huge_faults = after.huge_faults.saturating_sub(before.huge_faults);
        let faulted = huge_faults
            .saturating_mul(page / 8)
            .saturating_add(after.faults.saturating_sub(before.faults))
            .saturating_mul(page);
        let reachable = earlier.working_set().saturating_add(faulted);
        Some(record.saturating_sub(cache).min(reachable))
    }
}

/// The highest working set of the last periods.
#[derive(Debug, Default)]
pub(super) struct MemoryPeak {
    last: Option<Reading>,
    /// Number of the current period since the boot.
    period: u64,
    /// The current period first.
    highest: [u64; PERIODS],
}

impl MemoryPeak {
    /// Adds a reading, and a record since the previous one. A record before the first reading may
    /// be weeks old, and does not count.
    pub(super) fn add_reading(&mut self, reading: Reading, at: BootTime) {
        let earlier = self.last.replace(reading);
        let record = earlier.and_then(|earlier| reading.record_since(&earlier));
        self.add(reading.working_set().max(record.unwrap_or(0)), at);
    }

    /// Adds the last reading again.
    pub(super) fn add_unchanged(&mut self, at: BootTime) {
        self.add(self.last.map_or(0, |last| last.working_set()), at);
    }

    pub(super) fn add(&mut self, working_set: u64, at: BootTime) {
        let period = at.as_nanos() / PERIOD_NS;
        for _ in (self.period..period).take(PERIODS) {
            self.highest.rotate_right(1);
            self.highest[0] = 0;
        }
        self.period = period;
        self.highest[0] = self.highest[0].max(working_set);
    }

    pub(super) fn highest(&self) -> u64 {
        self.highest.into_iter().max().unwrap_or(0)
    }

    /// Whether `usage` is a new peak, unless the page cache has grown.
    pub(super) fn may_be_exceeded_by(&self, usage: u64) -> bool {
        let cache = self.last.map_or(0, |last| last.stat.inactive_file);
        // Older periods expire too soon to stand in for this moment.
        let known = self.highest[0];
        usage.saturating_sub(cache) > known.saturating_add(known / NEGLIGIBLE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn at(second: u64) -> BootTime {
        BootTime::from_nanos(second * 1_000_000_000)
    }

    /// All in MiB.
    fn reading([usage, cache, high_water, faulted]: [u64; 4]) -> Reading {
        Reading {
            usage: usage * MIB,
            high_water: Some(high_water * MIB),
            stat: MemoryStat {
                inactive_file: cache * MIB,
                faults: faulted * MIB / procfs::page_size(),
                huge_faults: 0,
            },
        }
    }

    /// Returns the peak in MiB if `next` follows a working set of 100 MiB and a record of 300.
    fn peak_with(next: Reading) -> u64 {
        let mut peak = MemoryPeak::default();
        peak.add_reading(reading([150, 50, 300, 0]), at(0));
        peak.add_reading(next, at(10));
        peak.highest() / MIB
    }

    #[test]
    fn a_new_record_counts_without_the_page_cache() {
        for (case, next, expected) in [
            ("an old record", [150, 50, 300, 900], 100),
            ("a short allocation", [150, 50, 550, 900], 500),
            ("a file was read", [550, 450, 550, 900], 100),
            ("both", [250, 150, 550, 900], 400),
            ("cache was reclaimed meanwhile", [100, 0, 550, 900], 500),
            ("a temporary file", [150, 50, 550, 1], 101),
            ("a lower limit dropped the cache", [100, 0, 300, 900], 100),
        ] {
            assert_eq!(peak_with(reading(next)), expected, "{case}");
        }
    }

    #[test]
    fn huge_pages_need_few_faults() {
        let mut next = reading([150, 50, 550, 1]);
        next.stat.huge_faults = 200;
        assert_eq!(peak_with(next), 500);
    }

    #[test]
    fn without_a_high_water_mark_the_readings_count() {
        let mut next = reading([250, 50, 0, 900]);
        next.high_water = None;
        assert_eq!(peak_with(next), 200);
    }

    #[test]
    fn only_growth_is_worth_a_reading() {
        let mut peak = MemoryPeak::default();
        peak.add_reading(reading([150, 50, 300, 0]), at(0));
        assert!(!peak.may_be_exceeded_by(152 * MIB));
        assert!(peak.may_be_exceeded_by(155 * MIB));
    }

    #[test]
    fn a_peak_lasts_between_90_and_120_seconds() {
        for second in 600..630 {
            let mut peak = MemoryPeak::default();
            peak.add(9, at(second));
            peak.add(1, at(second + 90));
            assert_eq!(peak.highest(), 9);
            peak.add(1, at(second + 120));
            assert_eq!(peak.highest(), 1);
        }
    }
}
