//! The password for PostgreSQL: a fixed one, or a token of Azure's workload identity.

use neap_connect::identity::{PodIdentity, Tokens};
use neap_triggers::{FieldError, PollError, TriggerConfig};

use crate::encryption::Encryption;
use crate::postgres_dsn::PostgresDsn;
use crate::query::Dsn;

const AZURE_RESOURCE: &str = "https://ossrdbms-aad.database.windows.net";

pub(crate) struct PostgresLogin {
    pub(crate) base: PostgresDsn,
    identity: Option<(PodIdentity, Tokens)>,
}

impl PostgresLogin {
    pub(crate) fn with_password(base: PostgresDsn) -> Self {
        Self {
            base,
            identity: None,
        }
    }

    pub(crate) fn with_workload_identity(
        base: PostgresDsn,
        config: &TriggerConfig,
    ) -> Result<Self, FieldError> {
        // No host is trusted by default: the token arrives as a password in a process that a customer administers.
        let tokens = config.azure_tokens(AZURE_RESOURCE, "")?;
        Ok(Self {
            base,
            identity: Some((config.pod_identity.clone(), tokens)),
        })
    }

    /// Returns the settings for one new connection. An open one outlasts its token.
    pub(crate) async fn for_server(&self, host: &str, port: u16) -> Result<PostgresDsn, PollError> {
        let mut dsn = self.base.clone();
        if let Some((_, tokens)) = &self.identity {
            let is_verified = dsn.encryption == Encryption::TrustedName;
            dsn.password = Some(tokens.token_for(host, port, is_verified).await?);
        }
        Ok(dsn)
    }
}

impl Dsn for PostgresLogin {
    fn digest_parts(&self) -> Vec<String> {
        let identity = self.identity.as_ref().map(|(identity, _)| identity);
        let mut parts = vec![format!("{identity:?}")];
        parts.extend(self.base.digest_parts());
        parts
    }
}
