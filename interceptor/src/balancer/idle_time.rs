//! The time since the last request of a route ended. It is measured between ticks, so that a request need not read the clock.

use tokio::time::Instant;

#[derive(Debug, Clone, Copy)]
pub(super) enum IdleTime {
    /// No request has ended yet.
    Unused,
    /// A request has ended since the last tick.
    Beginning,
    /// The first tick after the request, and the latest one. Counting ticks would fall behind, because each is a little late.
    Between { first: Instant, latest: Instant },
}

impl IdleTime {
    pub(super) fn tick(&mut self, now: Instant) {
        let first = match *self {
            Self::Unused => return,
            Self::Beginning => now,
            Self::Between { first, .. } => first,
        };
        *self = Self::Between { first, latest: now };
    }

    /// Returns the whole seconds that have passed at least, or `None` if no request has ended.
    pub(super) fn seconds(self) -> Option<u32> {
        match self {
            Self::Unused => None,
            Self::Beginning => Some(0),
            Self::Between { first, latest } => {
                Some(u32::try_from((latest - first).as_secs()).unwrap_or(u32::MAX))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn late_ticks_do_not_shorten_the_time() {
        let (mut idle, start) = (IdleTime::Beginning, Instant::now());
        assert_eq!(idle.seconds(), Some(0));
        for tick in 0..=1_000 {
            idle.tick(start + tick * Duration::from_millis(1_100));
        }
        assert_eq!(idle.seconds(), Some(1_100));
    }

    #[test]
    fn a_route_without_any_request_has_no_time() {
        let mut idle = IdleTime::Unused;
        idle.tick(Instant::now());
        assert_eq!(idle.seconds(), None);
    }
}
