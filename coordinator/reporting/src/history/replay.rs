//! Sends the whole history in the leader's reports after a voter has joined.
//!
//! A replica of the release 1e8d02b does not [copy](super::copy) the history. In a rollback onto empty disks, the
//! reports are its only source.

use std::collections::BTreeSet;
use std::sync::Arc;

use neap_consensus::NodeId;
use neap_units::ObjectKey;

use super::decision::{DecisionRow, LoggedDecision};
use super::memory::History;

/// How often each change is sent. Reports are not acknowledged, and a replica reads only the latest one.
const PASSES: usize = 3;
/// A report takes no further changes once they have this size, in bytes.
const BYTES_PER_REPORT: usize = 4 << 20;

/// What the leader still has to send.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    /// The voters at the last check.
    voters: BTreeSet<NodeId>,
    /// The rest of the current pass.
    unsent: Vec<(ObjectKey, Arc<LoggedDecision>)>,
    further_passes: usize,
}

impl Replay {
    /// Starts over if a voter is new. The leader is known to reach a voter, but not a learner.
    pub(crate) fn record_voters(&mut self, voters: BTreeSet<NodeId>, is_leading: bool) {
        if !is_leading || !voters.is_subset(&self.voters) {
            self.unsent = Vec::new();
            self.further_passes = if is_leading { PASSES } else { 0 };
        }
        self.voters = voters;
    }

    pub(crate) fn is_done(&self) -> bool {
        self.unsent.is_empty() && self.further_passes == 0
    }

    /// Returns the changes for the next report.
    pub(crate) fn next_rows(&mut self, history: &History) -> Vec<DecisionRow> {
        if self.unsent.is_empty() && self.further_passes > 0 {
            self.further_passes -= 1;
            self.unsent = history.all();
        }
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while bytes < BYTES_PER_REPORT
            && let Some((key, change)) = self.unsent.pop()
        {
            if let Some(row) = change.to_row(&key) {
                bytes += row.decision.len();
                rows.push(row);
            }
        }
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voters(ids: [u64; 2]) -> BTreeSet<NodeId> {
        ids.map(NodeId).into()
    }

    #[test]
    fn a_large_history_is_sent_in_parts_for_a_new_voter_only() {
        let history = History::default();
        for at_micros in 0..6 {
            history.record_received(DecisionRow {
                key: ObjectKey::new("ns", "a"),
                at_micros,
                desired: 1,
                decision: " ".repeat(BYTES_PER_REPORT / 4),
            });
        }
        let mut replay = Replay::default();
        replay.record_voters(voters([1, 2]), false);
        replay.record_voters(voters([1, 2]), true);
        assert!(replay.is_done(), "a new leader sends nothing by itself");

        replay.record_voters(voters([1, 3]), true);
        let mut reports = Vec::new();
        while !replay.is_done() {
            replay.record_voters(voters([1, 3]), true);
            let rows = replay.next_rows(&history);
            reports.push(rows.iter().map(|row| row.at_micros).collect::<Vec<_>>());
        }
        let pass = [vec![5, 4, 3, 2], vec![1, 0]];
        assert_eq!(reports, [pass.clone(), pass.clone(), pass].concat());
        assert_eq!(replay.next_rows(&history), []);

        replay.record_voters(voters([1, 4]), true);
        replay.record_voters(voters([1, 4]), false);
        assert!(replay.is_done(), "the replay ends with the leadership");
    }
}
