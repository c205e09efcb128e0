//! The hosts to which credentials may be sent.

use crate::field_error::FieldError;

/// The hosts to which credentials may be sent, as in the annotation `neap.dev/allowed-hosts`.
///
/// An entry is a name, an address, or `*.` with a domain, and may end with a port.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedHosts(Vec<String>);

impl AllowedHosts {
    /// Parses entries that are separated by commas. An empty list allows no host.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let entries = text.split(',').map(|entry| normalized(entry.trim()));
        Self(entries.filter(|entry| !entry.is_empty()).collect())
    }

    /// Checks a host, which `field` names, against the annotation of a TriggerAuthentication.
    ///
    /// # Errors
    /// If the host is not listed.
    pub fn check(&self, field: &str, host: &str, port: u16) -> Result<(), FieldError> {
        if self.contains(host, port) {
            return Ok(());
        }
        let allowed = format!(
            "the annotation neap.dev/allowed-hosts of the TriggerAuthentication allows its credentials only for {self}"
        );
        Err(FieldError::invalid(
            field,
            format!("{host}:{port}"),
            allowed,
        ))
    }

    /// Returns whether credentials may be sent to `host`.
    #[must_use]
    pub fn contains(&self, host: &str, port: u16) -> bool {
        let host = normalized(host);
        // An address with colons has brackets if a port follows.
        let with_port = if host.contains(':') && !host.starts_with('[') {
            format!("[{host}]:{port}")
        } else {
            format!("{host}:{port}")
        };
        self.0.iter().any(|entry| match entry.strip_prefix('*') {
            Some(domain) if domain.starts_with('.') => [&host, &with_port]
                .iter()
                .any(|host| host.len() > domain.len() && host.ends_with(domain)),
            _ => *entry == host || *entry == with_port,
        })
    }
}

impl std::fmt::Display for AllowedHosts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.join(", "))
    }
}

/// Returns a name in lower case without the dot that ends an absolute name, or an address without brackets.
fn normalized(host: &str) -> String {
    let inner = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'));
    let host = inner.unwrap_or(host);
    host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_a_host_a_domain_or_a_host_with_port() {
        let hosts =
            AllowedHosts::parse("db.example.com, *.Shop.svc,10.0.0.1:9090, [fd00::1]:80,fd00::2,");
        for (host, port) in [
            ("DB.example.com", 1),
            ("db.example.com.", 1),
            ("prometheus.shop.svc", 9090),
            ("10.0.0.1", 9090),
            ("fd00::1", 80),
            ("[fd00::1]", 80),
            ("[fd00::2]", 7),
        ] {
            assert!(hosts.contains(host, port), "{host}:{port}");
        }
        for (host, port) in [
            ("example.com", 1),
            ("a.db.example.com", 1),
            ("shop.svc", 80),
            (".shop.svc", 80),
            ("evilshop.svc", 80),
            ("10.0.0.1", 80),
            ("fd00::1", 81),
            ("", 1),
        ] {
            assert!(!hosts.contains(host, port), "{host}:{port}");
        }
        assert!(!AllowedHosts::parse("").contains("a", 1));
        assert!(
            !AllowedHosts::parse("*").contains("a", 1),
            "there is no entry for all hosts"
        );
    }
}
