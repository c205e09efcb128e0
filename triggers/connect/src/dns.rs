//! Records of the types SRV and TXT. The resolver of the system finds only addresses.

use crate::{Decoder, NetworkConfig, PollError, ServerStream};

const SOURCE_NAME: &str = "the DNS server";

const TXT: u8 = 16;
const SRV: u8 = 33;

/// The size of MongoDB's largest replica set.
const MAX_RECORDS: i16 = 50;

/// Also ends a loop of pointers.
const MAX_LABELS: usize = 128;

/// A connection to a DNS server. Every method fails if the server does.
pub struct Resolver(ServerStream);

impl Resolver {
    /// Connects to the first server in `/etc/resolv.conf`.
    pub async fn of_system() -> Result<Self, PollError> {
        let config = tokio::fs::read_to_string("/etc/resolv.conf")
            .await
            .unwrap_or_default();
        let server = config
            .lines()
            .find_map(|line| line.strip_prefix("nameserver"));
        Self::connect(server.unwrap_or("localhost").trim(), 53).await
    }

    /// Connects to a server that no tenant has chosen. It may have a local address.
    pub async fn connect(host: &str, port: u16) -> Result<Self, PollError> {
        ServerStream::connect(SOURCE_NAME, NetworkConfig::local().settings, host, port)
            .await
            .map(Self)
    }

    /// Returns the hosts and ports of a service, in the order of their priority.
    pub async fn servers(&mut self, service: &str) -> Result<Vec<(String, u16)>, PollError> {
        let message = ask(&mut self.0, service, SRV).await?;
        let mut servers = Vec::new();
        for mut record in answers(&message, SRV)? {
            let [priority, _weight, port] =
                [record.array()?, record.array()?, record.array()?].map(u16::from_be_bytes);
            servers.push((priority, (name(&mut record, &message, MAX_LABELS)?, port)));
        }
        servers.sort_by_key(|(priority, _)| *priority);
        Ok(servers.into_iter().map(|(_, server)| server).collect())
    }

    /// Returns the texts of a name, joined.
    pub async fn text(&mut self, name: &str) -> Result<String, PollError> {
        let message = ask(&mut self.0, name, TXT).await?;
        let mut text = String::new();
        for mut record in answers(&message, TXT)? {
            while let Ok(length) = record.u8() {
                text += &String::from_utf8_lossy(record.bytes(length)?);
            }
        }
        Ok(text)
    }
}

async fn ask(stream: &mut ServerStream, name: &str, kind: u8) -> Result<Vec<u8>, PollError> {
    // One question, with recursion.
    let mut query = vec![0, kind, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        if !(1..64).contains(&label.len()) || name.len() > 253 {
            return Err(stream.refused("the name is invalid"));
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
