//! The steps in which a queue is simulated.

use std::time::Duration;

/// Longest tick of a queue of messages. Waits are exact to one tick.
const MAX_LENGTH: Duration = Duration::from_millis(250);

/// A tick is a multiple or a fraction of the time per message, so no work is lost to rounding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticks {
    /// In nanoseconds.
    length: u64,
    /// Messages that an idle pod takes in one tick.
    pub batch: u64,
    /// Ticks for which it is busy then. Either this or `batch` is 1, except in a slowdown.
    pub per_batch: u64,
}

impl Ticks {
    /// Returns the ticks for a queue of messages.
    pub fn new(time_per_message: Duration) -> Self {
        Self::at_most(MAX_LENGTH, time_per_message)
    }

    /// Returns ticks that are no longer than `length`.
    pub fn at_most(length: Duration, time_per_message: Duration) -> Self {
        let (most, time) = (nanos(length), nanos(time_per_message).max(1));
        let (batch, per_batch) = ((most / time).max(1), time.div_ceil(most));
        Self {
            length: time * batch / per_batch,
            batch,
            per_batch,
        }
    }

    /// Returns ticks of the same length, for pods that need about `time_per_message`.
    pub fn with_time(self, time_per_message: Duration) -> Self {
        let time = nanos(time_per_message).max(1);
        Self {
            batch: (self.length / time).max(1),
            per_batch: (time / self.length).max(1),
            ..self
        }
    }

    /// Returns the number of whole ticks in `duration`.
    pub fn within(self, duration: Duration) -> u64 {
        nanos(duration) / self.length
    }

    /// Returns the length of so many ticks.
    pub fn duration(self, ticks: u64) -> Duration {
        Duration::from_nanos(ticks.saturating_mul(self.length))
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
