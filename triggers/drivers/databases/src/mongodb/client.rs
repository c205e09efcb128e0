//! The part of MongoDB's protocol that the trigger needs: commands and logins.

use md5::{Digest, Md5};
use neap_connect::identity::Tokens;
use neap_connect::{Authorizer, PollError, SaslExchange, Scram, Server, ServerStream};

use super::NAME;
use super::aws_login::AwsLogin;
use super::bson::{Bson, Reply};

const OP_MSG: u32 = 2_013;

/// Length, two IDs, operation, flags, and the kind of the only section.
const HEADER_BYTES: usize = 21;

/// The database of users whom another system knows.
const EXTERNAL: &str = "$external";
const UNAUTHORIZED: i32 = 13;

pub(super) type Command = Vec<(&'static str, Bson)>;

/// Runs a command. After an error the connection is not used again, because another server may be the primary now.
pub(super) async fn run(
    stream: &mut ServerStream,
    database: &str,
    mut command: Command,
) -> Result<Reply, PollError> {
    command.push(("$db", Bson::text(database)));
    let body = Bson::document(command).bytes;
    let header = [(HEADER_BYTES + body.len()) as u32, 1, 0, OP_MSG, 0].map(u32::to_le_bytes);
    stream.begin_response();
    stream
        .send(&[header.as_flattened(), &[0], &body].concat())
        .await?;
    let length = u32::from_le_bytes(stream.read_array().await?) as usize;
    stream.read(HEADER_BYTES - 4).await?;
    let reply = Reply(stream.read(length.saturating_sub(HEADER_BYTES)).await?);
    match (
        reply.is_true("ok"),
        reply.number("code").map(|code| code as i32),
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
    /// Whether the server is a load balancer, which refuses the older greeting.
    pub(super) is_load_balanced: bool,
}

impl Login<'_> {
    /// Connects, and asks for the role of the server.
    pub(super) async fn greet(&self, server: &Server) -> Result<(ServerStream, Reply), PollError> {
        let mut stream = server.connect().await?;
        let mut command = if self.is_load_balanced {
            vec![
                ("hello", Bson::integer(1)),
                ("loadBalanced", Bson::boolean(true)),
            ]
        } else {
            vec![("isMaster", Bson::integer(1))]
        };
        if !self.user.is_empty() {
            command.push((
                "saslSupportedMechs",
                Bson::text(&format!("{}.{}", self.database, self.user)),
            ));
        }
        let greeting = run(&mut stream, "admin", command).await?;
        Ok((stream, greeting))
    }

    pub(super) async fn prove(
        &self,
        stream: &mut ServerStream,
        server: &Server,
        greeting: &Reply,
    ) -> Result<(), PollError> {
        let scram = match self.mechanism {
            Mechanism::Certificate => {
                let command = vec![
                    ("authenticate", Bson::integer(1)),
                    ("mechanism", Bson::text("MONGODB-X509")),
                ];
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
                let challenge = Reply(conversation.send(&first.bytes).await?);
                let proof = login.answer(&nonce, &challenge).await?;
                return conversation.send(&proof.bytes).await.map(drop);
            }
            Mechanism::Oidc(tokens) => {
                let token = tokens.token_for(&server.host, server.port, false).await?;
                let proof = Bson::document([("jwt", Bson::text(&token))]);
                let sent = Conversation::new(stream, EXTERNAL, "MONGODB-OIDC")
                    .send(&proof.bytes)
                    .await;
                return sent.map(drop).inspect_err(|_| tokens.discard());
            }
            _ if self.user.is_empty() => return Ok(()),
            Mechanism::Scram(Some(scram)) => *scram,
            _ if greeting.lists("saslSupportedMechs", Scram::Sha256.mechanism()) => Scram::Sha256,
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
    next: Command,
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
            next: vec![
                ("saslStart", Bson::integer(1)),
                ("mechanism", Bson::text(mechanism)),
            ],
            is_done: false,
        }
    }

    async fn send(&mut self, message: &[u8]) -> Result<Vec<u8>, PollError> {
        let mut command = std::mem::take(&mut self.next);
        command.push(("payload", Bson::binary(0, message)));
        let reply = run(self.stream, self.database, command).await?;
        let id = reply.number("conversationId").unwrap_or_default() as i32;
        self.next = vec![
            ("saslContinue", Bson::integer(1)),
            ("conversationId", Bson::integer(id)),
        ];
        self.is_done = reply.is_true("done");
        Ok(reply.bytes("payload").unwrap_or_default().to_owned())
    }
}
