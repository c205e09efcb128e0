//! Estimates the rate of a pod while there is no backlog.

use neap_units::Timestamp;

use super::flow::{Interval, Level, MIN_JUMP};
use super::learnt::PodRate;

/// Shortest time without a backlog for an estimate. It begins anew after four times as long.
const ESTIMATE_SECONDS: f64 = 15.0;
/// Fewest messages for an estimate.
const ESTIMATE_MESSAGES: f64 = 50.0;
/// Below this share, CPU time is not what limits a pod. Above it, a pod without a backlog spins.
const CPU_SHARES: std::ops::RangeInclusive<f64> = 0.25..=0.95;
/// Pods that take several messages at once are tried with this multiple of the rate that they have handled.
const CONCURRENT_EXTRAPOLATION: f64 = 1.5;
/// The same limits an estimate from CPU time, because pods also wait for other things.
const MAX_CPU_EXTRAPOLATION: f64 = 2.0;
/// A guess rises by this factor after each minute without a backlog.
const GUESS_STEP: f64 = 1.2;
/// It stays below this multiple of the rate that the pods have handled. That is enough to halve them.
const MAX_GUESS: f64 = 3.0;

/// Sums over consecutive intervals, each weighted with its length. Estimates and guesses need intervals without a backlog.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Calm {
    seconds: f64,
    completed: f64,
    /// The most messages that were finished in one interval.
    largest_lump: f64,
    pod_seconds: f64,
    in_flight_seconds: f64,
    /// Sum of the readings, which says how far chance can have distorted them.
    in_flight_seen: f64,
    /// Readings with more messages in flight than pods.
    concurrent_readings: u32,
    /// `None` after an interval without it.
    cpu_seconds: Option<f64>,
}

impl Calm {
    pub(super) fn add(
        &mut self,
        interval: &Interval,
        level: &Level,
        pods: u32,
        cpu_share: Option<f64>,
    ) {
        let pod_seconds = f64::from(pods) * interval.seconds;
        let cpu_seconds = self.cpu_seconds.or((self.seconds == 0.0).then_some(0.0));
        self.cpu_seconds = cpu_seconds
            .zip(cpu_share)
            .map(|(sum, share)| sum + share * pod_seconds);
        self.seconds += interval.seconds;
        let completed = interval.completed.unwrap_or(0.0);
        self.completed += completed;
        self.largest_lump = self.largest_lump.max(completed);
        self.pod_seconds += pod_seconds;
        let in_flight = level.in_flight.unwrap_or(0.0);
        self.in_flight_seconds += in_flight * interval.seconds;
        self.in_flight_seen += in_flight;
        self.concurrent_readings += u32::from(in_flight > f64::from(pods));
    }

    pub(super) fn is_enough(&self) -> bool {
        self.seconds >= ESTIMATE_SECONDS && self.completed >= ESTIMATE_MESSAGES
    }

    /// Whether more intervals would only make the estimate older.
    pub(super) fn is_complete(&self) -> bool {
        let lacks_readings = (1.0..ESTIMATE_MESSAGES).contains(&self.in_flight_seen);
        self.is_enough() && self.seconds >= 4.0 * ESTIMATE_SECONDS && !lacks_readings
    }

    /// Whether one interval has most of the messages. They may have been purged, or finished long before.
    pub(super) fn is_one_lump(&self) -> bool {
        self.largest_lump > MIN_JUMP.max(self.completed / 2.0)
    }

    /// Messages per second and pod.
    pub(super) fn handled(&self) -> f64 {
        self.completed / self.pod_seconds
    }

    pub(super) fn is_concurrent(&self) -> bool {
        self.concurrent_readings > 1
    }

    /// Returns the next guess. The lag of partitions includes what is finished and not committed, so a low threshold
    /// would keep too many pods for good, and no backlog would ever show their rate.
    pub(super) fn guess(&self, last: Option<PodRate>, now: Timestamp) -> Option<PodRate> {
        let next = last.map_or(0.0, |last| last.per_second).max(self.handled()) * GUESS_STEP;
        let can_remove_pods = self.pod_seconds >= 2.0 * self.seconds;
        if !can_remove_pods || next > MAX_GUESS * self.handled() {
            return last;
        }
        Some(PodRate::guessed(next, now))
    }

    /// Returns the rate by Little's law, if pods take one message at a time and enough of those were seen.
    pub(super) fn by_messages_in_flight(&self) -> Option<f64> {
        let margin = 1.0 - 1.0 / self.in_flight_seen.sqrt();
        (self.in_flight_seen >= ESTIMATE_MESSAGES && !self.is_concurrent())
            .then(|| self.completed / self.in_flight_seconds * margin)
    }

    pub(super) fn estimate(&self, has_rate: bool) -> Option<f64> {
        let handled = self.handled();
        if self.is_concurrent() {
            // A pod takes several messages, or some are abandoned. How many it could take is unknown.
            return has_rate.then_some(handled * CONCURRENT_EXTRAPOLATION);
        }
        if let Some(rate) = self.by_messages_in_flight() {
            return Some(rate);
        }
        let share = self.cpu_seconds? / self.pod_seconds;
        CPU_SHARES
            .contains(&share)
            .then(|| handled * share.recip().min(MAX_CPU_EXTRAPOLATION))
    }
}
