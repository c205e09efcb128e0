//! Keeps the coordinator's own credentials away from the servers of tenants.

use crate::allowed_hosts::AllowedHosts;
use crate::field_error::FieldError;

/// The hosts that may receive a credential of the coordinator's own.
#[derive(Clone, Debug)]
pub struct Recipients {
    /// The API that the credential is for.
    pub(crate) provider: AllowedHosts,
    /// Hosts that the administrator trusts.
    pub(crate) listed: AllowedHosts,
}

impl Recipients {
    /// Checks a host. `is_verified` is whether it proves its name with a certificate that the system trusts.
    ///
    /// # Errors
    /// If the credential must not be sent.
    pub fn check(&self, host: &str, port: u16, is_verified: bool) -> Result<(), FieldError> {
        let is_provider = self.provider.contains(host, port);
        if self.listed.contains(host, port) || (is_provider && is_verified) {
            return Ok(());
        }
        let allowed = if is_provider {
            "the coordinator's own identity needs TLS, without unsafeSsl or ca"
        } else {
            "it would receive the coordinator's own identity; an administrator can allow that with the chart value podIdentity.allowedHosts"
        };
        Err(FieldError::invalid(
            "host",
            format!("{host}:{port}"),
            allowed,
        ))
    }
}
