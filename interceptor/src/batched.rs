//! Groups the system calls of a thread's connections.
//!
//! A connection yields after it reads and before it writes. A busy thread then reads from all of its connections, handles
//! all messages, and writes to all connections. That takes less CPU time than alternating between the kernel's code and its own.
//!
//! ```text
//! poll_write   yields
//! poll_write   writes to the socket
//! poll_read    reads from the socket, holds the bytes back, and yields
//! poll_read    returns those bytes
//! ```
//!
//! To hyper and tokio, a yield looks like an empty or full socket. They may then use the other direction, fail there, and drop
//! what was delayed. So only exchanges in which the two sides strictly take turns are batched: see [`Batching`].
//! `hyper_assumptions::batched` tests what this needs of hyper.

use std::cell::Cell;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::{Method, Request, Version, header};
use hyper::body::Body;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::runtime::Builder;

use crate::when_woken::WhenWoken;

/// Larger reads and writes are not delayed. They are mostly parts of bodies, which need little handling.
const MAX_BYTES: usize = 4 << 10;
/// Number of reads in a row that make a thread busy. Other threads do not yield, because that wakes the idle ones.
const BUSY_READS: u32 = 8;

thread_local! {
    /// Number of reads since the thread last ran out of work.
    static READS: Cell<u32> = const { Cell::new(0) };
    /// Whether the thread was busy before it last ran out of work. Threads of other runtimes always count as busy.
    static WAS_BUSY: Cell<bool> = const { Cell::new(true) };
}

/// Returns the builder of a runtime on which the interceptor batches only under load.
#[must_use]
pub fn runtime_builder() -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.enable_all().on_thread_park(on_out_of_work);
    builder
}

fn on_out_of_work() {
    WAS_BUSY.set(READS.take() >= BUSY_READS);
}

/// Whether this thread is under load, or was until it last ran out of work.
fn is_thread_busy() -> bool {
    WAS_BUSY.get() || READS.get() >= BUSY_READS
}

/// Says whether the current request of a connection may be batched.
///
/// hyper owns the [`Batched`] stream, which sees only bytes. So the code that sees the requests shares this switch with it.
#[derive(Debug, Default)]
pub(crate) struct Batching {
    is_allowed: AtomicBool,
}

impl Batching {
    /// Allows batches for a request of HTTP/1 that has no body and asks for no other protocol.
    pub(crate) fn on_request(&self, request: &Request<impl Body>) {
        let is_allowed = request.version() <= Version::HTTP_11
            && request.body().is_end_stream()
            && !request.headers().contains_key(header::UPGRADE)
            && request.method() != Method::CONNECT;
        self.is_allowed.store(is_allowed, Ordering::Relaxed);
    }

    /// Whether a read or write of this length joins a batch.
    fn applies_to(&self, length: usize) -> bool {
        is_thread_busy()
            && (1..=MAX_BYTES).contains(&length)
            && self.is_allowed.load(Ordering::Relaxed)
    }
}

/// A stream that lets the other tasks of a busy thread run once before a write, and once after the read that follows it.
#[derive(Debug)]
pub(crate) struct Batched<S> {
    stream: S,
    batching: Arc<Batching>,
    /// Skips reads until the socket has data. hyper tries to read whenever it is polled, so also after each yield.
    when_readable: WhenWoken,
    /// Bytes that were read before a yield. The next read returns them.
    held_back: Bytes,
    /// Whether the current write has already yielded.
    write_has_yielded: bool,
    /// Whether a complete write came last. Other reads are not delayed: hyper has to see stray bytes on an idle connection.
    is_peers_turn: bool,
}

impl<S> Batched<S> {
    pub(crate) fn new(stream: S, batching: Arc<Batching>) -> Self {
        Self {
            stream,
            batching,
            when_readable: WhenWoken::default(),
            held_back: Bytes::new(),
            write_has_yielded: false,
            is_peers_turn: false,
        }
    }
}

/// Moves the task to the end of the queue.
pub(crate) fn yield_turn<T>(context: &Context<'_>) -> Poll<T> {
    context.waker().wake_by_ref();
    Poll::Pending
}

impl<S: AsyncRead + Unpin> AsyncRead for Batched<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if !this.held_back.is_empty() {
            let length = this.held_back.len().min(buffer.remaining());
            buffer.put_slice(&this.held_back.split_to(length));
            return Poll::Ready(Ok(()));
        }
        let start = buffer.filled().len();
        ready!(this.when_readable.poll(context, |context| {
            Pin::new(&mut this.stream).poll_read(context, buffer)
        }))?;
        let read = &buffer.filled()[start..];
        READS.set(READS.get().saturating_add(1));
        let was_peers_turn = std::mem::take(&mut this.is_peers_turn);
        if !was_peers_turn || !this.batching.applies_to(read.len()) {
            return Poll::Ready(Ok(()));
        }
        // A pending read must leave the buffer as it was.
        this.held_back = Bytes::copy_from_slice(read);
        buffer.set_filled(start);
        yield_turn(context)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Batched<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.is_peers_turn = false;
        if !self.write_has_yielded && self.batching.applies_to(buffer.len()) {
            self.write_has_yielded = true;
            return yield_turn(context);
        }
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, buffer))?;
        self.write_has_yielded = false;
        self.is_peers_turn = written == buffer.len();
        Poll::Ready(Ok(written))
    }

    /// Never delayed. Only HTTP/2 writes this way, because HTTP/1 has `writev(false)`.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
#[path = "batched_test.rs"]
mod tests;
