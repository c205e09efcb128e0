//! What an evaluation has found, for the rules that build on it. Its explanation is only for people.

use neap_units::Timestamp;

use crate::explanation::MetricValue;

/// The findings of one evaluation. They are neither stored nor shown.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Facts {
    /// Time of the decision.
    pub at: Timestamp,
    /// Replicas before the decision.
    pub current: i32,
    /// Whether a pause, the minimum or the maximum has set the replicas, whatever the triggers are.
    pub is_prescribed: bool,
    /// Whether the replicas will fall once a stabilization window or the cooldown has passed.
    pub awaits_scale_down: bool,
    /// For each trigger of a ScaledObject, whether it is active. `None` if it cannot activate.
    pub active: Vec<Option<bool>>,
    /// The positions of the triggers without a value, with the errors. A fallback is no value.
    pub failures: Vec<(usize, String)>,
    /// `None` if the target is active, is paused, or does not run.
    pub(crate) inactivity: Option<Inactivity>,
    /// Whether `behavior.scaleUp` or a pause holds replicas back.
    pub(crate) is_scale_up_held: bool,
    /// `None` if the decision does not depend on the HPA's pace.
    pub(crate) hpa_count: Option<i32>,
    /// Only collected with a goal for the latency.
    pub(crate) proposals: Vec<Proposed>,
}

/// How sure it is that a running target without an active trigger has no work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Inactivity {
    /// All triggers have been read.
    Observed,
    /// A trigger has failed, or has not seen all that it measures.
    Unconfirmed,
}

/// What a trigger or the formula has proposed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Proposed {
    /// `None` for the formula.
    pub(crate) trigger: Option<usize>,
    pub(crate) replicas: i32,
    /// For the formula, its result.
    pub(crate) value: MetricValue,
    /// The pods whose samples count, if the metric has a value for each.
    pub(crate) counted_pods: Option<u32>,
}
