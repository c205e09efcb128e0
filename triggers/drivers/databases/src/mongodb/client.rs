//! The part of MongoDB's protocol that the trigger needs: commands and logins.
//!
//! It is ours because MongoDB's driver opens its own sockets, so that no address could be checked and no reply limited.

use bson::raw::cstr;
use bson::spec::BinarySubtype;
use bson::{RawBinaryRef, RawDocument, RawDocumentBuf, rawdoc};
use md5::{Digest, Md5};
use neap_connect::identity::Tokens;
use neap_connect::{Authorizer, PollError, SaslExchange, Scram, Server, ServerStream};

use super::NAME;
use super::aws_login::AwsLogin;
use super::reply::{self, is_true, lists, number};

const OP_MSG: u32 = 2_013;

/// Length, two IDs, operation, flags, and the kind of the only section.
const HEADER_BYTES: usize = 21;

/// The database of users whom another system knows.
const EXTERNAL: &str = "$external";
const UNAUTHORIZED: i32 = 13;
/// A server refuses a greeting with a longer name.
const MAX_APPLICATION_BYTES: usize = 128;

/// Runs a command. After an error the connection is not used again, because another server may be the primary now.
pub(super) async fn run(
    stream: &mut ServerStream,
    database: &str,
    mut command: RawDocumentBuf,
) -> Result<RawDocumentBuf, PollError> {
    command.append(cstr!("$db"), database);
    let body = command.into_bytes();
    let header = [(HEADER_BYTES + body.len()) as u32, 1, 0, OP_MSG, 0].map(u32::to_le_bytes);
    stream.begin_response();
    stream
        .send(&[header.as_flattened(), &[0], &body].concat())
        .await?;
    let length = u32::from_le_bytes(stream.read_array().await?) as usize;
    stream.read(HEADER_BYTES - 4).await?;
    let reply = reply::parse(stream.read(length.saturating_sub(HEADER_BYTES)).await?)?;
    match (
        is_true(&reply, "ok"),
        number(&reply, "code").map(|code| code as i32),
    ) {
        (true, _) => {
            stream.end_response();
            Ok(reply)
        }
        (_, Some(UNAUTHORIZED)) => Err(PollError::login(NAME, "Unauthorized")),
        (_, Some(code)) => Err(stream.refused(format!("error {code}"))),
        (_, None) => Err(stream.invalid("it does not follow the protocol")),
    }
}

pub(super) enum Mechanism {
    /// `None` for the best variant that the user has.
    Scram(Option<Scram>),
    Certificate,
    /// For LDAP.
    Plain,
    Aws(AwsLogin),
    Oidc(Tokens),
}

pub(super) struct Login<'a> {
    pub(super) mechanism: &'a Mechanism,
    pub(super) database: &'a str,
    pub(super) user: &'a str,
    pub(super) password: &'a str,
    /// The option `appName`, in which connection strings of Cosmos DB name the account.
    pub(super) application: Option<&'a str>,
    /// Whether the server is a load balancer, which refuses the older greeting.
    pub(super) is_load_balanced: bool,
}

impl Login<'_> {
    /// Connects, and asks for the role of the server.
    pub(super) async fn greet(
        &self,
        server: &Server,
    ) -> Result<(ServerStream, RawDocumentBuf), PollError> {
        let mut stream = server.connect().await?;
        let mut command = if self.is_load_balanced {
            rawdoc! {"hello": 1, "loadBalanced": true}
        } else {
            rawdoc! {"isMaster": 1}
        };
        let mut client = rawdoc! {
            "driver": {"name": "neap", "version": env!("CARGO_PKG_VERSION")},
            "os": {"type": std::env::consts::OS},
        };
        if let Some(name) = self.application {
            let name = &name[..name.floor_char_boundary(MAX_APPLICATION_BYTES)];
            client.append(cstr!("application"), rawdoc! {"name": name});
        }
        command.append(cstr!("client"), client);
        if !self.user.is_empty() {
            let user = format!("{}.{}", self.database, self.user);
            command.append(cstr!("saslSupportedMechs"), user.as_str());
        }
        let greeting = run(&mut stream, "admin", command).await?;
        Ok((stream, greeting))
    }

    pub(super) async fn prove(
        &self,
        stream: &mut ServerStream,
        server: &Server,
        greeting: &RawDocument,
    ) -> Result<(), PollError> {
        let scram = match self.mechanism {
            Mechanism::Certificate => {
                let command = rawdoc! {"authenticate": 1, "mechanism": "MONGODB-X509"};
                return run(stream, EXTERNAL, command).await.map(drop);
            }
            Mechanism::Plain => {
                let login = format!("\0{}\0{}", self.user, self.password);
                let mut conversation = Conversation::new(stream, EXTERNAL, "PLAIN");
                return conversation.send(login.as_bytes()).await.map(drop);
            }
            Mechanism::Aws(login) => {
                let (nonce, first) = login.begin(server)?;
                let mut conversation = Conversation::new(stream, EXTERNAL, "MONGODB-AWS");
                let challenge = reply::parse(conversation.send(first.as_bytes()).await?)?;
                let proof = login.answer(&nonce, &challenge).await?;
                return conversation.send(proof.as_bytes()).await.map(drop);
            }
            Mechanism::Oidc(tokens) => {
                let token = tokens.token_for(&server.host, server.port, false).await?;
                let proof = rawdoc! {"jwt": token};
                let sent = Conversation::new(stream, EXTERNAL, "MONGODB-OIDC")
                    .send(proof.as_bytes())
                    .await;
                return sent.map(drop).inspect_err(|_| tokens.discard());
            }
            _ if self.user.is_empty() => return Ok(()),
            Mechanism::Scram(Some(scram)) => *scram,
            _ if lists(greeting, "saslSupportedMechs", Scram::Sha256.mechanism()) => Scram::Sha256,
            _ => Scram::Sha1,
        };
        let password = match scram {
            Scram::Sha1 => hex::encode(Md5::digest(format!(
                "{}:mongo:{}",
                self.user, self.password
            )))
            .into(),
            _ => stringprep::saslprep(self.password).unwrap_or(self.password.into()),
        };
        let mut conversation = Conversation::new(stream, self.database, scram.mechanism());
        scram
            .log_in(&mut conversation, self.user, &password)
            .await?;
        if !conversation.is_done {
            conversation.exchange("").await?;
        }
        Ok(())
    }
}

struct Conversation<'a> {
    stream: &'a mut ServerStream,
    database: &'a str,
    next: RawDocumentBuf,
    is_done: bool,
}

impl SaslExchange for Conversation<'_> {
    const SOURCE_NAME: &'static str = NAME;

    async fn exchange(&mut self, message: &str) -> Result<String, PollError> {
        Ok(String::from_utf8(self.send(message.as_bytes()).await?).unwrap_or_default())
    }
}

impl<'a> Conversation<'a> {
    fn new(stream: &'a mut ServerStream, database: &'a str, mechanism: &str) -> Self {
        Self {
            stream,
            database,
            next: rawdoc! {"saslStart": 1, "mechanism": mechanism},
            is_done: false,
        }
    }

    async fn send(&mut self, message: &[u8]) -> Result<Vec<u8>, PollError> {
        let mut command = std::mem::take(&mut self.next);
        let payload = RawBinaryRef {
            subtype: BinarySubtype::Generic,
            bytes: message,
        };
        command.append(cstr!("payload"), payload);
        let reply = run(self.stream, self.database, command).await?;
        let id = number(&reply, "conversationId").unwrap_or_default() as i32;
        self.next = rawdoc! {"saslContinue": 1, "conversationId": id};
        self.is_done = is_true(&reply, "done");
        Ok(reply::bytes(&reply, "payload")
            .unwrap_or_default()
            .to_owned())
    }
}
