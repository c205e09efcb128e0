//! For how long a resource was measured.

use std::time::Duration;

use neap_units::Timestamp;
use serde::{Deserialize, Serialize};

use super::shift;

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) struct Coverage {
    pub(super) first: Timestamp,
    pub(super) last: Timestamp,
    /// The time in which at least one pod was measured.
    pub(super) covered: Duration,
}

impl Coverage {
    pub(super) fn add(coverage: &mut Option<Self>, at: Timestamp, over: Duration) {
        let coverage = coverage.get_or_insert(Self {
            first: at,
            last: at,
            covered: over,
        });
        let new = over.min(at.since(coverage.last));
        coverage.covered = coverage.covered.saturating_add(new);
        coverage.first = coverage.first.min(at);
        coverage.last = coverage.last.max(at);
    }

    /// Assumes that both measured at the same moments wherever they could have.
    pub(super) fn union(self, other: Self) -> Self {
        let overlap = self
            .last
            .min(other.last)
            .since(self.start().max(other.start()));
        let both = overlap.min(self.covered).min(other.covered);
        Self {
            first: self.first.min(other.first),
            last: self.last.max(other.last),
            covered: self.covered.saturating_add(other.covered - both),
        }
    }

    pub(super) fn shift(&mut self, millis: i64) {
        shift(&mut self.first, millis);
        shift(&mut self.last, millis);
    }

    /// The first sample describes the time before it.
    fn start(self) -> Timestamp {
        self.first.min(self.last - self.covered)
    }
}
