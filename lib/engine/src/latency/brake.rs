//! Checks that a lower target makes fewer requests late, and takes it back otherwise.

use super::goal::MIN_FACTOR;
use super::period::{Period, Pods};
use super::steering::{AIM, INCIDENT, Steering};

/// A target that has fallen to this part has to show an effect.
const TRIAL_DEPTH: f64 = 0.75;
/// The pods for a target have arrived when their load is at most this multiple of it.
const ARRIVED: f64 = 1.1;
/// Lateness has changed when it falls to this part, or rises by the inverse of its square.
const CHANGE: f64 = 0.55;
/// Lateness above this part of the worst shows no effect at all.
const UNCHANGED: f64 = 0.9;
/// The weight of the periods that a verdict needs. That takes at least 90 s, in which queues drain.
const VERDICT_WEIGHT: f64 = 3.0;
/// The relief that stays on a raised level. Without it, a lack of pods could hide that the fault has ended.
const KEPT_RELIEF: f64 = 0.04;
/// After this many seconds, more pods get another trial.
const RETRY_SECONDS: f64 = 7200.0;

/// Whether more pods help.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) enum Brake {
    /// Few requests are late.
    #[default]
    Off,
    /// The target is falling.
    Trial(Trial),
    /// They have not helped against this lateness, so the target stays.
    On { lateness: f64, seconds: f64 },
}

/// Where the target began to fall, and what has happened since.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Trial {
    pub(crate) level: f64,
    pub(crate) factor: f64,
    pub(crate) ready: f64,
    pub(crate) lateness: f64,
    pub(crate) worst_lateness: f64,
    /// Of the periods with clearly more pods.
    pub(crate) weight: f64,
}

impl Brake {
    pub(crate) fn is_on(&self) -> bool {
        matches!(self, Self::On { .. })
    }

    /// Judges a period. `is_capped` tells that the ceiling allows no further pods.
    pub(crate) fn check(
        &mut self,
        steering: &mut Steering,
        period: &Period,
        pods: &Pods,
        is_capped: bool,
    ) {
        let (recent, factor) = (steering.lateness, steering.factor());
        // A trial can stay open for hours near the aim. It then says nothing about the time before an incident.
        if let Self::Trial(trial) = self
            && (steering.level > trial.level || (trial.lateness < INCIDENT && recent >= INCIDENT))
        {
            *self = Self::Off;
        }
        match self {
            _ if recent < AIM * CHANGE => *self = Self::Off,
            Self::Off if recent > AIM => {
                *self = Self::Trial(Trial {
                    level: steering.level,
                    factor,
                    ready: pods.ready,
                    lateness: recent,
                    worst_lateness: recent,
                    weight: 0.0,
                });
            }
            Self::Off => {}
            Self::Trial(trial) => {
                trial.lateness = recent;
                trial.worst_lateness = trial.worst_lateness.max(recent);
                let is_lower = factor <= trial.factor * TRIAL_DEPTH && pods.ready > trial.ready;
                // A target near its lower bound cannot fall far enough to show whether pods help.
                let is_exhausted = trial.factor * TRIAL_DEPTH > MIN_FACTOR
                    && (steering.is_at_lowest() || (pods.are_ample() && period.lateness() > AIM));
                let has_arrived = pods.load_per_pod() <= factor * ARRIVED;
                if (is_capped && pods.ready >= pods.replicas)
                    || (has_arrived && (is_lower || is_exhausted))
                {
                    // A rate does not show that requests have become more work. Only the written target rules that out.
                    let may_be_overload =
                        pods.may_count_waiting && !is_capped && recent >= INCIDENT && factor > 1.0;
                    if !may_be_overload {
                        trial.weight += steering.weight(period);
                    }
                    // Many incidents end before the verdict. Until then, the relief keeps the pods.
                    if !steering.is_lasting()
                        && period.lateness() > INCIDENT.max(trial.worst_lateness * UNCHANGED)
                    {
                        (steering.level, trial.factor) = (trial.level, trial.level.exp());
                    }
                }
                if trial.weight < VERDICT_WEIGHT {
                    return;
                }
                if recent < trial.worst_lateness * CHANGE {
                    *self = Self::Off;
                } else {
                    steering.level = trial.level;
                    steering.relief = trial.level.clamp(0.0, KEPT_RELIEF);
                    steering.window = steering.window.without_recent_pods();
                    *self = Self::On {
                        lateness: recent,
                        seconds: 0.0,
                    };
                }
            }
            Self::On { lateness, seconds } => {
                *seconds += period.seconds;
                let unchanged = *lateness * CHANGE * CHANGE..*lateness / (CHANGE * CHANGE);
                if *seconds > RETRY_SECONDS || !unchanged.contains(&recent) {
                    *self = Self::Off;
                }
            }
        }
    }
}
