//! The settings of a `krb5.conf` that locate realms. All other lines are ignored, also `include`.

use neap_connect::{Digest, split_host_port};

/// Host and port.
pub(crate) type Address = (String, u16);

const DEFAULT_PORT: u16 = 88;
/// Of all realms together.
const MAX_SERVERS: usize = 100;

#[derive(Default)]
pub(crate) struct Config {
    /// Realms, each with one of its KDCs.
    servers: Vec<(Digest, Address)>,
    /// Hosts, or domains with a leading dot, and their realms.
    domains: Vec<(String, String)>,
    /// `dns_lookup_kdc`. As in KEDA, it is off by default.
    pub(crate) uses_dns: bool,
}

impl Config {
    pub(crate) fn parse(text: &str) -> Self {
        let (mut config, mut section, mut blocks) = (Self::default(), "", Vec::new());
        for line in text.lines() {
            let line = line
                .split(['#', ';'])
                .next()
                .unwrap_or_default()
                .trim()
                .trim_end_matches('*');
            let (key, value) = line.split_once('=').unwrap_or((line, ""));
            match (section, &blocks[..], key.trim(), value.trim()) {
                _ if line.starts_with('[') => section = line,
                (_, _, name, "{") => blocks.push(name),
                (_, _, "}", _) => _ = blocks.pop(),
                ("[libdefaults]", [], "dns_lookup_kdc", value) => {
                    config.uses_dns = value.starts_with(['t', 'T', 'y', 'Y', '1'])
                }
                ("[realms]", &[realm], "kdc", address) if config.servers.len() < MAX_SERVERS => {
                    let server = split_host_port(address.trim_start_matches("tcp/"), DEFAULT_PORT);
                    config
                        .servers
                        .extend(server.map(|server| (Digest::of([realm]), server)));
                }
                ("[domain_realm]", [], domain, realm) if !realm.is_empty() => config
                    .domains
                    .push((domain.to_lowercase(), realm.to_owned())),
                _ => {}
            }
        }
        config
    }

    pub(crate) fn servers_of(&self, realm: &str) -> impl Iterator<Item = &Address> {
        let realm = Digest::of([realm]);
        self.servers
            .iter()
            .filter(move |(known, _)| *known == realm)
            .map(|(_, server)| server)
    }

    pub(crate) fn realm_of(&self, host: &str) -> Option<&str> {
        let host = host.to_lowercase();
        let matching = self.domains.iter().filter(|(domain, _)| {
            *domain == host || (domain.starts_with('.') && host.ends_with(domain))
        });
        matching
            .max_by_key(|(domain, _)| domain.len())
            .map(|(_, realm)| realm.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_and_domains_belong_to_their_realms() {
        let config = Config::parse(
            "includedir /etc/krb5.conf.d/
            [realms]
            A = {
              kdc = one.a # the primary
              auth_to_local_names = {
                kdc = root
              }
              kdc = [::1]:750
            }
            B = {
              kdc = one.b
            }
            [domain_realm]
            .eu.example.com = B
            .example.com = A",
        );
        let servers: Vec<_> = config
            .servers_of("A")
            .map(|(host, port)| format!("{host}:{port}"))
            .collect();
        assert_eq!(servers, ["one.a:88", "[::1]:750"]);
        let realms = ["k.example.com", "k.EU.example.com", "anexample.com"]
            .map(|host| config.realm_of(host));
        assert_eq!(realms, [Some("A"), Some("B"), None]);
    }
}
