//! The starts and ends of a window, also in the nights in which the clocks change.

use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{SignedDuration, Timestamp};

use super::Schedule;

const SECOND: SignedDuration = SignedDuration::from_secs(1);

/// A start or an end. The order is that in which they take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Edge {
    pub(super) at: Timestamp,
    /// Earlier than `at` if the clocks skip the time. It keeps the order of a start and an end that are both skipped.
    due: Timestamp,
}

impl Schedule {
    /// Returns the first edge after `after`. A time that the clocks skip takes effect when they jump.
    pub(super) fn next_edge(&self, after: Timestamp, zone: &TimeZone) -> Option<Edge> {
        let zone = self.zone.as_ref().unwrap_or(zone);
        // Between two changes of the clocks, the offset is fixed.
        let (mut since, mut offset) = (after, zone.to_offset(after));
        let mut next = self.next_in(after, &TimeZone::fixed(offset))?;
        while let Some(change) = zone.following(since).next() {
            let at = change.timestamp();
            if next < at || at <= since {
                break;
            }
            let due = next
                .checked_sub(change.offset().duration_since(offset))
                .ok()?;
            if due < at {
                return Some(Edge { at, due });
            }
            (since, offset) = (at, change.offset());
            next = self.next_in(at.checked_sub(SECOND).ok()?, &TimeZone::fixed(offset))?;
        }
        Some(Edge {
            at: next,
            due: next,
        })
    }

    /// Returns when the clocks first showed the time of `edge`, if they repeat it there.
    pub(super) fn repeated_time(&self, edge: Edge, zone: &TimeZone) -> Option<Timestamp> {
        let zone = self.zone.as_ref().unwrap_or(zone);
        let local = zone.to_datetime(edge.at);
        let AmbiguousOffset::Fold { before, .. } = zone.to_ambiguous_timestamp(local).offset()
        else {
            return None;
        };
        before
            .to_timestamp(local)
            .ok()
            .filter(|first| *first < edge.at)
    }
}
