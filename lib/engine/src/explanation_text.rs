//! Formats an [`Explanation`] as text.

use std::cmp::Ordering;
use std::fmt;
use std::time::Duration;

use neap_units::Timestamp;

use crate::explanation::{
    Bound, Direction, Explanation, MetricValue, NextCause, Proposal, Restraint, Step,
    TriggerExplanation, TriggerOutcome,
};

impl fmt::Display for Explanation {
    /// Writes one line for the result, one per trigger, one per step and one for the next possible change.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (current, desired) = (self.current, self.desired);
        match desired.cmp(&current) {
            Ordering::Equal => write!(f, "stays at {current} replicas")?,
            Ordering::Greater => write!(f, "scale up from {current} to {desired} replicas")?,
            Ordering::Less => write!(f, "scale down from {current} to {desired} replicas")?,
        }
        for (index, trigger) in self.triggers.iter().enumerate() {
            let queue = self.queues.iter().find(|queue| queue.trigger == index);
            match (&trigger.outcome, queue.and_then(|queue| queue.calculation)) {
                (TriggerOutcome::Proposed(proposal), Some(_)) => write!(
                    f,
                    "\n  trigger {} ({}): proposes {} for its goal",
                    trigger.metric_name, trigger.kind, proposal.replicas
                )?,
                _ => write!(f, "\n  trigger {trigger}")?,
            }
            let calculation = queue.map(ToString::to_string).unwrap_or_default();
            for line in calculation.lines() {
                write!(f, "\n    {line}")?;
            }
        }
        if let Some(share) = self.unread_share {
            let percent = (share * 100.0).ceil();
            write!(
                f,
                "\n  {percent} % of the pods are unread, and count as at the target for scaling down"
            )?;
        }
        for step in &self.steps {
            f.write_str("\n  ")?;
            self.fmt_step(f, step)?;
        }
        if let Some((count, both)) = self.hpa_count.zip(self.both_counts()) {
            let wait = Seconds(count.next_sync.since(self.at));
            write!(f, "\n  {both}; the next sync is in {wait}")?;
        }
        if let Some(next) = self.next {
            let cause = match next.cause {
                NextCause::Stabilization => "a recommendation leaves the stabilization window",
                NextCause::Policy => "a change leaves the period of a scaling policy",
                NextCause::Cooldown => "the cooldown ends",
                NextCause::ReversalHold => "the reversal hold ends",
                NextCause::PodInitialization => "the initialization period of a pod ends",
                NextCause::CapacityFloor => "the highest arrival rate leaves its window",
            };
            let at = RelativeTime {
                now: self.at,
                at: next.at,
            };
            write!(f, "\n  next possible change {at}: {cause}")?;
        }
        Ok(())
    }
}

/// Displays a time relative to `now`.
struct RelativeTime {
    now: Timestamp,
    at: Timestamp,
}

impl fmt::Display for RelativeTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { now, at } = *self;
        if at > now {
            write!(f, "in {}", Seconds(at.since(now)))
        } else {
            write!(f, "{} ago", Seconds(now.since(at)))
        }
    }
}

/// Displays a duration in seconds, with one decimal for short ones.
struct Seconds(Duration);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = self.0.as_millis();
        if millis.is_multiple_of(1000) || millis >= 60_000 {
            write!(f, "{} s", millis / 1000)
        } else {
            write!(f, "{}.{} s", millis / 1000, millis % 1000 / 100)
        }
    }
}

impl fmt::Display for MetricValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Utilization(percent) => write!(f, "{percent} %"),
            Self::Average(value) => write!(f, "{value} (avg)"),
            Self::Value(value) => write!(f, "{value}"),
        }
    }
}

impl fmt::Display for Direction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Up => "up",
            Self::Down => "down",
        })
    }
}

impl fmt::Display for TriggerExplanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}): {}", self.metric_name, self.kind, self.outcome)?;
        match self.active {
            Some(true) => f.write_str("; active"),
            Some(false) => f.write_str("; not active"),
            None => Ok(()),
        }
    }
}

impl fmt::Display for TriggerOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Proposed(proposal) => write!(f, "{proposal}"),
            Self::Failed {
                message,
                failures: 0,
            } => write!(f, "failed: {message}"),
            Self::Failed { message, failures } => {
                write!(f, "failed {failures} times in a row: {message}")
            }
            Self::Fallback {
                message,
                failures,
                replicas,
                proposal,
            } => write!(
                f,
                "failed {failures} times in a row: {message}; the fallback of {replicas} replicas \
                 proposes {proposal}"
            ),
            Self::Formula { value: Some(value) } => write!(f, "{value}, an input of the formula"),
            Self::Formula { value: None } => f.write_str("failed; the formula receives nil"),
            Self::NotComputed { value: Some(value) } => write!(f, "{value}, not used"),
            Self::NotComputed { value: None } => f.write_str("not used"),
        }
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, target {}", self.value, self.target)?;
        if let Some(pods) = self.pods {
            write!(f, ", {} ready pods", pods.ready)?;
            let others = [
                (pods.unready, "unready"),
                (pods.missing, "without metrics"),
                (pods.ignored, "ignored"),
            ];
            for (count, name) in others.into_iter().filter(|(count, _)| *count > 0) {
                write!(f, ", {count} {name}")?;
            }
        }
        write!(f, ": proposes {}", self.replicas)?;
        if self.within_tolerance {
            f.write_str(" (within the tolerance)")?;
        }
        if self.raised_by_floor.is_some() {
            f.write_str(" (minimum for the arrival rate)")?;
        }
        if self.shows_overflow() {
            f.write_str(" (a number overflowed and was limited)")?;
        }
        Ok(())
    }
}

impl Explanation {
    /// Compares the replicas with the HPA's count, in a sentence without its full stop.
    #[must_use]
    pub fn both_counts(&self) -> Option<String> {
        let count = self.hpa_count?;
        let (own, hpa) = (self.desired, count.replicas);
        let counts = if own == hpa {
            format!("Neap runs {own}, as the HPA would")
        } else {
            format!("Neap runs {own} where the HPA would run {hpa}")
        };
        let restraint = match count.restraint {
            None => return Some(counts),
            Some(Restraint::Noise) => "the high reading may be noise",
            Some(Restraint::Budget) => "false starts have used up their budget",
            Some(Restraint::NoScaleDown) => "it could not remove them again",
        };
        Some(format!(
            "{counts}, and adds no pods early because {restraint}"
        ))
    }

    fn fmt_step(&self, f: &mut fmt::Formatter<'_>, step: &Step) -> fmt::Result {
        let relative = |at| RelativeTime { now: self.at, at };
        match step {
            Step::Paused { replicas: None } => f.write_str("paused"),
            Step::Paused {
                replicas: Some(replicas),
            } => write!(f, "paused at {replicas} replicas"),
            Step::Aggregated { replicas, trigger } => {
                write!(f, "largest proposal: {replicas}")?;
                match trigger.and_then(|index| self.triggers.get(index)) {
                    Some(trigger) => write!(f, ", from {}", trigger.metric_name),
                    None => Ok(()),
                }
            }
            Step::Formula {
                value,
                target,
                replicas,
                error,
            } => match (value, replicas, error) {
                (_, _, Some(error)) => write!(f, "formula: {error}"),
                (Some(value), Some(replicas), None) => {
                    write!(f, "formula: {value}, target {target}: proposes {replicas}")
                }
                _ => f.write_str("formula: no value"),
            },
            Step::Blocked {
                failed,
                of,
                proposal: None,
            } => write!(f, "{failed} of {of} metrics failed: no scaling"),
            Step::Blocked {
                failed,
                of,
                proposal: Some(proposal),
            } => write!(
                f,
                "{failed} of {of} metrics failed: no scale down to {proposal}, which the others propose"
            ),
            Step::OutOfBounds { bound, side } => match side {
                Bound::Max => write!(f, "above the maximum of {bound}"),
                Bound::Min => write!(f, "below the minimum of {bound}"),
            },
            Step::Stabilized {
                direction,
                from,
                to,
                held_by,
                recorded,
                window,
            } => write!(
                f,
                "stabilization: {to} instead of {from}, since {held_by} was recommended {} s ago \
                 (scale {direction} window {})",
                self.at.since(*recorded).as_secs(),
                Seconds(*window)
            ),
            Step::Limited {
                direction,
                from,
                to,
                used,
            } => {
                write!(f, "scale {direction} policy: {to} instead of {from}")?;
                let sign = match direction {
                    Direction::Up => '+',
                    Direction::Down => '-',
                };
                for event in used {
                    let seconds = self.at.since(event.at).as_secs();
                    write!(f, "; {sign}{} {seconds} s ago", event.delta)?;
                }
                Ok(())
            }
            Step::LimitedToDouble { from, to } => write!(
                f,
                "at most twice the current replicas (at least 4): {to} instead of {from}"
            ),
            Step::Clamped { from, to, side } => {
                let name = match side {
                    Bound::Min => "minimum",
                    Bound::Max => "maximum",
                };
                write!(f, "{name} replicas: {to} instead of {from}")
            }
            Step::DirectionPaused { direction, from } => {
                write!(f, "scale {direction} to {from} is paused or disabled")
            }
            Step::ReversalHeld {
                direction,
                from,
                until,
            } => write!(
                f,
                "reversal hold: scale {direction} to {from} is possible {}",
                relative(*until)
            ),
            Step::Activated { from, to, forced } => {
                let cause = if *forced { " by annotation" } else { "" };
                write!(f, "activated{cause}: from {from} to at least {to}")
            }
            Step::CoolingDown { until, initial } => {
                let name = if *initial {
                    "initial cooldown"
                } else {
                    "cooldown"
                };
                let until = relative(*until);
                write!(f, "no trigger is active; the {name} ends {until}")
            }
            Step::Deactivated { from, to } => {
                write!(f, "no trigger is active: from {from} to {to}")
            }
            Step::Inactive => f.write_str("no trigger is active"),
            Step::DisabledAtZero => {
                f.write_str("scaling is disabled since the replica count of the target is zero")
            }
            Step::RaisedToMin { from, to } => {
                write!(
                    f,
                    "no trigger is active: from {from} to the minimum of {to}"
                )
            }
        }
    }
}
