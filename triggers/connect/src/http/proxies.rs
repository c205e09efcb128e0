//! Chooses the proxy of a request by the rules of Go. Those of reqwest lack `*.DOMAIN` and ports.

use std::net::IpAddr;

use reqwest::Url;

use crate::addresses::without_brackets;
use crate::environment::Environment;
use crate::field_error::FieldError;
use crate::lookups::own_addresses;

/// The proxies that the environment names.
pub(super) struct Proxies {
    http: Option<Url>,
    https: Option<Url>,
    no_proxy: NoProxy,
}

/// The servers that are reached directly: those on loopback, and those that `NO_PROXY` lists.
pub struct NoProxy(Vec<Exception>);

/// An entry of `NO_PROXY`.
struct Exception {
    hosts: Hosts,
    port: Option<u16>,
}

enum Hosts {
    All,
    Address(IpAddr),
    /// With the length of its prefix.
    Network(IpAddr, u32),
    /// Includes its subdomains. With a leading dot, it means only them.
    Domain(String),
}

impl Proxies {
    /// Returns `None` if there are none.
    pub(super) fn of(environment: &Environment) -> Result<Option<Self>, FieldError> {
        // Unlike the usual names, Neap's own do not affect the client of the API server.
        let variable = |name: &str| {
            let names = [format!("NEAP_{name}"), name.to_owned(), name.to_lowercase()];
            names.iter().find_map(|name| environment.get(name))
        };
        let http = variable("HTTP_PROXY").map(parse_proxy).transpose()?;
        let https = variable("HTTPS_PROXY").map(parse_proxy).transpose()?;
        Ok((http.is_some() || https.is_some()).then(|| Self {
            http,
            https,
            no_proxy: NoProxy::parse(variable("NO_PROXY").unwrap_or_default()),
        }))
    }

    /// Returns the proxy for `url`, or `None` for a direct connection.
    pub(super) fn choose(&self, url: &Url) -> Option<&Url> {
        let proxy = match url.scheme() {
            "https" => self.https.as_ref()?,
            _ => self.http.as_ref()?,
        };
        let (host, port) = (url.host_str()?, url.port_or_known_default());
        let is_direct = own_addresses(host).is_some() || self.no_proxy.contains(host, port);
        (!is_direct).then_some(proxy)
    }
}

impl NoProxy {
    /// Parses the value of `NO_PROXY`.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        Self(text.split(',').filter_map(Exception::parse).collect())
    }

    /// Returns whether a server is reached directly. `host` must be in lower case.
    #[must_use]
    pub fn contains(&self, host: &str, port: Option<u16>) -> bool {
        let address = parse_address(host);
        host == "localhost"
            || address.is_some_and(|address| address.is_loopback())
            || self.0.iter().any(|entry| {
                (entry.port.is_none() || entry.port == port) && entry.hosts.contain(host, address)
            })
    }
}

fn parse_proxy(text: &str) -> Result<Url, FieldError> {
    let url = Url::parse(text).ok().filter(Url::has_host);
    let with_scheme = || {
        Url::parse(&format!("http://{text}"))
            .ok()
            .filter(|_| !text.contains("://"))
    };
    url.or_else(with_scheme).ok_or_else(|| {
        FieldError::redacted(
            "HTTP_PROXY or HTTPS_PROXY",
            "the coordinator's proxy must be a URL",
        )
    })
}

fn parse_address(host: &str) -> Option<IpAddr> {
    let address: IpAddr = without_brackets(host).parse().ok()?;
    Some(address.to_canonical())
}

impl Exception {
    /// Returns `None` for an entry that can match nothing. Go ignores these too.
    fn parse(entry: &str) -> Option<Self> {
        let entry = entry.trim();
        let (host, port) = match entry.rsplit_once(':') {
            Some((host, port)) if host.ends_with(']') || !host.contains(':') => {
                (host, Some(port.parse().ok()?))
            }
            _ => (entry, None),
        };
        let hosts = if entry == "*" {
            Hosts::All
        } else if let Some((address, length)) = host.split_once('/') {
            Hosts::Network(address.parse().ok()?, length.parse().ok()?)
        } else if let Some(address) = parse_address(host) {
            Hosts::Address(address)
        } else {
            // As in curl and unlike in Go, `.DOMAIN` includes the domain itself.
            let host = host.strip_prefix('.').unwrap_or(host);
            let parent = host.strip_prefix("*.");
            // Gives it the spelling of a request's host: lower case and Punycode.
            let url = Url::parse(&format!("http://{}", parent.unwrap_or(host))).ok()?;
            Hosts::Domain(format!("{}{}", parent.map_or("", |_| "."), url.domain()?))
        };
        Some(Self { hosts, port })
    }
}

impl Hosts {
    fn contain(&self, host: &str, address: Option<IpAddr>) -> bool {
        match (self, address) {
            (Self::All, _) => true,
            (Self::Address(own), Some(address)) => *own == address,
            (Self::Network(IpAddr::V4(own), length), Some(IpAddr::V4(address))) => {
                (own.to_bits() ^ address.to_bits()).leading_zeros() >= *length
            }
            (Self::Network(IpAddr::V6(own), length), Some(IpAddr::V6(address))) => {
                (own.to_bits() ^ address.to_bits()).leading_zeros() >= *length
            }
            (Self::Domain(domain), None) => {
                host.strip_suffix(domain.as_str()).is_some_and(|rest| {
                    domain.starts_with('.') || rest.is_empty() || rest.ends_with('.')
                })
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceptions_have_the_forms_of_go() {
        for (exceptions, direct, proxied) in [
            ("", "localhost 127.0.0.2 [::1]", "a.test"),
            ("a.test, *", "b.test 192.0.2.1", ""),
            ("A.test", "a.test b.a.test:1", "ba.test test"),
            (
                ".a.test,,*.svc",
                "a.test b.a.test a.b.svc",
                "ba.test svc asvc",
            ),
            ("a.test:443,*.svc:1", "a.test a.svc:1", "a.test:1 a.svc"),
            ("bücher.test", "xn--bcher-kva.test", "bucher.test"),
            (
                "192.0.2.1,192.0.2.2:1",
                "192.0.2.1 192.0.2.2:1",
                "192.0.2.2",
            ),
            ("192.0.2.0/25", "192.0.2.127", "192.0.2.128 [fd00::1]"),
            ("fd00::1,[fd00::2]:1", "[fd00::1] [fd00::2]:1", "[fd00::2]"),
            ("fd00::/16", "[fd00:1::1]", "[fd01::1]"),
            (":443,a.test:x,192.0.2.1/33,.1", "", "a.test 192.0.2.1"),
        ] {
            let variables = [("https_proxy", "proxy:3128"), ("NO_PROXY", exceptions)];
            let proxies = Proxies::of(&variables.into_iter().collect())
                .unwrap()
                .unwrap();
            for (hosts, expected) in [(direct, None), (proxied, Some("http://proxy:3128/"))] {
                for host in hosts.split_whitespace() {
                    let proxy = proxies.choose(&format!("https://{host}").parse().unwrap());
                    assert_eq!(proxy.map(Url::as_str), expected, "{exceptions}: {host}");
                }
            }
        }
    }
}
