//! A queue with workers, message by message, and the engine that scales them. The faults are switches on [`Model`].

use std::collections::VecDeque;
use std::time::Duration;

use neap_engine::{
    DecisionState, Evaluation, Failure, GoalStatus, Observation, QueueMeter, RateCalculation,
    Reading, ScalingSpec, WaitGoal, Workers, evaluate,
};
use neap_units::{PartitionOffsets, QueueCounters, Timestamp};

use crate::support::{external, spec, units, value};

const STEPS_PER_SECOND: u32 = 10;
const COMMIT_SECONDS: f64 = 5.0;
const REBALANCE_SECONDS: f64 = 3.0;

/// What the source reports.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    /// As Redis streams.
    Shared,
    /// As Kafka, with so many partitions.
    Partitioned(usize),
    /// As a Redis list.
    Depth,
}

#[derive(Clone, Default)]
struct Lane {
    /// Arrival times.
    waiting: VecDeque<f64>,
    arrived: u64,
    completed: u64,
    committed: u64,
}

#[derive(Clone)]
struct Worker {
    ready_at: f64,
    /// The lane of the message in work, and when that ends.
    work: Option<(usize, f64)>,
    commit_at: f64,
}

#[derive(Clone)]
pub(crate) struct Model {
    pub(crate) spec: ScalingSpec,
    pub(crate) kind: Kind,
    pub(crate) seconds_per_message: f64,
    pub(crate) start_seconds: f64,
    pub(crate) polling_seconds: u32,
    /// The source renews its statistics at this interval, and repeats them meanwhile.
    pub(crate) statistics_seconds: u32,
    pub(crate) counts_in_flight: bool,
    /// Messages per second that all workers together can handle.
    pub(crate) max_throughput: f64,
    /// Whether the agents report the workers' time as CPU time.
    pub(crate) uses_cpu: bool,
    pub(crate) revision: u32,
    pub(crate) is_failing: bool,
    /// No message of this lane is taken.
    pub(crate) blocked_lane: Option<usize>,
    /// No message is taken until then.
    pub(crate) paused_until: f64,
    pub(crate) state: DecisionState,
    pub(crate) last: Option<Evaluation>,
    /// The replicas after each second, and the wait of each message, since [`Self::forget_results`].
    pub(crate) replicas: Vec<i32>,
    pub(crate) waits: Vec<f64>,
    second: u32,
    random: fastrand::Rng,
    lanes: Vec<Lane>,
    workers: Vec<Worker>,
    ready: usize,
    cpu_share: f64,
    meter: Option<QueueMeter>,
    statistics: Option<(QueueCounters, u64)>,
}

impl Model {
    /// Returns workers that take 200 ms per message and 15 s to start, with a goal of 10 s and a threshold of 25.
    pub(crate) fn new(kind: Kind, seed: u64) -> Self {
        let mut spec = spec(vec![external("queue", 25)]);
        spec.wait_goal = Some(WaitGoal {
            max_wait: Duration::from_secs(10),
            time_per_message: None,
            concurrency: None,
            has_up_policies: false,
        });
        let lanes = match kind {
            Kind::Partitioned(partitions) => partitions,
            Kind::Shared | Kind::Depth => 1,
        };
        Self {
            spec,
            kind,
            seconds_per_message: 0.2,
            start_seconds: 15.0,
            polling_seconds: 1,
            statistics_seconds: 1,
            counts_in_flight: true,
            max_throughput: f64::INFINITY,
            uses_cpu: false,
            revision: 1,
            is_failing: false,
            blocked_lane: None,
            paused_until: 0.0,
            state: DecisionState::default(),
            last: None,
            replicas: Vec::new(),
            waits: Vec::new(),
            second: 0,
            random: fastrand::Rng::with_seed(seed),
            lanes: vec![Lane::default(); lanes],
            workers: Vec::new(),
            ready: 0,
            cpu_share: 0.0,
            meter: None,
            statistics: None,
        }
    }

    /// Returns workers with a stated time that have handled `rate` messages a second for a start and two minutes.
    pub(crate) fn steady(kind: Kind, start_seconds: u32, rate: f64) -> Self {
        let mut model = Self::new(kind, start_seconds.into());
        (model.spec.min_replicas, model.start_seconds) = (1, start_seconds.into());
        model.state_time();
        model.scale((rate * model.seconds_per_message) as usize, 0.0);
        model.run(start_seconds + 120, rate);
        model.forget_results();
        model
    }

    /// Sets `neap.dev/time-per-message` to the workers' current time.
    pub(crate) fn state_time(&mut self) {
        let time = Duration::from_secs_f64(self.seconds_per_message);
        self.spec.wait_goal.as_mut().unwrap().time_per_message = Some(time);
    }

    /// Runs for `seconds`, in each of which `rate` messages arrive on average.
    pub(crate) fn run(&mut self, seconds: u32, rate: f64) {
        for _ in 0..seconds {
            for step in 0..STEPS_PER_SECOND {
                let length = 1.0 / f64::from(STEPS_PER_SECOND);
                self.step(self.now() + f64::from(step) * length, length, rate);
            }
            self.second += 1;
            self.decide();
            self.replicas.push(self.workers.len() as i32);
        }
    }

    pub(crate) fn now(&self) -> f64 {
        f64::from(self.second)
    }

    pub(crate) fn add(&mut self, messages: u32, at: f64) {
        for _ in 0..messages {
            let lane = self.random.usize(..self.lanes.len());
            self.lanes[lane].waiting.push_back(at);
            self.lanes[lane].arrived += 1;
        }
    }

    fn step(&mut self, start: f64, length: f64, rate: f64) {
        let mut gaps = -self.random.f64().ln() / rate;
        while gaps < length {
            self.add(1, start + gaps);
            gaps -= self.random.f64().ln() / rate;
        }
        let ready = self.workers.iter().filter(|w| w.ready_at <= start).count();
        let is_partitioned = matches!(self.kind, Kind::Partitioned(_));
        if std::mem::replace(&mut self.ready, ready) != ready && is_partitioned {
            self.paused_until = self.paused_until.max(start + REBALANCE_SECONDS);
        }
        let busy = self.workers.iter().filter(|w| w.work.is_some()).count() as f64;
        self.cpu_share += (busy / ready.max(1) as f64 - self.cpu_share) * length / 15.0;
        let seconds = self.seconds_per_message.max(busy / self.max_throughput);
        for index in 0..ready {
            let (first, stride) = if is_partitioned {
                (index, ready)
            } else {
                (0, 1)
            };
            let own = (first..self.lanes.len()).step_by(stride);
            let (worker, lanes) = (&mut self.workers[index], &mut self.lanes);
            let mut now = start;
            while worker.work.is_none_or(|(_, end)| end < start + length) {
                if let Some((lane, end)) = worker.work.take() {
                    lanes[lane].completed += 1;
                    now = end;
                }
                let open = own.clone().filter(|lane| Some(*lane) != self.blocked_lane);
                let heads = open.filter_map(|lane| Some((*lanes[lane].waiting.front()?, lane)));
                let oldest = heads.min_by(|a, b| a.0.total_cmp(&b.0));
                let Some((arrived_at, lane)) = oldest.filter(|_| now >= self.paused_until) else {
                    break;
                };
                lanes[lane].waiting.pop_front();
                now = now.max(arrived_at);
                self.waits.push(now - arrived_at);
                worker.work = Some((lane, now + seconds * (0.5 + self.random.f64())));
            }
            if start >= worker.commit_at {
                worker.commit_at = start + COMMIT_SECONDS;
                own.for_each(|lane| lanes[lane].committed = lanes[lane].completed);
            }
        }
    }

    /// Returns the counters, and the value of the trigger.
    fn read(&self) -> (QueueCounters, u64) {
        let lane = &self.lanes[0];
        let waiting = lane.waiting.len() as u64;
        match self.kind {
            Kind::Depth => (QueueCounters::Depth(waiting), waiting),
            Kind::Shared => {
                let busy = self.workers.iter().filter(|w| w.work.is_some()).count();
                let counters = QueueCounters::Shared {
                    arrived: lane.arrived,
                    completed: lane.completed,
                    waiting,
                    in_flight: self.counts_in_flight.then_some(busy as u64),
                };
                (counters, waiting)
            }
            Kind::Partitioned(partitions) => {
                let offsets = (0..).zip(&self.lanes).map(|(id, lane)| PartitionOffsets {
                    id,
                    end: lane.arrived,
                    committed: lane.committed,
                });
                let lag: u64 = offsets.clone().map(|one| one.end - one.committed).sum();
                let counters = QueueCounters::Partitioned(offsets.collect());
                (counters, lag.min(25 * partitions as u64))
            }
        }
    }

    fn decide(&mut self) {
        let now = Timestamp::from_millis(i64::from(self.second) * 1000);
        if self.statistics.is_none() || self.second.is_multiple_of(self.statistics_seconds) {
            self.statistics = Some(self.read());
        }
        let (counters, depth) = self.statistics.clone().unwrap();
        let replicas = self.workers.len() as i32;
        let mut queues = Vec::new();
        let is_polled = self.second.is_multiple_of(self.polling_seconds);
        if let Some(goal) = self.spec.wait_goal {
            let new = || QueueMeter::new(goal, &self.state, "s0-queue");
            let meter = self.meter.get_or_insert_with(new);
            let workers = Workers {
                replicas,
                ready: self.ready as i32,
                revision: Some(self.revision),
                cpu_share: self.uses_cpu.then_some(self.cpu_share),
            };
            meter.observe_workers(&workers, now);
            match (is_polled, self.is_failing) {
                (true, true) => meter.observe_gap(),
                (true, false) => meter.observe_queue(&counters, now),
                (false, _) => {}
            }
            queues.push(meter.estimate(0, now));
        }
        if !is_polled {
            return;
        }
        let values = [units(depth as i64)];
        let reading = if self.is_failing {
            Reading::Failed(Failure::source("connection refused", now))
        } else {
            value(&values, now)
        };
        let observation = Observation {
            spec_replicas: replicas,
            status_replicas: replicas,
            ready_replicas: None,
            pods: &[],
            selector_error: None,
            readings: &[reading],
            queues: &queues,
            latency: None,
        };
        let evaluation = evaluate(&self.spec, &self.state, &observation, now);
        self.state = evaluation.state.clone();
        self.scale(evaluation.desired as usize, self.now() + self.start_seconds);
        self.last = Some(evaluation);
    }

    /// Sets the number of workers. Those that are removed finish their message.
    pub(crate) fn scale(&mut self, replicas: usize, ready_at: f64) {
        for worker in self.workers.drain(replicas.min(self.workers.len())..) {
            if let Some((lane, _)) = worker.work {
                self.lanes[lane].completed += 1;
            }
        }
        self.workers.resize_with(replicas, || Worker {
            ready_at,
            work: None,
            commit_at: ready_at + COMMIT_SECONDS * self.random.f64(),
        });
    }

    /// Another leader takes over. It has the encoded state, and nothing else.
    pub(crate) fn fail_over(&mut self) {
        self.state = DecisionState::decode(&self.state.encode()).unwrap();
        self.meter = None;
    }

    /// Drops all messages that wait. The counters show them as finished.
    pub(crate) fn purge(&mut self) {
        for lane in &mut self.lanes {
            lane.completed += lane.waiting.drain(..).count() as u64;
            lane.committed = lane.completed;
        }
    }

    /// Lets the totals of each lane count from another start.
    pub(crate) fn shift_counters(&mut self, to: u64) {
        for lane in &mut self.lanes {
            lane.arrived = lane.arrived - lane.committed + to;
            lane.completed = lane.completed - lane.committed + to;
            lane.committed = to;
        }
    }

    pub(crate) fn forget_results(&mut self) {
        self.replicas.clear();
        self.waits.clear();
    }

    /// Includes the messages that still wait.
    pub(crate) fn wait_p99(&self) -> f64 {
        let waiting = self.lanes.iter().flat_map(|lane| &lane.waiting);
        let mut waits: Vec<f64> = waiting.map(|at| self.now() - at).collect();
        waits.extend(&self.waits);
        waits.sort_by(f64::total_cmp);
        waits[waits.len() * 99 / 100]
    }

    pub(crate) fn mean_replicas(&self) -> f64 {
        f64::from(self.replicas.iter().sum::<i32>()) / self.replicas.len() as f64
    }

    pub(crate) fn range(&self) -> (i32, i32) {
        let replicas = || self.replicas.iter().copied();
        (replicas().min().unwrap(), replicas().max().unwrap())
    }

    #[track_caller]
    pub(crate) fn assert_at_most(&self, replicas: i32) {
        let (kind, start, most) = (self.kind, self.start_seconds, self.range().1);
        assert!(
            most <= replicas,
            "{kind:?}, starts of {start} s: {most} pods"
        );
    }

    pub(crate) fn changes(&self) -> usize {
        self.replicas.windows(2).filter(|w| w[0] != w[1]).count()
    }

    pub(crate) fn status(&self) -> Option<GoalStatus> {
        self.last.as_ref()?.explanation.goal_status()
    }

    /// Allows for the error of a measurement.
    #[track_caller]
    pub(crate) fn assert_pod_rate(&self, expected: f64) {
        let learnt = self.calculation().unwrap();
        let error = learnt.pod_rate / expected - 1.0;
        assert!(error.abs() <= 0.2, "{:?}: {learnt:?}", self.kind);
    }

    pub(crate) fn calculation(&self) -> Option<RateCalculation> {
        self.last.as_ref()?.explanation.queues.first()?.calculation
    }
}
