//! The packets of TDS, and the TLS handshake inside them.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use neap_connect::{Duplex, PollError, ServerStream, TlsOptions};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

pub(super) const BATCH: u8 = 1;
const RESPONSE: u8 = 4;
pub(super) const LOGIN: u8 = 16;
pub(super) const SSPI: u8 = 17;
pub(super) const PRELOGIN: u8 = 18;

pub(super) const PACKET_BYTES: usize = 4_096;
const HEADER_BYTES: usize = 8;

fn packets(kind: u8, message: &[u8]) -> Vec<u8> {
    let chunks = message.chunks(PACKET_BYTES - HEADER_BYTES);
    let (count, mut bytes) = (chunks.len(), Vec::new());
    for (number, chunk) in (1..).zip(chunks) {
        let [high, low] = ((HEADER_BYTES + chunk.len()) as u16).to_be_bytes();
        bytes.extend([
            kind,
            (number == count).into(),
            high,
            low,
            0,
            0,
            number as u8,
            0,
        ]);
        bytes.extend(chunk);
    }
    bytes
}

fn body_length([_, _, high, low, ..]: [u8; HEADER_BYTES]) -> usize {
    usize::from(u16::from_be_bytes([high, low])).saturating_sub(HEADER_BYTES)
}

/// Sends a message, and returns the response.
pub(super) async fn exchange(
    stream: &mut ServerStream,
    kind: u8,
    message: &[u8],
) -> Result<Vec<u8>, PollError> {
    stream.begin_response();
    stream.send(&packets(kind, message)).await?;
    let mut response = Vec::new();
    loop {
        let header @ [RESPONSE, status, ..] = stream.read_array::<HEADER_BYTES>().await? else {
            return Err(stream.invalid("it does not follow the protocol"));
        };
        response.extend(stream.read(body_length(header)).await?);
        if status & 1 == 1 {
            stream.end_response();
            return Ok(response);
        }
    }
}

/// The handshake travels in packets. After it, the packets travel in TLS.
pub(super) async fn start_tls(
    stream: ServerStream,
    name: &str,
    tls: &TlsOptions,
) -> Result<ServerStream, PollError> {
    let is_over = Arc::new(AtomicBool::new(false));
    let stream = stream.with_layer(|io| Handshake {
        io,
        is_over: is_over.clone(),
        header: [0; HEADER_BYTES],
        header_read: 0,
        body_left: 0,
        written: Vec::new(),
        unsent: Vec::new(),
    });
    let stream = stream.start_tls(name, tls, true).await?;
    is_over.store(true, Ordering::Relaxed);
    Ok(stream)
}

struct Handshake {
    io: Box<dyn Duplex>,
    is_over: Arc<AtomicBool>,
    header: [u8; HEADER_BYTES],
    header_read: usize,
    body_left: usize,
    /// Becomes one message when it is flushed.
    written: Vec<u8>,
    unsent: Vec<u8>,
}

impl AsyncRead for Handshake {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.is_over.load(Ordering::Relaxed) {
            return Pin::new(&mut this.io).poll_read(context, buffer);
        }
        while this.body_left == 0 {
            let mut header = ReadBuf::new(&mut this.header[this.header_read..]);
            ready!(Pin::new(&mut this.io).poll_read(context, &mut header))?;
            if header.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            this.header_read += header.filled().len();
            if this.header_read == HEADER_BYTES {
                (this.header_read, this.body_left) = (0, body_length(this.header));
            }
        }
        let mut body =
            ReadBuf::new(buffer.initialize_unfilled_to(this.body_left.min(buffer.remaining())));
        ready!(Pin::new(&mut this.io).poll_read(context, &mut body))?;
        let read = body.filled().len();
        this.body_left -= read;
        buffer.advance(read);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Handshake {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.is_over.load(Ordering::Relaxed) {
            return Pin::new(&mut self.io).poll_write(context, bytes);
        }
        self.written.extend(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.unsent
            .extend(packets(PRELOGIN, &std::mem::take(&mut this.written)));
        while !this.unsent.is_empty() {
            let sent = ready!(Pin::new(&mut this.io).poll_write(context, &this.unsent))?;
            if sent == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            this.unsent.drain(..sent);
        }
        Pin::new(&mut this.io).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}
