//! The HTTP client for Vault, with the variables that Vault's own client reads.

use std::sync::Arc;

use neap_connect::encoding::escape_path;
use neap_connect::{FieldError, Http, Network, TlsOptions, secret_header};
use parking_lot::Mutex;

pub(super) const NAME: &str = "Vault";

pub(super) struct Connection {
    network: Network,
    namespace: Option<String>,
    /// Whether an administrator has listed the server. The variables apply only then.
    is_trusted: bool,
    /// Keeps the connections open between requests.
    last: Mutex<Option<Arc<Http>>>,
}

impl Connection {
    pub(super) fn new(
        network: &Network,
        namespace: Option<&str>,
        is_trusted: bool,
    ) -> Result<Self, FieldError> {
        let default = network
            .environment()
            .get("VAULT_NAMESPACE")
            .filter(|_| is_trusted);
        let namespace = namespace
            .or(default)
            .map(|name| escape_path("namespace", name))
            .transpose()?;
        Ok(Self {
            network: network.clone(),
            namespace,
            is_trusted,
            last: Mutex::default(),
        })
    }

    /// Returns a client with the current certificates.
    pub(super) async fn http(&self) -> Result<Arc<Http>, FieldError> {
        let tls = TlsOptions {
            insecure: matches!(
                self.variable("VAULT_SKIP_VERIFY"),
                Some("1" | "true" | "True" | "TRUE")
            ),
            ca: self.read_file("VAULT_CACERT").await?,
            cert: self.read_file("VAULT_CLIENT_CERT").await?,
            key: self.read_file("VAULT_CLIENT_KEY").await?,
            ..TlsOptions::default()
        };
        let mut http = self.network.issuer(NAME, &tls)?;
        if let Some(namespace) = &self.namespace {
            http = http.with_header("x-vault-namespace", secret_header("namespace", namespace)?);
        }
        Ok(self.last.lock().insert(Arc::new(http)).clone())
    }

    fn variable(&self, name: &str) -> Option<&str> {
        self.network
            .environment()
            .get(name)
            .filter(|_| self.is_trusted)
    }

    async fn read_file(&self, variable: &str) -> Result<String, FieldError> {
        let Some(path) = self.variable(variable) else {
            return Ok(String::new());
        };
        tokio::fs::read_to_string(path).await.map_err(|_| {
            FieldError::invalid(
                variable,
                path,
                "the coordinator must be able to read this file",
            )
        })
    }
}
