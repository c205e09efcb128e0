//! When a rate that may be too low is raised for a trial, and what ends that.

use std::time::Duration;

use neap_units::Timestamp;

use super::learnt::{Basis, PodRate};

/// Time without a measurement before each step of a trial.
const TRIAL_PAUSE: Duration = Duration::from_secs(300);
/// A trial raises the rate by this factor. Smaller differences do not show that the pods have changed.
pub(super) const TRIAL_STEP: f64 = 1.1;
/// If a backlog shows a rate that is lower by more than this factor, the pods have slowed down, trial or not.
const MAX_TRIAL_ERROR: f64 = 1.6;
/// After the end of a trial, an estimate can begin another one after this time.
const MAX_CONFIRMED_AGE: Duration = Duration::from_secs(6 * 3600);
/// Trials can raise an estimate by this factor in all.
const MAX_TRIAL_GROWTH: f64 = 4.0;

impl PodRate {
    pub(super) fn estimated(per_second: f64, at: Timestamp) -> Self {
        Self {
            per_second,
            basis: Basis::Estimated,
            trial_limit: Some(per_second * MAX_TRIAL_GROWTH),
            at,
        }
    }

    pub(super) fn guessed(per_second: f64, at: Timestamp) -> Self {
        Self {
            basis: Basis::Guess,
            ..Self::estimated(per_second, at)
        }
    }

    /// Returns this rate without trials beyond `highest`.
    pub(super) fn below(self, highest: f64) -> Self {
        Self {
            trial_limit: self.trial_limit.map(|limit| limit.min(highest)),
            ..self
        }
    }

    /// Returns the highest rate to which trials may lead.
    pub(super) fn highest(self) -> f64 {
        self.trial_limit.unwrap_or(self.per_second)
    }

    /// Returns this rate for the pods of a new revision.
    pub(super) fn of_former_revision(self) -> Self {
        Self {
            basis: if self.basis == Basis::Guess {
                Basis::Guess
            } else {
                Basis::FormerRevision
            },
            ..Self::estimated(self.per_second, self.at)
        }
    }

    /// Returns the rate after a measurement.
    pub(super) fn measured(self, per_second: f64, at: Timestamp) -> Self {
        let has_slowed = per_second * TRIAL_STEP < self.per_second;
        let (basis, trial_limit) = match self.basis {
            Basis::Trial if per_second * MAX_TRIAL_ERROR >= self.per_second => {
                (Basis::Confirmed, None)
            }
            Basis::Confirmed if !has_slowed => (Basis::Confirmed, None),
            // The pods may become as fast again as they were.
            Basis::Measured if has_slowed => {
                (Basis::Measured, Some(self.highest().max(self.per_second)))
            }
            Basis::Measured => (Basis::Measured, self.trial_limit),
            _ => (Basis::Measured, has_slowed.then_some(self.per_second)),
        };
        Self {
            per_second,
            basis,
            trial_limit,
            at,
        }
    }

    /// Returns the rate after a step towards `limit`, if a trial is due.
    pub(super) fn tried(self, limit: f64, at: Timestamp) -> Self {
        let pause = if self.basis == Basis::Confirmed {
            MAX_CONFIRMED_AGE
        } else {
            TRIAL_PAUSE
        };
        if limit <= self.per_second || at.since(self.at) < pause {
            return self;
        }
        Self {
            per_second: limit.min(self.per_second * TRIAL_STEP),
            basis: Basis::Trial,
            at,
            ..self
        }
    }
}
