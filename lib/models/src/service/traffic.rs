//! What the clients of a service send, and counts of it.

use fastrand::Rng;

/// How the work differs between requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Work {
    /// Not at all.
    #[default]
    Even,
    /// It has an exponential distribution.
    Varied,
    /// A tenth of the requests is over half of the work.
    Mixed,
}

/// The requests at some time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Traffic {
    /// Requests per second. They arrive at random times.
    pub rate: f64,
    /// Mean seconds for which a request occupies its pod.
    pub work: f64,
    /// The distribution of that time.
    pub distribution: Work,
    /// Seconds that each request then waits for a dependency, without occupying the pod.
    pub dependency: f64,
    /// The share that fails, however many pods there are.
    pub failing_share: f64,
    /// Streams that clients try to keep open. They need room in a pod, but are no work.
    pub streams: f64,
}

impl Traffic {
    /// Returns the work of a request, and whether it fails.
    pub(super) fn draw(&self, random: &mut Rng) -> (f64, bool) {
        let size = match self.distribution {
            Work::Even => 1.0,
            Work::Varied => -(1.0 - random.f64()).ln(),
            Work::Mixed if random.f64() < 0.1 => 5.5,
            Work::Mixed => 0.5,
        };
        (size * self.work, random.f64() < self.failing_share)
    }
}

/// Requests. Those that are scaled up from a sample are no whole numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Tally {
    /// All of them.
    pub all: f64,
    /// Those that took too long, failed or were refused.
    pub late: f64,
}

impl Tally {
    pub(super) fn of(all: f64, is_late: bool) -> Self {
        let late = if is_late { all } else { 0.0 };
        Self { all, late }
    }

    /// Adds `other` so many `times`.
    pub fn add(&mut self, other: Self, times: f64) {
        self.all += other.all * times;
        self.late += other.late * times;
    }

    /// Returns `None` without requests.
    #[must_use]
    pub fn late_share(self) -> Option<f64> {
        (self.all > 0.0).then(|| self.late / self.all)
    }

    /// Removes the whole requests. Returns their number, and that of the late ones.
    pub fn take_whole(&mut self) -> (u64, u64) {
        let all = self.all as u64;
        let late = (self.late as u64).min(all);
        self.all -= all as f64;
        self.late -= late as f64;
        (all, late)
    }
}
