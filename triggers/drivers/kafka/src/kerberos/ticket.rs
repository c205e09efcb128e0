//! Names, and the tickets between them.

use super::cipher::Key;
use super::der::Der;

/// The service that issues tickets.
const GRANTING_SERVICE: &str = "krbtgt";

/// A name such as `kafka/broker.example.com@EXAMPLE.COM`.
#[derive(Clone, PartialEq)]
pub(super) struct Principal {
    pub(super) parts: Vec<String>,
    pub(super) realm: String,
}

impl Principal {
    pub(super) fn new(parts: impl IntoIterator<Item = impl Into<String>>, realm: &str) -> Self {
        Self {
            parts: parts.into_iter().map(Into::into).collect(),
            realm: realm.to_owned(),
        }
    }

    /// Returns the name under which `realm` knows the KDC of `granted_realm`.
    pub(super) fn granting(granted_realm: &str, realm: &str) -> Self {
        Self::new([GRANTING_SERVICE, granted_realm], realm)
    }

    /// Returns the realm of the KDC with this name, or `None` for other services.
    pub(super) fn granted_realm(&self) -> Option<&str> {
        match &self.parts[..] {
            [service, realm] if service == GRANTING_SERVICE => Some(realm),
            _ => None,
        }
    }
}

#[derive(Clone)]
pub(super) struct Ticket {
    pub(super) client: Principal,
    pub(super) server: Principal,
    pub(super) session_key: Key,
    /// The ticket as it is sent. Only the server can decrypt it.
    pub(super) sealed: Der,
}
