//! The periods in which a replica may have missed decisions.

use std::collections::VecDeque;
use std::time::Duration;

use jiff::Timestamp;
use neap_answers::Gap;
use serde::{Deserialize, Serialize};

/// Maximum number of gaps kept.
const MAX_GAPS: usize = 50;
/// A pause in the leader's reports up to this length loses nothing, because each decision is sent for 10 s.
const TOLERATED_PAUSE: Duration = Duration::from_secs(9);

/// Until when a replica knows all decisions, and when it may have missed some.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Gaps {
    /// Last time at which this replica led or received a report from the leader.
    last_report: Option<Timestamp>,
    /// Oldest first.
    gaps: VecDeque<Gap>,
}

impl Gaps {
    /// Returns whether so many reports were missed until `now` that decisions are lost.
    pub(super) fn has_long_pause(&self, now: Timestamp) -> bool {
        let pause = self.last_report.map(|last| now.duration_since(last));
        pause.is_some_and(|pause| !pause.is_negative() && pause.unsigned_abs() > TOLERATED_PAUSE)
    }

    /// Records a report at `now`, or that this replica leads. The only member of a cluster cannot miss decisions.
    pub(super) fn record_report(&mut self, now: Timestamp, is_only_member: bool) {
        let is_gap = !is_only_member && self.has_long_pause(now);
        if let Some(last) = self.last_report.replace(now).filter(|_| is_gap) {
            self.add(last, now);
        }
    }

    /// Records that another leader decides from `now` on. The last decisions of the former one may be missing.
    pub(super) fn record_leader_change(&mut self, now: Timestamp) {
        if let Some(last) = self.last_report.replace(now) {
            self.add(last, now);
        }
    }

    /// Records that all decisions until `at` are known, except for those in the gaps.
    pub(super) fn extend_to(&mut self, at: Timestamp) {
        self.last_report = self.last_report.max(Some(at));
    }

    pub(super) fn merge(&mut self, other: Self) {
        self.last_report = self.last_report.max(other.last_report);
        for gap in other.gaps {
            self.add(gap.from, gap.to);
        }
    }

    /// Adds a gap, unless it is known.
    pub(super) fn add(&mut self, from: Timestamp, to: Timestamp) {
        let gap = Gap { from, to };
        if from >= to || self.gaps.contains(&gap) {
            return;
        }
        let place = self.gaps.partition_point(|earlier| earlier.to <= to);
        self.gaps.insert(place, gap);
        if self.gaps.len() > MAX_GAPS {
            self.gaps.pop_front();
        }
    }

    /// Returns the gaps that end after `oldest`, newest first.
    pub(super) fn since(&self, oldest: Option<Timestamp>) -> Vec<Gap> {
        let gaps = self.gaps.iter().rev().copied();
        gaps.filter(|gap| oldest.is_none_or(|oldest| gap.to > oldest))
            .collect()
    }
}
