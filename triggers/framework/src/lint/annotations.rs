//! Annotations that look like those of Neap or KEDA, but that the object does not have.

use std::collections::BTreeMap;

use neap_api::{ScaledJob, ScaledObject, keys};

use super::spelling::{meant, remedy};
use super::{MAX_UNKNOWN_NAMES, Warning, annotation_path};

/// Every annotation with one of these prefixes is listed here.
const PREFIXES: [&str; 2] = ["autoscaling.keda.sh", "neap.dev"];

/// A kind of object, and the annotations that have an effect on it.
struct Kind {
    name: &'static str,
    keys: &'static [&'static str],
}

const SCALED_OBJECT: Kind = Kind {
    name: "a ScaledObject",
    keys: &[
        keys::ALLOW_MASS_SCALE_DOWN,
        keys::FIRST_STEP,
        keys::FORCE_ACTIVATION,
        keys::GRADUAL_SCALE_TO_ZERO,
        keys::HPA_EXCLUDED_LABELS,
        keys::HPA_OWNERSHIP_VALIDATION,
        keys::MAX_WAIT,
        keys::METRICS_ONLY,
        keys::PAUSED,
        keys::PAUSED_REPLICAS,
        keys::PAUSED_SCALE_IN,
        keys::PAUSED_SCALE_OUT,
        keys::POLLING_INTERVAL_AT_ZERO,
        keys::REPLICA_SCHEDULE,
        keys::RESOURCES_IN_FORMULA,
        keys::SCALE_IN,
        keys::STATUS_PENDING,
        keys::TIME_PER_MESSAGE,
        keys::TRANSFER_HPA_OWNERSHIP,
    ],
};

const SCALED_JOB: Kind = Kind {
    name: "a ScaledJob",
    keys: &[
        keys::JOB_EXCLUDED_LABELS,
        keys::LAST_JOB_NUMBER,
        keys::PAUSED,
        keys::PROVISIONING_CLASS,
        keys::STATUS_PENDING,
    ],
};

const ROUTE: Kind = Kind {
    name: "an InterceptorRoute or HTTPScaledObject",
    keys: &[
        keys::BYPASS_WHEN_WARM,
        keys::MAX_REQUESTS_PER_POD,
        keys::PROBE_PODS,
        keys::SHARE_HOSTS_WITH,
    ],
};

const AUTHENTICATION: Kind = Kind {
    name: "an authentication",
    keys: &[keys::ALLOWED_HOSTS],
};

const POD: Kind = Kind {
    name: "the pod template",
    keys: &[keys::METRICS_LOOPBACK_PORTS, keys::METRICS_PATHS],
};

const HPA: Kind = Kind {
    name: "a HorizontalPodAutoscaler",
    keys: &[keys::ADOPT, keys::HANDED_BACK],
};

const KINDS: [Kind; 6] = [SCALED_OBJECT, SCALED_JOB, ROUTE, AUTHENTICATION, POD, HPA];

pub(super) fn of_scaled_object(object: &ScaledObject) -> Vec<Warning> {
    let mut owners = object.metadata.owner_references.iter().flatten();
    // It has copies of its owner's annotations.
    let inherited = if owners.any(|owner| owner.kind == "HTTPScaledObject") {
        ROUTE.keys
    } else {
        &[]
    };
    SCALED_OBJECT.check(object.metadata.annotations.as_ref(), inherited)
}

pub(super) fn of_scaled_job(object: &ScaledJob) -> Vec<Warning> {
    SCALED_JOB.check(object.metadata.annotations.as_ref(), &[])
}

impl Kind {
    fn check(
        &self,
        annotations: Option<&BTreeMap<String, String>>,
        inherited: &[&str],
    ) -> Vec<Warning> {
        let written = annotations.into_iter().flat_map(BTreeMap::keys);
        written
            .map(String::as_str)
            .filter(|key| !self.keys.contains(key) && !inherited.contains(key))
            .filter(|key| {
                ["keda", "neap"]
                    .iter()
                    .any(|word| split(key).0.contains(word))
            })
            .take(MAX_UNKNOWN_NAMES)
            .filter_map(|key| self.misplaced(key).or_else(|| self.unknown(key)))
            .collect()
    }

    fn misplaced(&self, key: &str) -> Option<Warning> {
        let home = KINDS.iter().find(|kind| kind.keys.contains(&key))?;
        Some(Warning::new(
            "misplaced-annotation",
            annotation_path(key),
            format!("it has no effect on {}", self.name),
            format!("remove it, or set it on {}", home.name),
        ))
    }

    /// With another prefix, such as `keda.sh`, it may be that of another tool. Then only a similar name counts.
    fn unknown(&self, key: &str) -> Option<Warning> {
        let (prefix, name) = split(key);
        let keys = || self.keys.iter().copied();
        let similar = meant(name, keys().map(|key| split(key).1));
        let similar = keys().find(|key| Some(split(key).1) == similar);
        (similar.is_some() || PREFIXES.contains(&prefix)).then(|| {
            Warning::new(
                "unknown-annotation",
                annotation_path(key),
                "there is no such annotation, so it has no effect",
                remedy(similar, "remove it"),
            )
        })
    }
}

/// Returns the prefix and the name.
fn split(key: &str) -> (&str, &str) {
    key.split_once('/').unwrap_or(("", key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_annotation_in_the_keys_of_the_api_has_a_kind() {
        let source = include_str!("../../../../lib/api/src/keys.rs");
        let declared: Vec<_> = source
            .split('"')
            .filter(|text| PREFIXES.contains(&split(text).0))
            .collect();
        assert!(declared.contains(&keys::MAX_WAIT));
        for key in declared {
            assert!(KINDS.iter().any(|kind| kind.keys.contains(&key)), "{key}");
        }
    }
}
