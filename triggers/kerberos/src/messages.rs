//! The messages of Kerberos. Section 5 of RFC 4120 has the numbers of their fields.

use std::time::Duration;

use neap_connect::{PollError, signing_time};

use crate::cipher::{Cipher, Key, Usage, random};
use crate::der::Der;
use crate::error::{SOURCE_NAME, malformed};
use crate::ticket::{Principal, Ticket};

const VERSION: u8 = 5;

// Types of messages.
const AUTHENTICATOR: u8 = 2;
const AS_REQ: u8 = 10;
const TGS_REQ: u8 = 12;
const AP_REQ: u8 = 14;
const ERROR: u64 = 30;

// Types of pre-authentication data.
const PA_TGS_REQ: u8 = 1;
const PA_ENC_TIMESTAMP: u8 = 2;
const PA_ETYPE_INFO2: i64 = 19;

const PREAUTH_REQUIRED: i64 = 25;

/// With this option, a KDC refers the client to the realm of the service.
const CANONICALIZE: u32 = 1 << 16;
/// The KDC shortens it to its own limit.
const REQUESTED_LIFETIME: Duration = Duration::from_secs(86_400);

/// A request for a ticket.
pub(crate) struct Request {
    server: Principal,
    ciphers: Vec<Cipher>,
    nonce: u32,
}

pub(crate) enum Reply {
    Issued(Issued),
    /// The client first has to prove that it has this key.
    NeedsProof(KeyInfo),
}

/// A ticket whose session key is still encrypted.
pub(crate) struct Issued(Der);

/// The part of a reply that only the client can decrypt.
pub(crate) struct PrivatePart {
    nonce: i64,
    server: Principal,
    session_key: Key,
    end: jiff::Timestamp,
}

/// How the client's key derives from its password. `None` is the default.
#[derive(Clone)]
pub(crate) struct KeyInfo {
    pub(crate) cipher: Cipher,
    pub(crate) salt: Option<Vec<u8>>,
    pub(crate) rounds: Option<u32>,
}

impl Request {
    pub(crate) fn new(server: Principal, ciphers: &[Cipher]) -> Result<Self, PollError> {
        // Some servers read it as a signed number.
        Ok(Self {
            server,
            ciphers: ciphers.to_vec(),
            nonce: u32::from_be_bytes(random()?) >> 1,
        })
    }

    /// Encodes it for a client without a ticket. With `key`, it proves that the client has that.
    pub(crate) fn for_login(
        &self,
        client: &Principal,
        key: Option<&Key>,
    ) -> Result<Der, PollError> {
        let now = Der::record([(0, Der::time(signing_time()))]);
        let proof = key
            .map(|key| encrypt(key, Usage::Timestamp, &now))
            .transpose()?;
        Ok(kdc_request(
            AS_REQ,
            proof.map(|proof| (PA_ENC_TIMESTAMP, proof)),
            self.body(0, Some(client)),
        ))
    }

    /// Encodes it for a client with a ticket-granting ticket.
    pub(crate) fn with_ticket(&self, granting: &Ticket) -> Result<Der, PollError> {
        let (body, key) = (self.body(CANONICALIZE, None), &granting.session_key);
        let checksum = key.checksum(Usage::TicketRequestBody, &body.0)?;
        let proof = present(
            granting,
            Usage::TicketRequest,
            key.cipher.checksum_type().into(),
            &checksum,
        )?;
        Ok(kdc_request(TGS_REQ, Some((PA_TGS_REQ, proof)), body))
    }

    fn body(&self, options: u32, client: Option<&Principal>) -> Der {
        let mut fields = vec![(0, Der::flags(options))];
        fields.extend(client.map(|client| (1, name(client))));
        fields.extend([
            (2, Der::text(&self.server.realm)),
            (3, name(&self.server)),
            (5, Der::time(signing_time() + REQUESTED_LIFETIME)),
            (7, Der::integer(self.nonce)),
            (
                8,
                Der::list(
                    self.ciphers
                        .iter()
                        .map(|cipher| Der::integer(*cipher as i64)),
                ),
            ),
        ]);
        Der::record(fields)
    }
}

fn kdc_request(kind: u8, proof: Option<(u8, Der)>, body: Der) -> Der {
    let proof = proof
        .map(|(kind, value)| Der::record([(1, Der::integer(kind)), (2, Der::bytes(&value.0))]));
    let mut fields = vec![(1, Der::integer(VERSION)), (2, Der::integer(kind))];
    fields.extend(proof.map(|proof| (3, Der::list([proof]))));
    fields.push((4, body));
    Der::record(fields).into_message(kind)
}

/// Returns the message that presents a ticket to its server, and proves that the client has the session key.
pub(crate) fn present(
    ticket: &Ticket,
    usage: Usage,
    checksum_type: u16,
    checksum: &[u8],
) -> Result<Der, PollError> {
    let (now, sequence_number) = (signing_time(), 0);
    let authenticator = Der::record([
        (0, Der::integer(VERSION)),
        (1, Der::text(&ticket.client.realm)),
        (2, name(&ticket.client)),
        (
            3,
            Der::record([(0, Der::integer(checksum_type)), (1, Der::bytes(checksum))]),
        ),
        (4, Der::integer(now.subsec_microsecond())),
        (5, Der::time(now)),
        (7, Der::integer(sequence_number)),
    ]);
    let request = Der::record([
        (0, Der::integer(VERSION)),
        (1, Der::integer(AP_REQ)),
        (2, Der::flags(0)),
        (3, ticket.sealed.clone()),
        (
            4,
            encrypt(
                &ticket.session_key,
                usage,
                &authenticator.into_message(AUTHENTICATOR),
            )?,
        ),
    ]);
    Ok(request.into_message(AP_REQ))
}

fn encrypt(key: &Key, usage: Usage, value: &Der) -> Result<Der, PollError> {
    Ok(Der::record([
        (0, Der::integer(key.cipher as i64)),
        (2, Der::bytes(&key.encrypt(usage, &value.0)?)),
    ]))
}

fn name(principal: &Principal) -> Der {
    const USER: u8 = 1;
    const SERVICE: u8 = 2;
    let kind = principal.granted_realm().map_or(USER, |_| SERVICE);
    Der::record([
        (0, Der::integer(kind)),
        (
            1,
            Der::list(principal.parts.iter().map(|part| Der::text(part))),
        ),
    ])
}

impl Reply {
    pub(crate) fn parse(message: &Der) -> Result<Self, PollError> {
        let (kind, reply) = message.open_message()?;
        if kind != ERROR {
            return Ok(Self::Issued(Issued(reply)));
        }
        let reason = match reply.field(6)?.to_integer()? {
            PREAUTH_REQUIRED => {
                return KeyInfo::find(&reply.field(12)?.content()?).map(Self::NeedsProof);
            }
            6 => "the realm has no such username",
            7 => "the realm has no principal kerberosServiceName/HOST for the broker",
            14 => return Err(without_aes()),
            18 => "the account is locked",
            23 => "the password has expired",
            24 | 31 => "the password or key is wrong",
            29 => return Err(PollError::refused(SOURCE_NAME, "it is not available")),
            32 => "the ticket has expired",
            37 => "its clock differs from that of the coordinator",
            68 => "it does not serve this realm",
            code => &format!("error {code}"),
        };
        Err(PollError::login(SOURCE_NAME, reason))
    }

    pub(crate) fn issued(self) -> Result<Issued, PollError> {
        match self {
            Self::Issued(issued) => Ok(issued),
            Self::NeedsProof(_) => Err(PollError::login(
                SOURCE_NAME,
                "it requires more than a password or key",
            )),
        }
    }
}

impl Issued {
    /// Returns which key opens the reply to a login. `proven` is that of the request.
    pub(crate) fn key_info(&self, proven: Option<KeyInfo>) -> Result<KeyInfo, PollError> {
        let cipher =
            Cipher::numbered(self.0.field(6)?.field(0)?.to_integer()?).ok_or_else(without_aes)?;
        let named = self
            .0
            .field(2)
            .and_then(|data| KeyInfo::find(&data))
            .ok()
            .or(proven);
        let (salt, rounds) = named
            .map(|info| (info.salt, info.rounds))
            .unwrap_or_default();
        Ok(KeyInfo {
            cipher,
            salt,
            rounds,
        })
    }

    /// Returns the ticket and its lifetime.
    pub(crate) fn open(
        &self,
        request: &Request,
        key: &Key,
        usage: Usage,
    ) -> Result<(Ticket, Duration), PollError> {
        let (client, sealed, encrypted) = self.parts()?;
        let private = PrivatePart::parse(&Der(key.decrypt(usage, &encrypted)?))?;
        if private.nonce != i64::from(request.nonce) {
            return Err(malformed());
        }
        let ticket = Ticket {
            client,
            server: private.server,
            session_key: private.session_key,
            sealed,
        };
        let lifetime = private.end.duration_since(signing_time());
        Ok((ticket, lifetime.try_into().unwrap_or_default()))
    }

    /// Returns the client, the sealed ticket, and the encrypted [`PrivatePart`].
    pub(crate) fn parts(&self) -> Result<(Principal, Der, Vec<u8>), PollError> {
        Ok((
            principal(&self.0.field(3)?, &self.0.field(4)?)?,
            self.0.field(5)?,
            self.0.field(6)?.field(2)?.to_bytes()?,
        ))
    }
}

impl PrivatePart {
    pub(crate) fn parse(message: &Der) -> Result<Self, PollError> {
        let (_, part) = message.open_message()?;
        let key = part.field(0)?;
        Ok(Self {
            nonce: part.field(2)?.to_integer()?,
            server: principal(&part.field(9)?, &part.field(10)?)?,
            session_key: Key::new(key.field(0)?.to_integer()?, &key.field(1)?.to_bytes()?)
                .ok_or_else(without_aes)?,
            end: part.field(7)?.to_time()?,
        })
    }
}

impl KeyInfo {
    /// Returns the first usable one in a list of pre-authentication data.
    fn find(list: &Der) -> Result<Self, PollError> {
        for data in list.items()? {
            if data.field(1)?.to_integer()? != PA_ETYPE_INFO2 {
                continue;
            }
            for entry in data.field(2)?.content()?.items()? {
                if let Some(cipher) = Cipher::numbered(entry.field(0)?.to_integer()?) {
                    let [salt, rounds] =
                        [1, 2].map(|number| entry.field(number).ok()?.to_bytes().ok());
                    return Ok(Self {
                        cipher,
                        salt,
                        rounds: rounds
                            .and_then(|bytes| bytes.try_into().ok())
                            .map(u32::from_be_bytes),
                    });
                }
            }
        }
        Err(without_aes())
    }
}

fn principal(realm: &Der, name: &Der) -> Result<Principal, PollError> {
    Ok(Principal {
        parts: name
            .field(1)?
            .items()?
            .iter()
            .map(Der::to_text)
            .collect::<Result<_, _>>()?,
        realm: realm.to_text()?,
    })
}

fn without_aes() -> PollError {
    PollError::login(SOURCE_NAME, "the user or the broker has no key for AES")
}

#[cfg(test)]
mod tests {
    use neap_triggers::testing::damaged;

    use super::*;

    #[test]
    fn a_challenge_names_the_first_key_for_aes_and_damage_is_an_error() {
        let rc4 = 23;
        let keys = Der::list(
            [rc4, 17, 18]
                .map(|cipher| Der::record([(0, Der::integer(cipher)), (1, Der::text("salt"))])),
        );
        let data = Der::list([Der::record([
            (1, Der::integer(PA_ETYPE_INFO2)),
            (2, Der::bytes(&keys.0)),
        ])]);
        let message = Der::record([
            (6, Der::integer(PREAUTH_REQUIRED)),
            (12, Der::bytes(&data.0)),
        ])
        .into_message(ERROR as u8);
        let Ok(Reply::NeedsProof(info)) = Reply::parse(&message) else {
            panic!("no challenge")
        };
        assert_eq!(
            (info.cipher, info.salt),
            (Cipher::Aes128Sha1, Some(b"salt".into()))
        );
        for variant in damaged(&message.0) {
            let is_complete = variant.len() == message.0.len();
            assert!(Reply::parse(&Der(variant)).is_err() || is_complete);
        }
    }
}
