//! What happened in a queue between two readings of its counters.

use std::time::Duration;

use neap_units::{PodQueue, QueueCounters, Timestamp};

use super::depth::Depth;
use super::learnt::Ceiling;
use super::partitions::Partitions;
use super::starts::Starts;

/// A queue counts as stuck if messages wait and none has been finished for this time.
const STUCK_AFTER: Duration = Duration::from_secs(120);
/// No pause is overdue before a pod could have finished this number of messages.
pub(super) const OVERDUE_MESSAGES: f64 = 20.0;
/// Pods do not suddenly become faster by this factor. A counter that says so has jumped.
const MAX_SPEED_UP: f64 = 5.0;
/// Smaller differences are never taken for a jump or a purge.
pub(super) const MIN_JUMP: f64 = 100.0;
/// From this length on, a pod's own queue is a backlog.
const POD_BACKLOG: f64 = 2.0;

/// Messages, and the time that pods had for them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Work {
    pub(super) messages: f64,
    pub(super) pod_seconds: f64,
}

impl Work {
    pub(super) fn of(messages: f64, pods: impl Into<f64>, seconds: f64) -> Self {
        Self {
            messages,
            pod_seconds: pods.into() * seconds,
        }
    }

    pub(super) fn add(&mut self, other: Self) {
        self.messages += other.messages;
        self.pod_seconds += other.pod_seconds;
    }

    /// Messages per second and pod. It is infinite without time.
    pub(super) fn rate(self) -> f64 {
        if self.pod_seconds > 0.0 {
            self.messages / self.pod_seconds
        } else {
            f64::INFINITY
        }
    }
}

/// The work during a backlog. The rate of a pod is between the rates of both parts.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BusyWork {
    /// Of all pods that may have worked.
    pub(super) all: Work,
    /// Of those that were certainly busy. New pods may still be warming up.
    pub(super) certain: Work,
}

/// The time between two readings.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Interval {
    pub(super) seconds: f64,
    pub(super) arrived: f64,
    /// `None` if the source does not count them.
    pub(super) completed: Option<f64>,
    /// `None` without a backlog, and while consumers rebalance.
    pub(super) busy: Option<BusyWork>,
    /// Whether all pods were busy, and not only some.
    pub(super) is_saturated: bool,
    /// Whether messages waited and none was finished.
    pub(super) is_standstill: bool,
}

/// The queue at one reading.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Level {
    /// Messages that wait, without those that are stuck.
    pub(super) waiting: f64,
    pub(super) in_flight: Option<f64>,
    pub(super) partitions: Option<u32>,
    /// Whether the queue or one of its partitions makes no progress.
    pub(super) is_stuck: bool,
    /// Whether the backlog is in the own queues of a few pods. No other pod can take it over.
    pub(super) is_confined: bool,
}

/// What is known besides the counters.
#[derive(Clone, Copy, Debug)]
pub(super) struct Known<'a> {
    pub(super) starts: &'a Starts,
    pub(super) start_time: Duration,
    /// The time constant of `arrival_rate`.
    pub(super) mean_seconds: f64,
    pub(super) pod_rate: Option<f64>,
    /// `None` before the first interval.
    pub(super) arrival_rate: Option<f64>,
    /// Messages per second that a pod may handle, even if `pod_rate` is lower.
    pub(super) possible_rate: f64,
    /// Whether the last intervals were dropped too. Counters that keep jumping are believed.
    pub(super) keeps_jumping: bool,
}

impl Known<'_> {
    /// Whether `pods` can have finished `completed` messages in `seconds`.
    pub(super) fn is_plausible(&self, completed: f64, pods: u32, seconds: f64) -> bool {
        let rate = match (self.pod_rate, self.arrival_rate) {
            (Some(pod_rate), _) => pod_rate.max(self.possible_rate) * f64::from(pods.max(1)),
            // An idle queue may become busy at any rate, and the next interval shows that.
            (None, Some(arrival_rate)) => arrival_rate * MAX_SPEED_UP,
            (None, None) => return true,
        };
        self.keeps_jumping || completed <= MAX_SPEED_UP * rate * seconds + MIN_JUMP
    }

    /// Whether a queue that has made no progress for `duration` is stuck.
    pub(super) fn is_stuck(&self, duration: Duration) -> bool {
        self.is_overdue(duration, STUCK_AFTER)
    }

    /// Whether `duration` is above `limit`, and longer than slow messages explain.
    pub(super) fn is_overdue(&self, duration: Duration, limit: Duration) -> bool {
        let is_long = |pod_rate| duration.as_secs_f64() * pod_rate >= OVERDUE_MESSAGES;
        duration > limit && self.pod_rate.is_some_and(is_long)
    }
}

/// Compares each reading with the one before.
#[derive(Clone, Debug, Default)]
pub(super) struct Flow {
    last: Option<(Timestamp, QueueCounters)>,
    /// Messages per second that were finished in the last interval.
    throughput: f64,
    partitions: Partitions,
    depth: Depth,
}

impl Flow {
    pub(super) fn last_at(&self) -> Option<Timestamp> {
        self.last.as_ref().map(|(at, _)| *at)
    }

    /// See [`Depth::backlog_limit`].
    pub(super) fn backlog_limit(&self, ready: u32, pod_rate: f64) -> Option<i32> {
        self.depth.backlog_limit(ready, pod_rate)
    }

    /// Returns the queue at `at`, and what happened since the last reading. That is `None` for the first reading, and
    /// after a reset, a jump or a purge. A source with only a depth also maintains the `ceiling`.
    pub(super) fn advance(
        &mut self,
        counters: &QueueCounters,
        at: Timestamp,
        known: &Known<'_>,
        ceiling: &mut Option<Ceiling>,
    ) -> (Level, Option<Interval>) {
        let last = self.last.replace((at, counters.clone()));
        let since = last.as_ref().map_or(at, |(since, _)| *since);
        let seconds = at.since(since).as_secs_f64();
        let last = last.as_ref().map(|(_, counters)| counters);
        if !matches!(last, Some(QueueCounters::Partitioned(_))) {
            self.partitions = Partitions::default();
        }
        if !matches!(counters, QueueCounters::Depth(_)) {
            self.depth = Depth::default();
        }
        let (level, interval) = match counters {
            QueueCounters::Partitioned(offsets) => {
                return self.partitions.advance(offsets, (since, at), known);
            }
            QueueCounters::Jobs(_) => return (Level::default(), None),
            QueueCounters::Depth(waiting) => {
                let waiting = *waiting as f64;
                let level = Level {
                    waiting,
                    ..Level::default()
                };
                let Some(QueueCounters::Depth(before)) = last else {
                    return (level, None);
                };
                let depths = (*before as f64, waiting);
                return (
                    level,
                    self.depth.advance(depths, (seconds, at), known, ceiling),
                );
            }
            QueueCounters::PerPod(queues) => {
                let is_behind = |queue: &&PodQueue| queue.waiting.as_f64() >= POD_BACKLOG;
                let behind = queues.iter().filter(is_behind).count();
                let level = Level {
                    waiting: queues.iter().map(|queue| queue.waiting.as_f64()).sum(),
                    is_confined: (1..=queues.len() / 2).contains(&behind),
                    ..Level::default()
                };
                let Some(QueueCounters::PerPod(before)) = last else {
                    return (level, None);
                };
                return (level, Some(of_pods(before, queues, seconds)));
            }
            QueueCounters::Shared {
                waiting, in_flight, ..
            } => {
                let level = Level {
                    waiting: *waiting as f64,
                    in_flight: in_flight.map(|count| count as f64),
                    ..Level::default()
                };
                let interval = |last| self.of_shared(last, counters, since, seconds, known);
                (level, last.and_then(interval))
            }
        };
        let completed = interval.and_then(|interval| interval.completed);
        self.throughput = completed.map_or(self.throughput, |completed| completed / seconds);
        (level, interval)
    }

    fn of_shared(
        &self,
        before: &QueueCounters,
        after: &QueueCounters,
        since: Timestamp,
        seconds: f64,
        known: &Known<'_>,
    ) -> Option<Interval> {
        let totals = |counters: &QueueCounters| match *counters {
            QueueCounters::Shared {
                arrived,
                completed,
                waiting,
                ..
            } => Some((arrived, completed, waiting as f64)),
            _ => None,
        };
        let ((arrived_before, completed_before, waited), (arrived, completed, waiting)) =
            (totals(before)?, totals(after)?);
        let arrived = arrived.checked_sub(arrived_before)? as f64;
        let completed = completed.checked_sub(completed_before)? as f64;
        let pods = known.starts.range(since);
        // Messages that are gone although no pod can have finished them were purged.
        let gone = completed.max(waited + arrived - waiting);
        if !known.is_plausible(gone, pods.most, seconds) {
            return None;
        }
        // Less than a second of work may have run out between the readings.
        let is_saturated = pods.most > 0 && waited >= self.throughput.max(2.0) && waiting > 0.0;
        let busy = BusyWork {
            all: Work::of(completed, pods.most, seconds),
            certain: Work::of(completed, pods.fewest, seconds),
        };
        Some(Interval {
            seconds,
            arrived,
            completed: Some(completed),
            busy: is_saturated.then_some(busy),
            is_saturated,
            is_standstill: completed == 0.0 && waiting > 0.0,
        })
    }
}

/// A pod whose own queue was never empty shows its rate, whatever the others do.
fn of_pods(before: &[PodQueue], after: &[PodQueue], seconds: f64) -> Interval {
    let mut interval = Interval {
        seconds,
        is_saturated: !after.is_empty(),
        ..Interval::default()
    };
    let mut completed = 0.0;
    for queue in after {
        let index = before.binary_search_by_key(&queue.id, |queue| queue.id);
        let waited = index.map_or(0.0, |index| before[index].waiting.as_f64());
        let (arrived, waiting) = (
            queue.arrival_rate.as_f64() * seconds,
            queue.waiting.as_f64(),
        );
        let messages = (arrived + waited - waiting).max(0.0);
        interval.arrived += arrived;
        completed += messages;
        if waited.min(waiting) >= POD_BACKLOG {
            let busy = interval.busy.get_or_insert_default();
            busy.all.add(Work::of(messages, 1, seconds));
            busy.certain = busy.all;
        } else {
            interval.is_saturated = false;
        }
    }
    Interval {
        completed: Some(completed),
        is_standstill: interval.busy.is_some_and(|busy| busy.all.messages == 0.0),
        ..interval
    }
}
