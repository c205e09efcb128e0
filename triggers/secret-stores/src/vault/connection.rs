//! The HTTP client for Vault, with the variables, retries and redirects of Vault's own client.

use std::sync::Arc;
use std::time::Duration;

use neap_connect::encoding::escape_path;
use neap_connect::{
    Digest, FieldError, Http, Network, PollError, Response, TlsOptions, secret_header,
};
use parking_lot::Mutex;
use reqwest::header::HeaderValue;
use reqwest::{StatusCode, Url};
use serde_json::Value;
use tokio::time::sleep;

pub(super) const NAME: &str = "Vault";
/// Waits for a performance standby, which responds with 412 until it has received a new token.
const STANDBY_DELAYS: [Duration; 3] = [
    Duration::from_millis(250),
    Duration::from_secs(1),
    Duration::from_secs(2),
];
/// A standby redirects once, and a gateway before it may do so too.
const MAX_REDIRECTS: usize = 3;

pub(super) struct Connection {
    network: Network,
    namespace: Option<String>,
    /// Whether an administrator has listed the server. The variables apply only then.
    is_trusted: bool,
    /// Keeps the connections and pauses between requests, while the TLS settings have this digest.
    last: Mutex<Option<(Digest, Arc<Http>)>>,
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

    /// Reads `url`, or writes `body` to it.
    pub(super) async fn send(
        &self,
        mut url: String,
        token: Option<HeaderValue>,
        body: Option<Value>,
    ) -> Result<Response, PollError> {
        let http = self.http().await?;
        let (mut delays, mut redirects) = (STANDBY_DELAYS.into_iter(), 0);
        loop {
            let mut request = match &body {
                Some(body) => http.post(&url).json(body),
                None => http.get(&url),
            };
            if let Some(token) = &token {
                request = request.header("x-vault-token", token);
            }
            // A Vault Proxy may require this header.
            let response = http.send(request.header("x-vault-request", "true")).await?;
            if response.status() == StatusCode::PRECONDITION_FAILED
                && let Some(delay) = delays.next()
            {
                sleep(delay).await;
            } else if redirects < MAX_REDIRECTS
                && let Some(next) = redirect(&url, &response)
            {
                // The request may have the coordinator's token, and the connection its certificate.
                if self.is_trusted && check_listed(&next, &self.network).is_err() {
                    let reason = "it redirects to a host that is not in the chart value podIdentity.allowedHosts";
                    return Err(PollError::refused(NAME, reason));
                }
                (url, redirects) = (next.into(), redirects + 1);
            } else {
                return Ok(response);
            }
        }
    }

    /// Returns a client with the current certificates.
    async fn http(&self) -> Result<Arc<Http>, FieldError> {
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
        if let Some((digest, http)) = &*self.last.lock()
            && *digest == tls.digest()
        {
            return Ok(http.clone());
        }
        let mut http = self.network.issuer(NAME, &tls)?.without_redirects();
        if let Some(namespace) = &self.namespace {
            http = http.with_header("x-vault-namespace", secret_header("namespace", namespace)?);
        }
        let http = Arc::new(http);
        *self.last.lock() = Some((tls.digest(), http.clone()));
        Ok(http)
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

/// Returns where a request has to be repeated with its token. A standby names the same path at the active node.
fn redirect(from: &str, response: &Response) -> Option<Url> {
    let location: String = response
        .header("location")
        .filter(|_| response.status().is_redirection())?;
    let from = Url::parse(from).ok()?;
    let to = from.join(&location).ok()?;
    let keeps_tls = ["https", from.scheme()].contains(&to.scheme());
    let is_same_request = to.path() == from.path() && to.query().is_none();
    (to.origin() == from.origin() || (keeps_tls && is_same_request)).then_some(to)
}

/// Checks that an administrator has listed the server of `url`.
pub(super) fn check_listed(url: &Url, network: &Network) -> Result<(), FieldError> {
    let host = url.host_str().unwrap_or_default();
    let port = url.port_or_known_default().unwrap_or_default();
    network
        .recipients("")
        .check(host, port, url.scheme() == "https")
}
