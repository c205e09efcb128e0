//! The time since the last request of a route ended. It begins at the next tick, so that a request need not read the clock.

use tokio::time::Instant;

#[derive(Debug, Clone, Copy)]
pub(super) enum IdleTime {
    /// No request has ended yet.
    Unused,
    /// A request has ended since the last tick.
    Beginning,
    /// The first tick after the request. A count of ticks would fall behind, because each is a little late.
    Since(Instant),
}

impl IdleTime {
    pub(super) fn tick(&mut self, now: Instant) {
        if matches!(self, Self::Beginning) {
            *self = Self::Since(now);
        }
    }

    /// Returns the whole seconds that have passed at least, or `None` if no request has ended.
    pub(super) fn seconds(self, now: Instant) -> Option<u32> {
        match self {
            Self::Unused => None,
            Self::Beginning => Some(0),
            Self::Since(tick) => Some(u32::try_from((now - tick).as_secs()).unwrap_or(u32::MAX)),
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
        assert_eq!(idle.seconds(start), Some(0));
        idle.tick(start);
        idle.tick(start + Duration::from_secs(7));
        assert_eq!(idle.seconds(start + Duration::from_secs(60)), Some(60));
    }

    #[test]
    fn a_route_without_any_request_has_no_time() {
        let (mut idle, now) = (IdleTime::Unused, Instant::now());
        idle.tick(now);
        assert_eq!(idle.seconds(now), None);
    }
}
