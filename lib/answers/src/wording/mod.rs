//! The words for decisions, failures and remedies, for `neap explain`, `diff`, `simulate`, `up` and the page.
//!
//! All of it is made from data. Messages of errors are quoted, and never interpreted.

mod latency;
mod obstacle;
mod released;
pub mod remedy;
mod route;
pub mod scaled_job;
mod sentence;
mod step;
mod trigger;
mod why_not;
mod words;

#[cfg(test)]
mod account_test;
#[cfg(test)]
mod latency_test;

use neap_engine::Explanation;

pub use obstacle::{Obstacle, without_decision};
pub use released::released_reason;
pub use route::{RouteAccount, Traffic};
pub use step::{Effect, surplus_pods};
pub use trigger::{failure_cause, goal_lines};
pub use words::{brief, count, metric, number, some_of};

/// Puts one decision into words.
#[derive(Clone, Copy, Debug)]
pub struct Account<'a> {
    why: &'a Explanation,
}

impl<'a> Account<'a> {
    /// Returns the account of a decision.
    pub fn of(why: &'a Explanation) -> Self {
        Self { why }
    }
}
