//! What Neap writes on a pod that it holds during a drain, and the patches that begin and end a hold.
//!
//! A held pod is *detached*: its `pod-template-hash` has moved to another label, so its ReplicaSet starts a replacement.
//! It is *returned* with the lowest deletion cost, and the ReplicaSet then removes the pod that it has too many. All that
//! this needs is on the pod, so any coordinator and `neap cleanup` can do it.
//!
//! The patches are strategic merge patches. The chart's admission policy allows exactly these changes.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::keys::{DELETION_COST, DO_NOT_DISRUPT, POD_TEMPLATE_HASH};
use crate::validate::is_object_name;

/// Label with the `pod-template-hash` of a held pod. Cilium ignores labels that begin with that name. Any other would give
/// the pod a new identity, whose packets are dropped until all nodes know it.
pub const LABEL: &str = "pod-template-hash.neap.dev/held";
/// Annotation with the [`Hold`], as JSON.
pub const ANNOTATION: &str = "neap.dev/hold";
/// The deletion cost with which a pod returns.
pub const LOWEST_COST: &str = "-2147483647";
/// No record of Neap is longer, unless the pod had unusual annotations.
const MAX_RECORD_BYTES: usize = 2_048;

/// The hold of one pod.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Hold {
    /// The pod's `pod-template-hash`.
    #[serde(skip)]
    pub hash: String,
    /// Whether the pod lacks that label. Otherwise it has returned.
    #[serde(skip)]
    pub is_detached: bool,
    /// Name of its ReplicaSet. Empty if the record cannot be read.
    pub replica_set: String,
    /// Evictions are refused until then.
    pub until: Timestamp,
    /// Whether the pod may be evicted before that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub released: bool,
    /// The ready pods that the ReplicaSet had, this one included.
    pub ready: u32,
    /// Key of the taint that keeps the replacement off the pod's node.
    pub taint: String,
    /// The pod's own deletion cost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deletion_cost: Option<String>,
    /// The pod's own annotation for Karpenter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub do_not_disrupt: Option<String>,
}

/// Why a Deployment must never have more pods than replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoSurge {
    /// Its strategy is `Recreate`.
    Recreate,
    /// Its `maxSurge` is 0.
    ZeroMaxSurge,
}

/// Checks that the `strategy` of a Deployment lets a replacement start beside a held pod.
///
/// # Errors
/// It does not.
pub fn check_surge(strategy: &Value) -> Result<(), NoSurge> {
    let surge = &strategy["rollingUpdate"]["maxSurge"];
    if strategy["type"] == "Recreate" {
        Err(NoSurge::Recreate)
    } else if *surge == 0 || *surge == "0%" {
        Err(NoSurge::ZeroMaxSurge)
    } else {
        Ok(())
    }
}

/// Returns a label or an annotation.
pub fn entry<'a>(map: Option<&'a BTreeMap<String, String>>, key: &str) -> Option<&'a String> {
    map?.get(key)
}

impl Hold {
    /// Returns the hold of a pod. A record that cannot be read is a hold that has expired, so that the pod still returns.
    pub fn of(pod: &ObjectMeta) -> Option<Self> {
        let labels = pod.labels.as_ref();
        let (hash, own_hash) = (entry(labels, LABEL)?, entry(labels, POD_TEMPLATE_HASH));
        // A template may have copied the label from a held pod. Its pods have another hash.
        if own_hash.is_some_and(|own| own != hash) {
            return None;
        }
        let record = entry(pod.annotations.as_ref(), ANNOTATION)
            .filter(|text| text.len() <= MAX_RECORD_BYTES)
            .and_then(|text| serde_json::from_str::<Self>(text).ok())
            .filter(|record| is_object_name(&record.replica_set));
        Some(Self {
            hash: hash.clone(),
            is_detached: own_hash.is_none(),
            ..record.unwrap_or_default()
        })
    }

    /// Returns the name of the pod's Deployment, with which that of the ReplicaSet begins.
    pub fn deployment(&self) -> Option<&str> {
        let name = self.replica_set.strip_suffix(&self.hash)?;
        name.strip_suffix('-')
    }

    /// Returns the patch that detaches `pod`, on condition that it has not changed.
    ///
    /// With `owner`, the UID of the ReplicaSet, that stays an owner but is no longer the controller. The garbage collector
    /// then removes the pod with its Deployment. Otherwise the ReplicaSet gives the pod up.
    pub fn detach(&self, pod: &ObjectMeta, started: Timestamp, owner: Option<&str>) -> Value {
        let mut metadata = json!({
            "resourceVersion": pod.resource_version,
            "labels": {POD_TEMPLATE_HASH: null, LABEL: self.hash},
            "annotations": {ANNOTATION: json!(self).to_string()},
        });
        if self.do_not_disrupt.as_deref() != Some("true") {
            // Karpenter would go on planning room for the pod, beside that of its replacement, and add a node.
            let lifetime = self.until.duration_since(started).max(SignedDuration::ZERO);
            metadata["annotations"][DO_NOT_DISRUPT] = json!(format!("{}s", lifetime.as_secs() + 1));
        }
        if let Some(uid) = owner {
            metadata["ownerReferences"] = json!([{"uid": uid, "controller": false}]);
        }
        json!({"metadata": metadata})
    }

    /// Returns the patch that lets the pod with `uid` be evicted, and leaves it detached.
    pub fn release(&self, uid: &str) -> Value {
        let record = json!(Self {
            released: true,
            ..self.clone()
        })
        .to_string();
        json!({"metadata": {"uid": uid, "annotations": {ANNOTATION: record, DO_NOT_DISRUPT: self.do_not_disrupt}}})
    }

    /// Returns the patch that returns the pod with `uid` as the first to be removed. If its ReplicaSet removes an unready
    /// pod instead, the record shows that it has had its hold.
    pub fn give_back(&self, uid: &str) -> Value {
        json!({"metadata": {
            "uid": uid,
            "labels": {POD_TEMPLATE_HASH: self.hash},
            "annotations": {DELETION_COST: LOWEST_COST, DO_NOT_DISRUPT: self.do_not_disrupt},
        }})
    }

    /// Returns the patch that makes the pod with `uid` what it was before the hold.
    pub fn undo(&self, uid: &str) -> Value {
        let mut patch = self.give_back(uid);
        let metadata = &mut patch["metadata"];
        metadata["labels"][LABEL] = Value::Null;
        metadata["annotations"][ANNOTATION] = Value::Null;
        metadata["annotations"][DELETION_COST] = json!(self.deletion_cost);
        patch
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hold_of(labels: &Value, record: &str) -> Option<Hold> {
        let pod = json!({"labels": labels, "annotations": {ANNOTATION: record}});
        Hold::of(&serde_json::from_value(pod).unwrap())
    }

    /// Later releases have to read this record.
    const RECORD: &str = r#"{"deletionCost":"5","ready":2,"replicaSet":"my-web-5d","taint":"karpenter.sh/disrupted","until":"2027-01-05T12:10:00Z"}"#;

    #[test]
    fn a_record_is_read_and_written_unchanged() {
        let hold = hold_of(&json!({LABEL: "5d"}), RECORD).unwrap();
        assert_eq!(
            (hold.is_detached, hold.deployment()),
            (true, Some("my-web"))
        );
        let started = "2027-01-05T11:10:00Z".parse().unwrap();
        let patch = hold.detach(&ObjectMeta::default(), started, Some("u"));
        let annotations = &patch["metadata"]["annotations"];
        let written: Value =
            serde_json::from_str(annotations[ANNOTATION].as_str().unwrap()).unwrap();
        assert_eq!(written, serde_json::from_str::<Value>(RECORD).unwrap());
        assert_eq!(annotations[DO_NOT_DISRUPT], "3601s");
        assert_eq!(
            hold.undo("u")["metadata"]["annotations"],
            json!({ANNOTATION: null, DELETION_COST: "5", DO_NOT_DISRUPT: null})
        );
    }

    #[test]
    fn a_damaged_record_is_a_hold_that_has_expired() {
        for record in ["", "[1]", &RECORD.replace("my-web", "../secrets/a")] {
            let hold = hold_of(&json!({LABEL: "5d"}), record).unwrap();
            assert_eq!(
                (hold.until, hold.deployment()),
                (Timestamp::UNIX_EPOCH, None)
            );
            assert_eq!(
                hold.give_back("u")["metadata"]["labels"][POD_TEMPLATE_HASH],
                "5d"
            );
        }
        assert_eq!(hold_of(&json!({POD_TEMPLATE_HASH: "5d"}), RECORD), None);
        assert_eq!(
            hold_of(&json!({POD_TEMPLATE_HASH: "6e", LABEL: "5d"}), RECORD),
            None
        );
    }
}
