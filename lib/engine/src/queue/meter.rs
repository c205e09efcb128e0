//! Follows one queue and its pods over time.

use std::time::Duration;

use neap_units::{QueueCounters, Timestamp};

use super::arrivals::{Arrivals, mean_seconds};
use super::flow::{Flow, Interval, Known, Level};
use super::goal::WaitGoal;
use super::learnt::{Basis, Learnt, PodRate};
use super::pod_rate::{PodRateLearner, Pods};
use super::progress::Progress;
use super::repeats::{Poll, Repeats};
use super::rises::Rises;
use super::starts::Starts;

/// Assumed until a start has been timed, or has taken longer.
const DEFAULT_START_TIME: Duration = Duration::from_secs(15);
/// Readings that follow the last one sooner are left out. Their difference would be mostly noise.
const MIN_INTERVAL: Duration = Duration::from_millis(500);
/// Time for which the arrivals have to be followed without a break before the target scales down.
const SETTLING_SECONDS: f64 = 60.0;

/// A message counts as abandoned once it has been in flight for this multiple of the usual time.
const ABANDONED_AFTER: f64 = 3.0;

/// A counter that falls and returns jumps twice. After that, it is believed.
const MAX_JUMPS: u8 = 2;

/// The pods that work on a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Workers {
    /// `spec.replicas`.
    pub replicas: i32,
    /// Pods that are ready and not terminating.
    pub ready: i32,
    /// Identifies the template of the pods. `None` if there are none, or during a rollout.
    pub revision: Option<u32>,
    /// The share of their CPU time that the ready pods use, if it is measured.
    pub cpu_share: Option<f64>,
}

/// What is known about a queue at one time. It is the input of the rule.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct QueueEstimate {
    /// Index of the trigger in [`crate::ScalingSpec::triggers`].
    pub trigger: usize,
    /// Messages per second, over a few times the goal.
    pub arrival_rate: f64,
    /// The standard error of that.
    pub arrival_error: f64,
    /// Messages per second in the last seconds.
    pub recent_arrival_rate: f64,
    /// Messages that wait for a pod.
    pub waiting: f64,
    /// Messages that pods have taken and not finished. 0 if the source does not count them.
    pub in_flight: f64,
    /// Messages per second that one pod can handle. While it is `None`, the trigger's threshold applies.
    pub pod_rate: Option<(f64, Basis)>,
    /// Time from a change of the replicas until a pod is ready.
    pub start_time: Duration,
    /// Pods that are ready.
    pub ready: u32,
    /// Pods that are starting.
    pub starting: u32,
    /// Seconds that the starting pods will have worked, in sum, when a pod that is requested now is ready.
    pub head_start: f64,
    /// Number of partitions, if each has one consumer.
    pub partitions: Option<u32>,
    /// More pods than these have added no throughput.
    pub ceiling: Option<i32>,
    /// Whether the source counts the messages that arrive and that are finished.
    pub has_counters: bool,
    /// Whether messages have arrived since the reading before the last one. `None` until there are two readings in a
    /// row. Also `None` if nothing has arrived, but a pod may still be working on a message.
    pub is_flowing: Option<bool>,
    /// Whether the queue or one of its partitions makes no progress.
    pub is_stuck: bool,
    /// Whether pods have taken more messages than they finish within the goal. A backlog may be hidden among those.
    pub pods_hold_messages: bool,
    /// Whether the arrival rate is known well enough to scale down.
    pub is_settled: bool,
    /// The share by which the arrival rate typically rises during a start.
    pub(crate) typical_rise: f64,
    /// The backlog adds no pods beyond this number. It is 0 if pods have no effect on it, or cannot reach it.
    pub(crate) backlog_limit: Option<i32>,
    /// Whether a queue that all pods share is stuck.
    pub(crate) is_blocked: bool,
    /// Time for which a stalled queue has made no progress.
    pub(crate) stalled_for: Duration,
    pub(crate) learnt: Learnt,
}

/// Measures a queue. The same calls give the same estimates.
#[derive(Clone, Debug)]
pub struct QueueMeter {
    goal: WaitGoal,
    learnt: Learnt,
    starts: Starts,
    cpu_share: Option<f64>,
    repeats: Repeats,
    flow: Flow,
    progress: Progress,
    rises: Rises,
    level: Level,
    has_counters: bool,
    /// `None` before the first interval.
    arrivals: Option<Arrivals>,
    /// Seconds since the first reading, or since the last jump.
    unbroken_seconds: f64,
    /// Whether a poll has failed since the last reading.
    has_gap: bool,
    /// Intervals in a row that were dropped.
    jumps: u8,
    /// When a message last arrived, was taken or was finished, or else the time of the first reading.
    moved_at: Option<Timestamp>,
    learner: PodRateLearner,
}

impl QueueMeter {
    pub(crate) fn with_learnt(goal: WaitGoal, learnt: Learnt) -> Self {
        Self {
            goal,
            learnt,
            starts: Starts::new(&learnt),
            cpu_share: None,
            repeats: Repeats::default(),
            flow: Flow::default(),
            progress: Progress::default(),
            rises: Rises::default(),
            level: Level::default(),
            has_counters: true,
            arrivals: None,
            unbroken_seconds: 0.0,
            has_gap: false,
            jumps: 0,
            moved_at: None,
            learner: PodRateLearner::default(),
        }
    }

    /// Returns the meter for a source with these traits.
    #[must_use]
    pub fn with_source(self, _source: neap_units::SourceTraits) -> Self {
        self
    }

    /// Records the pods. To be called before each evaluation.
    pub fn observe_workers(&mut self, workers: &Workers, now: Timestamp) {
        let count = |pods: i32| u32::try_from(pods).unwrap_or(0);
        let (replicas, ready) = (count(workers.replicas), count(workers.ready));
        let start_time = self.starts.observe(replicas, ready, now);
        self.learnt.start_time = start_time.or(self.learnt.start_time);
        let is_unknown = self.learnt.start_time.is_none();
        self.learnt.first_start = self.starts.oldest_request().filter(|_| is_unknown);
        self.cpu_share = workers.cpu_share;
        let Some(revision) = workers.revision else {
            return;
        };
        let former = self.learnt.revision.replace(revision);
        if former.is_some_and(|former| former != revision) {
            // The old rate is a better guess than the threshold, which would remove pods until messages wait.
            self.learnt.pod_rate = self.learnt.pod_rate.map(PodRate::of_former_revision);
            self.learnt.ceiling = None;
            self.learner = PodRateLearner::default();
        }
    }

    /// Records a reading that was taken at `at`. It may be passed more than once.
    pub fn observe_queue(&mut self, counters: &QueueCounters, at: Timestamp) {
        if let QueueCounters::Jobs(jobs) = counters {
            return self.observe_queue(&QueueCounters::Depth(jobs.queued), at);
        }
        let polled_at = self.repeats.polled_at();
        if polled_at.is_some_and(|last| at < last + MIN_INTERVAL) {
            return;
        }
        match self.repeats.observe(counters, at, self.flow.last_at()) {
            Poll::Renewed(at) => self.measure(counters, at),
            Poll::FirstStep => {
                // The repeated values before it looked like an idle queue.
                self.arrivals.take_if(|arrivals| arrivals.mean() == 0.0);
                self.observe_gap();
                self.measure(counters, at);
            }
            Poll::Repeated => {
                if let QueueCounters::Shared { waiting, .. } = *counters
                    && !self.level.is_stuck
                {
                    self.level.waiting = waiting as f64;
                }
            }
        }
    }

    fn measure(&mut self, counters: &QueueCounters, at: Timestamp) {
        let last_at = self.flow.last_at();
        let pod_rate = self.pod_rate().map(|(rate, _)| rate);
        let known = Known {
            starts: &self.starts,
            start_time: self.start_time(at),
            mean_seconds: mean_seconds(self.goal.max_wait, pod_rate),
            pod_rate,
            arrival_rate: self.arrivals.as_ref().map(Arrivals::mean),
            possible_rate: self.possible_rate(),
            keeps_jumping: self.jumps >= MAX_JUMPS,
        };
        let learnt = &mut self.learnt;
        let (mut level, mut interval) =
            self.flow.advance(counters, at, &known, &mut learnt.ceiling);
        // An incomplete count that stays at its limit is no standstill.
        if let Some(interval) = interval.as_ref().filter(|_| !self.has_gap) {
            self.progress.add(
                interval,
                &level,
                &known,
                learnt.start_time,
                &mut learnt.is_stalled,
            );
        }
        if known.is_stuck(self.progress.standstill()) {
            (level.waiting, level.is_stuck) = (0.0, true);
            // The arrivals of a depth assume that the ready pods work.
            if let Some(interval) = interval
                .as_mut()
                .filter(|one| one.completed.is_none() && known.starts.ready() > 0)
            {
                interval.arrived = 0.0;
            }
        }
        let has_taken = level.in_flight > self.level.in_flight;
        self.level = level;
        let has_moved = |one: Interval| one.arrived > 0.0 || one.completed > Some(0.0);
        if self.moved_at.is_none() || has_taken || interval.is_some_and(has_moved) {
            self.moved_at = Some(at);
        }
        self.has_counters = !matches!(counters, QueueCounters::Depth(_));
        let last_at = last_at.filter(|_| !std::mem::take(&mut self.has_gap));
        let Some((interval, since)) = interval.zip(last_at) else {
            self.unbroken_seconds = 0.0;
            self.jumps = last_at.map_or(0, |_| self.jumps.saturating_add(1));
            return;
        };
        self.jumps = 0;
        self.unbroken_seconds += interval.seconds;
        let arrivals = self.arrivals.get_or_insert_default();
        arrivals.add(
            interval.arrived,
            interval.seconds,
            self.goal.max_wait,
            pod_rate,
        );
        // The estimate from a depth rises with each backlog that shows the arrivals again.
        if self.has_counters && self.unbroken_seconds >= SETTLING_SECONDS {
            let rate = arrivals.mean();
            self.rises.add(rate, self.start_time(at), at);
        }
        let pods = Pods {
            range: self.starts.range(since),
            ready: self.starts.ready(),
            cpu_share: self.cpu_share,
            hold_messages: self.pods_hold_messages(),
            stated_rate: self.stated_rate(),
        };
        self.learner
            .add(&interval, &level, &pods, &mut self.learnt, at);
    }

    /// Records that the source has failed or has given no counters. Nothing is derived across the gap.
    pub fn observe_gap(&mut self) {
        self.has_gap = self.flow.last_at().is_some();
        self.unbroken_seconds = 0.0;
    }

    /// Returns what is known at `now`, for the trigger with this index.
    #[must_use]
    pub fn estimate(&self, trigger: usize, now: Timestamp) -> QueueEstimate {
        let start_time = self.start_time(now);
        let arrivals = self.arrivals.as_ref();
        let Learnt {
            ceiling,
            is_stalled,
            ..
        } = self.learnt;
        let limit_of_depth = |(rate, _)| self.flow.backlog_limit(self.starts.ready(), rate);
        let certainty = arrivals.map_or(0.0, Arrivals::certainty);
        QueueEstimate {
            trigger,
            arrival_rate: certainty * arrivals.map_or(0.0, Arrivals::mean),
            arrival_error: arrivals.map_or(0.0, Arrivals::error),
            recent_arrival_rate: certainty * arrivals.map_or(0.0, Arrivals::recent),
            waiting: self.level.waiting,
            in_flight: self.level.in_flight.unwrap_or(0.0),
            pod_rate: self.pod_rate(),
            start_time,
            ready: self.starts.ready(),
            starting: self.starts.starting(),
            head_start: self.starts.head_start(start_time, now),
            partitions: self.level.partitions,
            ceiling: ceiling.map(|ceiling| ceiling.max_pods(now)),
            has_counters: self.has_counters,
            is_flowing: self.is_flowing(now),
            is_stuck: self.level.is_stuck,
            pods_hold_messages: self.pods_hold_messages(),
            is_settled: self.unbroken_seconds >= SETTLING_SECONDS,
            typical_rise: self.rises.typical(),
            backlog_limit: if is_stalled || self.level.is_confined {
                Some(0)
            } else {
                self.pod_rate().and_then(limit_of_depth)
            },
            is_blocked: self.level.is_stuck
                && self.level.partitions.is_none()
                && !self.level.is_confined,
            stalled_for: if is_stalled {
                self.progress.standstill()
            } else {
                Duration::ZERO
            },
            learnt: self.learnt,
        }
    }

    fn start_time(&self, now: Timestamp) -> Duration {
        // The scale-down window follows the start time. With the default, slow pods could be removed before they are ready.
        let so_far = now.since(self.learnt.first_start.unwrap_or(now));
        let at_least = DEFAULT_START_TIME.max(so_far);
        self.learnt.start_time.unwrap_or(at_least)
    }

    fn is_flowing(&self, now: Timestamp) -> Option<bool> {
        if !self.has_counters {
            return Some(false);
        }
        let has_arrivals = self.arrivals.as_ref().is_some_and(Arrivals::is_flowing);
        let is_recent = |((rate, _), moved_at): ((f64, Basis), Timestamp)| {
            now.since(moved_at).as_secs_f64() * rate < ABANDONED_AFTER
        };
        let is_at_work = self.level.in_flight > Some(0.0)
            && self.pod_rate().zip(self.moved_at).is_some_and(is_recent);
        // A new leader cannot tell a message in progress from one that was abandoned long ago.
        let is_known = self.unbroken_seconds > 0.0 && (has_arrivals || !is_at_work);
        is_known.then_some(has_arrivals)
    }

    fn pods_hold_messages(&self) -> bool {
        let in_work = f64::from(
            self.starts
                .range(self.flow.last_at().unwrap_or_default())
                .most,
        );
        let arrival_rate = self.arrivals.as_ref().map_or(0.0, Arrivals::mean);
        let limit = 2.0 * in_work + arrival_rate * self.goal.max_wait.as_secs_f64();
        in_work > 0.0 && self.level.in_flight.is_some_and(|count| count > limit)
    }

    /// A guess from a quiet time can be far too low. Commits that match the arrivals must not look like a jump then.
    fn possible_rate(&self) -> f64 {
        match (self.pod_rate(), &self.arrivals) {
            (Some((_, Basis::Guess)), Some(arrivals)) => {
                arrivals.recent() / f64::from(self.starts.ready().max(1))
            }
            // Nor must the end of a slowdown.
            _ => self
                .learnt
                .slowdown
                .map_or(0.0, |slowdown| slowdown.former_rate),
        }
    }

    fn stated_rate(&self) -> Option<f64> {
        let time = self.goal.time_per_message?;
        Some(time.as_secs_f64().recip())
    }

    fn pod_rate(&self) -> Option<(f64, Basis)> {
        let learnt = self.learnt.pod_rate;
        let learnt = learnt.map(|rate| (rate.per_second, rate.basis));
        learnt.or(self.stated_rate().map(|rate| (rate, Basis::Stated)))
    }
}
