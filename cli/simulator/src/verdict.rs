//! Whether a goal was met over a whole simulation.

use neap_answers::goals::GoalState;
use neap_engine::GoalVerdict;
use serde::Serialize;

/// The share of the messages that may wait longer than `neap.dev/max-wait`.
pub(crate) const ALLOWED_LATE_MESSAGES: f64 = 0.01;

/// The verdict on all messages or requests of a run. The engine's own covers only its last minutes.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RunVerdict {
    /// Whether the goal was met.
    pub verdict: GoalVerdict,
    /// What is wrong, if anything.
    pub warning: Option<String>,
}

impl RunVerdict {
    /// Shares are from 0 to 1. `last` is the last state of the goal in which it was not pending, or else its last one.
    pub(crate) fn new(late_share: Option<f64>, allowed: f64, last: GoalState) -> Self {
        let (goal, (_, _, message)) = (last.kind.name(), last.condition());
        let at_end = (last.verdict != GoalVerdict::Met).then(|| format!("at the end: {message}"));
        let (verdict, warning) = match late_share {
            Some(late) if late > allowed => {
                let [late, allowed] = [late, allowed].map(|share| (share * 1e5).round() / 1e3);
                let end = at_end.map(|end| format!("; {end}")).unwrap_or_default();
                let warning = format!(
                    "is missed: {late} % were late over the whole run, and {allowed} % are allowed{end}"
                );
                (GoalVerdict::Missed, Some(warning))
            }
            // The run as a whole has made up for the last minutes.
            Some(_) if last.verdict == GoalVerdict::Missed => (GoalVerdict::Met, at_end),
            Some(_) => (last.verdict, at_end),
            None => (GoalVerdict::Pending, at_end),
        };
        Self {
            verdict,
            warning: warning.map(|warning| format!("the goal for the {goal} {warning}")),
        }
    }
}
