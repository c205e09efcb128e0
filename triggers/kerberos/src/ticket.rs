//! Names, and the tickets between them.

use crate::cipher::Key;
use crate::der::Der;

/// The service that issues tickets.
const GRANTING_SERVICE: &str = "krbtgt";

/// A name such as `kafka/broker.example.com@EXAMPLE.COM`.
#[derive(Clone, PartialEq)]
pub(crate) struct Principal {
    pub(crate) parts: Vec<String>,
    pub(crate) realm: String,
}

impl Principal {
    pub(crate) fn new(parts: impl IntoIterator<Item = impl Into<String>>, realm: &str) -> Self {
        Self {
            parts: parts.into_iter().map(Into::into).collect(),
            realm: realm.to_owned(),
        }
    }

    /// Returns the name under which `realm` knows the KDC of `granted_realm`.
    pub(crate) fn granting(granted_realm: &str, realm: &str) -> Self {
        Self::new([GRANTING_SERVICE, granted_realm], realm)
    }

    /// Returns the realm of the KDC with this name, or `None` for other services.
    pub(crate) fn granted_realm(&self) -> Option<&str> {
        match &self.parts[..] {
            [service, realm] if service == GRANTING_SERVICE => Some(realm),
            _ => None,
        }
    }
}

#[derive(Clone)]
pub(crate) struct Ticket {
    pub(crate) client: Principal,
    pub(crate) server: Principal,
    pub(crate) session_key: Key,
    /// The ticket as it is sent. Only the server can decrypt it.
    pub(crate) sealed: Der,
}
