//! Notices when messages wait and the pods finish none.
//!
//! After seconds, such a queue is *stalled*: its backlog adds no more pods. After minutes it is *stuck*, which is
//! reported.

use std::time::Duration;

use super::flow::{Interval, Known, Level, OVERDUE_MESSAGES};

/// Shortest standstill that counts as a stall.
const STALL_SECONDS: f64 = 5.0;
/// The same for partitions. It covers a rebalance and two commits.
const PARTITION_STALL_SECONDS: f64 = 15.0;
/// Each pod must also have had the time for this number of messages.
const STALL_MESSAGES: f64 = 3.0;
/// While no pod is ready, a standstill counts after this multiple of the start time.
const STALL_STARTS: u32 = 2;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress {
    /// Time without progress, apart from the time that pods needed to start.
    standstill: Duration,
    /// Time without progress in which no pod was ready.
    unready: Duration,
}

impl Progress {
    /// Takes an interval, and updates `is_stalled`. `timed_start` is `None` until a pod has been seen to start.
    pub(super) fn add(
        &mut self,
        interval: &Interval,
        level: &Level,
        known: &Known<'_>,
        timed_start: Option<Duration>,
        is_stalled: &mut bool,
    ) {
        let ready = known.starts.ready();
        if !interval.is_standstill || (ready == 0 && known.starts.starting() == 0) {
            (*self, *is_stalled) = (Self::default(), false);
            return;
        }
        let length = Duration::from_secs_f64(interval.seconds);
        if ready == 0 {
            self.unready += length;
            if timed_start.is_none_or(|start| self.unready <= start * STALL_STARTS) {
                return;
            }
        }
        self.standstill += length;
        let seconds = self.standstill.as_secs_f64();
        let messages = seconds * known.pod_rate.unwrap_or(0.0);
        *is_stalled |= seconds
            >= level
                .partitions
                .map_or(STALL_SECONDS, |_| PARTITION_STALL_SECONDS)
            && messages >= STALL_MESSAGES.max(OVERDUE_MESSAGES / f64::from(ready.max(1)));
    }

    pub(super) fn standstill(&self) -> Duration {
        self.standstill
    }
}
