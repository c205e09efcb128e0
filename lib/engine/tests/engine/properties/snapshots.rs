//! Generates observations of a target. The number of pods is determined later, from the current replicas.

use neap_engine::{
    Container, ContainerKind, FailureCause, MetricSpec, Pod, PodPhase, Ready, ReadyStatus,
    Requests, ScalingSpec,
};
use neap_units::{MilliValue, Timestamp};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

/// The state of a target and its triggers at one time, and the events since the previous snapshot.
#[derive(Clone, Debug)]
pub(crate) struct Snapshot {
    /// Milliseconds since the previous snapshot.
    pub(crate) after: i64,
    /// States of the pods, repeated for the number of pods.
    pub(crate) pods: Vec<PodState>,
    /// Difference between the number of pods and the replicas.
    pub(crate) surplus: i32,
    /// One reading per trigger.
    pub(crate) readings: Vec<GeneratedReading>,
    /// Replicas set manually before this snapshot.
    pub(crate) manual: Option<i32>,
    /// Whether the scale write after this snapshot fails.
    pub(crate) write_fails: bool,
}

/// State of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PodState {
    Ready,
    /// The Ready condition has status Unknown.
    Unknown,
    /// Started recently and not ready yet.
    Starting,
    /// Was ready and is no longer.
    NoLongerReady,
    Pending,
    Failed,
    Deleting,
}

/// Reading of a trigger, with values in thousandths.
#[derive(Clone, Debug)]
pub(crate) enum GeneratedReading {
    /// Values per pod, repeated for the number of pods.
    Pods {
        samples: Vec<Option<i64>>,
        unknown: Vec<i64>,
        arrivals: Option<i64>,
    },
    Values {
        series: Vec<i64>,
        active: Option<bool>,
    },
    Failed {
        cause: FailureCause,
        counts: bool,
    },
}

fn pod_state() -> impl Strategy<Value = PodState> {
    prop_oneof![
        8 => Just(PodState::Ready),
        1 => Just(PodState::Unknown),
        1 => Just(PodState::Starting),
        1 => Just(PodState::NoLongerReady),
        1 => Just(PodState::Pending),
        1 => Just(PodState::Failed),
        1 => Just(PodState::Deleting),
    ]
}

fn thousandths() -> impl Strategy<Value = i64> {
    prop_oneof![1 => Just(0_i64), 4 => 0..4000_i64, 2 => 0..100_000_i64]
}

fn failed() -> impl Strategy<Value = GeneratedReading> {
    let cause = prop_oneof![
        Just(FailureCause::Source),
        Just(FailureCause::Empty),
        Just(FailureCause::Other)
    ];
    (cause, any::<bool>()).prop_map(|(cause, counts)| GeneratedReading::Failed { cause, counts })
}

pub(crate) fn is_of_pods(metric: &MetricSpec) -> bool {
    matches!(
        metric,
        MetricSpec::Resource { .. } | MetricSpec::Pods { .. }
    )
}

/// Returns readings of the kind that `metric` needs.
fn reading(metric: &MetricSpec) -> BoxedStrategy<GeneratedReading> {
    let successful = if is_of_pods(metric) {
        let samples = vec(option::weighted(0.9, thousandths()), 1..6);
        let unknown = prop_oneof![6 => Just(Vec::new()), 1 => vec(thousandths(), 1..3)];
        (samples, unknown, option::of(thousandths()))
            .prop_map(|(samples, unknown, arrivals)| GeneratedReading::Pods {
                samples,
                unknown,
                arrivals,
            })
            .boxed()
    } else {
        let active = prop_oneof![4 => Just(None), 1 => any::<bool>().prop_map(Some)];
        (vec(thousandths(), 1..3), active)
            .prop_map(|(series, active)| GeneratedReading::Values { series, active })
            .boxed()
    };
    prop_oneof![5 => successful, 1 => failed()].boxed()
}

fn snapshot(readings: Vec<BoxedStrategy<GeneratedReading>>) -> impl Strategy<Value = Snapshot> {
    (
        prop_oneof![1..2000_i64, 1..60_000_i64],
        vec(pod_state(), 1..5),
        prop_oneof![6 => Just(0), 1 => -2..3_i32],
        readings,
        option::weighted(0.05, 0..50_i32),
        prop::bool::weighted(0.05),
    )
        .prop_map(
            |(after, pods, surplus, readings, manual, write_fails)| Snapshot {
                after,
                pods,
                surplus,
                readings,
                manual,
                write_fails,
            },
        )
}

/// Returns one to `max` snapshots with readings for the triggers of a spec.
pub(crate) fn snapshots(spec: &ScalingSpec, max: usize) -> BoxedStrategy<Vec<Snapshot>> {
    let readings = spec.triggers.iter().map(|trigger| reading(&trigger.metric));
    vec(snapshot(readings.collect()), 1..=max).boxed()
}

impl PodState {
    pub(crate) fn pod(self, index: usize, now: Timestamp) -> Pod {
        let ago = |seconds: i64| Timestamp::from_millis(now.as_millis() - seconds * 1000);
        let (phase, started, status, since) = match self {
            Self::Ready | Self::Deleting => (PodPhase::Running, 9000, ReadyStatus::True, 8990),
            Self::Unknown => (PodPhase::Running, 9000, ReadyStatus::Unknown, 8990),
            Self::Starting => (PodPhase::Running, 20, ReadyStatus::False, 19),
            Self::NoLongerReady => (PodPhase::Running, 9000, ReadyStatus::False, 100),
            Self::Pending => (PodPhase::Pending, 5, ReadyStatus::False, 5),
            Self::Failed => (PodPhase::Failed, 9000, ReadyStatus::False, 100),
        };
        Pod {
            name: format!("web-{index}"),
            phase,
            deleting: self == Self::Deleting,
            started: Some(ago(started)),
            ready: Some(Ready {
                status,
                since: Some(ago(since)),
            }),
            containers: vec![Container {
                name: "app".to_owned(),
                kind: ContainerKind::Main,
                requests: REQUESTS,
            }],
            pod_requests: None,
            overhead: Requests::default(),
            foreign: false,
        }
    }
}

/// Requests of every pod. With one unit each, use in thousandths is the use per thousandth of the request.
const REQUESTS: Requests = Requests {
    cpu: Some(MilliValue::from_units(1)),
    memory: Some(MilliValue::from_units(1)),
};
