//! Turns what a replica knows about an object into its health and its problems. `neap explain`, `get` and the page print that.
//!
//! [`Findings`] are what the last decision does not show: the state of pods, Services and groups. They are cheap while nothing
//! is wrong, so the catalog uses them for the health of all objects.

mod clues;
mod latest;
mod platform;
mod pods;
mod route;
mod target;

#[cfg(test)]
mod findings_test;

use neap_answers::overview::{Health, Problem};
use neap_answers::wording::{brief, capitalized};

pub(crate) use latest::{Latest, explain};
pub use platform::Platform;
pub(crate) use pods::{
    count_ready, is_ready, now_if_pods_are_current, of_pods, of_scaled_job, of_workload,
};
pub(crate) use route::{of_route, routes_of};
pub(crate) use target::{diagnose, health, of_target};

/// How much a finding matters, the most first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    /// Nothing works because of it.
    Fatal,
    /// A part does not work.
    Partial,
    /// No pod is ready, for no known reason. It may only be starting.
    Unready,
    /// It may be a mistake, but nothing shows that it does harm.
    Suspicion,
}

/// What is wrong around an object.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    list: Vec<(Weight, Problem)>,
    /// Whether they may change although no object does.
    pub(crate) may_change: bool,
    /// Whether a route of the target is why nothing works.
    pub(crate) has_failing_route: bool,
}

impl Findings {
    fn add(&mut self, weight: Weight, message: impl Into<String>, remedy: impl Into<String>) {
        self.list.push((weight, Problem::new(message, remedy)));
    }

    /// Adds the findings of another part. Among those of one weight, the earlier stay first.
    pub(crate) fn and(mut self, other: Self) -> Self {
        self.list.extend(other.list);
        self.list.sort_by_key(|(weight, _)| *weight);
        self.may_change |= other.may_change;
        self
    }

    /// Lowers the health that the object would have without them. A pause stays, because a person has ordered it.
    pub(crate) fn worsen(&self, health: Health) -> Health {
        match self.list.iter().map(|(weight, _)| *weight).min() {
            None | Some(Weight::Suspicion) => health,
            _ if health == Health::Paused => health,
            Some(Weight::Fatal) => Health::Failing,
            Some(Weight::Partial | Weight::Unready) => health.min(Health::Warning),
        }
    }

    /// Returns the first finding that keeps everything from working.
    pub(crate) fn fatal(&self) -> Option<&str> {
        let (_, problem) = self
            .list
            .iter()
            .find(|(weight, _)| *weight == Weight::Fatal)?;
        Some(&problem.message)
    }

    /// Adds the root cause to the sentence on an object, unless that has it.
    pub(crate) fn append_cause(&self, sentence: String) -> String {
        let cause = self
            .list
            .iter()
            .find(|(weight, _)| *weight <= Weight::Partial);
        match cause.map(|(_, problem)| brief(&problem.message)) {
            Some(cause) if !sentence.contains(&cause) => {
                format!("{sentence} {}.", capitalized(&cause))
            }
            _ => sentence,
        }
    }

    /// Returns all problems. Pods that cannot start may be why triggers fail, so they come before those of the decision.
    pub(crate) fn merge_with(self, decided: Vec<Problem>) -> Vec<Problem> {
        let all = self.list.into_iter();
        let (causes, others): (Vec<_>, Vec<_>) =
            all.partition(|(weight, _)| *weight <= Weight::Partial);
        let [causes, others] =
            [causes, others].map(|part| part.into_iter().map(|(_, problem)| problem));
        causes.chain(decided).chain(others).collect()
    }
}
