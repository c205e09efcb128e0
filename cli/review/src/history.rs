//! What is known of one workload: its objects as they are now, and what Prometheus has recorded.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use neap_prometheus::Steps;
use neap_size::PerResource;
use serde_json::Value;

/// The reviewed time. Step `i` covers the `step` seconds that end at `time(i)`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Window {
    /// In Unix seconds.
    pub(crate) start: i64,
    /// In seconds.
    pub(crate) step: i64,
    pub(crate) steps: usize,
}

impl Window {
    pub(crate) fn time(&self, index: usize) -> i64 {
        self.start + self.step * (index as i64 + 1)
    }

    pub(crate) fn end(&self) -> i64 {
        self.start + self.step * self.steps as i64
    }

    /// Returns the end of each step.
    pub(crate) fn ends(&self) -> Steps {
        Steps {
            first: self.time(0) * 1000,
            step: self.step * 1000,
            count: self.steps,
        }
    }
}

/// One value for each step of the window. `None` is a gap.
pub(crate) type Series = Vec<Option<f64>>;

/// A series, or the cause for which it is missing.
pub(crate) type Recorded<T = Series> = Result<T, String>;

/// A Deployment, a StatefulSet, a Rollout of Argo, or any other target of an autoscaler.
#[derive(Debug, Clone, Default)]
pub(crate) struct Workload {
    pub(crate) namespace: String,
    pub(crate) kind: String,
    pub(crate) name: String,
    pub(crate) replicas: u32,
    /// Those of the pod template, with native sidecars. Empty if the target is missing or of another kind.
    pub(crate) containers: Vec<Container>,
    pub(crate) autoscaler: Option<Autoscaler>,
    /// Why it is unknown what scales the workload. No request may be lowered then.
    pub(crate) autoscaler_unknown: Option<String>,
    pub(crate) lint_errors: Vec<neap_lint::Finding>,
    /// Why lint could not check all of the autoscaler.
    pub(crate) lint_unchecked: Option<String>,
    /// The object that has the pod template. For a Rollout, that may be a Deployment.
    pub(crate) template: ObjectRef,
    /// The VerticalPodAutoscaler that sets the requests of its pods, with its status.
    pub(crate) vpa: Option<Value>,
    /// Why the template does not say what the pods request. `containers` has their real requests then.
    pub(crate) resized: Option<String>,
    /// How requests from outside the cluster reach it.
    pub(crate) public_service: Option<PublicService>,
    /// Whether it keeps its namespace from sleeping: Neap cannot scale it, it would lose its data at zero, or some of its
    /// requests would bypass the interceptor and so not wake it.
    pub(crate) must_stay_awake: bool,
    /// Whether a Service may send it requests.
    pub(crate) may_get_requests: bool,
    /// Whether its namespace has a LimitRange, which sets missing limits and may refuse others.
    pub(crate) has_limit_range: bool,
    /// The beginning of a command for its cluster and namespace.
    pub(crate) kubectl: String,
    /// Why no second pod can run beside the first.
    pub(crate) surge_obstacle: Option<&'static str>,
}

/// The name of an object, and its owner.
#[derive(Debug, Clone, Default)]
pub(crate) struct ObjectRef {
    pub(crate) api_version: String,
    pub(crate) kind: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// As `KIND NAME`. It would undo an edit.
    pub(crate) owner: Option<String>,
}

/// The Service through which Ingresses or HTTPRoutes send requests to a workload.
#[derive(Debug, Clone, Default)]
pub(crate) struct PublicService {
    pub(crate) service: String,
    pub(crate) port: u64,
    pub(crate) hosts: BTreeSet<String>,
    pub(crate) paths: BTreeSet<String>,
    /// For each Ingress or HTTPRoute as `KIND/NAME`, the JSON pointers of its references to the Service.
    pub(crate) references: BTreeMap<String, Vec<String>>,
}

/// Amounts are in cores and bytes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Container {
    pub(crate) name: String,
    pub(crate) requests: PerResource<Option<f64>>,
    pub(crate) limits: PerResource<Option<f64>>,
    /// Its list in the pod's spec, and its position there.
    pub(crate) place: (&'static str, usize),
    /// Whether it lacks the whole field `resources.requests`.
    pub(crate) lacks_requests: bool,
}

/// An HPA, or a ScaledObject together with its HPA.
#[derive(Debug, Clone, Default)]
pub(crate) struct Autoscaler {
    /// The HPA or the ScaledObject.
    pub(crate) object: ObjectRef,
    pub(crate) min_replicas: u32,
    pub(crate) max_replicas: u32,
    pub(crate) utilization_targets: Vec<UtilizationTarget>,
    /// With its status.
    pub(crate) hpa: Option<HorizontalPodAutoscaler>,
    /// With its metadata, spec and status.
    pub(crate) scaled_object: Option<Value>,
}

/// A target that is relative to requests.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct UtilizationTarget {
    pub(crate) resource: neap_size::Resource,
    /// `None` stands for the whole pod.
    pub(crate) container: Option<String>,
    /// 0.7 for 70 %.
    pub(crate) share: f64,
}

/// What Prometheus has recorded of one workload.
#[derive(Debug, Clone)]
pub(crate) struct History {
    /// The mean number of running pods.
    pub(crate) pods: Recorded,
    /// `spec.replicas` at the end of each step.
    pub(crate) replicas: Recorded,
    /// The changes of `spec.replicas`, to the minute or finer. They are known where `replicas` is.
    pub(crate) scalings: Vec<Scaling>,
    /// 1 during a rollout, otherwise 0.
    pub(crate) rollouts: Recorded,
    /// The HPA's bounds at the time.
    pub(crate) min_replicas: Recorded,
    pub(crate) max_replicas: Recorded,
    /// The share of the step with the HPA's `ScalingActive` false. It is also false at zero replicas.
    pub(crate) scaling_inactive: Recorded,
    /// The share of the step with the HPA's `ScalingLimited` true.
    pub(crate) scaling_limited: Recorded,
    /// 1 if any trigger of KEDA was active, otherwise 0.
    pub(crate) trigger_active: Recorded,
    /// The errors per second of KEDA's triggers.
    pub(crate) trigger_errors: Recorded,
    /// The bytes per second that all pods received.
    pub(crate) received_bytes: Recorded,
    /// Each container of the template, and those that were injected or have been removed.
    pub(crate) containers: BTreeMap<String, ContainerHistory>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Scaling {
    /// In Unix seconds.
    pub(crate) at: i64,
    pub(crate) from: u32,
    pub(crate) to: u32,
}

/// The containers of one name in all pods. A step without pods is a gap, except in [`Usage::total`].
#[derive(Debug, Clone)]
pub(crate) struct ContainerHistory {
    pub(crate) usage: PerResource<Recorded<Usage>>,
    /// The largest request of any pod at the time.
    pub(crate) requests: PerResource<Recorded>,
    /// The largest memory limit of any pod at the time.
    pub(crate) memory_limit: Recorded,
    /// The share of CFS periods that were throttled. cAdvisor has it only under a CPU limit.
    pub(crate) throttled: Recorded,
    /// The restarts after an OOM kill: a lower bound.
    pub(crate) oom_kills: Recorded,
}

/// In cores or bytes. A peak is the busiest minute for CPU, and the highest sample for memory.
#[derive(Debug, Clone)]
pub(crate) struct Usage {
    /// The sum over all pods. It has a gap wherever a running pod was not measured, so it shows the coverage.
    pub(crate) total: Series,
    /// The peak of that sum. Only a workload with a utilization target needs it. For the others, cheaper queries
    /// estimate it, and also `total` of memory.
    pub(crate) total_peak: Series,
    /// The peak of the busiest pod.
    pub(crate) pod_peak: Series,
}
