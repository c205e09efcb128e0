//! The arrival rate of a queue, on two time scales.

use std::time::Duration;

/// Shortest time constant of the mean rate. Otherwise that is the goal.
const MEAN_SECONDS: f64 = 15.0;
/// The time constant also covers the time that a pod needs for this number of messages.
const MEAN_MESSAGES: f64 = 3.0;
/// Limits of the time constant of the recent rate, in seconds. Between them, it is a quarter of the goal.
const RECENT_SECONDS: (f64, f64) = (2.0, 15.0);
/// Fewer messages in one interval are never taken for a batch.
const MIN_BATCH: f64 = 3.0;
/// The first readings count as at least this time. They may contain a whole step of a source's statistics.
const MIN_SECONDS: f64 = 5.0;

/// Returns the time constant of the mean rate.
pub(super) fn mean_seconds(max_wait: Duration, pod_rate: Option<f64>) -> f64 {
    let for_messages = pod_rate.map_or(0.0, |rate| MEAN_MESSAGES / rate);
    max_wait.as_secs_f64().max(MEAN_SECONDS).max(for_messages)
}

/// An average whose weights fall with age. It is unbiased from the first interval on.
#[derive(Clone, Copy, Debug, Default)]
struct DecayingRate {
    count: f64,
    seconds: f64,
}

impl DecayingRate {
    fn add(&mut self, count: f64, seconds: f64, time_constant: f64) {
        let kept = time_constant / (time_constant + seconds);
        // One long interval must not outweigh those that follow for long.
        let weight = (time_constant / seconds).min(1.0);
        self.count = self.count * kept + count * weight;
        self.seconds = self.seconds * kept + seconds * weight;
    }

    fn per_second(self) -> f64 {
        if self.seconds > 0.0 {
            self.count / self.seconds
        } else {
            0.0
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Arrivals {
    mean: DecayingRate,
    recent: DecayingRate,
    /// The rate in the last interval.
    last: f64,
    /// Seconds that a pod needs for a message, or 0. Arrivals during less time than that are no rate yet.
    per_message: f64,
    /// The length of all intervals.
    seconds: f64,
}

impl Arrivals {
    pub(super) fn add(
        &mut self,
        count: f64,
        seconds: f64,
        max_wait: Duration,
        pod_rate: Option<f64>,
    ) {
        self.per_message = pod_rate.map_or(0.0, f64::recip);
        // A batch counts as backlog. It must not count again, as a rate that goes on.
        let sustained = self.last.max(2.0 * self.recent.per_second()) * seconds + MIN_BATCH;
        let time_constant = mean_seconds(max_wait, pod_rate);
        // In a mean over the first few seconds, a batch would be a huge rate. It gets the weight that it would have later.
        let batch = if self.seconds > 0.0 {
            (count - sustained).max(0.0)
        } else {
            0.0
        };
        self.seconds += seconds;
        let discount = batch * (1.0 - self.seconds / time_constant).max(0.0);
        self.mean.add(count - discount, seconds, time_constant);
        let time_constant =
            (max_wait.as_secs_f64() / 4.0).clamp(RECENT_SECONDS.0, RECENT_SECONDS.1);
        self.recent.add(
            count.min(sustained),
            seconds,
            time_constant.max(self.per_message),
        );
        self.last = count / seconds;
    }

    /// Messages per second, over a few times the goal.
    pub(super) fn mean(&self) -> f64 {
        self.rate(self.mean.count, self.mean)
    }

    /// The standard error of the mean, if messages arrive independently.
    pub(super) fn error(&self) -> f64 {
        // Weights that fall exponentially halve the variance.
        self.rate((self.mean.count / 2.0).sqrt(), self.mean)
    }

    /// Messages per second in the last seconds, less what chance explains.
    pub(super) fn recent(&self) -> f64 {
        let count = self.recent.count;
        self.rate((count - count.sqrt()).max(0.0), self.recent)
    }

    fn rate(&self, count: f64, during: DecayingRate) -> f64 {
        let seconds = during.seconds.max(self.per_message);
        DecayingRate { count, seconds }.per_second()
    }

    /// The share of the rates for which pods are started. It is 1 after the first seconds.
    pub(super) fn certainty(&self) -> f64 {
        (self.seconds / MIN_SECONDS).min(1.0)
    }

    /// Whether a message arrived in the last interval.
    pub(super) fn is_flowing(&self) -> bool {
        self.last > 0.0
    }
}
