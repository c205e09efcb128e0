//! Detects noise in the load of a target.

use std::cmp::Ordering;
use std::time::Duration;

use neap_units::Timestamp;
use serde::{Deserialize, Serialize};

use crate::explanation::Direction;
use crate::stabilization::Windows;

/// The time with a proposal to scale up shrinks by this many seconds for each second without one.
const UP_TIME_DECAY: u32 = 2;
/// Evaluations at a fixed interval differ from it by up to this much.
const JITTER: Duration = Duration::from_millis(500);

/// Observes how the load changes, and for how long the metrics have proposed a change.
///
/// The load is noisy if it changed its direction twice within one reversal hold, the minimum time between
/// changes of replicas in opposite directions. A steadily rising or falling load is not noisy, nor is one that
/// reverses at most once per hold.
///
/// The HTTP API shows the detector as JSON, so a renamed field keeps its JSON name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NoiseDetector {
    /// Time of the last update.
    #[serde(rename = "at")]
    updated: Timestamp,
    /// Load at the last update: the number of replicas it needs, in millionths. Rounding errors of a float would
    /// look like changes of direction.
    load: i64,
    /// Direction of the last change of the load.
    #[serde(rename = "heading")]
    load_direction: Option<Direction>,
    /// Time at which the load last changed its direction.
    #[serde(rename = "turned")]
    last_reversal: Option<Timestamp>,
    /// Time of the last reversal that followed another one within a hold.
    #[serde(rename = "noisy")]
    last_noise: Option<Timestamp>,
    /// Direction of the change that the metrics proposed at the last update.
    #[serde(rename = "asks")]
    proposed: Option<Direction>,
    /// Time with a proposal to scale up, minus the weighted time without one.
    #[serde(rename = "for_more")]
    up_time: Duration,
    /// Time for which the metrics have proposed to scale down without interruption.
    #[serde(rename = "for_fewer")]
    down_time: Duration,
    /// Recommendations since `since`. Replaced about once per hold, so that together with `earlier` it covers the
    /// last one to two holds.
    recent: ProposalRange,
    /// Start of `recent`.
    since: Timestamp,
    /// Recommendations in the hold before `since`.
    earlier: ProposalRange,
}

/// The most cautious recommendation in each direction over a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProposalRange {
    /// Lowest recommendation to scale up.
    #[serde(rename = "least")]
    pub(crate) lowest_up: i32,
    /// Highest recommendation to scale down.
    #[serde(rename = "most")]
    pub(crate) highest_down: i32,
}

impl ProposalRange {
    const EMPTY: Self = Self {
        lowest_up: i32::MAX,
        highest_down: i32::MIN,
    };

    /// Returns the range extended by a recommendation.
    fn with(self, recommendation: i32, direction: Option<Direction>) -> Self {
        match direction {
            Some(Direction::Up) => Self {
                lowest_up: self.lowest_up.min(recommendation),
                ..self
            },
            Some(Direction::Down) => Self {
                highest_down: self.highest_down.max(recommendation),
                ..self
            },
            None => self,
        }
    }

    fn union(self, other: Self) -> Self {
        Self {
            lowest_up: self.lowest_up.min(other.lowest_up),
            highest_down: self.highest_down.max(other.highest_down),
        }
    }
}

impl NoiseDetector {
    /// Returns the detector `before` with an observation at `now`. `before` is `None` for the first observation.
    ///
    /// `load` is the number of replicas that the load needs. `proposed` is the direction from the current
    /// replicas to `recommendation`. `hold` is the reversal hold.
    pub(crate) fn with_observation(
        before: Option<Self>,
        load: f64,
        recommendation: i32,
        proposed: Option<Direction>,
        hold: Duration,
        windows: Windows,
        now: Timestamp,
    ) -> Self {
        // `as` saturates, and converts NaN to 0.
        let load = (load * 1e6).round() as i64;
        let Some(before) = before else {
            return Self {
                updated: now,
                load,
                load_direction: None,
                last_reversal: None,
                last_noise: None,
                proposed,
                up_time: Duration::ZERO,
                down_time: Duration::ZERO,
                recent: ProposalRange::EMPTY.with(recommendation, proposed),
                since: now,
                earlier: ProposalRange::EMPTY,
            };
        };
        let elapsed = now.since(before.updated);
        let extend = |time: Duration, window: Duration| {
            // A change has to be proposed for at most this long. More would take too long to decay.
            let longest = window.saturating_add(hold.saturating_mul(2));
            time.saturating_add(elapsed).min(longest)
        };
        let up_time = match before.proposed {
            Some(Direction::Up) => extend(before.up_time, windows.up),
            _ => before.up_time.saturating_sub(elapsed * UP_TIME_DECAY),
        };
        let down_time = match before.proposed {
            Some(Direction::Down) => extend(before.down_time, windows.down),
            _ => Duration::ZERO,
        };
        let load_direction = match load.cmp(&before.load) {
            Ordering::Greater => Some(Direction::Up),
            Ordering::Less => Some(Direction::Down),
            Ordering::Equal => before.load_direction,
        };
        let is_reversal =
            before.load_direction.is_some() && load_direction != before.load_direction;
        let has_recent_reversal = before
            .last_reversal
            .is_some_and(|last| last > now - hold.saturating_sub(JITTER));
        let (recent, since, earlier) = if now < before.since + hold {
            (before.recent, before.since, before.earlier)
        } else if now < before.since + hold * 2 {
            (ProposalRange::EMPTY, now, before.recent)
        } else {
            (ProposalRange::EMPTY, now, ProposalRange::EMPTY)
        };
        Self {
            updated: now,
            load,
            load_direction,
            last_reversal: if is_reversal {
                Some(now)
            } else {
                before.last_reversal
            },
            last_noise: if is_reversal && has_recent_reversal {
                Some(now)
            } else {
                before.last_noise
            },
            proposed,
            up_time,
            down_time,
            recent: recent.with(recommendation, proposed),
            since,
            earlier,
        }
    }

    /// Excludes the time since the last update, in which there was no recommendation.
    pub(crate) fn exclude_time_until(&mut self, now: Timestamp) {
        self.updated = self.updated.max(now);
    }

    /// Returns the time at which the load was last noisy.
    pub(crate) const fn last_noise(&self) -> Option<Timestamp> {
        self.last_noise
    }

    /// Returns whether the last recommendation was a change in `direction`.
    pub(crate) fn proposes(&self, direction: Direction) -> bool {
        self.proposed == Some(direction)
    }

    /// Returns for how long the metrics have proposed a change in `direction`. Time without a proposal to scale up
    /// is subtracted, while one interruption ends the time for scaling down.
    pub(crate) fn proposed_for(&self, direction: Direction) -> Duration {
        match direction {
            Direction::Up => self.up_time,
            Direction::Down => self.down_time,
        }
    }

    /// Returns the range of recommendations over the last one to two reversal holds.
    pub(crate) fn proposal_range(&self) -> ProposalRange {
        self.recent.union(self.earlier)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOLD: Duration = Duration::from_secs(15);
    const WINDOWS: Windows = Windows {
        up: Duration::ZERO,
        down: Duration::from_secs(60),
    };

    /// Returns the detector after one ratio per second. 10 replicas are at the target with a ratio of 1.
    fn detector(ratios: impl IntoIterator<Item = f64>) -> NoiseDetector {
        let mut detector = None;
        for (second, ratio) in ratios.into_iter().enumerate() {
            let now = Timestamp::from_millis(second as i64 * 1000);
            let recommendation = (ratio * 10.0).ceil() as i32;
            let proposed = crate::explanation::direction_of(10, recommendation);
            detector = Some(NoiseDetector::with_observation(
                detector,
                ratio,
                recommendation,
                proposed,
                HOLD,
                WINDOWS,
                now,
            ));
        }
        detector.unwrap()
    }

    #[test]
    fn only_a_load_that_reverses_twice_within_a_hold_is_noisy() {
        assert!(
            detector((0..30).map(|second| 1.0 + f64::from(second) / 10.0))
                .last_noise()
                .is_none()
        );
        assert!(detector([1.2; 30]).last_noise().is_none());
        assert!(detector([1.0, 1.2, 1.1]).last_noise().is_none());
        assert!(detector([1.0, 1.2, 1.1, 1.15]).last_noise().is_some());
        // Rounding errors are not noise.
        let inexact = 1.0 / 49.0 * 49.0;
        assert!(inexact < 1.0);
        let errors = [1.0, inexact, 1.0, inexact];
        assert!(detector(errors).last_noise().is_none());
        // One reversal every 15 s, the HPA's sync period, is not noise.
        let slow = [[1.2; 15], [0.8; 15], [1.1; 15], [0.9; 15]].concat();
        assert!(detector(slow).last_noise().is_none());
    }

    #[test]
    fn time_counts_while_a_change_is_proposed() {
        let mostly = (0..=40).map(|second| if second % 5 == 4 { 0.95 } else { 1.2 });
        assert_eq!(
            detector(mostly).proposed_for(Direction::Up),
            Duration::from_secs(16)
        );
        let rarely = (0..=40).map(|second| if second % 5 == 0 { 1.2 } else { 0.95 });
        assert_eq!(detector(rarely).proposed_for(Direction::Up), Duration::ZERO);
        let down = (0..=40).map(|second| if second == 20 { 1.0 } else { 0.5 });
        assert_eq!(
            detector(down).proposed_for(Direction::Down),
            Duration::from_secs(19)
        );
        let long = detector([1.2; 600]).proposed_for(Direction::Up);
        assert_eq!(
            long,
            HOLD * 2,
            "limited to the longest time that is required"
        );
    }

    #[test]
    fn the_proposal_range_covers_the_last_one_to_two_holds() {
        let falling = (0..60).map(|second| 2.0 - f64::from(second) / 100.0);
        let range = detector(falling).proposal_range();
        assert_eq!((range.lowest_up, range.highest_down), (15, i32::MIN));
        let rising = (0..60).map(|second| 0.2 + f64::from(second) / 100.0);
        let range = detector(rising).proposal_range();
        assert_eq!((range.lowest_up, range.highest_down), (i32::MAX, 8));
    }

    #[test]
    fn time_without_recommendations_does_not_count() {
        let mut detector = detector([1.2; 5]);
        detector.exclude_time_until(Timestamp::from_millis(60_000));
        let now = Timestamp::from_millis(61_000);
        let next = NoiseDetector::with_observation(
            Some(detector),
            1.2,
            12,
            Some(Direction::Up),
            HOLD,
            WINDOWS,
            now,
        );
        assert_eq!(next.proposed_for(Direction::Up), Duration::from_secs(5));
    }
}
