//! A Service in a closed loop with the engine, in steps of one second.
//!
//! Requests arrive at random times, and each goes to a ready pod. A pod has one core, which is also its limit, and
//! works off its own queue in order. Pods cost from the moment they are requested. A removed pod finishes its queue for free.

#![allow(dead_code, reason = "the tests and the benchmark each use a part")]

use std::time::Duration;

use neap_engine::{
    DecisionState, Evaluation, Failure, LatencyExplanation, LatencyGap, LatencyGoal, LatencyMeter,
    Observation, Pod, PodPhase, PodReadings, Reading, Ready, ReadyStatus, RequestCounts, Sample,
    ScalingSpec, TriggerSpec, Workers, evaluate,
};
use neap_units::MilliValue;

use crate::support::{self, at, units};

/// The usual seconds of CPU time per request.
pub(crate) const WORK: f64 = 0.05;
/// Requests per second that keep ten pods busy.
pub(crate) const RATE: f64 = 200.0;
/// A request fails after waiting for this many seconds.
const TIMEOUT: f64 = 10.0;
/// No request takes this many seconds.
const HORIZON: usize = 64;
/// Seconds of the HPA's sync period, and of the windows of CPU usage and request rate.
const PERIOD: usize = 15;

#[derive(Clone, Default)]
struct Server {
    ready_at: i64,
    /// When its queue is empty, in seconds from the start of the current step.
    free_at: f64,
    /// CPU time in each of the last seconds.
    busy: [f64; PERIOD],
}

/// Which ready pod gets a request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Balancing {
    /// As behind a Service.
    Random,
    /// The one with the shortest queue, much as behind an interceptor.
    LeastBusy,
}

/// What happened during some time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Outcome {
    /// Mean of the replicas.
    pub(crate) pods: f64,
    pub(crate) most_pods: i32,
    pub(crate) late_share: f64,
    pub(crate) writes: u32,
}

#[derive(Clone)]
pub(crate) struct Service {
    /// Its triggers can be `cpu`, and external ones named `rate` and `concurrency`. Any other has the value 30.
    pub(crate) spec: ScalingSpec,
    pub(crate) state: DecisionState,
    pub(crate) rate: f64,
    pub(crate) work: f64,
    /// Whether the work of a request has an exponential distribution. Otherwise it is constant.
    pub(crate) work_varies: bool,
    /// Seconds that each request then waits for a dependency, without CPU.
    pub(crate) dependency: f64,
    pub(crate) failing_share: f64,
    pub(crate) balancing: Balancing,
    /// The CPU usage of a pod that is always busy, in millicores. It requests 1,000.
    pub(crate) full_usage: f64,
    pub(crate) start_seconds: i64,
    pub(crate) revision: u32,
    pub(crate) gap: Option<LatencyGap>,
    pub(crate) triggers_fail: bool,
    pub(crate) is_in_control: bool,
    /// Seconds between two times at which the target is evaluated.
    pub(crate) interval: i64,
    /// Evaluations at each of those times.
    pub(crate) evaluations: u32,
    pub(crate) now: i64,
    max_latency: f64,
    meter: LatencyMeter,
    last: Option<Evaluation>,
    servers: Vec<Server>,
    pods: Vec<Pod>,
    /// The requests that end in each of the next seconds.
    ending: [RequestCounts; HORIZON],
    unreported: RequestCounts,
    arrivals: [i64; PERIOD],
    random: fastrand::Rng,
    /// Quantiles of the exponential distribution. A logarithm per request would take most of the time.
    exponential: Vec<f64>,
}

impl Service {
    /// Returns 20 pods with a goal of `max_latency` seconds for 99 % of the requests.
    pub(crate) fn new(trigger: TriggerSpec, max_latency: f64, seed: u64) -> Self {
        let goal = LatencyGoal {
            max_latency: Duration::from_secs_f64(max_latency),
            percentile: LatencyGoal::DEFAULT_PERCENTILE,
            triggers: vec![0],
        };
        let quantile = |index| -((f64::from(index) + 0.5) / 4096.0).ln();
        Self {
            spec: ScalingSpec {
                min_replicas: 1,
                max_replicas: 500,
                latency_goal: Some(goal),
                ..support::spec(vec![trigger])
            },
            state: DecisionState::default(),
            rate: RATE,
            work: WORK,
            work_varies: false,
            dependency: 0.0,
            failing_share: 0.0,
            balancing: Balancing::Random,
            full_usage: 1000.0,
            start_seconds: 30,
            revision: 1,
            gap: None,
            triggers_fail: false,
            is_in_control: true,
            interval: 1,
            evaluations: 1,
            now: 0,
            max_latency,
            meter: LatencyMeter::default(),
            last: None,
            servers: vec![Server::default(); 20],
            pods: support::pods(20),
            ending: [RequestCounts::default(); HORIZON],
            unreported: RequestCounts::default(),
            arrivals: [0; PERIOD],
            random: fastrand::Rng::with_seed(seed),
            exponential: (0..4096).map(quantile).collect(),
        }
    }

    /// Leaves the pods to the HPA's rule alone: a sync every 15 s, on readings without any delay.
    pub(crate) fn under_hpa(mut self) -> Self {
        self.spec.latency_goal = None;
        self.spec.settings.sync_period = Duration::ZERO;
        self.spec.settings.reversal_hold = Duration::ZERO;
        self.interval = PERIOD as i64;
        self
    }

    pub(crate) fn set_goal(&mut self, seconds: f64) {
        self.max_latency = seconds;
        self.spec.latency_goal.as_mut().unwrap().max_latency = Duration::from_secs_f64(seconds);
    }

    pub(crate) fn replicas(&self) -> i32 {
        self.servers.len() as i32
    }

    pub(crate) fn latency(&self) -> &LatencyExplanation {
        let last = self.last.as_ref().unwrap();
        last.explanation.latency.as_ref().unwrap()
    }

    /// Keeps only what the log has.
    pub(crate) fn fail_over(&mut self) {
        self.state = DecisionState::decode(&self.state.encode()).unwrap();
        self.meter = LatencyMeter::default();
    }

    pub(crate) fn run_minutes(&mut self, minutes: usize) -> Outcome {
        self.run(&vec![self.rate; minutes * 60])
    }

    /// Runs for one second at each of the rates.
    pub(crate) fn run(&mut self, rates: &[f64]) -> Outcome {
        let (mut outcome, mut all) = (Outcome::default(), RequestCounts::default());
        for rate in rates {
            let (ended, before) = (self.serve(*rate), self.replicas());
            for sum in [&mut all, &mut self.unreported] {
                sum.finished += ended.finished;
                sum.late += ended.late;
            }
            self.now += 1;
            self.finish_starts();
            if self.now >= PERIOD as i64 && self.now % self.interval == 0 {
                (0..self.evaluations).for_each(|_| self.decide());
            }
            outcome.pods += f64::from(before) / rates.len() as f64;
            outcome.most_pods = outcome.most_pods.max(before);
            outcome.writes += u32::from(self.replicas() != before);
        }
        outcome.late_share = all.late as f64 / all.finished.max(1) as f64;
        outcome
    }

    fn ready(&self) -> usize {
        self.servers
            .partition_point(|server| server.ready_at <= self.now)
    }

    /// Serves the requests of one second. Returns those that end in it. The requests do not depend on the pods.
    fn serve(&mut self, rate: f64) -> RequestCounts {
        let (second, ready) = (self.now as usize, self.ready());
        let slot = second % PERIOD;
        for server in &mut self.servers {
            server.busy[slot] = server.free_at;
        }
        self.arrivals[slot] = 0;
        let (mut time, spacing) = (0.0, rate.recip());
        loop {
            let bits = self.random.u64(..);
            let draw = |index: u32| (bits >> (16 * index)) as usize & 0xffff;
            time += self.exponential[draw(0) >> 4] * spacing;
            if time >= 1.0 {
                break;
            }
            self.arrivals[slot] += 1;
            let size = if self.work_varies {
                self.exponential[draw(1) >> 4]
            } else {
                1.0
            };
            let server = match self.balancing {
                Balancing::Random => &mut self.servers[(draw(2) * ready) >> 16],
                Balancing::LeastBusy => self.servers[..ready]
                    .iter_mut()
                    .min_by(|a, b| a.free_at.total_cmp(&b.free_at))
                    .unwrap(),
            };
            let mut end = time + TIMEOUT;
            if server.free_at < end {
                server.free_at = server.free_at.max(time) + size * self.work;
                server.busy[slot] += size * self.work;
                end = server.free_at + self.dependency;
            }
            let has_failed = (draw(3) as f64) < self.failing_share * 65536.0;
            let ending = &mut self.ending[(second + end as usize) % HORIZON];
            ending.finished += 1;
            ending.late += u64::from(has_failed || end - time > self.max_latency);
        }
        for server in &mut self.servers {
            server.free_at = (server.free_at - 1.0).max(0.0);
            server.busy[slot] -= server.free_at;
        }
        std::mem::take(&mut self.ending[second % HORIZON])
    }

    fn finish_starts(&mut self) {
        for (server, pod) in self.servers.iter().zip(&mut self.pods) {
            if server.ready_at == self.now {
                pod.phase = PodPhase::Running;
                pod.ready = Some(Ready {
                    status: ReadyStatus::True,
                    since: Some(at(self.now)),
                });
            }
        }
    }

    /// Returns each pod's mean CPU usage in the last seconds.
    fn cpu(&self, seconds: usize) -> impl Iterator<Item = MilliValue> {
        let now = self.now as usize;
        self.servers.iter().map(move |server| {
            let busy: f64 = (now - seconds..now)
                .map(|second| server.busy[second % PERIOD])
                .sum();
            MilliValue::new((busy * self.full_usage / seconds as f64 + 0.5) as i64)
        })
    }

    fn decide(&mut self) {
        let (now, replicas) = (at(self.now), self.replicas());
        let workers = Workers {
            replicas,
            ready: self.ready() as i32,
            revision: Some(self.revision),
        };
        let counts = std::mem::take(&mut self.unreported);
        self.meter.observe_workers(&workers, now);
        self.meter
            .observe_requests(self.gap.map_or(Ok(counts), Err), now);
        let mut estimate = self.meter.estimate(now);
        estimate.is_in_control = self.is_in_control;

        let window = Duration::from_secs(PERIOD as u64);
        let samples: Vec<_> = self
            .cpu(PERIOD)
            .map(|value| {
                Some(Sample {
                    value,
                    at: now,
                    window,
                })
            })
            .collect();
        let recent: Vec<_> = self.cpu(2).map(Some).collect();
        let rate = [MilliValue::new(
            self.arrivals.iter().sum::<i64>() * 1000 / PERIOD as i64,
        )];
        let in_flight = [units(
            self.ending.iter().map(|one| one.finished as i64).sum(),
        )];
        let other = [units(30)];
        let read = |trigger: &TriggerSpec| match trigger.name.as_deref() {
            _ if self.triggers_fail => Reading::Failed(Failure::source("refused", now)),
            None => Reading::Pods(PodReadings {
                samples: &samples,
                unknown: &[],
                arrival_rate: None,
                recent: &recent,
            }),
            Some("rate") => support::value(&rate, now),
            Some("concurrency") => support::value(&in_flight, now),
            Some(_) => support::value(&other, now),
        };
        let observation = Observation {
            spec_replicas: replicas,
            status_replicas: replicas,
            ready_replicas: Some(workers.ready),
            pods: &self.pods.iter().collect::<Vec<_>>(),
            selector_error: None,
            readings: &self.spec.triggers.iter().map(read).collect::<Vec<_>>(),
            queues: &[],
            latency: Some(&estimate),
        };
        let mut evaluation = evaluate(&self.spec, &self.state, &observation, now);
        if self.is_in_control {
            self.state = std::mem::take(&mut evaluation.state);
            self.scale_to(evaluation.desired as usize);
        } else {
            self.state = evaluation.state_without_write().clone();
        }
        self.last = Some(evaluation);
    }

    pub(crate) fn scale_to(&mut self, replicas: usize) {
        let ready_at = self.now + self.start_seconds;
        self.servers.resize(
            replicas,
            Server {
                ready_at,
                ..Server::default()
            },
        );
        self.pods.resize_with(replicas, || Pod {
            phase: PodPhase::Pending,
            started: Some(at(self.now)),
            ready: None,
            ..support::pod("web")
        });
    }
}
