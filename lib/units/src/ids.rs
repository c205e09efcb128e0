use std::fmt;
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Why a string is not a valid id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdError {
    /// The string is empty.
    #[error("{kind}: must not be empty")]
    Empty {
        /// Kind of the id.
        kind: &'static str,
    },
    /// The string is longer than Kubernetes allows for any name.
    #[error("{kind}: {len} bytes, at most {max} are allowed")]
    TooLong {
        /// Kind of the id.
        kind: &'static str,
        /// Actual length in bytes.
        len: usize,
        /// Maximum length in bytes.
        max: usize,
    },
}

/// Maximum length of a DNS subdomain (RFC 1123), the longest kind of name in Kubernetes.
const MAX_ID_BYTES: usize = 253;

macro_rules! text_id {
    ($(#[$doc:meta])* $name:ident, $kind:literal) => {
        $(#[$doc])*
        ///
        /// Cheap to clone. Only the length is validated; the API server has validated the rest.
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// Creates the id from `text`.
            ///
            /// # Errors
            /// [`IdError`] if it is empty or longer than 253 bytes.
            pub fn new(text: &str) -> Result<Self, IdError> {
                match text.len() {
                    0 => Err(IdError::Empty { kind: $kind }),
                    len if len > MAX_ID_BYTES => {
                        Err(IdError::TooLong { kind: $kind, len, max: MAX_ID_BYTES })
                    }
                    _ => Ok(Self(Arc::from(text))),
                }
            }

            /// Returns the id as a string.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl std::borrow::Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(&self.0)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = String::deserialize(deserializer)?;
                Self::new(&text).map_err(serde::de::Error::custom)
            }
        }
    };
}

text_id!(
    /// UID of a pod, as in the API and in the name of the pod's cgroup. For static pods it is the kubelet's config
    /// hash.
    PodUid,
    "pod uid"
);
text_id!(
    /// Name of a node.
    NodeName,
    "node name"
);
text_id!(
    /// Identifies one boot of one node (`/proc/sys/kernel/random/boot_id`). Counters and CLOCK_BOOTTIME are comparable
    /// only within the same boot.
    BootId,
    "boot id"
);

/// Tells the containers of one pod apart. It is a hash of the id that the container runtime gave to a container, which has
/// 64 characters. The hash may differ between programs, so it is never stored or sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ContainerId([u8; 7]);

impl ContainerId {
    /// Accepts the id from a container status (`containerd://1f2e...`) or from a cgroup (`1f2e...`).
    pub fn new(text: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(
            text.rsplit_once("://")
                .map_or(text, |(_, id)| id)
                .as_bytes(),
        );
        // Seven bytes fit into one word with the tag of an enum.
        let [_, bytes @ ..] = hasher.finish().to_le_bytes();
        Self(bytes)
    }
}

impl From<&str> for ContainerId {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_and_overlong_ids_are_rejected_with_their_kind() {
        assert_eq!(
            NodeName::new("").unwrap_err().to_string(),
            "node name: must not be empty"
        );
        let long = "x".repeat(254);
        assert_eq!(
            PodUid::new(&long).unwrap_err().to_string(),
            "pod uid: 254 bytes, at most 253 are allowed"
        );
    }
}
