//! Whether the consumers of a group read open transactions. Brokers do not store their `isolation.level`.

use std::time::Duration;

use jiff::Timestamp;

use crate::lag::Positions;
use crate::messages::Offsets;

/// How long a commit within an open transaction counts. A group that has fallen behind makes no further one. But it must
/// not count for ever, because it may have been a reset of the offsets.
const REMEMBERED: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(crate) struct Isolation {
    read_uncommitted_at: Option<Timestamp>,
}

impl Isolation {
    /// Returns the offsets up to which the group can read: the stable ones, unless it has recently committed beyond one.
    pub(crate) fn readable_ends<'a>(
        &mut self,
        positions: &'a Positions,
        now: Timestamp,
    ) -> &'a Offsets {
        let mut stable = positions.stable.iter();
        if stable.any(|(partition, end)| positions.committed.get(partition) > Some(end)) {
            self.read_uncommitted_at = Some(now);
        }
        match self.read_uncommitted_at {
            Some(at) if now.duration_since(at).unsigned_abs() < REMEMBERED => &positions.newest,
            _ => &positions.stable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_within_an_open_transaction_counts_for_ten_minutes() {
        let offsets = |offset| Offsets::from([(("orders".into(), 0), offset)]);
        let mut isolation = Isolation::default();
        for (second, committed, stable, end) in
            [(0, 5, 5, 5), (1, 6, 5, 9), (600, 6, 7, 9), (601, 6, 7, 7)]
        {
            let positions = Positions {
                committed: offsets(committed),
                stable: offsets(stable),
                newest: offsets(9),
                ..Positions::default()
            };
            let now = Timestamp::from_second(second).unwrap();
            assert_eq!(*isolation.readable_ends(&positions, now), offsets(end));
        }
    }
}
