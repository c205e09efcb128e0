//! Which evictions are held, and for how long. Neap holds only what a rolling update could replace.

use std::fmt;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, OwnerReference};
use neap_api::hold::{NoSurge, check_surge};
use neap_api::keys::{POD_TEMPLATE_HASH, REPLACE_BEFORE_EVICTION};
use neap_api::validate::is_object_name;
use neap_api::{NodeFilter, Selector};
use neap_cluster::partial::{REMOVED_BY_AUTOSCALER, is_going_down};
use serde::Deserialize;

use crate::objects::{CORDONED, Object, items};

/// The labels of nodes that their cloud may take back. Case does not matter in the values, and without one any will do.
const SPOT_LABELS: [(&str, Option<&str>); 9] = [
    ("karpenter.sh/capacity-type", Some("spot")),
    ("eks.amazonaws.com/capacityType", Some("spot")),
    ("cloud.google.com/gke-spot", Some("true")),
    ("cloud.google.com/gke-preemptible", Some("true")),
    ("kubernetes.azure.com/scalesetpriority", Some("spot")),
    ("node.kubernetes.io/lifecycle", Some("spot")),
    ("node-role.kubernetes.io/spot-worker", None),
    ("cluster.x-k8s.io/interruptible", None),
    ("machine.openshift.io/interruptible-instance", None),
];
/// AKS drains a spot node with this taint only 30 s before it stops.
const PREEMPTED_ON_AKS: &str = "remediator.kubernetes.azure.com/unschedulable";
/// EC2 warns this long before it stops a spot instance. The hold and the pod's grace period share that time.
const SPOT_NOTICE: Duration = Duration::from_secs(120);

/// Why an eviction passes although users may expect a hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Obstacle {
    NoDeployment,
    OpenNode,
    NodeGoesDown,
    NoTimeOnSpot,
    Recreate,
    NoSurge,
    /// With the topology key.
    AntiAffinity(String),
    ExclusiveClaim(String),
    ServiceSelectsHash(String),
    /// With the API server's error.
    Failed(String),
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoDeployment => write!(f, "only the pods of Deployments can be replaced first"),
            Self::OpenNode => write!(
                f,
                "its node is not being drained, or the pod tolerates that, so a replacement could start there too"
            ),
            Self::NodeGoesDown => write!(f, "its node is lost or is shutting down"),
            Self::NoTimeOnSpot => write!(
                f,
                "its node is a spot node, and its terminationGracePeriodSeconds leave none of the {} s for a hold",
                SPOT_NOTICE.as_secs()
            ),
            Self::Recreate => write!(
                f,
                "spec.strategy.type is Recreate, so two pods must not run at once"
            ),
            Self::NoSurge => write!(
                f,
                "spec.strategy.rollingUpdate.maxSurge is 0, so no further pod may start"
            ),
            Self::AntiAffinity(key) => write!(
                f,
                "its required podAntiAffinity on {key} would keep its own replacement from starting; add matchLabelKeys: [{POD_TEMPLATE_HASH}]"
            ),
            Self::ExclusiveClaim(name) => write!(
                f,
                "only one node can mount its PersistentVolumeClaim {name}"
            ),
            Self::ServiceSelectsHash(name) => write!(
                f,
                "Service {name} selects the label {POD_TEMPLATE_HASH}, which a held pod lacks"
            ),
            Self::Failed(error) => write!(f, "a request of Neap has failed: {error}"),
        }
    }
}

/// Returns the controller of a pod whose loss somebody would notice. The evictions of other pods pass without an Event.
pub(crate) fn serving_for(pod: &Object) -> Option<&OwnerReference> {
    let is_serving = pod.metadata.deletion_timestamp.is_none()
        && pod.status["phase"] == "Running"
        && pod.true_condition("Ready").is_some()
        && pod.label(REPLACE_BEFORE_EVICTION) != Some("false");
    let is_replicated =
        |owner: &&OwnerReference| !["Job", "DaemonSet", "Node"].contains(&&*owner.kind);
    pod.controller()
        .filter(is_replicated)
        .filter(|_| is_serving)
}

/// Returns the name that the Deployment of a pod would have, and the hash of its template.
pub(crate) fn deployment_of<'a>(
    pod: &'a Object,
    owner: &'a OwnerReference,
) -> Option<(&'a str, &'a str)> {
    let hash = pod.label(POD_TEMPLATE_HASH)?;
    let name = owner.name.strip_suffix(hash)?.strip_suffix('-')?;
    let is_replica_set = (&*owner.api_version, &*owner.kind) == ("apps/v1", "ReplicaSet");
    // The names become parts of paths.
    (is_replica_set && is_object_name(&owner.name) && is_object_name(name)).then_some((name, hash))
}

fn is_spot(node: &Object) -> bool {
    SPOT_LABELS.iter().any(|(key, value)| {
        node.label(key)
            .is_some_and(|own| value.is_none_or(|value| own.eq_ignore_ascii_case(value)))
    })
}

/// Whether the node is lost, or about to stop.
pub(crate) fn goes_down(node: &Object) -> bool {
    let taints = node.taints();
    let is_preempted = is_spot(node) && taints.iter().any(|taint| taint.key == PREEMPTED_ON_AKS);
    is_going_down(&taints) || is_preempted || node.true_condition("Ready").is_none()
}

/// Returns the key of the taint with which `node` is drained, and how long `pod` may be held there.
pub(crate) fn check_node(
    pod: &Object,
    node: &Object,
    max_hold: Duration,
) -> Result<(String, Duration), Obstacle> {
    if goes_down(node) {
        return Err(Obstacle::NodeGoesDown);
    }
    let filter = NodeFilter::deserialize(&pod.spec).unwrap_or_default();
    let closing = node
        .taints()
        .into_iter()
        .filter(|taint| filter.is_kept_off_by(taint));
    // The hold ends with its taint, and others may stay after the drain.
    let is_other = |key: &String| key != CORDONED && !REMOVED_BY_AUTOSCALER.contains(&key.as_str());
    let taint = closing
        .map(|taint| taint.key)
        .min_by_key(is_other)
        .ok_or(Obstacle::OpenNode)?;
    if !is_spot(node) {
        return Ok((taint, max_hold));
    }
    let grace_period = pod.spec["terminationGracePeriodSeconds"]
        .as_u64()
        .unwrap_or(30);
    match SPOT_NOTICE.saturating_sub(Duration::from_secs(grace_period)) {
        Duration::ZERO => Err(Obstacle::NoTimeOnSpot),
        left => Ok((taint, left.min(max_hold))),
    }
}

pub(crate) fn check_strategy(deployment: &Object) -> Result<(), Obstacle> {
    check_surge(&deployment.spec["strategy"]).map_err(|cause| match cause {
        NoSurge::Recreate => Obstacle::Recreate,
        NoSurge::ZeroMaxSurge => Obstacle::NoSurge,
    })
}

/// With one replica in each zone, the held pod would keep its replacement out of the only free one. A single replica
/// usually has other zones, and nothing else would serve.
pub(crate) fn check_anti_affinity(pod: &Object, deployment: &Object) -> Result<(), Obstacle> {
    let mut labels = pod.metadata.labels.clone().unwrap_or_default();
    labels.remove(POD_TEMPLATE_HASH);
    let terms =
        &pod.spec["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    // The API server has added matchLabelKeys to the selectors.
    let mut blocking = items(terms).filter(|term| {
        let selector = LabelSelector::deserialize(&term["labelSelector"]).ok();
        let selector = selector.and_then(|selector| Selector::from_object(&selector).ok());
        term["topologyKey"] != "kubernetes.io/hostname"
            && selector.is_some_and(|selector| selector.matches(&labels))
    });
    match blocking.find_map(|term| term["topologyKey"].as_str()) {
        Some(key) if deployment.spec["replicas"].as_u64() > Some(1) => {
            Err(Obstacle::AntiAffinity(key.to_owned()))
        }
        _ => Ok(()),
    }
}

/// Returns the claims that the replacement of `pod` would mount too.
pub(crate) fn claims_of(pod: &Object) -> impl Iterator<Item = &str> {
    let names = items(&pod.spec["volumes"])
        .filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str());
    names.filter(|name| is_object_name(name))
}

pub(crate) fn is_shared(claim: &Object) -> bool {
    items(&claim.spec["accessModes"]).any(|mode| mode == "ReadWriteMany" || mode == "ReadOnlyMany")
}
