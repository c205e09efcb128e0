//! The part of AMQP 1.0 that the management of Event Hubs needs: requests to a node, one at a time.
//!
//! Azure's REST API has the same data, but only for those who have the right Manage. Consumers have the right Listen.
//!
//! The client is Neap's own, because a server can end a process that uses fe2o3-amqp 0.18. Measured with it: a frame of
//! 25 bytes reserves 4 GiB, one with 7,000 nested lists overflows the stack, and one of four bytes panics.

mod value;

use neap_connect::{Decoder, PollError, Server, ServerStream};

use self::value::{Encoded, MAX_ITEMS};
pub(super) use self::value::{SOURCE_NAME, Value};

/// Number of requests after which a connection is replaced. Then the credit for responses never has to be renewed.
const MAX_REQUESTS: u32 = 5_000;
/// Also covers the requests of the last poll.
const CREDIT: u32 = MAX_REQUESTS + 2 * MAX_ITEMS;
/// Number of frames that each side may send. It is never reached.
const WINDOW: u32 = 1 << 30;
const MAX_FRAME_BYTES: u32 = 64 << 10;
const FRAME_HEADER_BYTES: usize = 8;

const SASL_PROTOCOL: [u8; 8] = *b"AMQP\x03\x01\0\0";
const AMQP_PROTOCOL: [u8; 8] = *b"AMQP\0\x01\0\0";

// Descriptors of frames.
const OPEN: u8 = 0x10;
const BEGIN: u8 = 0x11;
const ATTACH: u8 = 0x12;
const FLOW: u8 = 0x13;
const TRANSFER: u8 = 0x14;
const DETACH: u8 = 0x16;
const END: u8 = 0x17;
const CLOSE: u8 = 0x18;
const SASL_MECHANISMS: u8 = 0x40;
const SASL_INIT: u8 = 0x41;
const SASL_OUTCOME: u8 = 0x44;

// Descriptors of the ends of a link, and of the sections of a message.
const SOURCE: u8 = 0x28;
const TARGET: u8 = 0x29;
const PROPERTIES: u8 = 0x73;
const APPLICATION_PROPERTIES: u8 = 0x74;
const BODY: u8 = 0x77;

/// A connection with one session.
pub(crate) struct Connection {
    stream: ServerStream,
    nodes: Vec<Node>,
    /// Number of messages that were sent.
    sent: u32,
    /// The number that the server gives to its next frame with a message.
    next_incoming: u32,
}

/// The links to and from a node. Their handles are twice its index, and one more.
struct Node {
    address: &'static str,
    /// The server's handle for the link that carries requests.
    remote_handle: Option<i64>,
    sent: i64,
    /// Number of requests up to which the server has given credit.
    allowed: i64,
}

/// The sections of a message.
pub(super) struct Response(Vec<u8>);

impl Connection {
    /// Connects without a login. Tokens are sent as requests.
    pub(super) async fn open(server: &Server) -> Result<Self, PollError> {
        let mut connection = Self {
            stream: server.connect().await?,
            nodes: Vec::new(),
            sent: 0,
            next_incoming: 0,
        };
        connection.begin_protocol(SASL_PROTOCOL).await?;
        connection.await_frame(SASL_MECHANISMS).await?;
        connection
            .send(SASL_INIT, &[Encoded::symbol("ANONYMOUS")], &[])
            .await?;
        let outcome = connection.await_frame(SASL_OUTCOME).await?;
        if fields::<1>(&outcome)?[0].integer() != Some(0) {
            return Err(PollError::login(SOURCE_NAME, "it refuses SASL ANONYMOUS"));
        }

        connection.begin_protocol(AMQP_PROTOCOL).await?;
        let [container, host] = ["neap", &server.host].map(Encoded::string);
        connection
            .send(
                OPEN,
                &[container, host, Encoded::uint(MAX_FRAME_BYTES)],
                &[],
            )
            .await?;
        connection.await_frame(OPEN).await?;
        let [first_id, incoming, outgoing] = [0, WINDOW, WINDOW].map(Encoded::uint);
        connection
            .send(BEGIN, &[Encoded::null(), first_id, incoming, outgoing], &[])
            .await?;
        let begin = connection.await_frame(BEGIN).await?;
        let [_channel, first_id] = fields(&begin)?;
        connection.next_incoming = first_id.integer().unwrap_or_default() as u32;
        Ok(connection)
    }

    pub(super) fn is_reusable(&self) -> bool {
        self.stream.is_reusable() && self.sent < MAX_REQUESTS
    }

    /// Sends a request to the node at `address`, and returns a response with a status of success.
    pub(super) async fn request(
        &mut self,
        address: &'static str,
        properties: &[(&str, &str)],
        body: Option<&str>,
    ) -> Result<Response, PollError> {
        self.stream.begin_response();
        let index = match self.nodes.iter().position(|node| node.address == address) {
            Some(index) => index,
            None => self.attach(address).await?,
        };
        while self.nodes[index].sent >= self.nodes[index].allowed {
            self.await_frame(FLOW).await?;
        }
        let id = self.sent;
        let [handle, delivery, format] = [2 * index as u32, id, 0].map(Encoded::uint);
        let transfer = [handle, delivery, Encoded::binary(&id.to_be_bytes()), format];
        self.send(TRANSFER, &transfer, &message(id, address, properties, body))
            .await?;
        self.sent += 1;
        self.nodes[index].sent += 1;

        let response = self.receive_message().await?;
        self.stream.end_response();
        match response.status()? {
            200..300 => Ok(response),
            status @ (401 | 403) => Err(PollError::login(SOURCE_NAME, format!("status {status}"))),
            status => Err(self.stream.refused(format!("status {status}"))),
        }
    }

    async fn begin_protocol(&mut self, header: [u8; 8]) -> Result<(), PollError> {
        self.stream.send(&header).await?;
        if self.stream.read_array().await? == header {
            return Ok(());
        }
        Err(self.stream.invalid("it does not speak AMQP 1.0"))
    }

    /// Opens the links to and from a node, and returns its index.
    async fn attach(&mut self, address: &'static str) -> Result<usize, PollError> {
        let index = self.nodes.len();
        let (requests, responses) = (2 * index as u32, 2 * index as u32 + 1);
        let reply_address = reply_address(address);
        self.send(ATTACH, &link(requests, false, &reply_address, address), &[])
            .await?;
        let attached = self.await_frame(ATTACH).await?;
        let [_name, remote_handle] = fields(&attached)?;
        self.nodes.push(Node {
            address,
            remote_handle: remote_handle.integer(),
            sent: 0,
            allowed: 0,
        });

        self.send(ATTACH, &link(responses, true, address, &reply_address), &[])
            .await?;
        let attached = self.await_frame(ATTACH).await?;
        let [.., delivery_count] = fields::<10>(&attached)?;
        let delivery_count = delivery_count.integer().unwrap_or_default() as u32;
        let flow = [
            self.next_incoming,
            WINDOW,
            self.sent,
            WINDOW,
            responses,
            delivery_count,
            CREDIT,
        ];
        self.send(FLOW, &flow.map(Encoded::uint), &[]).await?;
        Ok(index)
    }

    async fn receive_message(&mut self) -> Result<Response, PollError> {
        let mut sections = Vec::new();
        loop {
            let frame = self.await_frame(TRANSFER).await?;
            self.next_incoming = self.next_incoming.wrapping_add(1);
            let mut rest = Decoder::new(SOURCE_NAME, &frame);
            let [.., has_more] = Value::read(&mut rest)?.fields::<6>()?;
            sections.extend(rest.into_rest());
            if !has_more.is_true() {
                return Ok(Response(sections));
            }
        }
    }

    async fn send(
        &mut self,
        kind: u8,
        fields: &[Encoded],
        payload: &[u8],
    ) -> Result<(), PollError> {
        let Encoded(body) = Encoded::composite(kind, fields);
        let size = (FRAME_HEADER_BYTES + body.len() + payload.len()) as u32;
        // The offset of the body in words, the protocol, and the channel.
        let header = [2, u8::from(kind == SASL_INIT), 0, 0];
        self.stream
            .send(&[&size.to_be_bytes()[..], &header, &body, payload].concat())
            .await
    }

    /// Returns the body of the next frame of this kind. Notes credit on the way, and skips all other frames.
    async fn await_frame(&mut self, kind: u8) -> Result<Vec<u8>, PollError> {
        loop {
            let size = u32::from_be_bytes(self.stream.read_array().await?) as usize;
            let [offset, ..] = self.stream.read_array::<4>().await?;
            let offset = 4 * usize::from(offset);
            self.stream
                .read(offset.saturating_sub(FRAME_HEADER_BYTES))
                .await?;
            let body = self.stream.read(size.saturating_sub(offset)).await?;
            // An empty frame keeps the connection alive.
            if body.is_empty() {
                continue;
            }
            let frame = Value::read(&mut Decoder::new(SOURCE_NAME, &body))?;
            match frame.descriptor {
                Some(FLOW) => self.note_credit(frame)?,
                Some(DETACH) => return Err(closed(frame.fields::<3>()?[2])),
                Some(END | CLOSE) => return Err(closed(frame.fields::<1>()?[0])),
                _ => {}
            }
            if frame.descriptor == Some(kind) {
                return Ok(body);
            }
        }
    }

    fn note_credit(&mut self, flow: Value<'_>) -> Result<(), PollError> {
        let [.., handle, delivered, credit] = flow.fields::<7>()?.map(Value::integer);
        let mut nodes = self.nodes.iter_mut();
        if let Some(node) = nodes.find(|node| node.remote_handle == handle)
            && let Some(credit) = credit
        {
            node.allowed = delivered.unwrap_or_default().saturating_add(credit);
        }
        Ok(())
    }
}

impl Response {
    /// Returns the body, or null.
    pub(super) fn body(&self) -> Result<Value<'_>, PollError> {
        self.section(BODY)
    }

    fn status(&self) -> Result<i64, PollError> {
        let properties = self.section(APPLICATION_PROPERTIES)?;
        // Azure's nodes use both names.
        let (status, other) = (
            properties.get("status-code")?,
            properties.get("statusCode")?,
        );
        let status = status.integer().or(other.integer());
        status.ok_or_else(|| PollError::invalid(SOURCE_NAME, "it has no status"))
    }

    fn section(&self, descriptor: u8) -> Result<Value<'_>, PollError> {
        let mut rest = Decoder::new(SOURCE_NAME, &self.0);
        while !rest.is_empty() {
            let section = Value::read(&mut rest)?;
            if section.descriptor == Some(descriptor) {
                return Ok(section);
            }
        }
        Ok(Value::NULL)
    }
}

fn fields<const N: usize>(frame: &[u8]) -> Result<[Value<'_>; N], PollError> {
    Value::read(&mut Decoder::new(SOURCE_NAME, frame))?.fields()
}

fn reply_address(node: &str) -> String {
    format!("{}-reply-to-neap", node.trim_start_matches('$'))
}

/// Returns the fields of the frame that attaches a link.
fn link(handle: u32, is_incoming: bool, source: &str, target: &str) -> [Encoded; 10] {
    const SETTLED: u8 = 1;
    const MIXED: u8 = 2;
    [
        Encoded::string(&format!("neap-{handle}")),
        Encoded::uint(handle),
        Encoded::boolean(is_incoming),
        // Settled responses need no acknowledgement.
        Encoded::ubyte(if is_incoming { SETTLED } else { MIXED }),
        Encoded::null(),
        Encoded::composite(SOURCE, &[Encoded::string(source)]),
        Encoded::composite(TARGET, &[Encoded::string(target)]),
        Encoded::null(),
        Encoded::null(),
        // The number of the first delivery.
        Encoded::uint(0),
    ]
}

fn message(id: u32, node: &str, properties: &[(&str, &str)], body: Option<&str>) -> Vec<u8> {
    let [id, reply_to] = [id.to_string(), reply_address(node)].map(|text| Encoded::string(&text));
    let header = [
        id,
        Encoded::null(),
        Encoded::null(),
        Encoded::null(),
        reply_to,
    ];
    [
        Encoded::composite(PROPERTIES, &header).0,
        Encoded::map(properties).described(APPLICATION_PROPERTIES).0,
        body.map_or_else(Encoded::null, Encoded::string)
            .described(BODY)
            .0,
    ]
    .concat()
}

/// Converts the error with which the server has closed a link, the session or the connection.
fn closed(error: Value<'_>) -> PollError {
    match error.fields().ok().and_then(|[condition]| condition.text()) {
        Some(known @ "amqp:unauthorized-access") => PollError::login(SOURCE_NAME, known),
        Some(known @ "amqp:not-found") => PollError::refused(SOURCE_NAME, known),
        _ => PollError::refused(SOURCE_NAME, "it has closed the link"),
    }
}
