//! Requests tickets, over TCP.

use std::cmp::Reverse;
use std::time::Duration;

use neap_connect::dns::Resolver;
use neap_connect::{
    FieldError, NetworkSettings, PollError, Recipients, ServerStream, first_available, within,
};
use parking_lot::Mutex;

use crate::cipher::{Cipher, Usage};
use crate::config::{Address, Config};
use crate::der::Der;
use crate::error::{SOURCE_NAME, malformed};
use crate::messages::{Reply, Request};
use crate::secret::Secret;
use crate::ticket::{Principal, Ticket};

/// Leaves a login the time to try other KDCs.
const TIMEOUT: Duration = Duration::from_secs(3);
const MAX_FAILURES: usize = 50;
/// Active Directory limits tickets to this size.
const MAX_RESPONSE: usize = 64 << 10;
/// Maximum number of realms from the client to the service.
const MAX_REALMS: usize = 6;

/// The KDCs of all realms.
pub(crate) struct Kdc {
    pub(crate) config: Config,
    pub(crate) network: NetworkSettings,
    /// Set if the ticket is an administrator's. A tenant's server could pass requests on, and keep the tickets.
    pub(crate) recipients: Option<Recipients>,
    /// The KDCs that have failed, the latest one first. They are tried last.
    pub(crate) failed: Mutex<Vec<Address>>,
}

impl Kdc {
    /// Returns a ticket-granting ticket and its lifetime.
    pub(crate) async fn log_in(
        &self,
        client: &Principal,
        secret: &Secret,
    ) -> Result<(Ticket, Duration), PollError> {
        let realm = &client.realm;
        let request = Request::new(
            Principal::granting(realm, realm),
            &secret.preferred_ciphers(),
        )?;
        let (issued, proven) = match self.send(realm, request.for_login(client, None)?).await? {
            Reply::Issued(issued) => (issued, None),
            Reply::NeedsProof(info) => {
                let key = secret.key(client, info.clone()).await?;
                (
                    self.send(realm, request.for_login(client, Some(&key))?)
                        .await?
                        .issued()?,
                    Some(info),
                )
            }
        };
        let key = secret.key(client, issued.key_info(proven)?).await?;
        issued.open(&request, &key, Usage::LoginReply)
    }

    /// Exchanges a ticket-granting ticket for that of a service. On the way, it may be exchanged for those of other realms.
    pub(crate) async fn service_ticket(
        &self,
        mut ticket: Ticket,
        service: &str,
        host: &str,
    ) -> Result<Ticket, PollError> {
        let mut destination = self.config.realm_of(host);
        for _ in 0..MAX_REALMS {
            let realm = ticket.server.granted_realm().ok_or_else(malformed)?;
            destination = destination.filter(|destination| *destination != realm);
            let server = match destination {
                Some(destination) => Principal::granting(destination, realm),
                None => Principal::new([service, host], realm),
            };
            let request = Request::new(server, &Cipher::ALL)?;
            let issued = self
                .send(realm, request.with_ticket(&ticket)?)
                .await?
                .issued()?;
            (ticket, _) = issued.open(&request, &ticket.session_key, Usage::TicketReply)?;
            if ticket.server.granted_realm().is_none() {
                return Ok(ticket);
            }
        }
        Err(PollError::invalid(
            SOURCE_NAME,
            format!("it refers to more than {MAX_REALMS} realms"),
        ))
    }

    async fn send(&self, realm: &str, Der(request): Der) -> Result<Reply, PollError> {
        let request = &[&(request.len() as u32).to_be_bytes(), &request[..]].concat();
        let servers = self.servers(realm).await?;
        first_available(&servers, |server| async move {
            let result = within(SOURCE_NAME, TIMEOUT, self.exchange(server, request)).await;
            if !matches!(result, Ok(_) | Err(PollError::Login { .. })) {
                let mut failed = self.failed.lock();
                failed.insert(0, server.clone());
                failed.truncate(MAX_FAILURES);
            }
            result
        })
        .await
    }

    async fn exchange(&self, (host, port): &Address, request: &[u8]) -> Result<Reply, PollError> {
        if let Some(recipients) = &self.recipients {
            recipients.check(host, *port, false)?;
        }
        let mut stream = ServerStream::connect(SOURCE_NAME, self.network, host, *port).await?;
        stream.set_max_response(MAX_RESPONSE);
        stream.send(request).await?;
        let length = u32::from_be_bytes(stream.read_array().await?);
        Reply::parse(&Der(stream.read(length as usize).await?))
    }

    async fn servers(&self, realm: &str) -> Result<Vec<Address>, PollError> {
        let mut servers: Vec<_> = self.config.servers_of(realm).cloned().collect();
        if servers.is_empty() && self.config.uses_dns {
            servers = Resolver::of_system()
                .await?
                .servers(&format!("_kerberos._tcp.{realm}"))
                .await?;
        }
        if servers.is_empty() {
            let allowed =
                "each realm needs a kdc in [realms], or dns_lookup_kdc = true and SRV records";
            return Err(FieldError::redacted("kerberosConfig", allowed).into());
        }
        let failed = self.failed.lock();
        servers.sort_by_key(|server| failed.iter().position(|known| known == server).map(Reverse));
        Ok(servers)
    }
}
