//! A queue during a simulation.

use std::ops::Range;
use std::time::Duration;

use neap_engine::{DecisionState, MetricSpec, QueueEstimate, QueueMeter, ScalingSpec};
use neap_models::{Backlog, ConsumerGroup, Partitioned, QueueSummary, Shared, Ticks, Waits};
use neap_units::{MilliValue, QueueCounters, Timestamp};

use super::arrivals::Arrivals;
use super::model::QueueModel;
use super::source::{Measure, QueueSource};
use crate::load::Series;
use crate::workload::Workload;

/// A queue whose backlog follows from its arrivals and from the ready pods.
#[derive(Clone, Debug)]
pub struct QueueInput<'a> {
    /// Messages per second.
    pub arrivals: &'a Series,
    /// The inverse of the rate of one pod. The engine does not get it.
    pub time_per_message: Duration,
    /// Properties of the queue.
    pub model: QueueModel,
    /// What the trigger learns about it.
    pub source: QueueSource,
    /// The wait with which the result is compared. The engine does not get it either.
    pub max_wait: Option<Duration>,
}

#[derive(Debug)]
enum Messages {
    Shared(Shared),
    Partitioned(Partitioned),
}

#[derive(Debug)]
pub(crate) struct RunningQueue<'a> {
    input: &'a QueueInput<'a>,
    /// Index of the trigger in the spec.
    trigger: usize,
    activation: MilliValue,
    start: Timestamp,
    ticks: Ticks,
    /// The last tick that has ended.
    tick: u64,
    /// The ready pods since the last call of `observe_workers`.
    pods: u64,
    arrivals: Arrivals<'a>,
    messages: Messages,
    waits: Waits,
    /// Separate from that of the arrivals, which must not depend on the number of polls.
    random: fastrand::Rng,
    /// Those of the last poll, kept for their memory.
    counters: QueueCounters,
    /// Only with a goal.
    meter: Option<QueueMeter>,
}

impl<'a> RunningQueue<'a> {
    pub(crate) fn new(
        input: &'a QueueInput<'a>,
        spec: &ScalingSpec,
        trigger: usize,
        period: Range<Timestamp>,
        warm_up: Duration,
    ) -> Self {
        let (ticks, start) = (Ticks::new(input.time_per_message), period.start);
        let (goal, spec) = (spec.wait_goal, &spec.triggers[trigger]);
        let meter = |goal| QueueMeter::new(goal, &DecisionState::default(), &spec.metric_name);
        let length = period.end.since(start);
        Self {
            input,
            trigger,
            activation: match spec.metric {
                MetricSpec::External { activation, .. } => activation,
                _ => MilliValue::ZERO,
            },
            start,
            ticks,
            tick: 0,
            pods: 0,
            arrivals: Arrivals::new(input.arrivals, &input.model, ticks, start),
            messages: match input.model.partitions {
                Some(partitions) => {
                    let group = ConsumerGroup {
                        partitions,
                        commit: input.model.commit,
                        rebalance: input.model.rebalance,
                    };
                    Messages::Partitioned(Partitioned::new(group, ticks, input.model.seed))
                }
                None => Messages::Shared(Shared::new(ticks)),
            },
            waits: Waits::new(ticks, length, warm_up, input.max_wait),
            random: fastrand::Rng::with_seed(!input.model.seed),
            counters: QueueCounters::Partitioned(Vec::new()),
            meter: goal.map(meter),
        }
    }

    /// Forgets what the meter has not stored in `state`, as a new leader does.
    pub(crate) fn restart(&mut self, spec: &ScalingSpec, state: &DecisionState) {
        let name = &spec.triggers[self.trigger].metric_name;
        self.meter = spec
            .wait_goal
            .map(|goal| QueueMeter::new(goal, state, name));
    }

    /// Lets a message take `factor` times its usual time from now on.
    pub(crate) fn set_slowdown(&mut self, factor: u32) {
        let ticks = match &mut self.messages {
            Messages::Shared(queue) => &mut queue.ticks,
            Messages::Partitioned(queue) => &mut queue.ticks,
        };
        ticks.per_batch = self.ticks.per_batch * u64::from(factor);
    }

    /// Lets messages arrive and pods work until `now`.
    pub(crate) fn advance(&mut self, now: Timestamp) {
        let last = self.ticks.within(now.since(self.start));
        while self.tick < last {
            self.tick += 1;
            let (tick, pods, waits) = (self.tick, self.pods, &mut self.waits);
            let arrived = self.arrivals.during(tick);
            match &mut self.messages {
                Messages::Shared(queue) => queue.step(tick, arrived, pods, waits),
                Messages::Partitioned(queue) => queue.step(tick, arrived, pods, waits),
            }
        }
    }

    /// Records the pods that there are from `now` on.
    pub(crate) fn observe_workers(&mut self, workload: &Workload, now: Timestamp) {
        self.pods = workload.ready().unsigned_abs().into();
        if let Some(meter) = &mut self.meter {
            meter.observe_workers(&workload.workers(), now);
        }
    }

    /// Returns the value of the trigger and whether it is active. The meter gets the counters.
    pub(crate) fn poll(&mut self) -> (MilliValue, bool) {
        let source = self.input.source;
        let (count, limited) = self.read_counters();
        if let Some(meter) = &mut self.meter {
            let depth = QueueCounters::Depth(match self.counters {
                QueueCounters::Shared { waiting, .. } if source.depth_is_waiting => waiting,
                _ => limited,
            });
            let counters = if source.has_counters {
                &self.counters
            } else {
                &depth
            };
            // With the time of the poll, the rates would vary with the number of ticks between two polls.
            meter.observe_queue(counters, self.start + self.ticks.duration(self.tick));
        }
        let value = |count: u64| match source.measure {
            Measure::ArrivalRate => self.arrivals.rate(),
            _ => MilliValue::from_units(i64::try_from(count).unwrap_or(i64::MAX)),
        };
        (value(limited), value(count) > self.activation)
    }

    /// Records that a poll has failed.
    pub(crate) fn fail(&mut self) {
        if let Some(meter) = &mut self.meter {
            meter.observe_gap();
        }
    }

    /// Updates `counters`. Returns the messages that the trigger counts, without and with the limit of a lag.
    fn read_counters(&mut self) -> (u64, u64) {
        let measure = self.input.source.measure;
        match &self.messages {
            Messages::Shared(queue) => {
                let (waiting, in_flight) =
                    (queue.backlog.waiting(), queue.in_flight(&mut self.random));
                self.counters = QueueCounters::Shared {
                    arrived: queue.backlog.arrived,
                    completed: queue.backlog.taken - in_flight,
                    waiting,
                    in_flight: (!self.input.source.depth_is_waiting).then_some(in_flight),
                };
                let count = match measure {
                    Measure::Waiting | Measure::ArrivalRate => waiting,
                    Measure::InFlight => in_flight,
                    Measure::Unfinished | Measure::Lag(_) => waiting + in_flight,
                };
                (count, count)
            }
            Messages::Partitioned(queue) => {
                if let QueueCounters::Partitioned(offsets) = &mut self.counters {
                    offsets.clear();
                    offsets.extend(queue.offsets());
                }
                let (mut lag, mut partitions, mut lagging) = (0, 0, 0);
                for offsets in queue.offsets() {
                    lag += offsets.end - offsets.committed;
                    partitions += 1;
                    lagging += u64::from(offsets.end > offsets.committed);
                }
                match measure {
                    Measure::Lag(limit) => (lag, limit.apply(lag, partitions, lagging)),
                    _ => (lag, lag),
                }
            }
        }
    }

    /// Returns what the meter knows, if there is a goal.
    pub(crate) fn estimate(&self, now: Timestamp) -> Option<QueueEstimate> {
        Some(self.meter.as_ref()?.estimate(self.trigger, now))
    }

    /// Runs until `end`. Returns the summary, and the longest wait of the messages that arrived from each time on.
    pub(crate) fn finish(
        mut self,
        end: Timestamp,
        replica_seconds: f64,
    ) -> (QueueSummary, Vec<(Timestamp, f64)>) {
        self.advance(end);
        let empty = |backlog: &mut Backlog| backlog.take(u64::MAX, self.tick, &mut self.waits);
        let left = match &mut self.messages {
            Messages::Shared(queue) => std::iter::once(&mut queue.backlog).map(empty).sum(),
            Messages::Partitioned(queue) => queue.backlogs().map(empty).sum(),
        };
        let summary = self
            .waits
            .summary(left, self.input.time_per_message, replica_seconds);
        let waits = self.waits.over_time();
        (
            summary,
            waits
                .map(|(after, wait)| (self.start + after, wait))
                .collect(),
        )
    }
}
