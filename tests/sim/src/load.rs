//! The scaled targets, and the load on them.

use std::ops::RangeInclusive;
use std::time::Duration;

use serde_json::{Value, json};

use crate::queue;
use crate::time::{Time, micros, ms};

/// Namespace of all targets.
pub(crate) const NAMESPACE: &str = "ns";

/// Source of a target's signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SignalSource {
    /// The number of files in a directory of the nodes, reported by the agents.
    Files,
    /// The number of pods of another workload, received from the API server.
    Pods,
    /// The number of messages in a queue, which the coordinators poll.
    Queue,
    /// An external metric of a plain HPA, which the coordinators read from an adapter.
    Adapter,
}

/// A target, and the settings of its ScaledObject or HPA.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Target {
    pub(crate) name: &'static str,
    pub(crate) signal: SignalSource,
    pub(crate) min: i32,
    pub(crate) max: i32,
    /// Scale-up policy: maximum number of added replicas, and the period.
    pub(crate) scale_up_policy: Option<(i32, Duration)>,
    /// Stabilisation window for scaling down.
    pub(crate) scale_down_window: Duration,
    /// Time from the last activity until the target is scaled to zero.
    pub(crate) cooldown: Duration,
    /// Failure threshold and replicas of the fallback.
    pub(crate) fallback: Option<(i32, i32)>,
    /// Replicas while the target is paused. `None` if it never is.
    pub(crate) paused: Option<i32>,
}

const DEFAULTS: Target = Target {
    name: "",
    signal: SignalSource::Files,
    min: 1,
    max: 12,
    scale_up_policy: None,
    scale_down_window: Duration::from_secs(15),
    cooldown: Duration::from_secs(300),
    fallback: None,
    paused: None,
};

/// All targets. Each one depends on another kind of decision state, which must survive a change of the leader.
pub(crate) const TARGETS: [Target; 8] = [
    Target {
        name: "steady",
        ..DEFAULTS
    },
    Target {
        name: "rest",
        min: 0,
        max: 8,
        scale_down_window: Duration::ZERO,
        cooldown: Duration::from_secs(12),
        ..DEFAULTS
    },
    Target {
        name: "limited",
        scale_up_policy: Some((4, Duration::from_secs(10))),
        scale_down_window: Duration::from_secs(5),
        ..DEFAULTS
    },
    Target {
        name: "batch",
        signal: SignalSource::Pods,
        scale_down_window: Duration::from_secs(8),
        ..DEFAULTS
    },
    Target {
        name: "queued",
        signal: SignalSource::Queue,
        min: 0,
        scale_down_window: Duration::from_secs(18),
        cooldown: Duration::from_secs(18),
        ..DEFAULTS
    },
    Target {
        name: "halted",
        paused: Some(5),
        scale_down_window: Duration::from_secs(2),
        ..DEFAULTS
    },
    Target {
        name: "broken",
        max: 10,
        fallback: Some((3, 9)),
        scale_down_window: Duration::from_secs(2),
        ..DEFAULTS
    },
    Target {
        name: "adopted",
        signal: SignalSource::Adapter,
        scale_down_window: Duration::from_secs(5),
        ..DEFAULTS
    },
];
/// Index of the target that has a plain HPA. Those before it have ScaledObjects.
pub(crate) const HPA_TARGET: usize = TARGETS.len() - 1;

/// Number of files for which one replica is needed.
pub(crate) const FILES_PER_REPLICA: i32 = 5;
/// Number of messages for which one replica is needed.
pub(crate) const MESSAGES_PER_REPLICA: i32 = 20;
/// Polling interval of the triggers. A failing trigger adds one failure per interval.
pub(crate) const POLLING_INTERVAL: Duration = Duration::from_secs(4);
/// Engine setting of the coordinators. It is short, so that a simulation has enough scale changes.
pub(crate) const REVERSAL_HOLD: Duration = Duration::from_secs(2);

impl Target {
    /// Maximum load, in replicas. It is below the replicas of the fallback, so that the checks can distinguish the two.
    pub(crate) fn max_load(&self) -> i32 {
        self.fallback.map_or(self.max, |(_, replicas)| replicas - 1)
    }

    /// Directory whose files are counted.
    pub(crate) fn path(&self) -> String {
        format!("/var/spool/{}", self.name)
    }

    pub(crate) fn metadata(&self) -> Value {
        json!({
            "name": self.name,
            "namespace": NAMESPACE,
            "uid": format!("scaler-{}", self.name),
            "creationTimestamp": "2027-01-15T07:00:00Z",
        })
    }

    pub(crate) fn behavior(&self) -> Value {
        let (pods, period) = self
            .scale_up_policy
            .unwrap_or((100, Duration::from_secs(15)));
        json!({
            "scaleUp": {"policies": [
                {"type": "Pods", "value": pods, "periodSeconds": period.as_secs()},
            ]},
            "scaleDown": {
                "stabilizationWindowSeconds": self.scale_down_window.as_secs(),
                "policies": [{"type": "Percent", "value": 100, "periodSeconds": 15}],
            },
        })
    }

    /// Returns the ScaledObject of the target. `paused` adds the annotation, if the target can be paused.
    pub(crate) fn object(&self, paused: bool) -> Value {
        let trigger = match self.signal {
            SignalSource::Files => json!({"type": "node-spool", "metadata": {
                "path": self.path(), "value": FILES_PER_REPLICA.to_string(), "activationValue": "0",
            }}),
            SignalSource::Pods => json!({"type": "kubernetes-workload", "metadata": {
                "podSelector": "app=producer", "value": "1",
            }}),
            SignalSource::Queue => json!({"type": queue::TRIGGER_TYPE, "metadata": {}}),
            SignalSource::Adapter => unreachable!("{} has an HPA", self.name),
        };
        let mut spec = json!({
            "scaleTargetRef": {"name": self.name},
            "minReplicaCount": self.min,
            "maxReplicaCount": self.max,
            "cooldownPeriod": self.cooldown.as_secs(),
            "pollingInterval": POLLING_INTERVAL.as_secs(),
            "advanced": {"horizontalPodAutoscalerConfig": {"behavior": self.behavior()}},
            "triggers": [trigger],
        });
        if let Some((threshold, replicas)) = self.fallback {
            spec["fallback"] = json!({"failureThreshold": threshold, "replicas": replicas});
        }
        let mut metadata = self.metadata();
        if let Some(replicas) = self.paused.filter(|_| paused) {
            metadata["annotations"] = json!({
                "autoscaling.keda.sh/paused-replicas": replicas.to_string(),
            });
        }
        json!({
            "apiVersion": "keda.sh/v1alpha1",
            "kind": "ScaledObject",
            "metadata": metadata,
            "spec": spec,
        })
    }
}

/// The load on all targets, as the number of replicas that it needs.
pub(crate) struct Load {
    random: fastrand::Rng,
    /// Current load, in the order of [`TARGETS`].
    desired: [i32; TARGETS.len()],
    /// Time of the next change.
    next_change: [Time; TARGETS.len()],
    /// All loads so far with their start, the latest last.
    history: Vec<(Time, [i32; TARGETS.len()])>,
    /// Range of the loads that agents do not report. `None` means all values.
    shared_range: Option<RangeInclusive<i32>>,
    /// Whether the agents fail to read the files of the targets that have a fallback.
    pub(crate) unreadable: bool,
}

impl Load {
    pub(crate) fn new(seed: u64) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let desired = TARGETS.map(|target| random.i32(target.min..=target.max / 2));
        let next_change = TARGETS.map(|_| micros(ms(random.u64(5_000..9_000))));
        Self {
            random,
            desired,
            next_change,
            history: vec![(0, desired)],
            shared_range: None,
            unreadable: false,
        }
    }

    /// Returns the number of replicas that the current load of a target needs.
    pub(crate) fn desired(&self, target: usize) -> i32 {
        self.desired[target]
    }

    /// Returns the lowest load of a target since `since`.
    pub(crate) fn min_desired_since(&self, target: usize, since: Time) -> i32 {
        let mut min = self.desired[target];
        for (from, desired) in self.history.iter().rev() {
            min = min.min(desired[target]);
            if *from <= since {
                break;
            }
        }
        min
    }

    pub(crate) fn set(&mut self, target: usize, desired: i32, now: Time) {
        self.desired[target] = desired;
        self.history.push((now, self.desired));
    }

    pub(crate) fn stop_changes(&mut self) {
        self.next_change.fill(Time::MAX);
    }

    /// Keeps the loads that agents do not report within `range` from now on.
    pub(crate) fn keep_shared_within(&mut self, range: RangeInclusive<i32>) {
        self.shared_range = Some(range);
        for (target, next_change) in TARGETS.iter().zip(&mut self.next_change) {
            if target.signal != SignalSource::Files {
                *next_change = 0;
            }
        }
    }

    /// Changes the loads that are due at `now`, and returns the indices of their targets.
    pub(crate) fn step(&mut self, now: Time) -> Vec<usize> {
        let mut changed = Vec::new();
        for (index, target) in TARGETS.iter().enumerate() {
            if now < self.next_change[index] {
                continue;
            }
            let range = self.shared_range.clone();
            let range = range.filter(|_| target.signal != SignalSource::Files);
            // If the target can scale to zero, half of its loads are zero.
            let is_zero = range.is_none() && target.min == 0 && self.random.bool();
            let desired = if is_zero {
                0
            } else {
                self.random.i32(range.unwrap_or(1..=target.max_load()))
            };
            self.set(index, desired, now);
            self.next_change[index] = now + micros(ms(self.random.u64(1_500..9_000)));
            changed.push(index);
        }
        changed
    }
}
