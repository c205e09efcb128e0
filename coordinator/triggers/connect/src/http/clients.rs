//! HTTP clients, shared by triggers with equal TLS settings.

use std::sync::Arc;
use std::time::Duration;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{NoProxy, Proxy, redirect};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tower::ServiceBuilder;

use crate::addresses::{AddressError, AddressFilter};
use crate::environment::Environment;
use crate::field_error::FieldError;
use crate::settings::NetworkSettings;
use crate::step::Step;
use crate::tls::{TlsOptions, TlsVersion};

/// Maximum number of idle connections that a client keeps to one host.
const MAX_IDLE_PER_HOST: usize = 4;
/// Time after which an idle connection is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
const USER_AGENT: &str = concat!("neap/", env!("CARGO_PKG_VERSION"));

/// Connections with the same TLS settings.
pub(crate) struct HttpClient {
    pub(super) client: reqwest::Client,
    addresses: AddressFilter,
    has_proxy: bool,
    /// See [`TlsOptions::trusts_only_system`].
    pub(super) trusts_only_system: bool,
}

impl HttpClient {
    /// Creates a client with the proxies and the certificate authorities that `environment` names.
    pub(crate) fn new(
        tls: &TlsOptions,
        settings: NetworkSettings,
        environment: &Environment,
    ) -> Result<Self, FieldError> {
        let proxies = proxies(environment)?;
        let mut authorities = parse_authorities(&tls.ca)?;
        authorities.extend(extra_authorities(environment).unwrap_or_default());
        Ok(Self {
            client: new_client(tls, authorities, settings, &proxies)?,
            addresses: settings.addresses,
            has_proxy: !proxies.is_empty(),
            trusts_only_system: tls.trusts_only_system(),
        })
    }

    /// Refuses the forbidden hosts that the client's resolver would not see: addresses, and names that a proxy resolves.
    pub(super) async fn check_host(&self, host: &str) -> Result<(), AddressError> {
        if self.has_proxy && !self.addresses.allows_local() {
            return match self.addresses.resolve(host, 0).await {
                Err(AddressError::Local) => Err(AddressError::Local),
                // Often only the proxy can resolve public names.
                Ok(_) | Err(AddressError::Unresolved) => Ok(()),
            };
        }
        self.addresses.refuse_literal(host).map_or(Ok(()), Err)
    }
}

fn proxies(environment: &Environment) -> Result<Vec<Proxy>, FieldError> {
    // Unlike the usual names, Neap's own do not affect the client of the API server.
    let variable = |name: &str| {
        let names = [format!("NEAP_{name}"), name.to_owned(), name.to_lowercase()];
        names.iter().find_map(|name| environment.get(name))
    };
    let exceptions = variable("NO_PROXY").and_then(NoProxy::from_string);
    let http = variable("HTTP_PROXY").map(Proxy::http);
    let https = variable("HTTPS_PROXY").map(Proxy::https);
    http.into_iter()
        .chain(https)
        .map(|proxy| Ok(proxy?.no_proxy(exceptions.clone())))
        .collect::<reqwest::Result<_>>()
        .map_err(|_| {
            FieldError::redacted(
                "HTTP_PROXY or HTTPS_PROXY",
                "the coordinator's proxy must be a URL",
            )
        })
}

/// Skips unusable certificates, so that one of them in a company's bundle does not stop all triggers.
fn extra_authorities(environment: &Environment) -> Option<Vec<reqwest::Certificate>> {
    let bundle = CertificateDer::pem_file_iter(environment.get("SSL_CERT_FILE")?).ok()?;
    bundle
        .map_while(Result::ok)
        .filter(|der| RootCertStore::empty().add(der.clone()).is_ok())
        .map(|der| reqwest::Certificate::from_der(&der).ok())
        .collect()
}

impl Resolve for AddressFilter {
    fn resolve(&self, name: Name) -> Resolving {
        let filter = *self;
        Box::pin(async move {
            Step::Dns.begin();
            // The client replaces port 0 with that of the URL.
            let addresses = AddressFilter::resolve(filter, name.as_str(), 0).await?;
            Step::Connect.begin();
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}

fn new_client(
    tls: &TlsOptions,
    authorities: Vec<reqwest::Certificate>,
    settings: NetworkSettings,
    proxies: &[Proxy],
) -> Result<reqwest::Client, FieldError> {
    if rustls::crypto::CryptoProvider::get_default().is_none() {
        // Fails only if another thread has just installed a provider.
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    }
    let identity = if tls.cert.is_empty() || tls.key.is_empty() {
        None
    } else {
        let pem = format!("{}\n{}", tls.cert.trim_end(), tls.plain_key()?);
        let identity = reqwest::Identity::from_pem(pem.as_bytes()).map_err(|_| {
            FieldError::redacted(
                "cert and key",
                "they must be a certificate and its key in PEM",
            )
        })?;
        Some(identity)
    };
    let builder = || {
        let steps = ServiceBuilder::new()
            .map_request(beginning(Step::Connect))
            .map_response(beginning(Step::Query));
        let mut builder = reqwest::Client::builder()
            .user_agent(USER_AGENT)
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_idle_timeout(IDLE_TIMEOUT)
            .pool_max_idle_per_host(if settings.http_keep_alive {
                MAX_IDLE_PER_HOST
            } else {
                0
            })
            .dns_resolver(Arc::new(settings.addresses))
            .connector_layer(steps)
            .no_proxy()
            .tls_version_min(match settings.min_tls_version {
                TlsVersion::Tls12 => reqwest::tls::Version::TLS_1_2,
                TlsVersion::Tls13 => reqwest::tls::Version::TLS_1_3,
            })
            // `Http::send` follows redirects, and checks where they lead.
            .redirect(redirect::Policy::none())
            .tls_danger_accept_invalid_certs(tls.insecure);
        for proxy in proxies {
            builder = builder.proxy(proxy.clone());
        }
        if let Some(identity) = identity.clone() {
            builder = builder.identity(identity);
        }
        builder
    };
    let with_system_authorities = if authorities.is_empty() {
        builder()
    } else {
        builder().tls_certs_merge(authorities.clone())
    };
    // A container image may lack system certificates. Plain HTTP and the given certificates must work without them.
    with_system_authorities
        .build()
        .or_else(|_| builder().tls_certs_only(authorities).build())
        .map_err(|_| {
            FieldError::redacted(
                "ca, cert and key",
                "they must be valid certificates, and the key that belongs to cert",
            )
        })
}

fn parse_authorities(pem: &str) -> Result<Vec<reqwest::Certificate>, FieldError> {
    if pem.is_empty() {
        return Ok(Vec::new());
    }
    match reqwest::Certificate::from_pem_bundle(pem.as_bytes()) {
        Ok(bundle) if !bundle.is_empty() => Ok(bundle),
        _ => Err(FieldError::redacted(
            "ca",
            "it must be one or more certificates in PEM",
        )),
    }
}

/// Returns a function that begins `step` and passes its argument on.
fn beginning<T>(step: Step) -> impl Fn(T) -> T + Clone {
    move |value| {
        step.begin();
        value
    }
}
