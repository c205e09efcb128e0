//! A source that samples its queue only now and then, and publishes each sample later.

use std::collections::VecDeque;
use std::time::Duration;

/// The samples of a source. By default, each is published at once.
#[derive(Clone, Debug)]
pub struct Statistics<T> {
    /// Time between two samples.
    pub interval: Duration,
    /// Time from a sample until it is published.
    pub delay: Duration,
    /// The published one comes first.
    samples: VecDeque<(Duration, T)>,
}

impl<T> Default for Statistics<T> {
    fn default() -> Self {
        Self {
            interval: Duration::ZERO,
            delay: Duration::ZERO,
            samples: VecDeque::new(),
        }
    }
}

impl<T> Statistics<T> {
    /// Takes the `truth` at the time `now` of the run, and returns what the source reports then.
    pub fn report(&mut self, truth: T, now: Duration) -> &T {
        if self
            .samples
            .back()
            .is_none_or(|(at, _)| *at + self.interval <= now)
        {
            self.samples.push_back((now, truth));
        }
        while self
            .samples
            .get(1)
            .is_some_and(|(at, _)| *at + self.delay <= now)
        {
            self.samples.pop_front();
        }
        &self.samples[0].1
    }
}
