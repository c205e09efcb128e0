//! Records of the types SRV and TXT. The resolver of the system finds only addresses.
//!
//! Transports and decoding are hickory's. Its pool of servers is not used: that never tries TCP if UDP
//! is blocked, and copies each address of a referral once for each of its NS records.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use futures::future::{FutureExt, select_ok};
use hickory_resolver::config::{ConnectionConfig, ResolverOpts};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::xfer::FirstAnswer;
use hickory_resolver::net::{DnsHandle, NetError};
use hickory_resolver::proto::op::{DnsRequestOptions, DnsResponse, Message, Query, ResponseCode};
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use hickory_resolver::{ConnectionProvider, PoolContext, TlsConfig};

use crate::failure::connection_error;
use crate::poll_error::PollError;
use crate::step::Step;

const SOURCE_NAME: &str = "the DNS server";
const PORT: u16 = 53;
/// The size of MongoDB's largest replica set.
const MAX_RECORDS: usize = 50;
/// The head start of each server before the next one, and of UDP before TCP.
const ATTEMPT_DELAY: Duration = Duration::from_millis(500);
/// Time for one server and one transport, as in glibc.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Asks DNS servers that no tenant has chosen. They may have local addresses. A look-up fails if all of them do.
pub struct Resolver(Vec<SocketAddr>);

impl Resolver {
    /// Uses the servers in `/etc/resolv.conf`.
    pub async fn of_system() -> Result<Self, PollError> {
        let read = tokio::task::spawn_blocking(|| std::fs::read("/etc/resolv.conf")).await;
        let file = read.map_err(|_| no_server())?.unwrap_or_default();
        Ok(Self::configured(&String::from_utf8_lossy(&file)))
    }

    /// hickory's parser refuses the whole file for an odd search domain, and is missing on macOS and Windows.
    fn configured(file: &str) -> Self {
        let server = |line: &str| {
            let rest = line.trim_start().strip_prefix("nameserver")?.trim_start();
            let address = rest.split([' ', '\t', '%', '#', ';']).next()?;
            Some(SocketAddr::new(address.parse().ok()?, PORT))
        };
        let mut servers: Vec<_> = file.lines().filter_map(server).collect();
        if servers.is_empty() {
            // As in glibc.
            servers.push((Ipv4Addr::LOCALHOST, PORT).into());
        }
        Self(servers)
    }

    /// Uses these servers, and prefers the first.
    #[must_use]
    pub fn at(servers: &[SocketAddr]) -> Self {
        Self(servers.to_vec())
    }

    /// Returns the hosts and ports of a service, in the order of their priority.
    pub async fn servers(&self, service: &str) -> Result<Vec<(String, u16)>, PollError> {
        Ok(self.look_up(service, RecordType::SRV).await?.servers)
    }

    /// Returns the texts of a name, joined.
    pub async fn text(&self, name: &str) -> Result<String, PollError> {
        Ok(self.look_up(name, RecordType::TXT).await?.text)
    }

    async fn look_up(&self, name: &str, kind: RecordType) -> Result<Answer, PollError> {
        if self.0.is_empty() {
            return Err(no_server());
        }
        Step::Dns.begin();
        let mut name = Name::from_ascii(name)
            .map_err(|_| PollError::refused(SOURCE_NAME, "the name is invalid"))?;
        name.set_fqdn(true);
        let query = &Query::query(name, kind);
        let mut attempts = Vec::new();
        for (server, rank) in self.0.iter().zip(0_u32..) {
            attempts.push(Box::pin(async move {
                tokio::time::sleep(ATTEMPT_DELAY * rank).await;
                ask(*server, query).await
            }));
        }
        Ok(select_ok(attempts).await?.0)
    }
}

async fn ask(server: SocketAddr, query: &Query) -> Result<Answer, PollError> {
    let (udp_is_running, udp_has_ended) = tokio::sync::oneshot::channel::<()>();
    let udp = async {
        let response = exchange(server, ConnectionConfig::udp(), query).await;
        drop(udp_is_running);
        match response {
            Ok(response) if response.truncation => Err(NetError::from("truncated")),
            response => response,
        }
    };
    let tcp = async {
        let _ = tokio::time::timeout(ATTEMPT_DELAY, udp_has_ended).await;
        exchange(server, ConnectionConfig::tcp(), query).await
    };
    match select_ok([udp.boxed(), tcp.boxed()]).await {
        Ok((response, _)) => Answer::decode(response.as_buffer()),
        Err(NetError::Timeout) => Err(PollError::Timeout {
            source_name: SOURCE_NAME,
            step: Step::Dns,
            waited: TIMEOUT,
        }),
        Err(NetError::Io(error)) => Err(connection_error(
            SOURCE_NAME,
            &std::io::Error::from(error.kind()),
        )),
        Err(_) => Err(malformed()),
    }
}

async fn exchange(
    server: SocketAddr,
    mut transport: ConnectionConfig,
    query: &Query,
) -> Result<DnsResponse, NetError> {
    transport.port = server.port();
    let mut options = ResolverOpts::default();
    options.timeout = TIMEOUT;
    let context = PoolContext::new(options, TlsConfig::new()?);
    // It owns the task of the connection.
    let runtime = TokioRuntimeProvider::default();
    let connection = runtime
        .new_connection(server.ip(), &transport, &context)?
        .await?;
    let mut request = DnsRequestOptions::default();
    // Some servers refuse EDNS. Long answers come over TCP.
    request.use_edns = false;
    connection
        .lookup(query.clone(), request)
        .first_answer()
        .await
}

/// The records in a message of a server.
pub struct Answer {
    servers: Vec<(String, u16)>,
    text: String,
}

impl Answer {
    /// Fails if the message is malformed or reports a failure, which must not pass for a name without records.
    pub fn decode(message: &[u8]) -> Result<Self, PollError> {
        let message = Message::from_vec(message).map_err(|_| malformed())?;
        let code = message.metadata.response_code;
        if !matches!(code, ResponseCode::NoError | ResponseCode::NXDomain) {
            return Err(PollError::invalid(
                SOURCE_NAME,
                format!("it reports a failure, RCODE {}", u16::from(code)),
            ));
        }
        let (mut servers, mut text) = (Vec::new(), String::new());
        for record in message.answers.iter().take(MAX_RECORDS) {
            match &record.data {
                // The root says that there is no such service.
                RData::SRV(server) if !server.target.is_root() => {
                    servers.push((server.priority, (host(&server.target)?, server.port)));
                }
                RData::TXT(parts) => text += &String::from_utf8_lossy(&parts.txt_data.concat()),
                _ => {}
            }
        }
        servers.sort_by_key(|(priority, _)| *priority);
        let servers = servers.into_iter().map(|(_, server)| server).collect();
        Ok(Self { servers, text })
    }
}

/// A label may have any bytes. With a dot or a slash, it could pass for another domain or for a socket.
fn host(name: &Name) -> Result<String, PollError> {
    let mut bytes = name.iter().flatten();
    if !bytes.all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(byte)) {
        return Err(malformed());
    }
    let labels: Vec<_> = name.iter().map(String::from_utf8_lossy).collect();
    Ok(labels.join(".").to_lowercase())
}

fn malformed() -> PollError {
    PollError::invalid(SOURCE_NAME, "it does not follow the protocol")
}

fn no_server() -> PollError {
    PollError::Unreachable {
        source_name: SOURCE_NAME,
        reason: "/etc/resolv.conf is invalid or names none".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_valid_server_of_the_file_counts() {
        let servers = |file| format!("{:?}", Resolver::configured(file).0);
        let file = "search a..b\n#nameserver ::2\nnameserver x\nnameserver\t127.0.0.53 # stub\r\n nameserver ::1%lo";
        assert_eq!(servers(file), "[127.0.0.53:53, [::1]:53]");
        assert_eq!(servers("options ndots:5"), "[127.0.0.1:53]");
    }
}
