//! Where a Prometheus is.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use neap_api::validate::is_object_name;
use neap_units::split_service_host;
use reqwest::Url;
use reqwest::header::HeaderMap;

use crate::{Client, Direct, Limits, Steps};

/// Those of all commands.
pub const COMMAND_LIMITS: Limits = Limits {
    // Less than the Kubernetes client's, so that a slow query is recognised behind the proxy too.
    timeout: Duration::from_secs(25),
    max_bytes: 16 << 20,
};

/// An address that a user has given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// It gets nothing of the kubeconfig.
    Url(Url),
    /// It is reached through the API server.
    Service(ServiceAddress),
}

impl FromStr for Address {
    type Err = String;

    /// The error repeats no password, and no parameter, which may be a token.
    fn from_str(text: &str) -> Result<Self, String> {
        let url = Url::parse(text)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https"))
            .map(Self::Url);
        url.or_else(|| ServiceAddress::parse(text).map(Self::Service)).ok_or_else(|| {
            let without_login = text.rsplit('@').next().unwrap_or_default();
            let shown = without_login.split('?').next().unwrap_or_default();
            format!("{shown:?} is not allowed: it must be an http or https URL, or NAMESPACE/SERVICE:PORT")
        })
    }
}

/// Returns a client that sends `headers` to `url`, and nowhere else.
///
/// # Errors
/// TLS cannot be set up.
pub fn connect_to_url(url: &Url, headers: &HeaderMap) -> Result<Client, String> {
    let mut builder = reqwest::Client::builder();
    if url.host_str().is_some_and(is_loopback) {
        builder = builder.no_proxy();
    }
    let direct =
        Direct::new(builder, url.clone(), headers.clone()).map_err(|error| error.to_string())?;
    Ok(Client::new(direct, COMMAND_LIMITS))
}

/// Returns whether the host of a URL is this machine, which a proxy cannot reach.
pub fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || address.is_ok_and(|address| address.is_loopback())
}

/// A port of a Service, and the path before `/api/v1`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceAddress {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its number or name.
    pub port: String,
    /// Empty, or with a leading slash.
    pub path: String,
}

impl ServiceAddress {
    /// Parses `NAMESPACE/SERVICE:PORT` with an optional path.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.trim_end_matches('/').split('/');
        let namespace = parts.next()?;
        let (name, port) = parts.next()?.split_once(':')?;
        let is_valid = [namespace, name, port]
            .into_iter()
            .chain(parts.clone())
            .all(is_object_name);
        is_valid.then(|| Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            port: port.to_owned(),
            path: parts.flat_map(|part| ["/", part]).collect(),
        })
    }

    /// Returns the Service that `url` would mean inside a cluster, such as `http://prometheus.monitoring.svc:9090`.
    pub fn of_url(url: &Url) -> Option<Self> {
        let host = url.domain().filter(|_| url.scheme() == "http")?;
        let (name, namespace, _) = split_service_host(host)?;
        Self::parse(&format!(
            "{namespace}/{name}:{}{}",
            url.port_or_known_default()?,
            url.path()
        ))
    }
}

impl fmt::Display for ServiceAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}/{}:{}{}",
            self.namespace, self.name, self.port, self.path
        )
    }
}

/// A Prometheus that only a client of Kubernetes can reach.
#[derive(Clone, Copy, Debug)]
pub struct InCluster<'a> {
    /// As for kubectl.
    pub kubeconfig: Option<&'a Path>,
    /// As for kubectl.
    pub context: Option<&'a str>,
    /// `None` if it has to be searched for.
    pub service: Option<&'a ServiceAddress>,
    /// What it gets with each query.
    pub headers: &'a HeaderMap,
    /// The times for which it should have data.
    pub steps: Steps,
}

/// Connects to it. With this, a command needs no such client of its own.
pub type ConnectInCluster = fn(InCluster<'_>) -> LocalBoxFuture<'_, Result<Client, String>>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_may_mean_a_service() {
        let service = |url: &str| {
            ServiceAddress::of_url(&url.parse().unwrap()).map(|service| service.to_string())
        };
        assert_eq!(
            service("http://p.monitoring.svc.cluster.local:9090/").as_deref(),
            Some("monitoring/p:9090")
        );
        assert_eq!(
            service("http://gateway.mimir/prometheus").as_deref(),
            Some("mimir/gateway:80/prometheus")
        );
        assert_eq!(
            [
                service("http://p.example.com"),
                service("http://127.0.0.1:9090")
            ],
            [None, None]
        );
    }
}
