//! Names of annotations, labels and finalizers, most of them defined by KEDA.

/// Annotation: `true`, or any text that is not a boolean, pauses scaling at the current number of replicas.
pub const PAUSED: &str = "autoscaling.keda.sh/paused";
/// Annotation: scales to this number of replicas and pauses scaling.
pub const PAUSED_REPLICAS: &str = "autoscaling.keda.sh/paused-replicas";
/// Annotation: pauses scaling down, including to zero and to `idleReplicaCount`.
pub const PAUSED_SCALE_IN: &str = "autoscaling.keda.sh/paused-scale-in";
/// Annotation: pauses scaling up, including from zero.
pub const PAUSED_SCALE_OUT: &str = "autoscaling.keda.sh/paused-scale-out";
/// Annotation: the object is active regardless of its triggers.
pub const FORCE_ACTIVATION: &str = "autoscaling.keda.sh/force-activation";
/// Annotation: `true` allows taking over the HPA named in `spec.advanced`.
pub const TRANSFER_HPA_OWNERSHIP: &str = "scaledobject.keda.sh/transfer-hpa-ownership";
/// Annotation: comma-separated labels of a ScaledObject that are not copied to its HPA.
pub const HPA_EXCLUDED_LABELS: &str = "scaledobject.keda.sh/hpa-excluded-labels";
/// Annotation on an HPA: with `false`, the HPA does not count as the owner of its target.
pub const HPA_OWNERSHIP_VALIDATION: &str = "validations.keda.sh/hpa-ownership";
/// Annotation of an HTTPScaledObject: with `true`, no ScaledObject is created for it.
pub const SKIP_SCALED_OBJECT: &str = "httpscaledobject.keda.sh/skip-scaledobject-creation";
/// Annotation of an HTTPScaledObject: with `true`, the existing ScaledObject is left to the user.
pub const ORPHAN_SCALED_OBJECT: &str = "httpscaledobject.keda.sh/orphan-scaledobject";
/// Annotation of Neap: with `value`, scaling policies do not limit the first step from zero.
pub const FIRST_STEP: &str = "neap.dev/first-step";
/// Annotation of Neap on a TriggerAuthentication or ClusterTriggerAuthentication: comma-separated hosts to which its
/// credentials may be sent.
pub const ALLOWED_HOSTS: &str = "neap.dev/allowed-hosts";
/// Annotation of Neap: `true` scales the target down together with many others of the same metrics server,
/// even if the server seems to have lost its data.
pub const ALLOW_MASS_SCALE_DOWN: &str = "neap.dev/allow-mass-scale-down";
/// Annotation of Neap: seconds between two polls while the target is at zero or at its idle count.
pub const POLLING_INTERVAL_AT_ZERO: &str = "neap.dev/polling-interval-at-zero";
/// Annotation of Neap: how long a message may wait. It replaces the thresholds of the object's queues.
pub const MAX_WAIT: &str = "neap.dev/max-wait";
/// Annotation of Neap: how long one pod needs for each message, for queues whose source does not show that.
pub const TIME_PER_MESSAGE: &str = "neap.dev/time-per-message";
/// Annotation of Neap: with `true`, cpu and memory triggers with a name are variables of the formula.
pub const RESOURCES_IN_FORMULA: &str = "neap.dev/resources-in-formula";
/// Annotation of Neap: a JSON list of periods with their own minimum and maximum.
pub const REPLICA_SCHEDULE: &str = "neap.dev/replica-schedule";
/// Annotation of Neap: with `true`, the policies of `behavior.scaleDown` also apply on the way to zero.
pub const GRADUAL_SCALE_TO_ZERO: &str = "neap.dev/gradual-scale-to-zero";
/// Annotation of Neap: which pods scaling in removes. See [`ScaleIn`].
pub const SCALE_IN: &str = "neap.dev/scale-in";
/// Annotation of Neap: with `true`, the triggers are read and served as external metrics, and the target is not scaled.
pub const METRICS_ONLY: &str = "neap.dev/metrics-only";
/// Annotation of Neap on an HPA: Neap scales its target, with these two values of `selectPolicy`.
pub const ADOPT: &str = "neap.dev/adopt";
/// Label of the HPAs that `neap handback` created for ScaledObjects.
pub const HANDED_BACK: &str = "neap.dev/handed-back";
/// Annotation of Neap on a ScaledJob: the class of its ProvisioningRequests, or `none`.
pub const PROVISIONING_CLASS: &str = "neap.dev/provisioning-class";
/// Annotation that Neap sets on a ScaledJob: the number in the name of its last Job.
pub const LAST_JOB_NUMBER: &str = "neap.dev/last-job-number";
/// Annotation that `neap migrate restore` sets until it has written the object's status.
pub const STATUS_PENDING: &str = "neap.dev/status-pending";
/// Annotation of Neap on a route: maximum number of requests that one pod handles at the same time.
pub const MAX_REQUESTS_PER_POD: &str = "neap.dev/max-requests-per-pod";
/// Annotation of Neap on a route: with `true`, the Service `NAME-bypass` leads to the pods while they are busy and have
/// room, and to the interceptors otherwise.
pub const BYPASS_WHEN_WARM: &str = "neap.dev/bypass-when-warm";
/// Annotation of Neap on a route: with `false`, a pod gets requests only once the kubelet reports it as ready.
pub const PROBE_PODS: &str = "neap.dev/probe-pods";
/// Annotation of Neap on a route: comma-separated namespaces that may use its hosts too, or `*` for all.
pub const SHARE_HOSTS_WITH: &str = "neap.dev/share-hosts-with";
/// Annotation of Neap on a pod: comma-separated paths that `pod-metric` triggers may read, besides `/metrics` and those of
/// the presets.
pub const METRICS_PATHS: &str = "neap.dev/metrics-paths";
/// Annotation of Neap on a pod: comma-separated ports that the agent reads from inside the pod's network namespace.
pub const METRICS_LOOPBACK_PORTS: &str = "neap.dev/metrics-loopback-ports";
/// Label on a ConfigMap: with `true`, routes may send its values as responses.
pub const RESPONSE_BODY: &str = "http.keda.sh/response-body";
/// Label on a ScaledObject and on the objects created for it: the name of the ScaledObject.
pub const SCALED_OBJECT_NAME: &str = "scaledobject.keda.sh/name";
/// Label on Jobs: the name of their ScaledJob.
pub const SCALED_JOB_NAME: &str = "scaledjob.keda.sh/name";
/// Annotation on Jobs: the generation of the ScaledJob that created them.
pub const SCALED_JOB_GENERATION: &str = "scaledjob.keda.sh/generation";
/// Annotation: comma-separated labels of a ScaledJob that are not copied to its Jobs.
pub const JOB_EXCLUDED_LABELS: &str = "scaledjob.keda.sh/job-excluded-labels";
/// Finalizer that KEDA adds to objects of all four kinds.
pub const FINALIZER: &str = "finalizer.keda.sh";

/// A value of [`SCALE_IN`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScaleIn {
    /// `least-busy`: the pods with the least work go first.
    LeastBusy,
    /// `idle-only`: the same, and no more pods go than are idle.
    IdleOnly,
}

impl ScaleIn {
    /// Parses the value of the annotation.
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "least-busy" => Some(Self::LeastBusy),
            "idle-only" => Some(Self::IdleOnly),
            _ => None,
        }
    }

    /// Returns what `object` asks for. `None` if the annotation is absent or invalid.
    pub fn of(object: &crate::ScaledObject) -> Option<Self> {
        Self::parse(object.metadata.annotations.as_ref()?.get(SCALE_IN)?)
    }
}

/// Returns the value of a boolean annotation as KEDA does: `false` if it is absent, and `true` if it is not a boolean,
/// so that a misspelt pause does not cause scaling.
pub fn bool_annotation(
    annotations: Option<&std::collections::BTreeMap<String, String>>,
    key: &str,
) -> bool {
    match annotations.and_then(|a| a.get(key)) {
        None => false,
        Some(text) => parse_bool(text).unwrap_or(true),
    }
}

/// Parses a boolean as Go's `strconv.ParseBool`, which KEDA uses for annotations and trigger metadata. Accepts
/// `1 t T TRUE true True` and `0 f F FALSE false False`.
pub fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Some(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_pause_annotation_pauses() {
        let annotations =
            std::collections::BTreeMap::from([(PAUSED.to_owned(), "yes please".to_owned())]);
        assert!(bool_annotation(Some(&annotations), PAUSED));
        assert!(!bool_annotation(Some(&annotations), PAUSED_SCALE_IN));
        assert!(!bool_annotation(None, PAUSED));
    }

    #[test]
    fn another_way_to_scale_in_is_refused_with_the_allowed_ones() {
        let read = |value: &str| {
            let object = serde_json::json!({
                "metadata": {"name": "web", "annotations": {SCALE_IN: value}},
                "spec": {"scaleTargetRef": {"name": "web"}, "triggers": []},
            });
            let (object, mut refusals) = (serde_json::from_value(object).unwrap(), Vec::new());
            crate::Extensions::read(&object, &mut refusals);
            (
                ScaleIn::of(&object),
                refusals.first().map(ToString::to_string),
            )
        };
        assert_eq!(read("least-busy"), (Some(ScaleIn::LeastBusy), None));
        assert_eq!(read("idle-only"), (Some(ScaleIn::IdleOnly), None));
        let (mode, refusal) = read("idle");
        let refusal = refusal.unwrap();
        assert_eq!(mode, None);
        for part in [
            "metadata.annotations[neap.dev/scale-in]",
            "= idle;",
            "least-busy or idle-only",
        ] {
            assert!(refusal.contains(part), "{refusal}");
        }
    }

    #[test]
    fn booleans_are_parsed_as_in_go() {
        assert_eq!(parse_bool("T"), Some(true));
        assert_eq!(parse_bool("0"), Some(false));
        assert_eq!(parse_bool("yes"), None);
        assert_eq!(parse_bool(" true"), None);
    }
}
