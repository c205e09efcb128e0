//! The clients and credentials that all triggers of a process share.

use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::addresses::AddressFilter;
use crate::allowed_hosts::AllowedHosts;
use crate::credentials::{AwsKeys, Expiring};
use crate::digest::Digest;
use crate::environment::Environment;
use crate::field_error::FieldError;
use crate::http::{Http, HttpClient, Pauses};
use crate::lookups::NamespaceId;
use crate::recipients::Recipients;
use crate::settings::NetworkSettings;
use crate::shared::SharedTable;
use crate::shared_file::SharedFile;
use crate::tls::TlsOptions;

/// Maximum number of HTTP clients, one per TLS configuration.
const MAX_CLIENTS: usize = 1_000;
/// Maximum number of cached credentials of each kind.
const MAX_IDENTITIES: usize = 10_000;
/// Minimum timeout of a request for credentials. Their issuers are often slower than event sources.
const MIN_ISSUER_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size in bytes of a response with credentials.
const MAX_ISSUER_BODY: usize = 128 << 10;

/// What the administrator has configured.
#[derive(Clone, Debug, Default)]
pub struct NetworkConfig {
    /// Settings for all connections.
    pub settings: NetworkSettings,
    /// Hosts that may receive the coordinator's own credentials, besides the APIs of the cloud providers.
    pub identity_hosts: AllowedHosts,
    /// Directories whose files all triggers may name.
    pub shared_directories: Vec<PathBuf>,
    /// Proxies and cloud identities.
    pub environment: Environment,
}

impl NetworkConfig {
    /// Returns the defaults for a machine whose user owns everything: local addresses are allowed.
    #[must_use]
    pub fn local() -> Self {
        let mut config = Self::default();
        config.settings.addresses = AddressFilter::new(true);
        config
    }
}

/// Creates HTTP clients. Cheap to clone. A client is closed when its last user is dropped.
#[derive(Clone)]
pub struct Network {
    shared: Arc<Shared>,
    /// The namespace for whose share clients, credentials and look-ups count.
    namespace: Arc<str>,
}

struct Shared {
    config: NetworkConfig,
    clients: SharedTable<HttpClient>,
    /// Kept, because a new client reads all certificates of the system.
    metadata_client: OnceLock<Result<Arc<HttpClient>, FieldError>>,
    pauses: Arc<Pauses>,
    google_project: Arc<Expiring<String>>,
    tokens: SharedTable<Expiring<String>>,
    aws_keys: SharedTable<Expiring<AwsKeys>>,
}

impl Network {
    /// Creates a network without clients.
    #[must_use]
    pub fn new(config: NetworkConfig) -> Self {
        let shared = Shared {
            config,
            clients: SharedTable::new(MAX_CLIENTS, "HTTP client"),
            metadata_client: OnceLock::new(),
            pauses: Arc::default(),
            google_project: Arc::default(),
            tokens: SharedTable::new(MAX_IDENTITIES, "cloud identity"),
            aws_keys: SharedTable::new(MAX_IDENTITIES, "AWS role"),
        };
        Self {
            shared: Arc::new(shared),
            namespace: Arc::default(),
        }
    }

    /// Returns the same network, with the share of `namespace`.
    #[must_use]
    pub fn for_namespace(&self, namespace: &str) -> Self {
        Self {
            shared: self.shared.clone(),
            namespace: namespace.into(),
        }
    }

    /// Settings for all connections.
    #[must_use]
    pub fn settings(&self) -> NetworkSettings {
        let mut settings = self.shared.config.settings;
        settings.addresses = settings.addresses.for_namespace(self.namespace_id());
        settings
    }

    /// The namespace for whose share its work counts.
    #[must_use]
    pub fn namespace_id(&self) -> NamespaceId {
        NamespaceId::of(&self.namespace)
    }

    /// The environment variables of the coordinator.
    #[must_use]
    pub fn environment(&self) -> &Environment {
        &self.shared.config.environment
    }

    /// Returns the file at `path`, which `field` contains.
    ///
    /// # Errors
    /// If triggers may not use it.
    pub fn shared_file(&self, field: &'static str, path: &str) -> Result<SharedFile, FieldError> {
        SharedFile::within(&self.shared.config.shared_directories, field, path)
    }

    /// Returns who may receive a credential of the coordinator's own. `provider_hosts` has the syntax of
    /// [`AllowedHosts`], and must match no host at which a customer of the provider can receive requests.
    #[must_use]
    pub fn recipients(&self, provider_hosts: &str) -> Recipients {
        Recipients {
            provider: AllowedHosts::parse(provider_hosts),
            listed: self.shared.config.identity_hosts.clone(),
        }
    }

    /// Returns a client whose errors name the server `source_name`.
    ///
    /// # Errors
    /// If `tls` is invalid, or the namespace has too many different ones.
    pub fn http(&self, source_name: &'static str, tls: &TlsOptions) -> Result<Http, FieldError> {
        let settings = self.shared.config.settings;
        let create = || HttpClient::new(tls, settings, self.environment());
        let client = self
            .shared
            .clients
            .get_or_create(&self.namespace, tls.digest(), create)?;
        Ok(Http::new(
            source_name,
            client,
            self.shared.pauses.clone(),
            self.namespace_id(),
            settings.http_timeout,
        ))
    }

    /// Returns a client for a server that issues or stores credentials.
    ///
    /// # Errors
    /// As [`Network::http`].
    pub fn issuer(&self, source_name: &'static str, tls: &TlsOptions) -> Result<Http, FieldError> {
        let timeout = self.settings().http_timeout.max(MIN_ISSUER_TIMEOUT);
        let http = self.http(source_name, tls)?;
        Ok(http.with_timeout(timeout).with_max_body(MAX_ISSUER_BODY))
    }

    /// Returns a client without proxy that reaches local addresses. No tenant may have a say in its URLs.
    pub(crate) fn metadata_service(&self, source_name: &'static str) -> Result<Http, FieldError> {
        let client = self.shared.metadata_client.get_or_init(|| {
            let local = NetworkConfig::local();
            HttpClient::new(&TlsOptions::default(), local.settings, &local.environment)
                .map(Arc::new)
        });
        Ok(Http::new(
            source_name,
            client.clone()?,
            self.shared.pauses.clone(),
            self.namespace_id(),
            MIN_ISSUER_TIMEOUT,
        )
        .remembered_as(&[source_name]))
    }

    /// The cache for the project of Google Cloud in which the coordinator runs.
    pub(crate) fn google_project(&self) -> &Arc<Expiring<String>> {
        &self.shared.google_project
    }

    /// Returns the namespace's cache for the tokens of `identity`.
    pub(crate) fn token_cache(
        &self,
        identity: &[&str],
    ) -> Result<Arc<Expiring<String>>, FieldError> {
        self.cache(&self.shared.tokens, identity)
    }

    /// Returns the namespace's cache for the keys of `role`.
    pub(crate) fn aws_key_cache(
        &self,
        role: &[&str],
    ) -> Result<Arc<Expiring<AwsKeys>>, FieldError> {
        self.cache(&self.shared.aws_keys, role)
    }

    fn cache<T: Default>(
        &self,
        table: &SharedTable<T>,
        identity: &[&str],
    ) -> Result<Arc<T>, FieldError> {
        let key = Digest::of([&*self.namespace].iter().chain(identity));
        table.get_or_create(&self.namespace, key, || Ok(T::default()))
    }
}

impl Default for Network {
    fn default() -> Self {
        Self::new(NetworkConfig::default())
    }
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.shared.config.fmt(f)
    }
}
