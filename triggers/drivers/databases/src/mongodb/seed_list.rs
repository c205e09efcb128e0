//! The records in DNS behind `mongodb+srv`.

use neap_connect::PollError;
use neap_connect::dns::Resolver;

use super::NAME;

const UNRESOLVED: PollError = PollError::Unresolved { source_name: NAME };

#[derive(Default)]
pub(super) struct SeedList {
    pub(super) addresses: Vec<String>,
    options: String,
    /// Why the TXT record is unknown. As in KEDA, the login is tried without it.
    pub(super) options_error: Option<PollError>,
}

impl SeedList {
    pub(super) async fn of(host: &str, resolver: &Resolver) -> Result<Self, PollError> {
        let host = &host.to_lowercase();
        // DNS is not authenticated, so it must not lead the credentials to another domain.
        let parent = host
            .split_once('.')
            .map(|(_, parent)| parent)
            .filter(|parent| parent.contains('.'));
        let domain = format!(".{}", parent.unwrap_or(host));
        let mut servers = resolver.servers(&format!("_mongodb._tcp.{host}")).await?;
        servers.retain(|(host, _)| host.ends_with(&domain));
        if servers.is_empty() {
            return Err(UNRESOLVED);
        }
        let options = resolver.text(host).await;
        Ok(Self {
            addresses: servers
                .iter()
                .map(|(host, port)| format!("{host}:{port}"))
                .collect(),
            options_error: options.as_ref().err().cloned(),
            options: options.unwrap_or_default(),
        })
    }

    /// Returns an option in the TXT record.
    pub(super) fn option(&self, name: &str) -> Option<&str> {
        let mut options = self
            .options
            .split('&')
            .filter_map(|option| option.split_once('='));
        options.find_map(|(key, value)| key.eq_ignore_ascii_case(name).then_some(value))
    }
}
