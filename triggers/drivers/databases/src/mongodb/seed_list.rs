//! The records in DNS behind `mongodb+srv`.

use neap_connect::PollError;
use neap_connect::dns::Resolver;

use super::NAME;

const UNRESOLVED: PollError = PollError::Unresolved { source_name: NAME };

pub(super) struct SeedList {
    pub(super) addresses: Vec<String>,
    pub(super) login_database: Option<String>,
}

impl SeedList {
    pub(super) async fn of(host: &str) -> Result<Self, PollError> {
        Self::from_resolver(Resolver::of_system().await?, &host.to_lowercase()).await
    }

    async fn from_resolver(mut resolver: Resolver, host: &str) -> Result<Self, PollError> {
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
        let options = resolver.text(host).await?;
        Ok(Self {
            addresses: servers
                .iter()
                .map(|(host, port)| format!("{host}:{port}"))
                .collect(),
            login_database: options
                .split('&')
                .find_map(|option| option.strip_prefix("authSource="))
                .map(str::to_owned),
        })
    }
}

#[cfg(test)]
mod tests {
    use neap_triggers::testing::serve_recorded;

    use super::*;

    const TXT: u8 = 16;
    const SRV: u8 = 33;

    fn response(kind: u8, data: &[u8]) -> Vec<u8> {
        let question = b"\0\0\x81\x80\0\x01\0\x01\0\0\0\0\x02db\x07example\x03com\0\0\0\0\x01";
        let record = [0xc0, 12, 0, kind, 0, 1, 0, 0, 0, 9, 0, data.len() as u8];
        let message = [&question[..], &record, data].concat();
        [&[0, message.len() as u8], &message[..]].concat()
    }

    async fn seeds(target: &[u8]) -> Result<SeedList, PollError> {
        let servers = response(SRV, &[b"\0\0\0\0\x69\x89", target].concat());
        let port = serve_recorded([servers, response(TXT, b"\x10authSource=admin")].concat()).await;
        SeedList::from_resolver(
            Resolver::connect("127.0.0.1", port).await?,
            "db.example.com",
        )
        .await
    }

    #[tokio::test]
    async fn only_servers_in_the_same_domain_are_used() {
        let found = seeds(b"\x01a\xc0\x0f").await.unwrap();
        assert_eq!(found.addresses, ["a.example.com:27017"]);
        assert_eq!(found.login_database.as_deref(), Some("admin"));
        assert_eq!(seeds(b"\x05thief\x03com\0").await.err(), Some(UNRESOLVED));
    }

    #[tokio::test]
    async fn a_name_that_points_to_itself_is_an_error() {
        let result = seeds(b"\xc0\x32").await;
        assert!(matches!(result, Err(PollError::InvalidResponse { .. })));
    }
}
