//! The reading of a `cron` trigger at a given time.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use neap_units::MilliValue;

use super::Schedule;
use super::edge::Edge;

/// Schedule of a `cron` trigger.
#[derive(Clone, Debug, PartialEq)]
pub struct CronTrigger {
    pub(crate) start: Schedule,
    pub(crate) end: Schedule,
    pub(crate) zone: TimeZone,
    /// `desiredReplicas`.
    pub(crate) desired: MilliValue,
    pub(crate) warning: Option<String>,
}

/// Reading of a [`CronTrigger`] at one instant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedReading {
    /// Value of the metric in thousandths: `desiredReplicas` while the trigger is active, otherwise 0.
    pub value: MilliValue,
    /// Whether the instant is between `start` and `end`.
    pub active: bool,
    /// Next time at which the reading may change, if any.
    pub next_change: Option<Timestamp>,
}

impl CronTrigger {
    /// Returns the reading at the wall clock time `wall`.
    ///
    /// As in KEDA, the trigger is active if the next end is not later than the next start. If `start` has no next time,
    /// the trigger is always active; otherwise, if `end` has none, it is never active.
    #[must_use]
    pub fn read(&self, wall: Timestamp) -> TimedReading {
        let start = self.next_start(wall);
        let end = self.end.next_edge(wall, &self.zone);
        let active = match (start, end) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(start), Some(end)) => end <= start,
        };
        let value = if active {
            self.desired
        } else {
            MilliValue::ZERO
        };
        TimedReading {
            value,
            active,
            next_change: start.into_iter().chain(end).map(|edge| edge.at).min(),
        }
    }

    /// Says when the window is really open, if that is probably not what its author meant.
    #[must_use]
    pub fn warning(&self) -> Option<&str> {
        self.warning.as_deref()
    }

    /// Returns the next start. One that the clocks repeat while its window is open does not count: it would keep the
    /// window closed until then.
    fn next_start(&self, wall: Timestamp) -> Option<Edge> {
        let mut start = self.start.next_edge(wall, &self.zone)?;
        while let Some(first) = self.start.repeated_time(start, &self.zone)
            && first <= wall
            && self
                .end
                .next_edge(first, &self.zone)
                .is_some_and(|end| end > start)
        {
            start = self.start.next_edge(start.at, &self.zone)?;
        }
        Some(start)
    }
}
