//! Errors of the exchange with a KDC.

use neap_connect::PollError;

/// Name of the KDC in errors.
pub(crate) const SOURCE_NAME: &str = "the Kerberos KDC";

pub(crate) fn malformed() -> PollError {
    PollError::invalid(SOURCE_NAME, "it does not follow the protocol")
}
