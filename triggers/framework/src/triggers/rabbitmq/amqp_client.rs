//! As much of AMQP 0-9-1 as it takes to log in, call methods and ask for the length of a queue.
//!
//! It is ours because lapin cannot use Neap's checked stream, and would add dozens of crates for a few methods.

use neap_connect::{Decoder, FieldError, PollError, ServerStream};

use super::NAME;

/// Class and number of a method.
pub(super) type Method = (i16, i16);

const START: Method = (10, 10);
const START_OK: Method = (10, 11);
const TUNE: Method = (10, 30);
const TUNE_OK: Method = (10, 31);
const OPEN: Method = (10, 40);
const OPEN_OK: Method = (10, 41);
const CLOSE: Method = (10, 50);
const OPEN_CHANNEL: Method = (20, 10);
const OPEN_CHANNEL_OK: Method = (20, 11);
const CLOSE_CHANNEL: Method = (20, 40);
const CLOSE_CHANNEL_OK: Method = (20, 41);
pub(super) const DECLARE_QUEUE: Method = (50, 10);
const DELIVER: Method = (60, 60);

const PROTOCOL_HEADER: &[u8] = b"AMQP\0\0\x09\x01";
const METHOD_FRAME: u8 = 1;
const HEADER_FRAME: u8 = 2;
const BODY_FRAME: u8 = 3;
const FRAME_END: u8 = 0xce;
/// Makes a declaration fail if its object does not exist, instead of creating it.
pub(super) const PASSIVE: u8 = 1;

/// Text of at most 255 bytes, after its length.
pub(super) struct ShortString(pub(super) Vec<u8>);

impl ShortString {
    pub(super) fn new(field: &str, text: &str) -> Result<Self, FieldError> {
        if text.len() > u8::MAX.into() {
            return Err(FieldError::redacted(field, "it may have at most 255 bytes"));
        }
        Ok(Self(short(text)))
    }
}

pub(super) struct Login {
    pub(super) user: String,
    pub(super) password: String,
    pub(super) vhost: ShortString,
    /// Whether to log in with the client certificate if the server offers that.
    pub(super) prefers_certificate: bool,
}

/// A connection with at most one channel.
pub(super) struct AmqpClient {
    pub(super) stream: ServerStream,
    has_channel: bool,
    /// Set when a message for a consumer was discarded.
    pub(super) has_delivery: bool,
}

impl AmqpClient {
    /// Logs in and opens the virtual host.
    pub(super) async fn open(mut stream: ServerStream, login: &Login) -> Result<Self, PollError> {
        stream.send(PROTOCOL_HEADER).await?;
        let mut client = Self {
            stream,
            has_channel: false,
            has_delivery: false,
        };
        let start = client.receive(START).await?;
        let (mechanism, proof) = if login.prefers_certificate && offers_external(&start)? {
            ("EXTERNAL", String::new())
        } else {
            ("PLAIN", format!("\0{}\0{}", login.user, login.password))
        };
        let arguments = [
            client_properties(),
            short(mechanism),
            long(proof.as_bytes()),
            short("en_US"),
        ];
        client.send(START_OK, &arguments.concat()).await?;

        // Accepts the server's limits for channels and frames. Without heartbeats, an idle connection needs no task.
        let tune = client.receive(TUNE).await?;
        let limits = Decoder::new(NAME, &tune).bytes(6)?;
        client.send(TUNE_OK, &[limits, &[0, 0]].concat()).await?;

        client
            .send(OPEN, &[&login.vhost.0[..], &[0, 0]].concat())
            .await?;
        client.receive(OPEN_OK).await?;
        Ok(client)
    }

    /// Returns the number of messages that wait for a consumer.
    pub(super) async fn ready_messages(&mut self, queue: &ShortString) -> Result<u32, PollError> {
        self.stream.begin_response();
        let arguments = [&[0, 0], &queue.0[..], &[PASSIVE], &long(&[])].concat();
        let declared = self.call(DECLARE_QUEUE, &arguments).await?;
        self.stream.end_response();
        // A refusal is not cheap: the server logs it, and closes the channel.
        self.stream.record_cheap_commands(1);
        let mut fields = Decoder::new(NAME, &declared);
        let name_length = fields.u8()?;
        fields.bytes(name_length)?;
        Ok(fields.i32()?.cast_unsigned())
    }

    pub(super) fn is_reusable(&self) -> bool {
        self.stream.is_reusable()
    }

    /// Calls a method of the channel, and returns the arguments of its confirmation.
    pub(super) async fn call(
        &mut self,
        (class, method): Method,
        arguments: &[u8],
    ) -> Result<Vec<u8>, PollError> {
        if !self.has_channel {
            self.send(OPEN_CHANNEL, &short("")).await?;
            self.receive(OPEN_CHANNEL_OK).await?;
            self.has_channel = true;
        }
        self.send((class, method), arguments).await?;
        self.receive((class, method + 1)).await
    }

    pub(super) async fn send(
        &mut self,
        (class, method): Method,
        arguments: &[u8],
    ) -> Result<(), PollError> {
        // Channel 0 is for the methods of the connection.
        let channel = u8::from(class != START.0);
        let payload = long(&[&class.to_be_bytes(), &method.to_be_bytes(), arguments].concat());
        self.stream
            .send(&[&[METHOD_FRAME, 0, channel], &payload[..], &[FRAME_END]].concat())
            .await
    }

    /// Returns the next frame with a method. Discards deliveries and their content.
    async fn next_method(&mut self) -> Result<Vec<u8>, PollError> {
        loop {
            let [kind, _, _, length @ ..] = self.stream.read_array::<7>().await?;
            if !matches!(kind, METHOD_FRAME | HEADER_FRAME | BODY_FRAME) {
                return Err(self.stream.invalid("it is not AMQP 0-9-1"));
            }
            let payload = self
                .stream
                .read(u32::from_be_bytes(length) as usize)
                .await?;
            let mut fields = Decoder::new(NAME, &payload);
            if self.stream.read_array().await? != [FRAME_END] {
                return Err(fields.malformed());
            }
            if kind == METHOD_FRAME && (fields.i16()?, fields.i16()?) != DELIVER {
                return Ok(payload);
            }
            self.has_delivery = true;
        }
    }

    /// Returns the arguments of the next method, which must be `expected`.
    async fn receive(&mut self, expected: Method) -> Result<Vec<u8>, PollError> {
        let payload = self.next_method().await?;
        let mut fields = Decoder::new(NAME, &payload);
        match (fields.i16()?, fields.i16()?) {
            method if method == expected => Ok(payload[size_of::<Method>()..].to_vec()),
            CLOSE => Err(refusal(fields.i16()?)),
            CLOSE_CHANNEL => {
                self.has_channel = false;
                self.send(CLOSE_CHANNEL_OK, &[]).await?;
                self.stream.end_response();
                Err(refusal(fields.i16()?))
            }
            _ => Err(fields.malformed()),
        }
    }
}

fn offers_external(start: &[u8]) -> Result<bool, PollError> {
    let mut fields = Decoder::new(NAME, start);
    let (_version, _properties) = (fields.i16()?, fields.sized_bytes()?);
    let mut mechanisms = fields.sized_bytes()?.split(|byte| *byte == b' ');
    Ok(mechanisms.any(|name| name == b"EXTERNAL"))
}

fn client_properties() -> Vec<u8> {
    // Otherwise RabbitMQ answers a wrong password by closing the socket.
    let capabilities = entry("authentication_failure_close", b't', &[1]);
    long(
        &[
            entry("connection_name", b'S', &long(b"neap")),
            entry("capabilities", b'F', &long(&capabilities)),
        ]
        .concat(),
    )
}

fn refusal(code: i16) -> PollError {
    match code {
        403 => PollError::login(NAME, "403 ACCESS_REFUSED"),
        404 => PollError::refused(NAME, "404 NOT_FOUND, there is no such queue"),
        530 => PollError::login(NAME, "530 NOT_ALLOWED, the user has no such virtual host"),
        _ => PollError::refused(NAME, format!("reply code {code}")),
    }
}

/// Returns an entry of a table.
pub(super) fn entry(name: &str, kind: u8, value: &[u8]) -> Vec<u8> {
    [&short(name)[..], &[kind], value].concat()
}

pub(super) fn short(text: &str) -> Vec<u8> {
    [&[text.len() as u8], text.as_bytes()].concat()
}

pub(super) fn long(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat()
}
