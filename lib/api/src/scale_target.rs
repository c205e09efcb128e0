//! Reference to the workload that a ScaledObject scales.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Names the object whose scale subresource is written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScaleTarget {
    /// Name of the object, in the ScaledObject's namespace.
    #[schemars(length(min = 1))]
    pub name: String,
    /// API group and version. Defaults to apps/v1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_version: Option<String>,
    /// Kind of the object. Defaults to Deployment. Any kind with a scale subresource works.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Container whose environment the triggers read. Defaults to the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub env_source_container_name: Option<String>,
}

impl ScaleTarget {
    /// Returns group, version and kind with their defaults, and with the canonical spelling of the kinds in `apps`.
    pub fn group_version_kind(&self) -> TargetKind {
        TargetKind::parse(
            self.api_version.as_deref().unwrap_or_default(),
            self.kind.as_deref().unwrap_or_default(),
        )
    }

    /// Returns the container whose environment is read, or `None` for the first.
    pub fn env_source_container_name(&self) -> Option<&str> {
        self.env_source_container_name
            .as_deref()
            .filter(|n| !n.is_empty())
    }
}

/// Group, version and kind of a scale target.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TargetKind {
    /// API group; empty for the core group.
    pub group: String,
    /// API version.
    pub version: String,
    /// Kind.
    pub kind: String,
}

impl TargetKind {
    /// Parses `apiVersion` and `kind` of a reference. Empty strings have the defaults `apps/v1` and `Deployment`. Users
    /// also write kinds of `apps` in lower case or in the plural; these are corrected. Other kinds stay as written.
    pub fn parse(api_version: &str, kind: &str) -> Self {
        let api_version = if api_version.is_empty() {
            "apps/v1"
        } else {
            api_version
        };
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let kind = if kind.is_empty() { "Deployment" } else { kind };
        let kind = match (group, kind.to_ascii_lowercase().as_str()) {
            ("apps", "deployment" | "deployments") => "Deployment",
            ("apps", "statefulset" | "statefulsets") => "StatefulSet",
            ("apps", "replicaset" | "replicasets") => "ReplicaSet",
            _ => kind,
        };
        Self {
            group: group.to_owned(),
            version: version.to_owned(),
            kind: kind.to_owned(),
        }
    }

    /// Returns `group/version`, or `version` for the core group.
    pub fn api_version(&self) -> String {
        if self.group.is_empty() {
            self.version.clone()
        } else {
            format!("{}/{}", self.group, self.version)
        }
    }
}

/// Formats `group/version.Kind`, as in `status.scaleTargetKind` and in KEDA's messages.
impl std::fmt::Display for TargetKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}.{}", self.group, self.version, self.kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_have_defaults_and_canonical_spelling() {
        assert_eq!(TargetKind::parse("", "").to_string(), "apps/v1.Deployment");
        assert_eq!(
            TargetKind::parse("", "statefulset").to_string(),
            "apps/v1.StatefulSet"
        );
        assert_eq!(
            TargetKind::parse("argoproj.io/v1alpha1", "Rollout").to_string(),
            "argoproj.io/v1alpha1.Rollout"
        );
        assert_eq!(
            TargetKind::parse("v1", "ReplicationController").to_string(),
            "/v1.ReplicationController"
        );
        assert_eq!(TargetKind::parse("v1", "Pod").api_version(), "v1");
    }
}
