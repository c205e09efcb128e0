//! The encoding of all messages.

use std::marker::PhantomData;

use prost::Message;
use prost::bytes::{Buf, Bytes};
use tonic::Status;
use tonic::codec::{BufferSettings, DecodeBuf};
use tonic_prost::{ProstCodec, ProstEncoder};

/// Initial size of a stream's buffers, bytes.
const BUFFER_SIZE: usize = 1_024;
/// Number of bytes that are sent at once if several messages are waiting. The receiver needs a buffer for them.
const BYTES_PER_SEND: usize = 4_096;

/// Protocol buffers, with small buffers: a coordinator has thousands of streams, which are idle most of the time.
#[derive(Debug)]
pub struct Codec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for Codec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> tonic::codec::Codec for Codec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = Decoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstCodec::<T, U>::raw_encoder(BufferSettings::new(BUFFER_SIZE, BYTES_PER_SEND))
    }

    fn decoder(&mut self) -> Self::Decoder {
        Decoder {
            last_message: Bytes::new(),
            message: PhantomData,
        }
    }
}

/// Decodes the messages of one stream.
#[derive(Debug)]
pub struct Decoder<U> {
    /// Refers to tonic's buffer, which therefore cannot be reused when it is full. A new one of the initial size replaces
    /// it. Otherwise the buffer would keep the size of the longest message.
    last_message: Bytes,
    message: PhantomData<U>,
}

impl<U: Message + Default> tonic::codec::Decoder for Decoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        self.last_message = buffer.copy_to_bytes(buffer.remaining());
        let message = U::decode(self.last_message.clone());
        message
            .map(Some)
            .map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_SIZE, BYTES_PER_SEND)
    }
}
