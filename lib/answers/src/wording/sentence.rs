//! One sentence on a decision: what happens, a colon, and the reason that matters most.

use std::cmp::Ordering;
use std::time::Duration;

use neap_engine::{
    Bound, Direction, GoalVerdict, HoldCause, Step, TriggerExplanation, TriggerOutcome,
};
use neap_units::Timestamp;

use super::Account;
use super::trigger::{comparison, failure_cause, is_http};
use super::wait::deciding_numbers;
use super::words::{brief, capitalized, count, number, seconds, time_left};
use crate::health::{demand, demand_beyond_maximum, is_unread};

const NO_DEMAND: &str = "no trigger is active";

/// Why the replicas are what they are.
struct Cause {
    clause: String,
    /// When it stops holding them.
    until: Option<Timestamp>,
}

impl<T: Into<String>> From<T> for Cause {
    fn from(clause: T) -> Self {
        Self {
            clause: clause.into(),
            until: None,
        }
    }
}

impl Account<'_> {
    /// Returns the reason that matters most, as a clause: `CPU is at 91% (target 60%)`.
    pub fn reason(self) -> String {
        self.cause().clause
    }

    /// Returns the sentence on a ScaledObject that scales nothing itself.
    pub fn sentence_on_metrics(self) -> String {
        let clause = self
            .failure()
            .map_or_else(|| self.reading(), |cause| cause.clause);
        format!("Only provides metrics: {clause}.")
    }

    /// Returns the sentence on a workload whose namespace is paused for `reason`.
    pub fn sentence_on_pause(self, reason: &str) -> String {
        format!(
            "Stays at {}: {}.",
            count(self.why.current, "replica"),
            brief(reason)
        )
    }

    /// Returns the sentence on a decision that was made `age` ago. `owner` scales the workload in place of Neap.
    /// A goal that is missed or ignored gets a second sentence.
    pub fn sentence(self, owner: Option<&str>, age: Duration) -> String {
        let (current, desired) = (self.why.current, self.why.desired);
        let running = count(current, "replica");
        let Cause { clause, until } = self.cause();
        let left = until.map(|until| time_left(until.since(self.why.at).saturating_sub(age)));
        let action = match (owner, left) {
            (Some(owner), _) if desired != current => {
                format!("{owner} runs {running}, and Neap would run {desired}")
            }
            (Some(owner), Some(left)) => {
                format!("{owner} runs {running}, as Neap would for {left}")
            }
            (Some(owner), None) => format!("{owner} runs {running}, as Neap would"),
            (None, Some(left)) if desired == current => format!("Holds {running} for {left}"),
            (None, _) => self.action(),
        };
        let mut text = format!("{action}: {clause}.");
        for goal in self.applied(owner.is_none()).goals() {
            if goal.state.verdict >= GoalVerdict::NotInEffect {
                text += &format!(" {}.", capitalized(&goal.state.headline()));
            }
        }
        text
    }

    fn action(self) -> String {
        let (current, desired) = (self.why.current, self.why.desired);
        let wanted = count(desired, "replica");
        match desired.cmp(&current) {
            Ordering::Greater if current == 0 => format!("Wakes from zero to {wanted}"),
            Ordering::Greater => format!("Scales up from {current} to {wanted}"),
            Ordering::Less if desired == 0 => format!("Scales down from {current} to zero"),
            Ordering::Less => format!("Scales down from {current} to {wanted}"),
            Ordering::Equal if desired == 0 => "Stays at zero".to_owned(),
            Ordering::Equal => format!("Runs {wanted}"),
        }
    }

    fn cause(self) -> Cause {
        let steps = || self.why.steps.iter().rev();
        steps()
            .find_map(overriding_rule)
            .or_else(|| {
                self.group()
                    .filter(|_| self.why.desired != self.why.current)
            })
            .or_else(|| self.failure())
            .or_else(|| self.group())
            .or_else(|| steps().find_map(|step| self.inactivity(step)))
            .or_else(|| self.head_start())
            .or_else(|| steps().find_map(|step| self.limit(step)))
            .or_else(|| self.next_sync())
            .or_else(|| self.latency_obstacle())
            .or_else(|| self.surplus_pods())
            .unwrap_or_else(|| self.reading().into())
    }

    fn group(self) -> Option<Cause> {
        let clause = match self.why.desired {
            0 => "it sleeps with its group",
            _ => "it runs with its group",
        };
        self.why.follows_group.then(|| clause.into())
    }

    fn surplus_pods(self) -> Option<Cause> {
        let (replicas, reading) = (self.why.with_surplus_pods?, self.reading());
        Some(
            format!("{reading}, but surge pods or canaries would make the HPA ask for {replicas}")
                .into(),
        )
    }

    fn latency_obstacle(self) -> Option<Cause> {
        let (needed, index) = demand(self.why)?;
        if let Some(floor) = self.latency_floor(index, needed) {
            return Some(format!("{}, and {floor}", self.reading()).into());
        }
        let ceiling = self.latency_ceiling(index, needed)?;
        Some(format!("{}, but {ceiling}", self.reading()).into())
    }

    fn failure(self) -> Option<Cause> {
        let mut triggers = self.why.triggers.iter();
        let Some((trigger, error)) =
            triggers.find_map(|trigger| Some((trigger, failure_cause(trigger)?)))
        else {
            return self.missing_value().map(Cause::from);
        };
        let (name, error) = (self.name_of(trigger), brief(error));
        let effect = match trigger.outcome {
            TriggerOutcome::Fallback { replicas, .. } => {
                format!(", so the fallback of {replicas} applies")
            }
            // Earlier releases do not say whether it only waits for its first reading.
            TriggerOutcome::Failed { failures: 0, .. }
                if trigger.diagnosis.is_none() && self.why.desired == self.why.current =>
            {
                return Some(format!("{name} has no value ({error})").into());
            }
            _ if self.why.desired != self.why.current && demand(self.why).is_some() => {
                let mut steps = self.why.steps.iter().rev();
                let limit = steps.find_map(|step| self.limit(step));
                let need = limit.map_or_else(|| self.need(), |limit| limit.clause);
                return Some(format!("{need}, and {name} fails ({error})").into());
            }
            TriggerOutcome::Failed { .. }
                if self.why.desired > self.why.current
                    && self
                        .why
                        .latency
                        .as_ref()
                        .is_some_and(|goal| goal.floor.is_some()) =>
            {
                ", and requests are late, so the saved pods return".to_owned()
            }
            TriggerOutcome::Failed { .. } if self.why.desired > 0 => {
                ", which blocks scaling down".to_owned()
            }
            _ => String::new(),
        };
        Some(format!("{name} fails ({error}){effect}").into())
    }

    fn missing_value(self) -> Option<String> {
        if self.why.triggers.is_empty() {
            return Some("only the limits apply until the triggers can be read".to_owned());
        }
        if let Some(unread) = self.why.triggers.iter().find(|trigger| is_unread(trigger)) {
            let waits = self.why.desired == self.why.current;
            return waits.then(|| format!("{} has not been read yet", self.name_of(unread)));
        }
        self.why.steps.iter().find_map(|step| match step {
            Step::Formula {
                error: Some(error),
                diagnosis,
                ..
            } => Some(format!(
                "the formula fails ({})",
                brief(diagnosis.unwrap_or_default().cause(error))
            )),
            Step::Blocked { failed, of, .. } => {
                Some(format!("{failed} of {of} metrics have no value"))
            }
            _ => None,
        })
    }

    fn inactivity(self, step: &Step) -> Option<Cause> {
        let idle = || match &self.why.triggers[..] {
            [only] if is_http(only) && self.has_failing_route => "its route does not work",
            [only] if is_http(only) => "no requests arrive",
            [only] if only.kind == "cron" => "the schedule is not active",
            _ => NO_DEMAND,
        };
        match step {
            Step::Inactive => Some(idle().into()),
            Step::Deactivated { to, initial, .. } if *to == self.why.desired => {
                let cooldown = if *initial {
                    "there was no earlier activity to start a cooldown"
                } else {
                    "the cooldown has ended"
                };
                Some(format!("{}, and {cooldown}", idle()).into())
            }
            Step::CoolingDown { .. } if self.sheds_during_cooldown() || self.rises_to_peak() => {
                None
            }
            // Until then, the HPA's rules may still remove all replicas but one.
            Step::CoolingDown { until, .. } if self.why.desired == self.why.current => {
                Some(Cause {
                    clause: format!("{}, but the cooldown has not ended", idle()),
                    until: Some(
                        self.why
                            .next
                            .filter(|_| self.why.desired > 1)
                            .map_or(*until, |next| next.at),
                    ),
                })
            }
            _ => None,
        }
    }

    /// Returns whether a goal for the wait may remove replicas at any time, although no trigger is active.
    pub(super) fn sheds_during_cooldown(self) -> bool {
        self.why.desired > 1
            && self
                .why
                .queues
                .iter()
                .any(|queue| queue.calculation.is_some())
    }

    /// Returns whether the next sync adds replicas for an earlier peak.
    fn rises_to_peak(self) -> bool {
        let mut steps = self.why.steps.iter();
        steps.any(|step| matches!(step, Step::LimitedToDouble { .. }))
            && self.earlier_peak().is_some()
    }

    fn head_start(self) -> Option<Cause> {
        let hpa = self.why.hpa_count?.replicas;
        (hpa < self.why.desired).then(|| {
            // A head start may follow a shorter window than the trigger's value, which is then no reason to scale up.
            let is_value_behind = self.why.desired > self.why.current
                && demand(self.why).is_some_and(|(needed, _)| needed <= self.why.current);
            let reason = if is_value_behind {
                "the load has just risen".to_owned()
            } else {
                self.reading()
            };
            format!("{reason}, and the HPA would run only {hpa}").into()
        })
    }

    fn next_sync(self) -> Option<Cause> {
        let (count, (needed, _)) = (self.why.hpa_count?, demand(self.why)?);
        let waits = needed < self.why.desired || count.restraint.is_some();
        (waits && self.why.desired == self.why.current).then(|| Cause {
            clause: format!("{}, but that has to last until the next sync", self.need()),
            until: Some(count.next_sync),
        })
    }

    fn limit(self, step: &Step) -> Option<Cause> {
        let mut until = self.end_of(step);
        let obstacle = match step {
            Step::Stabilized { from, to, .. }
                if from < to && *to <= self.why.min_replicas.unwrap_or(0).max(1) =>
            {
                until = None;
                self.floor(*to)
            }
            Step::Stabilized {
                direction,
                from,
                to,
                ..
            } if from != to => {
                if *direction == Direction::Down && self.why.desired == self.why.current {
                    let clause = self.need();
                    return Some(Cause { clause, until });
                }
                if let Some(clause) = self.earlier_peak() {
                    return Some(Cause { clause, until });
                }
                format!("the stabilization window holds {to}")
            }
            Step::Limited { direction, .. } => {
                format!("the scale-{direction} policy limits the pace")
            }
            Step::LimitedToDouble { to, .. } => format!("one step may reach only {to}"),
            Step::Clamped { to, side, .. } if *side == Bound::Min => self.floor(*to),
            Step::Clamped { to, .. }
                if demand_beyond_maximum(self.why).is_some()
                    || self.why.desired > self.why.current =>
            {
                format!("the maximum is {to}")
            }
            Step::ReversalHeld { .. } => "the last change went the other way".to_owned(),
            Step::DirectionPaused {
                direction, hold, ..
            } => match hold {
                Some(hold) if hold.cause == HoldCause::Paused => {
                    format!("scaling {direction} is paused")
                }
                Some(hold) => brief(&hold.detail),
                None => format!("scaling {direction} is held back"),
            },
            _ => return None,
        };
        let need = self.earlier_peak().unwrap_or_else(|| self.need());
        let clause = format!("{need}, but {obstacle}");
        Some(Cause { clause, until })
    }

    /// Returns a clause on the peak that still asks for more replicas, if the present need does not. Without `behavior`, the
    /// HPA's rules scale up to the highest recommendation of their window.
    fn earlier_peak(self) -> Option<String> {
        let (needed, _) = demand(self.why)?;
        let floor = self.why.min_replicas.unwrap_or(0).max(1);
        self.why.steps.iter().find_map(|step| match *step {
            Step::Stabilized { to, window, .. }
                if needed <= self.why.desired && to > needed.max(self.why.current).max(floor) =>
            {
                Some(format!(
                    "a peak within the last {} needed {to}",
                    seconds(window)
                ))
            }
            _ => None,
        })
    }

    /// Returns why the HPA's rules do not go below `replicas`.
    fn floor(self, replicas: i32) -> String {
        let is_active = self.active_trigger().is_some();
        let mut steps = self.why.steps.iter();
        let cools_down = steps.any(|step| matches!(step, Step::CoolingDown { .. }));
        if (self.why.min_replicas, replicas) == (Some(0), 1) && (is_active || cools_down) {
            "the last replica stays until the cooldown has ended".to_owned()
        } else if self.why.min_replicas.is_none() {
            format!("the minimum while active is {replicas}")
        } else {
            format!("the minimum is {replicas}")
        }
    }

    /// Returns a clause such as `the queue needs only 2`.
    fn need(self) -> String {
        let Some((needed, index)) = demand(self.why) else {
            return match self.active_trigger() {
                Some(trigger) => format!("{} is active", self.name_of(trigger)),
                None => NO_DEMAND.to_owned(),
            };
        };
        let leading = index.and_then(|index| self.why.triggers.get(index));
        let subject =
            leading.map_or_else(|| "the formula".to_owned(), |trigger| self.subject(trigger));
        match needed {
            0 => format!("{subject} needs none"),
            _ if needed < self.why.desired => format!("{subject} needs only {needed}"),
            _ => format!("{subject} needs {needed}"),
        }
    }

    fn active_trigger(&self) -> Option<&TriggerExplanation> {
        let mut triggers = self.why.triggers.iter();
        triggers.find(|trigger| trigger.active == Some(true))
    }

    /// Returns the value from which the replicas follow.
    fn reading(self) -> String {
        let reading = demand(self.why).and_then(|(_, index)| match index {
            Some(index) => self.reading_of(index),
            None => self.why.steps.iter().find_map(|step| match step {
                Step::Formula {
                    value: Some(value),
                    target,
                    ..
                } => Some(format!(
                    "the formula gives {} (target {target})",
                    number(value.as_f64())
                )),
                _ => None,
            }),
        });
        reading.unwrap_or_else(|| self.need())
    }

    fn reading_of(self, index: usize) -> Option<String> {
        let trigger = self.why.triggers.get(index)?;
        let TriggerOutcome::Proposed(proposal) = &trigger.outcome else {
            return None;
        };
        if let Some(queue) = self.goal_of(index)
            && let Some(calculation) = queue.calculation
        {
            return Some(deciding_numbers(&queue, &calculation));
        }
        if let Some(floor) = proposal.raised_by_floor {
            return Some(format!("the recent arrival rate needs {floor}"));
        }
        // A schedule's value is a number of replicas, and without replicas there is no average.
        let is_telling = trigger.kind != "cron" && self.why.current > 0 && proposal.ratio > 0.0;
        is_telling.then(|| {
            format!(
                "{} is at {}",
                self.subject(trigger),
                comparison(trigger, proposal, self.replaced_target(index))
            )
        })
    }
}

/// Describes a step that applies whatever the triggers say.
fn overriding_rule(step: &Step) -> Option<Cause> {
    Some(match step {
        Step::Paused { .. } => "an annotation has paused scaling".into(),
        Step::Activated { forced: true, .. } => "an annotation forces the activation".into(),
        Step::OutOfBounds {
            bound,
            side: Bound::Max,
        } => format!("the maximum is {bound}").into(),
        Step::OutOfBounds { bound: min, .. } | Step::RaisedToMin { to: min, .. } => {
            format!("the minimum is {min}").into()
        }
        Step::DisabledAtZero => "none of its triggers can wake it".into(),
        _ => return None,
    })
}
