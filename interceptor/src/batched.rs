//! Groups the system calls of a thread's connections.
//!
//! A connection yields after it reads and before it writes. A busy thread then reads from all of its connections, handles
//! all messages, and writes to all connections. That takes less CPU time than alternating between the kernel's code and its own.

use std::cell::Cell;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::runtime::{Builder, Runtime};

/// Larger reads and writes are not delayed. They are mostly parts of bodies, which need little handling.
const MAX_BYTES: usize = 4 << 10;
/// Number of reads in a row that make a thread busy. Other threads do not yield, because that wakes the idle ones.
const BUSY_READS: u32 = 8;
/// Maximum number of tasks that a thread polls before it looks for new events. These would mix with the current batch.
const EVENT_INTERVAL: u32 = 256;

thread_local! {
    /// Number of reads since the thread last ran out of work.
    static READS: Cell<u32> = const { Cell::new(0) };
    /// Whether the thread was busy before it last ran out of work. Threads of other runtimes always count as busy.
    static WAS_BUSY: Cell<bool> = const { Cell::new(true) };
}

/// Returns the runtime on which the interceptor needs the least CPU time.
///
/// # Errors
/// Fails if the system refuses the resources for it.
pub fn runtime() -> io::Result<Runtime> {
    Builder::new_multi_thread()
        .enable_all()
        .event_interval(EVENT_INTERVAL)
        .on_thread_park(on_out_of_work)
        .build()
}

fn on_out_of_work() {
    WAS_BUSY.set(READS.take() >= BUSY_READS);
}

/// Whether a read or write of this length joins a batch.
fn is_batched(length: usize) -> bool {
    (1..=MAX_BYTES).contains(&length) && (WAS_BUSY.get() || READS.get() >= BUSY_READS)
}

/// A stream that lets the other tasks of a busy thread run once after each small read, and before each small write.
#[derive(Debug)]
pub(crate) struct Batched<S> {
    stream: S,
    /// Read from the stream, and not yet returned.
    received: Bytes,
    /// Whether the next write has had its delay.
    may_write: bool,
}

impl<S> Batched<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self {
            stream,
            received: Bytes::new(),
            may_write: false,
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
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        let read = &buffer.filled()[start..];
        READS.set(READS.get().saturating_add(1));
        if !is_batched(read.len()) {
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
        if !self.may_write && is_batched(buffer.len()) {
            self.may_write = true;
            return yield_turn(context);
        }
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, buffer));
        self.may_write = false;
        Poll::Ready(written)
    }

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
mod tests {
    use futures::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn a_delayed_read_loses_nothing() {
        WAS_BUSY.set(true);
        let mut stream = Batched::new(&b"abcdef"[..]);
        assert!(stream.read(&mut [0; 4]).now_or_never().is_none());
        assert_eq!(stream.stream, b"ef");
        assert_eq!(stream.read_u8().await.unwrap(), b'a');
        let mut rest = String::new();
        stream.read_to_string(&mut rest).await.unwrap();
        assert_eq!(rest, "bcdef");
    }

    #[test]
    fn each_small_write_is_delayed_once() {
        WAS_BUSY.set(true);
        let mut stream = Batched::new(Vec::new());
        let lengths = [1, 1, MAX_BYTES + 1, 1, 1];
        let written =
            lengths.map(|length| stream.write_all(&vec![0; length]).now_or_never().is_some());
        assert_eq!(written, [false, true, true, false, true]);
        assert_eq!(stream.stream.len(), MAX_BYTES + 3);
    }

    #[test]
    fn only_a_busy_thread_yields() {
        let yields = || Batched::new(&b"a"[..]).read_u8().now_or_never().is_none();
        READS.set(0);
        on_out_of_work();
        assert_eq!((1..100).find(|_| yields()), Some(BUSY_READS));
        on_out_of_work();
        assert!(yields());
        on_out_of_work();
        assert!(!yields());
    }
}
