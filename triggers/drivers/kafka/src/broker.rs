//! A connection to one broker.

use neap_connect::{Decoder, PollError, ServerStream};

use crate::versions::{Api, Versions};
use crate::wire::{Request, SOURCE_NAME, UNSUPPORTED_VERSION, no_error, text};

/// Maximum size of a response in bytes. That is the metadata of 25,000 partitions with three replicas.
const MAX_RESPONSE: usize = 1 << 20;
/// A poll receives some responses from many brokers at once. These may have twice the size of their request, and so many
/// bytes more.
const MAX_EXCESS: usize = 64 << 10;

/// A request counts as one more command for each so many bytes of its response, which are a few hundred partitions.
const BYTES_PER_COMMAND: usize = 16 << 10;

/// Host and port.
pub(crate) type Address = (String, u16);

/// Version and body.
pub(crate) type Response = (i16, Vec<u8>);

pub(crate) struct Broker {
    pub(crate) address: Address,
    stream: ServerStream,
    versions: Versions,
}

impl Broker {
    /// Asks for the broker's versions, which needs no login. A broker that refuses gets Neap's oldest ones.
    pub(crate) async fn open(address: Address, stream: ServerStream) -> Result<Self, PollError> {
        let mut broker = Self {
            address,
            stream,
            versions: Versions::none(),
        };
        if broker.ask_versions(0).await? == UNSUPPORTED_VERSION {
            // The refusal has the versions of this request itself.
            let version = broker.versions.choose(Api::ApiVersions)?;
            broker.ask_versions(version).await?;
        }
        Ok(broker)
    }

    /// Returns the error code.
    async fn ask_versions(&mut self, version: i16) -> Result<i16, PollError> {
        let request = Request::new(Api::ApiVersions.key(), version);
        let body = self.exchange(Api::ApiVersions, request).await?;
        let fields = &mut Decoder::new(SOURCE_NAME, &body);
        let code = fields.i16()?;
        if matches!(code, 0 | UNSUPPORTED_VERSION) {
            self.versions = Versions::read(fields)?;
        }
        Ok(code)
    }

    pub(crate) async fn begin_sasl(&mut self, mechanism: &str) -> Result<(), PollError> {
        let (_, body) = self
            .call(Api::SaslHandshake, |request| request.name(mechanism))
            .await?;
        no_error(&mut Decoder::new(SOURCE_NAME, &body))
    }

    /// Sends one message of a SASL mechanism, and returns the answer.
    pub(crate) async fn authenticate(
        &mut self,
        message: impl AsRef<[u8]>,
    ) -> Result<Vec<u8>, PollError> {
        let message = message.as_ref();
        let (_, body) = self
            .call(Api::SaslAuthenticate, |request| request.bytes(message))
            .await?;
        let fields = &mut Decoder::new(SOURCE_NAME, &body);
        no_error(fields)?;
        let _message = text(fields)?;
        Ok(fields.sized_bytes()?.to_vec())
    }

    /// Sends a request in a version that the broker has. `write` adds what follows the header.
    pub(crate) async fn call(
        &mut self,
        api: Api,
        write: impl FnOnce(Request) -> Request,
    ) -> Result<Response, PollError> {
        // Without a common version the connection is not kept, because only a new one would show an upgrade.
        self.stream.begin_response();
        let version = self.versions.choose(api)?;
        let request = write(Request::new(api.key(), version));
        Ok((version, self.exchange(api, request).await?))
    }

    async fn exchange(&mut self, api: Api, request: Request) -> Result<Vec<u8>, PollError> {
        let (stream, request) = (&mut self.stream, request.bytes);
        stream.set_max_response(match api {
            Api::Metadata | Api::OffsetFetch => MAX_RESPONSE,
            _ => MAX_RESPONSE.min(2 * request.len() + MAX_EXCESS),
        });
        stream.begin_response();
        stream
            .send(&[&(request.len() as u32).to_be_bytes(), &request[..]].concat())
            .await?;
        let length = u32::from_be_bytes(stream.read_array().await?) as usize;
        let correlation_id: [u8; 4] = stream.read_array().await?;
        if correlation_id != [0; 4] {
            return Err(stream.invalid("it is not from Kafka"));
        }
        let body = stream
            .read(length.saturating_sub(correlation_id.len()))
            .await?;
        stream.end_response();
        stream.record_cheap_commands(1 + (length / BYTES_PER_COMMAND) as u32);
        Ok(body)
    }

    pub(crate) fn is_reusable(&self) -> bool {
        self.stream.is_reusable()
    }
}
