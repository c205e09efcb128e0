//! What stands in the way of a ScaledObject or an HPA, apart from its triggers.

use neap_units::{FailureKind, ObjectKey};

use super::remedy::{advice, of_fault};
use super::words::{brief, count};
use crate::overview::Problem;

/// Why an object is not scaled as it should be. Unless a variant says otherwise, it has the message.
#[derive(Clone, Copy)]
pub enum Obstacle<'a> {
    /// The object cannot be decoded.
    Undecodable(&'a str),
    /// It is not evaluated, or its decision is not applied.
    Fault(FailureKind, &'a str),
    /// Neap cannot adopt the HPA.
    Adoption(&'a str),
    /// The HPA controller cannot scale the HPA.
    Controller(&'a str),
    /// The adopted HPA is scaled without its goal for the latency.
    RefusedGoal(&'a str),
    /// KEDA has left the HPA of this name behind.
    LeftoverHpa(&'a str),
    /// The ScaledObject of this name has the same workload.
    OlderScaledObject(&'a str),
    /// There are too few nodes.
    NoNodes(&'a str),
}

impl Obstacle<'_> {
    /// Returns the sentence on the object `key`. `is_own` says whether Neap is meant to scale it.
    pub fn sentence(self, key: &ObjectKey, is_own: bool) -> String {
        let problem = self.problem(key).message;
        let (effect, cause) = match self {
            Self::Undecodable(error) => ("Cannot be read", error),
            Self::Adoption(error) => ("Neap cannot adopt it", error),
            Self::Controller(error) => ("The HPA controller cannot scale it", error),
            Self::RefusedGoal(error) => ("The goal for the latency is not in effect", error),
            _ if is_own => ("Cannot scale as configured", problem.as_str()),
            _ => ("Neap could not scale it as configured", problem.as_str()),
        };
        format!("{effect}: {}.", brief(cause))
    }

    /// Returns the message and the remedy for the object `key`.
    pub fn problem(self, key: &ObjectKey) -> Problem {
        let hpa = format!("hpa/{} --namespace {}", key.name, key.namespace);
        match self {
            Self::Undecodable(error) => of_fault(FailureKind::Spec, error),
            Self::Fault(kind, fault) => of_fault(kind, fault),
            Self::Adoption(error) => advice(
                error,
                &format!("Correct that, or leave the HPA to its controller: neap handback {hpa}"),
            ),
            Self::Controller(error) => advice(
                format!("the HPA controller cannot scale it: {error}"),
                &format!("Read its conditions and Events: kubectl describe {hpa}"),
            ),
            Self::RefusedGoal(error) => advice(
                format!("the goal for the latency is not in effect: {error}"),
                "Correct that, or remove neap.dev/max-latency.",
            ),
            Self::LeftoverHpa(name) => advice(
                format!("the HPA {name} is left over"),
                "Delete it, or set rbac.takeOver in Neap's chart.",
            ),
            Self::OlderScaledObject(name) => advice(
                format!("the older ScaledObject {name} scales the same workload"),
                "Move all triggers into one of them, and delete the other.",
            ),
            Self::NoNodes(shortage) => advice(
                shortage,
                "Add nodes, or raise the limits of the node autoscaler.",
            ),
        }
    }
}

/// Returns the sentence on an object of whose decision at most the result is known.
pub fn without_decision(wanted: Option<i32>) -> String {
    match wanted.map(|wanted| count(wanted, "replica")) {
        Some(wanted) => format!("Wants {wanted}: only the leader knows why."),
        None => "Waits to be evaluated.".to_owned(),
    }
}
