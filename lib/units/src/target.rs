use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Marks the key of a plain HPA. No ScaledObject has a colon in its name, so stored keys need no field for the kind.
const HPA_PREFIX: &str = "hpa:";

/// An object by namespace and name. Each ScaledObject and each [plain HPA](Self::of_hpa) is one target of the decider.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ObjectKey {
    /// Namespace of the ScaledObject and of its workload.
    pub namespace: Arc<str>,
    /// Name of the ScaledObject.
    pub name: Arc<str>,
}

impl ObjectKey {
    /// Creates the key of the ScaledObject `namespace/name`.
    pub fn new(namespace: impl Into<Arc<str>>, name: impl Into<Arc<str>>) -> Self {
        Self {
            namespace: namespace.into(),
            name: name.into(),
        }
    }

    /// Creates the key that a plain HPA has among the targets.
    pub fn of_hpa(namespace: impl Into<Arc<str>>, name: &str) -> Self {
        Self::new(namespace, format!("{HPA_PREFIX}{name}"))
    }

    /// Returns the name of the HPA, if this is the key of one.
    #[must_use]
    pub fn hpa_name(&self) -> Option<&str> {
        self.name.strip_prefix(HPA_PREFIX)
    }

    /// Returns whether this is the key of a plain HPA.
    #[must_use]
    pub fn is_hpa(&self) -> bool {
        self.hpa_name().is_some()
    }

    /// Returns `metadata.name` of the object, whatever its kind.
    #[must_use]
    pub fn object_name(&self) -> &str {
        self.hpa_name().unwrap_or(&self.name)
    }
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.is_hpa() { "hpa/" } else { "" };
        write!(f, "{}/{kind}{}", self.namespace, self.object_name())
    }
}

impl Serialize for ObjectKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (&*self.namespace, &*self.name).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ObjectKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (namespace, name) = <(String, String)>::deserialize(deserializer)?;
        Ok(Self::new(namespace, name))
    }
}

/// Reference to the object whose scale is read and written, from `spec.scaleTargetRef` of a ScaledObject.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TargetRef {
    /// Namespace of the object.
    pub namespace: Arc<str>,
    /// API group, empty for the core group.
    pub group: Arc<str>,
    /// API version within the group, such as `v1`.
    pub version: Arc<str>,
    /// Kind as written in the ScaledObject. Compare it without regard to case.
    pub kind: Arc<str>,
    /// Name of the object.
    pub name: Arc<str>,
}

impl TargetRef {
    /// Creates a reference. `api_version` is `group/version`, or `version` for the core group.
    pub fn new(namespace: &str, api_version: &str, kind: &str, name: &str) -> Self {
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        Self {
            namespace: namespace.into(),
            group: group.into(),
            version: version.into(),
            kind: kind.into(),
            name: name.into(),
        }
    }
}

impl fmt::Display for TargetRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.group.is_empty() {
            write!(
                f,
                "{}.{} {}/{}",
                self.version, self.kind, self.namespace, self.name
            )
        } else {
            write!(
                f,
                "{}/{}.{} {}/{}",
                self.group, self.version, self.kind, self.namespace, self.name
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_api_version_is_split_into_group_and_version() {
        let a = TargetRef::new("db", "apps/v1", "StatefulSet", "mysql");
        assert_eq!(a.to_string(), "apps/v1.StatefulSet db/mysql");
        assert_eq!(
            TargetRef::new("db", "v1", "ReplicationController", "x")
                .group
                .as_ref(),
            ""
        );
    }
}
