//! Moves the targets and the window by the late requests.
//!
//! The factor has two parts, both logarithms. The *level* adds up the difference between the late requests and an aim, so
//! that their share is near that aim in the long run. The *relief* answers a burst of late requests at once, and fades within
//! minutes. *Lateness* is the late share as a multiple of the allowed one.

use super::fading;
use super::goal::{MAX_FACTOR, MIN_FACTOR};
use super::period::{Period, Pods};
use super::search::Search;
use super::window::Window;

/// The lateness at which the level rests. The remainder is a reserve for surprises.
pub(crate) const AIM: f64 = 0.8;
/// The recent lateness is a mean over about this many late requests.
const SAMPLE: f64 = 30.0;
/// Time constant of the peak load, and of the mean traffic, in seconds.
const LOAD_MEMORY: f64 = 1200.0;

/// Recent lateness beyond this is an incident.
pub(crate) const INCIDENT: f64 = 8.0;
/// Only its first seconds count for the level, so that it does not cost pods for many hours.
const ONSET_SECONDS: f64 = 60.0;
/// After this time, queues have drained. If the incident goes on, the level is wrong.
const LASTING_SECONDS: f64 = 180.0;
/// An incident is over once the lateness has been below [`INCIDENT`] for this many seconds.
const RECOVERY_SECONDS: f64 = 300.0;

/// Largest fall of the level in one period.
const MAX_FALL: f64 = 0.09;
/// Pods are overloaded beyond this multiple of the level's target.
const OVERLOAD: f64 = 1.07;
/// The most lateness that counts while the pods are not overloaded. A spike that hardly shows in the load can cause that much.
const SPIKE: f64 = 45.0;
/// The level rises only while the load at its target would fill this part of the pods, less one.
const PROVEN: f64 = 0.85;

/// Relief per period, for each factor of e by which the late requests exceed a burst.
const RELIEF_GAIN: f64 = 0.08;
/// The most relief: 38 % more pods.
const MAX_RELIEF: f64 = 0.32;
/// Time constant of the relief, in seconds.
const RELIEF_MEMORY: f64 = 90.0;
/// The relief waits while the replicas exceed the serving pods by this factor. Further pods would arrive too late.
const COMING: f64 = 1.25;
/// More relief than this hides a level that is too high.
const USUAL_RELIEF: f64 = 0.12;
/// The level then falls by this part of the excess per period.
const TRANSFER: f64 = 0.1;
/// The least relief per period, in pods, while the goal is at risk.
const RISK_RELIEF: f64 = 0.7;

/// The position of the targets and the window. The default is what the user wrote.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Steering {
    pub(crate) level: f64,
    pub(crate) relief: f64,
    /// The recent lateness.
    pub(crate) lateness: f64,
    /// The part of [`RECOVERY_SECONDS`] that is left of the last incident.
    pub(crate) aftermath: f64,
    pub(crate) search: Search,
    pub(crate) window: Window,
    pub(crate) last_ready: f64,
    pub(crate) last_burst: f64,
    pub(crate) incident_seconds: f64,
    pub(crate) peak_load: f64,
    /// Mean of the requests per second that are allowed to be late.
    pub(crate) traffic: f64,
}

impl Steering {
    pub(crate) fn factor(&self) -> f64 {
        (self.level - self.relief)
            .exp()
            .clamp(MIN_FACTOR, MAX_FACTOR)
    }

    pub(crate) fn is_at_lowest(&self) -> bool {
        self.factor() < MIN_FACTOR * 1.01
    }

    pub(crate) fn is_lasting(&self) -> bool {
        self.incident_seconds > LASTING_SECONDS
    }

    /// Gives up half of a raised level, and searches again.
    pub(crate) fn doubt(&mut self) {
        self.level = self.level.min(self.level / 2.0);
        self.search = Search::default();
    }

    /// Forgets the recent requests. Level and window stay.
    pub(crate) fn calm_down(&mut self) {
        *self = Self {
            level: self.level,
            search: self.search,
            window: self.window.without_recent_pods(),
            ..Self::default()
        };
    }

    /// Returns the weight of a period in the recent lateness.
    pub(crate) fn weight(&self, period: &Period) -> f64 {
        let expected = period.allowed * self.lateness.max(1.0);
        let late = if period.late >= SAMPLE {
            period.late
        } else {
            expected
        };
        (late / SAMPLE).min(0.5)
    }

    /// Updates the means.
    pub(crate) fn observe(&mut self, period: &Period, load: f64) {
        self.lateness += (period.lateness() - self.lateness) * self.weight(period);
        if self.lateness >= INCIDENT {
            self.incident_seconds += period.seconds;
            self.aftermath = 1.0;
        } else {
            self.incident_seconds = 0.0;
        }
        let kept = fading(period.seconds, LOAD_MEMORY);
        let traffic = period.allowed / period.seconds;
        self.peak_load = load.max(self.peak_load * kept);
        self.traffic = (traffic + (self.traffic - traffic) * kept).max(traffic / 2.0);
    }

    /// Counts a period towards the end of an incident. Returns whether it is the last one.
    pub(crate) fn recover(&mut self, period: &Period) -> bool {
        if self.aftermath <= 0.0 || self.lateness >= INCIDENT {
            return false;
        }
        self.aftermath = self.aftermath.min(1.0) - period.seconds / RECOVERY_SECONDS;
        self.aftermath <= 0.0
    }

    /// Moves relief, window and level. `is_capped` tells that the ceiling holds pods back. `reported` is the lateness by which
    /// the goal is judged.
    pub(crate) fn steer(&mut self, period: &Period, pods: &Pods, is_capped: bool, reported: f64) {
        let can_add = !pods.is_limited && !is_capped;
        let serving = pods.ready.min(self.last_ready);
        let relief = self.wanted_relief(period, pods, reported);
        if relief <= 0.0 || !can_add {
            self.relief *= fading(period.seconds, RELIEF_MEMORY);
        } else if pods.replicas <= serving * COMING || self.is_lasting() {
            self.relief = (self.relief + relief).min(MAX_RELIEF);
        }
        if pods.may_count_waiting && self.aftermath > 0.0 {
            self.relief = self.relief.max(self.relief_against_undershoot(pods));
        }

        let unspent = self.unspent_seconds(period, pods);
        self.search.follow(self.lateness, period.seconds, unspent);
        let pace = self.search.pace(self.traffic);
        if !is_capped && period.burst() > 1.0 && self.is_overload(pods.load / serving) {
            self.window.observe_shortage(serving);
        }
        self.window.follow(pods.ready, period.seconds, pace);

        let step = pace * unspent - TRANSFER * self.excess_relief(period, pods);
        self.move_level(step.max(-MAX_FALL), pods, can_add);
        (self.last_ready, self.last_burst) = (pods.ready, period.burst());
    }

    fn is_overload(&self, load_per_pod: f64) -> bool {
        load_per_pod > OVERLOAD * self.level.exp()
    }

    /// Returns the relief to add for a period.
    fn wanted_relief(&self, period: &Period, pods: &Pods, reported: f64) -> f64 {
        let mut burst = period.burst();
        if !self.search.is_on() {
            // At a tested level, a single burst is a spike, for which pods would come too late.
            burst = burst.min(self.last_burst);
        }
        let for_burst = RELIEF_GAIN * burst.max(1.0).ln();
        let is_at_risk = reported > AIM && self.aftermath <= 0.0;
        if is_at_risk && self.lateness.min(period.lateness()) > 1.0 {
            // With few pods, the level would take too long to add the next one.
            return for_burst.max(RISK_RELIEF / pods.replicas);
        }
        for_burst
    }

    /// Returns the relief with which a raised target at most halves the pods. No request waits on the many pods of an
    /// incident, so they understate the load that fewer would have.
    fn relief_against_undershoot(&self, pods: &Pods) -> f64 {
        let halving_factor = (2.0 * pods.load_per_pod()).max(1.0);
        (self.level - halving_factor.ln()).min(MAX_RELIEF)
    }

    /// Returns how far the period has stayed below the aim, in seconds of mean traffic without a late request. So each request
    /// counts the same.
    fn unspent_seconds(&self, period: &Period, pods: &Pods) -> f64 {
        if self.incident_seconds > ONSET_SECONDS {
            return 0.0;
        }
        let late = if self.is_overload(pods.load_per_pod()) {
            period.late
        } else {
            period.late.min(SPIKE * period.allowed.max(1.0))
        };
        (period.allowed - late / AIM) / self.traffic.max(f64::MIN_POSITIVE)
    }

    /// Returns the relief beyond the usual one, if requests are late although its pods have arrived.
    fn excess_relief(&self, period: &Period, pods: &Pods) -> f64 {
        let may_pass = self.incident_seconds > 0.0 && !self.is_lasting();
        if may_pass || period.lateness() <= 1.0 || pods.ready < pods.replicas {
            return 0.0;
        }
        (self.relief - USUAL_RELIEF).max(0.0)
    }

    /// Moves the level only as far as the pods follow, so that requests have tested it.
    fn move_level(&mut self, step: f64, pods: &Pods, can_add: bool) {
        let may_move = if step > 0.0 {
            let needed = self.peak_load / self.level.exp();
            self.level < 0.0
                || (pods.replicas > pods.floor && needed > PROVEN * (pods.replicas - 1.0))
        } else {
            can_add && !pods.are_ample()
        };
        if may_move {
            self.level += step;
        }
        let highest = pods.highest_factor_at(self.peak_load);
        self.level = self.level.clamp(MIN_FACTOR.ln(), highest.ln());
    }
}
