//! A model of the VPA 1.7, beside the HPA controller. It is not the VPA's code.
//!
//! The recommendations are Neap's, which `tests/load/size-vs-vpa` compares with the real ones. The model adds the
//! webhook and the updater. The HPA is Neap's engine at the controller's pace, dividing by the current requests.

use std::time::Duration;

use neap_engine::{
    Container, ContainerKind, DecisionState, MetricSpec, Observation, Pod, PodPhase, PodReadings,
    Reading, Ready, ReadyStatus, Requests, ResourceTarget, Sample, ScalingSpec, Settings,
    ValueReading, evaluate,
};
use neap_size::{ContainerHistory, DEFAULT_POD_FLOOR, Recommendation};
use neap_units::{MilliValue, Timestamp};

use crate::size_traces::Score;
use crate::size_traces::case::{Case, MEAN_PODS, READY_AFTER, REQUEST, Target};

pub(crate) const HPA_SYNC: Duration = Duration::from_secs(15);
/// That of metrics-server's manifest, and Neap's default. Each scrape comes just before a sync.
pub(crate) const METRICS_WINDOW: Duration = HPA_SYNC;
const VPA_INTERVAL: Duration = Duration::from_mins(1);
/// `--recommendation-margin-fraction`, in percent.
pub(crate) const DEFAULT_MARGIN: u64 = 15;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Off,
    Recreate,
    /// Nodes have room, so it never falls back to an eviction.
    InPlaceOrRecreate,
}

/// How the VPA, and the HPA beside it, are set up.
#[derive(Clone, Copy)]
pub(crate) struct Setup {
    mode: Mode,
    /// In percent.
    margin: u64,
    /// `--in-recommendation-bounds-eviction-lifetime-threshold`. An older pod follows a target that is 10 % off.
    long_lived: Duration,
    /// Whether the HPA's CPU target is an `AverageValue`, so that a resize does not change the replicas.
    has_absolute_target: bool,
}

impl Setup {
    pub(crate) fn with_defaults(mode: Mode) -> Self {
        Self {
            mode,
            margin: DEFAULT_MARGIN,
            long_lived: Duration::from_hours(12),
            has_absolute_target: false,
        }
    }

    pub(crate) fn tuned(margin: u64) -> Self {
        Self {
            mode: Mode::InPlaceOrRecreate,
            margin,
            long_lived: Duration::ZERO,
            has_absolute_target: true,
        }
    }
}

/// Returns the settings with which each evaluation is one sync of the HPA controller.
pub(crate) fn hpa_settings() -> Settings {
    Settings {
        reversal_hold: Duration::ZERO,
        sync_period: Duration::ZERO,
        ..Settings::default()
    }
}

pub(crate) fn simulate(case: &Case, setup: Setup) -> Score {
    let (mut spec, load) = (case.spec(hpa_settings()), &case.cpu);
    if setup.has_absolute_target
        && let MetricSpec::Resource { target, .. } = &mut spec.triggers[0].metric
    {
        *target = ResourceTarget::AverageValue(MilliValue::new(case.target.per_pod().into()));
    }
    let mut cluster = Cluster::default();
    cluster.scale(MEAN_PODS as usize, load.start() - Duration::from_hours(24));
    cluster.start_pods(load.start());
    let (mut index, mut next_update) = (0, load.start() + VPA_INTERVAL);
    // The rate has a point for each sync.
    for rate in case.rate.points() {
        let mut now = rate.at;
        index = load.index_at(now, index).unwrap_or(0);
        let ready_in_window = cluster.ready();
        cluster.start_pods(now);
        if let Some((total, rate)) = load.mean(index, now, METRICS_WINDOW).zip(rate.value) {
            let each = total.get() / ready_in_window.max(1) as i64;
            cluster.sync_hpa(&spec, case.target, each, rate, now);
            if setup.mode != Mode::Off && now >= next_update {
                cluster.recommend(setup, each, now);
                cluster.update(setup, now);
                next_update = now + VPA_INTERVAL;
            }
        }

        let sum = |pods: &[Pod]| pods.iter().map(request).sum::<i64>();
        let (reserved, ready) = (sum(&cluster.pods), sum(&cluster.pods[..cluster.ready()]));
        let end = load.end().min(now + HPA_SYNC);
        cluster.score.replica_seconds += cluster.pods.len() as f64 * end.since(now).as_secs_f64();
        while now < end {
            index = load.index_at(now, index).unwrap_or(0);
            let next = load
                .points()
                .get(index + 1)
                .map_or(end, |point| point.at.min(end));
            let is_short = load.points()[index]
                .value
                .is_some_and(|need| need.get() > ready);
            cluster
                .score
                .cpu
                .add(reserved as f64 / 1000.0, is_short, next.since(now));
            now = next;
        }
    }
    cluster.score
}

#[derive(Default)]
struct Cluster {
    /// The oldest first, and so the ready ones.
    pods: Vec<Pod>,
    hpa: DecisionState,
    history: ContainerHistory,
    recommendation: Option<Recommendation>,
    score: Score,
}

impl Cluster {
    fn ready(&self) -> usize {
        self.pods
            .partition_point(|pod| pod.phase == PodPhase::Running)
    }

    /// The ReplicaSet controller, and the VPA's webhook.
    fn scale(&mut self, replicas: usize, now: Timestamp) {
        let request = self.recommendation.map_or(REQUEST, |one| one.target as i64);
        self.pods.resize_with(replicas, || Pod {
            phase: PodPhase::Pending,
            started: Some(now),
            containers: vec![Container {
                name: "main".to_owned(),
                kind: ContainerKind::Main,
                requests: Requests {
                    cpu: Some(MilliValue::new(request)),
                    memory: None,
                },
            }],
            ..Pod::default()
        });
    }

    fn start_pods(&mut self, now: Timestamp) {
        let ready = self.ready();
        for pod in &mut self.pods[ready..] {
            let since = pod.started.map(|started| started + READY_AFTER);
            if since <= Some(now) {
                pod.phase = PodPhase::Running;
                pod.ready = Some(Ready {
                    status: ReadyStatus::True,
                    since,
                });
            }
        }
    }

    fn sync_hpa(
        &mut self,
        spec: &ScalingSpec,
        target: Target,
        usage: i64,
        rate: MilliValue,
        now: Timestamp,
    ) {
        let sample = Sample {
            value: MilliValue::new(usage),
            at: now,
            window: METRICS_WINDOW,
        };
        let (samples, values) = (vec![Some(sample); self.ready()], [rate]);
        let reading = match target {
            Target::Utilisation => Reading::Pods(PodReadings {
                samples: &samples,
                unknown: &[],
                arrival_rate: None,
                recent: &[],
            }),
            Target::Rate => Reading::Values(ValueReading::new(&values, now)),
        };
        let pods: Vec<&Pod> = self.pods.iter().collect();
        let observation = Observation {
            spec_replicas: pods.len() as i32,
            status_replicas: pods.len() as i32,
            ready_replicas: Some(samples.len() as i32),
            pods: &pods,
            selector_error: None,
            readings: &[reading],
            queues: &[],
            latency: None,
        };
        let evaluation = evaluate(spec, &self.hpa, &observation, now);
        self.hpa = evaluation.state;
        if let Some(replicas) = evaluation.write {
            self.scale(replicas as usize, now);
        }
    }

    fn recommend(&mut self, setup: Setup, usage: i64, now: Timestamp) {
        for _ in 0..self.ready() {
            self.history.add_cpu(now, usage as u64, VPA_INTERVAL);
        }
        self.recommendation = self.history.recommend(DEFAULT_POD_FLOOR).cpu;
        if let Some(one) = &mut self.recommendation {
            for amount in [&mut one.lower_bound, &mut one.target, &mut one.upper_bound] {
                *amount = (*amount * (100 + setup.margin) / (100 + DEFAULT_MARGIN))
                    .max(DEFAULT_POD_FLOOR.cpu);
            }
        }
    }

    /// The updater. Half of the replicas stay untouched and ready.
    fn update(&mut self, setup: Setup, now: Timestamp) {
        let Some(Recommendation {
            lower_bound,
            target,
            upper_bound,
        }) = self.recommendation
        else {
            return;
        };
        let replicas = self.pods.len();
        let mut due = Vec::new();
        for (index, pod) in self.pods[..self.ready()].iter().enumerate() {
            let request = request(pod) as u64;
            let percent_off = request.abs_diff(target) * 100 / request;
            let is_old = pod.started <= Some(now - setup.long_lived);
            if !(lower_bound..=upper_bound).contains(&request) || (is_old && percent_off >= 10) {
                due.push((target > request, percent_off, index));
            }
        }
        due.sort_unstable();
        let budget = self.ready().saturating_sub(replicas - replicas / 2);
        for (.., index) in due.into_iter().rev().take(budget) {
            let pod = &mut self.pods[index];
            if setup.mode == Mode::Recreate {
                pod.phase = PodPhase::Failed;
                self.score.restarts += 1;
            } else {
                pod.containers[0].requests.cpu = Some(MilliValue::new(target as i64));
                self.score.resizes += 1;
            }
        }
        self.pods.retain(|pod| pod.phase != PodPhase::Failed);
        self.scale(replicas, now);
    }
}

fn request(pod: &Pod) -> i64 {
    pod.containers[0].requests.cpu.map_or(0, MilliValue::get)
}
