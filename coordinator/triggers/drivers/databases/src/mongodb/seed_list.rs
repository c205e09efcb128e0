//! The records in DNS behind `mongodb+srv`. The resolver of the system finds only addresses.

use neap_connect::{Decoder, NetworkConfig, PollError, ServerStream};

use super::NAME;

const SOURCE_NAME: &str = "the DNS server";

const TXT: u8 = 16;
const SRV: u8 = 33;

/// The size of the largest replica set.
const MAX_RECORDS: i16 = 50;

/// Also ends a loop of pointers.
const MAX_LABELS: usize = 128;

const UNRESOLVED: PollError = PollError::Unresolved { source_name: NAME };

pub(super) struct SeedList {
    pub(super) addresses: Vec<String>,
    pub(super) login_database: Option<String>,
}

impl SeedList {
    pub(super) async fn of(host: &str) -> Result<Self, PollError> {
        let resolvers = tokio::fs::read_to_string("/etc/resolv.conf")
            .await
            .unwrap_or_default();
        let resolver = resolvers
            .lines()
            .find_map(|line| line.strip_prefix("nameserver"))
            .ok_or(UNRESOLVED)?;
        Self::from_resolver(resolver.trim(), 53, &host.to_lowercase()).await
    }

    async fn from_resolver(resolver: &str, port: u16, host: &str) -> Result<Self, PollError> {
        // It may have a local address, and no tenant chooses it.
        let mut stream =
            ServerStream::connect(SOURCE_NAME, NetworkConfig::local().settings, resolver, port)
                .await?;
        // DNS is not authenticated, so it must not lead the credentials to another domain.
        let parent = host
            .split_once('.')
            .map(|(_, parent)| parent)
            .filter(|parent| parent.contains('.'));
        let domain = format!(".{}", parent.unwrap_or(host));
        let message = ask(&mut stream, &format!("_mongodb._tcp.{host}"), SRV).await?;
        let mut addresses = Vec::new();
        for mut record in answers(&message, SRV)? {
            let [_priority, _weight, port] =
                [record.array()?, record.array()?, record.array()?].map(u16::from_be_bytes);
            let target = name(&mut record, &message, MAX_LABELS)?;
            if target.ends_with(&domain) {
                addresses.push(format!("{target}:{port}"));
            }
        }
        if addresses.is_empty() {
            return Err(UNRESOLVED);
        }

        let message = ask(&mut stream, host, TXT).await?;
        let mut options = String::new();
        for mut record in answers(&message, TXT)? {
            while let Ok(length) = record.u8() {
                options += &String::from_utf8_lossy(record.bytes(length)?);
            }
        }
        let login_database = options
            .split('&')
            .find_map(|option| option.strip_prefix("authSource="))
            .map(str::to_owned);
        Ok(Self {
            addresses,
            login_database,
        })
    }
}

async fn ask(stream: &mut ServerStream, name: &str, kind: u8) -> Result<Vec<u8>, PollError> {
    // One question, with recursion.
    let mut query = vec![0, kind, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        if !(1..64).contains(&label.len()) || name.len() > 253 {
            return Err(UNRESOLVED);
        }
        query.push(label.len() as u8);
        query.extend(label.bytes());
    }
    query.extend([0, 0, kind, 0, 1]);
    stream
        .send(&[&(query.len() as u16).to_be_bytes(), &query[..]].concat())
        .await?;
    let length = u16::from_be_bytes(stream.read_array().await?);
    stream.read(length.into()).await
}

fn answers(message: &[u8], kind: u8) -> Result<Vec<Decoder<'_>>, PollError> {
    let mut rest = Decoder::new(SOURCE_NAME, message);
    let (_header, count, _other_counts) = (rest.bytes(6)?, rest.i16()?, rest.bytes(4)?);
    let _question = (name(&mut rest, message, MAX_LABELS)?, rest.bytes(4)?);
    let mut records = Vec::new();
    for _ in 0..count.min(MAX_RECORDS) {
        name(&mut rest, message, MAX_LABELS)?;
        let (found, _class_and_ttl, length) = (rest.i16()?, rest.bytes(6)?, rest.i16()?);
        let data = rest.bytes(length)?;
        if found == i16::from(kind) {
            records.push(Decoder::new(SOURCE_NAME, data));
        }
    }
    Ok(records)
}

fn name(rest: &mut Decoder<'_>, message: &[u8], labels_left: usize) -> Result<String, PollError> {
    let labels_left = labels_left.checked_sub(1).ok_or_else(|| rest.malformed())?;
    match rest.u8()? {
        0 => Ok(String::new()),
        pointer @ 0xc0.. => {
            let mut earlier = Decoder::new(SOURCE_NAME, message);
            earlier.bytes(u16::from_be_bytes([pointer & 0x3f, rest.u8()?]))?;
            name(&mut earlier, message, labels_left)
        }
        length => {
            let label = String::from_utf8_lossy(rest.bytes(length)?).to_lowercase();
            if !label
                .chars()
                .all(|sign| sign.is_ascii_alphanumeric() || "-_".contains(sign))
            {
                return Err(rest.malformed());
            }
            let parent = name(rest, message, labels_left)?;
            Ok(if parent.is_empty() {
                label
            } else {
                format!("{label}.{parent}")
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use neap_triggers::testing::serve_recorded;

    use super::*;

    fn response(kind: u8, data: &[u8]) -> Vec<u8> {
        let question = b"\0\0\x81\x80\0\x01\0\x01\0\0\0\0\x02db\x07example\x03com\0\0\0\0\x01";
        let record = [0xc0, 12, 0, kind, 0, 1, 0, 0, 0, 9, 0, data.len() as u8];
        let message = [&question[..], &record, data].concat();
        [&[0, message.len() as u8], &message[..]].concat()
    }

    async fn seeds(target: &[u8]) -> Result<SeedList, PollError> {
        let servers = response(SRV, &[b"\0\0\0\0\x69\x89", target].concat());
        let port = serve_recorded([servers, response(TXT, b"\x10authSource=admin")].concat()).await;
        SeedList::from_resolver("127.0.0.1", port, "db.example.com").await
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
