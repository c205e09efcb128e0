//! When the controller syncs, and which time counts for its windows.

use crate::controller::{Amendment, Question};
use crate::record::Record;
use crate::rule::Rule;
use crate::world::{SYNC_PERIOD, Seconds};

/// A longer time between two good syncs is a gap.
const LONGEST_INTERVAL: Seconds = 20;

/// A sync is good if it has a recommendation.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    last_good: Seconds,
    last_attempt: Option<Seconds>,
    has_failed: bool,
    /// Whether something other than the metrics has set the replicas since the last good sync.
    is_overruled: bool,
    /// By how much the history has been postponed since then.
    postponed: Seconds,
    /// When the last gap ended.
    resumed: Seconds,
}

impl Schedule {
    pub(crate) fn overrule(&mut self) {
        self.is_overruled = true;
    }

    pub(crate) fn next_sync(&self) -> Seconds {
        self.last_good + SYNC_PERIOD
    }

    pub(crate) fn is_due(&self, now: Seconds) -> bool {
        self.last_attempt
            .is_none_or(|last| now >= last + SYNC_PERIOD)
    }

    /// Whether the next evaluation is a sync, however soon it comes.
    pub(crate) fn is_waiting(&self) -> bool {
        self.has_failed || self.is_overruled
    }

    pub(crate) fn is_in_gap(&self, now: Seconds) -> bool {
        now > self.last_good + LONGEST_INTERVAL
    }

    pub(crate) fn amendment(&mut self, question: &Question) -> Amendment {
        let (now, mut amendment) = (question.at, Amendment::default());
        if self.is_in_gap(now) {
            amendment.forget = self.is_overruled;
            amendment.postpone_by = now - self.last_good - SYNC_PERIOD - self.postponed;
            self.postponed += amendment.postpone_by;
            self.resumed = now;
        }
        // With a behavior, no earlier recommendation adds pods anyway.
        if question.manifest.behavior.is_null() {
            amendment.limit_before = self.resumed;
        }
        amendment
    }

    pub(crate) fn note_sync(&mut self, is_good: bool, record: &mut Record) {
        let now = record.now;
        if is_good {
            if !self.is_due(now) {
                record.apply(Rule::PromptSync);
            }
            if self.is_in_gap(now) {
                record.apply(if self.is_overruled {
                    Rule::NewWindows
                } else {
                    Rule::UnobservedTime
                });
            }
            *self = Self {
                last_good: now,
                resumed: self.resumed,
                ..Self::default()
            };
        }
        (self.last_attempt, self.has_failed) = (Some(now), !is_good);
    }
}
