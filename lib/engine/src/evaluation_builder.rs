//! Collects the parts of an [`Evaluation`] while a decision is made.

use std::borrow::Cow;
use std::time::Duration;

use neap_units::{MilliValue, Timestamp};

use crate::evaluation::{
    Condition, ConditionStatus, ConditionType, Evaluation, Event, EventKind, MetricStatus,
    rescale_message,
};
use crate::explanation::{
    Direction, Explanation, NextCause, NextChange, Step, TriggerExplanation, direction_of,
};
use crate::observation::Observation;
use crate::queue_explanation::{QueueExplanation, note_limits};
use crate::rate_limits;
use crate::spec::ScalingSpec;
use crate::state::{DecisionState, LastChange};

/// The inputs of a decision and the results so far.
pub(crate) struct EvaluationBuilder<'a> {
    pub(crate) spec: &'a ScalingSpec,
    pub(crate) observation: &'a Observation<'a>,
    pub(crate) now: Timestamp,
    pub(crate) state: DecisionState,
    pub(crate) steps: Vec<Step>,
    pub(crate) triggers: Vec<TriggerExplanation>,
    pub(crate) queues: Vec<QueueExplanation>,
    pub(crate) current_metrics: Vec<Option<MetricStatus>>,
    pub(crate) error: Option<String>,
    pub(crate) composite_metric: Option<MilliValue>,
    /// Value of the HPA's condition ScaledToZero after a successful write.
    pub(crate) scaled_to_zero: Option<bool>,
    conditions: Vec<Condition>,
    events: Vec<Event>,
    next: Option<NextChange>,
}

/// The desired replicas and the rules that determined them.
pub(crate) struct Decision {
    pub(crate) desired: i32,
    /// `status.desiredReplicas` of the HPA. `None` if the status keeps its last value.
    pub(crate) hpa_desired: Option<i32>,
    pub(crate) rules: Rules,
}

/// The rules that made a decision. They determine the event, and which part of the change counts
/// towards scaling policies.
pub(crate) enum Rules {
    /// The HPA's rules, with the reason for the event.
    Hpa { reason: String },
    /// KEDA's activation rules. Only the part of the change from `hpa_from` on counts towards policies.
    Activation { event: Option<Event>, hpa_from: i32 },
    /// The pause annotations. The change has no event and does not count.
    Pause,
}

impl<'a> EvaluationBuilder<'a> {
    pub(crate) fn new(
        spec: &'a ScalingSpec,
        state: &DecisionState,
        observation: &'a Observation<'a>,
        now: Timestamp,
    ) -> Self {
        Self {
            spec,
            observation,
            now,
            state: state.clone(),
            steps: Vec::new(),
            triggers: Vec::with_capacity(spec.triggers.len()),
            queues: Vec::new(),
            current_metrics: Vec::new(),
            error: None,
            composite_metric: None,
            scaled_to_zero: None,
            conditions: Vec::with_capacity(7),
            events: Vec::new(),
            next: None,
        }
    }

    /// Sets a condition. Replaces an earlier one of the same type.
    pub(crate) fn set_condition(
        &mut self,
        kind: ConditionType,
        status: ConditionStatus,
        reason: impl Into<Cow<'static, str>>,
        message: impl Into<Cow<'static, str>>,
    ) {
        let condition = Condition {
            kind,
            status,
            reason: reason.into(),
            message: message.into(),
        };
        match self.conditions.iter_mut().find(|other| other.kind == kind) {
            Some(other) => *other = condition,
            None => self.conditions.push(condition),
        }
    }

    pub(crate) fn add_event(
        &mut self,
        kind: EventKind,
        reason: impl Into<Cow<'static, str>>,
        message: String,
    ) {
        self.events.push(Event {
            kind,
            reason: reason.into(),
            message,
        });
    }

    /// Records that the decision can change at `at` although no reading does. The earliest time becomes
    /// the deadline of the evaluation.
    pub(crate) fn add_deadline(&mut self, at: Timestamp, cause: NextCause) {
        if at > self.now && self.next.is_none_or(|next| at < next.at) {
            self.next = Some(NextChange { at, cause });
        }
    }

    /// Interval of the HPA's control loop. Zero if every evaluation counts as one run of that loop.
    pub(crate) fn sync_period(&self) -> Duration {
        self.spec.settings.sync_period
    }

    /// Updates the time of the last HPA sync if a sync period has elapsed.
    pub(crate) fn record_sync(&mut self) {
        let due = |last| self.now >= last + self.sync_period();
        if self.state.last_sync.is_none_or(due) {
            self.state.last_sync = Some(self.now);
        }
    }

    /// Returns the evaluation. If `decision` changes the replicas, adds its event and records the change.
    pub(crate) fn finish(mut self, decision: Decision) -> Evaluation {
        let current = self.observation.spec_replicas;
        let desired = decision.desired;
        let mut state_without_write = None;
        if let Some(direction) = direction_of(current, desired) {
            state_without_write = Some(Box::new(self.state.clone()));
            self.set_condition(
                ConditionType::AbleToScale,
                ConditionStatus::True,
                "SucceededRescale",
                rescale_message(desired),
            );
            let hpa_from = match decision.rules {
                Rules::Hpa { reason } => {
                    let message = format!("New size: {desired}; reason: {reason}");
                    self.add_event(EventKind::Normal, "SuccessfulRescale", message);
                    Some(current)
                }
                Rules::Activation { event, hpa_from } => {
                    self.events.extend(event);
                    Some(hpa_from)
                }
                Rules::Pause => None,
            };
            if let Some(from) = hpa_from {
                self.record_scale_event(from, desired);
                self.state.scaled_to_zero = self.scaled_to_zero;
                self.state.last_change = Some(LastChange {
                    direction,
                    at: self.now,
                });
            }
        }
        note_limits(&mut self.queues, &self.steps, desired);
        let explanation = Explanation {
            at: self.now,
            current,
            desired,
            triggers: self.triggers,
            queues: self.queues,
            steps: self.steps,
            next: self.next,
        };
        Evaluation {
            desired,
            write: (desired != current).then_some(desired),
            hpa_desired: decision.hpa_desired,
            state: self.state,
            state_without_write,
            deadline: self.next.map(|next| next.at),
            explanation,
            conditions: self.conditions,
            events: self.events,
            current_metrics: self.current_metrics,
            error: self.error,
            composite_metric: self.composite_metric,
        }
    }

    /// Records a change that counts towards scaling policies.
    ///
    /// Without `behavior` the HPA records nothing, because it limits each sync to twice the replicas. Neap
    /// evaluates more often than the HPA syncs, so it needs the scale-ups of the last sync period.
    fn record_scale_event(&mut self, from: i32, to: i32) {
        let Some(direction) = direction_of(from, to) else {
            return;
        };
        let behavior = crate::pause::effective_behavior(self.spec);
        let (events, rules) = match direction {
            Direction::Up => (
                &mut self.state.up_events,
                behavior.as_deref().map(|b| &b.scale_up),
            ),
            Direction::Down => (
                &mut self.state.down_events,
                behavior.as_deref().map(|b| &b.scale_down),
            ),
        };
        let sync_period = self.spec.settings.sync_period;
        let longest_period = match rules {
            Some(rules) => rules.longest_period(),
            None if direction == Direction::Up && !sync_period.is_zero() => sync_period,
            None => return,
        };
        let delta = to.saturating_sub(from).saturating_abs();
        rate_limits::record(events, delta, longest_period, self.now);
    }
}
