//! Holds back triggers that a slow dependency inflates.
//!
//! Ten times slower requests are ten times as many in flight, at once and before any of them has ended late. So the limit
//! is always in place, and rises with the requests that the pods finish.

use super::fading;
use super::period::{Period, Pods};
use super::steering::Steering;

/// The ceiling at the usual traffic, as a multiple of the usual pods.
const HEADROOM: f64 = 1.6;
/// Traffic within this multiple of the usual one may be noise.
const NOISE: f64 = 1.2;
/// Time constant of what is usual, in seconds.
const USUAL_MEMORY: f64 = 300.0;
/// With more relief than this, the pods are not the usual ones.
const CALM_RELIEF: f64 = 0.1;
/// After this many seconds the triggers get their pods. The requests may really have become more work.
const MAX_SECONDS: f64 = 600.0;

/// The most pods for the requests that are being finished.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Ceiling {
    pub(crate) pods: Option<i32>,
    /// Replicas and traffic in calm periods.
    pub(crate) usual: Option<(f64, f64)>,
    /// Since the last calm period.
    pub(crate) seconds: f64,
}

impl Ceiling {
    pub(crate) fn pods(&self) -> Option<i32> {
        self.pods
    }

    pub(crate) fn holds_back(&self, pods: &Pods, factor: f64) -> bool {
        pods.may_count_waiting
            && self
                .pods
                .is_some_and(|most| pods.load / factor > most.into())
    }

    pub(crate) fn follow(
        &mut self,
        period: &Period,
        pods: &Pods,
        steering: &Steering,
        is_braking: bool,
    ) {
        let (traffic, factor) = (period.allowed / period.seconds, steering.factor());
        let is_short = self.holds_back(pods, factor) || pods.load_per_pod() > factor * NOISE;
        if is_short || is_braking || steering.relief > CALM_RELIEF || traffic <= 0.0 {
            self.seconds += period.seconds;
            self.usual.take_if(|_| self.seconds > MAX_SECONDS);
        } else {
            let kept = fading(period.seconds, USUAL_MEMORY);
            let mean = |old: f64, new: f64| new + (old - new) * kept;
            let old = self.usual.unwrap_or((pods.replicas, traffic));
            self.usual = Some((mean(old.0, pods.replicas), mean(old.1, traffic)));
            self.seconds = 0.0;
        }
        self.pods = self.usual.map(|(replicas, usual)| {
            let growth = traffic / usual;
            // Pods are taken back only if no requests are left unserved.
            let headroom = if is_braking && growth * NOISE > 1.0 {
                NOISE
            } else {
                HEADROOM
            };
            // Saturated pods finish only a part of a surge, so the measured growth is squared.
            (replicas * headroom * (growth / NOISE).max(1.0).powi(2)).round() as i32
        });
    }
}
