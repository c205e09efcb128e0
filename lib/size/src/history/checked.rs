//! Validation of what is read from a file or a peer.

use serde::de::{Deserialize, Deserializer, Error};

pub(super) trait Check {
    /// Returns the invariant that is broken, if any.
    fn flaw(&self) -> Option<&'static str>;
}

pub(super) fn checked<'de, T, D>(deserializer: D) -> Result<T, D::Error>
where
    T: Check + Deserialize<'de>,
    D: Deserializer<'de>,
{
    let value = T::deserialize(deserializer)?;
    match value.flaw() {
        Some(flaw) => Err(D::Error::custom(flaw)),
        None => Ok(value),
    }
}
