//! What has been learnt about the requests of a target, and whether it applies.

use std::time::Duration;

use neap_units::Timestamp;

use super::brake::Brake;
use super::ceiling::Ceiling;
use super::fading;
use super::goal::LatencyGoal;
use super::meter::{LatencyGap, Totals};
use super::period::{Period, Pods};
use super::savings::Savings;
use super::status::LatencyStatus;
use super::steering::Steering;

/// A period ends at the first sync after this time.
const MIN_PERIOD: Duration = Duration::from_secs(14);
/// A longer one has not been observed.
const MAX_PERIOD: Duration = Duration::from_secs(45);
/// After this time without a period, as after a rollback, only new requests are evidence.
const MAX_AGE: Duration = Duration::from_secs(300);
/// Seconds without counts that change nothing, as after a failover.
const BRIDGED_SECONDS: f64 = 60.0;
/// A lowered target stays for longer. Overloaded pods may be why the counts are missing.
const LOWERED_SECONDS: f64 = 300.0;
/// Time constant of the late share that is reported, in seconds.
const SHARE_MEMORY: f64 = 900.0;
/// Time constant of the evidence, in seconds.
const EVIDENCE_MEMORY: f64 = 300.0;
/// The same while no request ends at all. The pods may hang.
const SILENT_MEMORY: f64 = 60.0;
/// Steering begins with this evidence, and ends with half of it. For 99 %, it takes one request a second.
const ENOUGH_EVIDENCE: f64 = 3.0;
/// With more, the end of heavy traffic would take long to show.
const MAX_EVIDENCE: f64 = 8.0;
/// A goal that was missed is met again at this part of the allowed share, so that the condition does not flap.
const MET_AGAIN: f64 = 0.9;

/// What survives a failover. It changes once per period.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Learnt {
    /// Identifies the goal and the written targets.
    pub(crate) fingerprint: u64,
    pub(crate) revision: Option<u32>,
    /// The end of the last period, and the meter's totals at that time.
    pub(crate) ended_at: Option<Timestamp>,
    pub(crate) totals: Option<Totals>,
    /// Observed seconds since the last period with counts.
    pub(crate) missing_seconds: f64,
    /// Fading sum of the requests that were allowed to be late.
    pub(crate) evidence: f64,
    /// Fading sums of requests.
    pub(crate) finished: f64,
    pub(crate) late: f64,
    /// `None` while there are too few requests.
    pub(crate) status: Option<LatencyStatus>,
    pub(crate) steering: Steering,
    pub(crate) brake: Brake,
    pub(crate) ceiling: Ceiling,
    pub(crate) savings: Savings,
}

impl Learnt {
    /// Continues with what is stored. Of another goal or other targets, only the savings stay.
    pub(crate) fn resume(stored: Option<&Self>, fingerprint: u64) -> Self {
        match stored {
            Some(stored) if stored.fingerprint == fingerprint => *stored,
            _ => Self {
                fingerprint,
                savings: stored.map(|stored| stored.savings).unwrap_or_default(),
                ..Self::default()
            },
        }
    }

    /// Returns `None` if a stored value is not a number. Everything then has to be learnt again.
    pub(crate) fn validated(self) -> Option<Self> {
        // Only a value with a NaN in it differs from its copy.
        Some(self).filter(|copy| *copy == self)
    }

    /// Stops steering until there is new evidence. Repeating it changes nothing.
    pub(crate) fn rest(&mut self) {
        (self.ended_at, self.totals, self.status) = (None, None, None);
        (self.evidence, self.finished, self.late) = (0.0, 0.0, 0.0);
        self.missing_seconds = 0.0;
        self.forget_incident();
    }

    fn forget_incident(&mut self) {
        (self.brake, self.ceiling) = Default::default();
        self.steering.calm_down();
    }

    pub(crate) fn is_outdated(&self, now: Timestamp) -> bool {
        self.ended_at.is_some_and(|at| now > at + MAX_AGE)
    }

    /// Returns the factor on the written targets. `None` if they apply as they are.
    pub(crate) fn factor(&self) -> Option<f64> {
        let factor = self.steering.factor();
        let patience = if factor < 1.0 {
            LOWERED_SECONDS
        } else {
            BRIDGED_SECONDS
        };
        (self.status.is_some() && self.missing_seconds <= patience).then_some(factor)
    }

    fn is_counting(&self) -> bool {
        self.missing_seconds <= BRIDGED_SECONDS
    }

    pub(crate) fn late_share(&self) -> Option<f64> {
        (self.is_counting() && self.finished >= 1.0).then(|| self.late / self.finished)
    }

    pub(crate) fn status(&self, gap: Option<LatencyGap>) -> LatencyStatus {
        match (self.status, gap) {
            (Some(status), _) if self.is_counting() => status,
            (None, None) if self.is_counting() => LatencyStatus::TooFewRequests,
            (_, Some(LatencyGap::NoHistogram)) => LatencyStatus::NoHistogram,
            (_, Some(LatencyGap::CoarseBuckets)) => LatencyStatus::CoarseBuckets,
            (_, Some(LatencyGap::NoReadings) | None) => LatencyStatus::NoReadings,
        }
    }

    pub(crate) fn is_due(&self, now: Timestamp) -> bool {
        self.ended_at.is_none_or(|at| now >= at + MIN_PERIOD)
    }

    pub(crate) fn observe_revision(&mut self, revision: Option<u32>) {
        if self
            .revision
            .zip(revision)
            .is_some_and(|(old, new)| old != new)
        {
            self.steering.doubt();
            (self.brake, self.ceiling) = Default::default();
        }
        self.revision = revision.or(self.revision);
    }

    /// Learns from the requests since the last call.
    pub(crate) fn end_period(
        &mut self,
        goal: &LatencyGoal,
        totals: Option<Totals>,
        pods: Option<Pods>,
        now: Timestamp,
    ) {
        let before = std::mem::replace(&mut self.totals, totals);
        let length = self.ended_at.replace(now).map(|start| now.since(start));
        let Some(length) = length.filter(|length| *length <= MAX_PERIOD) else {
            return;
        };
        let seconds = length.as_secs_f64();
        if let Some(pods) = &pods {
            self.savings.follow(pods, seconds, self.factor().is_some());
        }
        let Some((counts, counted)) = totals.and_then(|totals| totals.after(before, length)) else {
            self.missing_seconds += seconds;
            if !self.is_counting() {
                self.ceiling = Ceiling::default();
            }
            return;
        };
        let period = Period {
            seconds: counted.as_secs_f64(),
            allowed: counts.finished as f64 * goal.allowed_share(),
            late: counts.late as f64,
        };
        let kept = fading(
            seconds + std::mem::take(&mut self.missing_seconds),
            SHARE_MEMORY,
        );
        self.finished = self.finished * kept + counts.finished as f64;
        self.late = self.late * kept + period.late;
        let memory = if counts.finished == 0 {
            SILENT_MEMORY
        } else {
            EVIDENCE_MEMORY
        };
        self.evidence =
            (self.evidence * fading(seconds, memory) + period.allowed).min(MAX_EVIDENCE);
        if self.evidence < ENOUGH_EVIDENCE * self.status.map_or(1.0, |_| 0.5) {
            self.status = None;
            self.forget_incident();
            return;
        }
        self.steering
            .observe(&period, pods.map_or(0.0, |pods| pods.load));
        match &pods {
            Some(pods) => self.steer(goal, &period, pods),
            None => self.ceiling = Ceiling::default(),
        }
        self.status = Some(self.judge(goal, pods.is_none_or(|pods| pods.is_limited)));
    }

    fn steer(&mut self, goal: &LatencyGoal, period: &Period, pods: &Pods) {
        let is_capped = self.ceiling.holds_back(pods, self.steering.factor());
        let allowed = self.finished * goal.allowed_share();
        if self.steering.recover(period) && self.late > allowed * self.steering.lateness.max(1.0) {
            // An incident would need most of an hour to fade from the late share.
            self.late = allowed * self.steering.lateness;
        }
        self.brake
            .check(&mut self.steering, period, pods, is_capped);
        if !self.brake.is_on() {
            self.steering
                .steer(period, pods, is_capped, self.late / allowed);
        }
        self.ceiling
            .follow(period, pods, &self.steering, self.brake.is_on());
    }

    fn judge(&self, goal: &LatencyGoal, is_limited: bool) -> LatencyStatus {
        let was_met = matches!(self.status, None | Some(LatencyStatus::Met));
        let allowed = self.finished * goal.allowed_share();
        if self.late <= allowed * if was_met { 1.0 } else { MET_AGAIN } {
            LatencyStatus::Met
        } else if self.brake.is_on() {
            LatencyStatus::PodsDoNotHelp
        } else if is_limited || self.steering.is_at_lowest() {
            LatencyStatus::Limited
        } else {
            LatencyStatus::Adjusting
        }
    }
}
