//! The buffer of one scheduling class.

use std::time::Duration;

use neap_units::Timestamp;

/// Minimum time between two steps down.
const STEP: Duration = Duration::from_secs(60);

/// How a buffer shrinks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    /// Time for which fewer pods must have been needed before the first step.
    pub after: Duration,
    /// Size of the step of each minute, in percent of the buffer. It is at least one pod.
    pub percent_per_minute: u32,
}

/// A number of pods for which there should be room. It grows at once and shrinks slowly, because adding a node takes
/// longer than keeping one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Buffer {
    pods: u32,
    /// Since when fewer pods are needed.
    lower_since: Option<Timestamp>,
    last_step: Option<Timestamp>,
}

impl Buffer {
    /// Creates a buffer of this size, such as that of a former leader.
    pub fn new(pods: u32) -> Self {
        Self {
            pods,
            ..Self::default()
        }
    }

    /// Returns the number of pods.
    pub fn pods(&self) -> u32 {
        self.pods
    }

    /// Removes the room that `replicas` new pods will take.
    pub fn spend(&mut self, replicas: u32) {
        self.pods = self.pods.saturating_sub(replicas);
    }

    /// Adjusts the buffer to `needed` pods. Differences below a tenth are ignored. `limit` holds immediately.
    pub fn adjust(&mut self, needed: u32, limit: u32, pace: Pace, now: Timestamp) {
        let needed = needed.min(limit);
        self.pods = self.pods.min(limit);
        let is_small = |difference: u32| difference < self.pods.div_ceil(10).max(1);
        if needed >= self.pods {
            self.lower_since = None;
            if !is_small(needed - self.pods) {
                self.pods = needed;
            }
            return;
        }
        let since = *self.lower_since.get_or_insert(now);
        let is_waiting = now.since(since) < pace.after
            || self.last_step.is_some_and(|last| now.since(last) < STEP);
        if is_waiting || is_small(self.pods - needed) {
            return;
        }
        let step = u64::from(self.pods) * u64::from(pace.percent_per_minute) / 100;
        let step = u32::try_from(step).unwrap_or(u32::MAX).max(1);
        self.pods = self.pods.saturating_sub(step).max(needed);
        self.last_step = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACE: Pace = Pace {
        after: Duration::from_secs(300),
        percent_per_minute: 20,
    };

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_millis(seconds * 1_000)
    }

    #[test]
    fn a_buffer_grows_at_once_and_shrinks_slowly() {
        let mut buffer = Buffer::default();
        buffer.adjust(10, 100, PACE, at(0));
        assert_eq!(buffer.pods(), 10);
        let mut sizes = Vec::new();
        for second in 1..=600 {
            buffer.adjust(5, 100, PACE, at(second));
            if sizes.last() != Some(&(buffer.pods())) {
                sizes.push(buffer.pods());
            }
            assert!(second > 300 || buffer.pods() == 10, "{second}");
        }
        assert_eq!(sizes, [10, 8, 7, 6, 5]);
    }

    #[test]
    fn a_short_dip_does_not_shrink_the_buffer() {
        let mut buffer = Buffer::new(10);
        for second in 0..3_000 {
            let needed = if second % 200 == 0 { 10 } else { 0 };
            buffer.adjust(needed, 100, PACE, at(second));
            assert_eq!(buffer.pods(), 10);
        }
    }

    #[test]
    fn small_differences_are_ignored_and_limits_are_not() {
        let mut buffer = Buffer::new(50);
        buffer.adjust(54, 100, PACE, at(0));
        assert_eq!(buffer.pods(), 50);
        buffer.adjust(55, 100, PACE, at(1));
        assert_eq!(buffer.pods(), 55);
        buffer.adjust(55, 54, PACE, at(2));
        assert_eq!(buffer.pods(), 54);
        buffer.spend(50);
        assert_eq!(buffer.pods(), 4);
        buffer.adjust(0, 0, PACE, at(3));
        assert_eq!(buffer.pods(), 0);
    }
}
