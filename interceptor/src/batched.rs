//! Groups the system calls of a thread's connections.
//!
//! A connection yields after it reads and before it writes. A busy thread then reads from all of its connections, handles
//! all messages, and writes to all connections. That takes less CPU time than alternating between the kernel's code and its own.
//!
//! To hyper and tokio, a yield looks like an empty or full socket. They may then use the other direction, fail there, and drop
//! what was delayed. So only exchanges in which the two sides strictly take turns are batched: see [`Batching`].

use std::cell::Cell;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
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

/// Says whether the current request of a connection may be batched.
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
        let is_busy = WAS_BUSY.get() || READS.get() >= BUSY_READS;
        is_busy && (1..=MAX_BYTES).contains(&length) && self.is_allowed.load(Ordering::Relaxed)
    }
}

/// A stream that lets the other tasks of a busy thread run once before a write, and once after the read that follows it.
#[derive(Debug)]
pub(crate) struct Batched<S> {
    stream: S,
    batching: Arc<Batching>,
    /// hyper tries to read whenever it is polled, so each yield causes reads that find nothing.
    reads: WhenWoken,
    /// Read from the stream, and not yet returned.
    received: Bytes,
    /// Whether the next write has had its delay.
    may_write: bool,
    /// Whether a complete write came last. Other reads are not delayed: hyper has to see stray bytes on an idle connection.
    expects_reply: bool,
}

impl<S> Batched<S> {
    pub(crate) fn new(stream: S, batching: Arc<Batching>) -> Self {
        Self {
            stream,
            batching,
            reads: WhenWoken::default(),
            received: Bytes::new(),
            may_write: false,
            expects_reply: false,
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
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.received.has_remaining() {
            let length = self.received.len().min(buffer.remaining());
            buffer.put_slice(&self.received.split_to(length));
            return Poll::Ready(Ok(()));
        }
        let start = buffer.filled().len();
        let Self { stream, reads, .. } = &mut *self;
        ready!(reads.poll(context, |context| {
            Pin::new(stream).poll_read(context, buffer)
        }))?;
        let read = &buffer.filled()[start..];
        READS.set(READS.get().saturating_add(1));
        let is_reply = std::mem::take(&mut self.expects_reply);
        if !is_reply || !self.batching.applies_to(read.len()) {
            return Poll::Ready(Ok(()));
        }
        self.received = Bytes::copy_from_slice(read);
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
        self.expects_reply = false;
        if !self.may_write && self.batching.applies_to(buffer.len()) {
            self.may_write = true;
            return yield_turn(context);
        }
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, buffer))?;
        self.may_write = false;
        self.expects_reply = written == buffer.len();
        Poll::Ready(Ok(written))
    }

    /// Only HTTP/2 writes this way.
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
