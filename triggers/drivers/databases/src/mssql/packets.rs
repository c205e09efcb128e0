//! The packets of TDS, and the TLS handshake inside them.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use neap_connect::{Duplex, PollError, ServerStream, TlsOptions};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::requests::PACKET_BYTES;
use super::responses::confirms_attention;

pub(super) const BATCH: u8 = 1;
const RESPONSE: u8 = 4;
const ATTENTION: u8 = 6;
pub(super) const LOGIN: u8 = 16;
pub(super) const SSPI: u8 = 17;
pub(super) const PRELOGIN: u8 = 18;

const HEADER_BYTES: usize = 8;
const RESET_SESSION: u8 = 0x08;

fn packet(kind: u8, number: usize, is_last: bool, body: &[u8]) -> Vec<u8> {
    let [high, low] = ((HEADER_BYTES + body.len()) as u16).to_be_bytes();
    let mut status = u8::from(is_last);
    // Triggers share connections, so no query may see the temporary tables or settings of an earlier one.
    if kind == BATCH && number == 1 {
        status |= RESET_SESSION;
    }
    let header = [kind, status, high, low, 0, 0, number as u8, 0];
    [&header, body].concat()
}

fn packets(kind: u8, message: &[u8], packet_bytes: usize) -> Vec<Vec<u8>> {
    let chunks = message.chunks(packet_bytes - HEADER_BYTES);
    let count = chunks.len();
    (1..)
        .zip(chunks)
        .map(|(number, chunk)| packet(kind, number, number == count, chunk))
        .collect()
}

fn body_length([_, _, high, low, ..]: [u8; HEADER_BYTES]) -> usize {
    usize::from(u16::from_be_bytes([high, low])).saturating_sub(HEADER_BYTES)
}

/// Carries one request at a time.
pub(crate) struct Connection {
    pub(super) stream: ServerStream,
    pub(super) packet_bytes: usize,
    /// Whether the server has all of a request, and has not answered it to the end.
    is_waiting: bool,
}

impl Connection {
    pub(super) fn new(stream: ServerStream) -> Self {
        Self {
            stream,
            packet_bytes: PACKET_BYTES,
            is_waiting: false,
        }
    }

    /// Sends a message, and returns the response.
    pub(super) async fn exchange(
        &mut self,
        kind: u8,
        message: &[u8],
    ) -> Result<Vec<u8>, PollError> {
        self.stream.begin_response();
        // One by one, because SQL Server closes the connection if a TLS record is larger than a packet.
        for packet in packets(kind, message, self.packet_bytes) {
            self.stream.send(&packet).await?;
        }
        self.is_waiting = true;
        let response = self.receive().await?;
        self.is_waiting = false;
        self.stream.end_response();
        Ok(response)
    }

    /// Stops the request of an abandoned exchange, and waits until the server has confirmed that.
    pub(super) async fn cancel(mut self) -> Result<(), PollError> {
        // After half a packet, the server would take the signal for a part of the query.
        if self.is_waiting {
            self.stream.send(&packet(ATTENTION, 1, true, &[])).await?;
            while !confirms_attention(&self.receive().await?) {}
        }
        Ok(())
    }

    async fn receive(&mut self) -> Result<Vec<u8>, PollError> {
        let (stream, mut response) = (&mut self.stream, Vec::new());
        loop {
            let header @ [RESPONSE, status, ..] = stream.read_array::<HEADER_BYTES>().await? else {
                return Err(stream.invalid("it does not follow the protocol"));
            };
            response.extend(stream.read(body_length(header)).await?);
            if status & 1 == 1 {
                return Ok(response);
            }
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
            .extend(packets(PRELOGIN, &std::mem::take(&mut this.written), PACKET_BYTES).concat());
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
