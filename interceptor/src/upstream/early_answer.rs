//! Keeps the answer of a pod that closes its connection during an upload.
//!
//! hyper gives up at the first failed write, although the answer may wait in the socket.
//!
//! `hyper_assumptions::early_answer` tests what this needs of hyper.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream that discards what the peer no longer accepts, until all that the peer has sent has been read.
#[derive(Debug)]
pub(super) struct KeepsEarlyAnswer<S> {
    stream: S,
    /// The system reports a reset only once. Reads must not take it for the regular end of a response.
    was_reset: bool,
    has_read_all: bool,
}

impl<S> KeepsEarlyAnswer<S> {
    pub(super) fn new(stream: S) -> Self {
        Self {
            stream,
            was_reset: false,
            has_read_all: false,
        }
    }

    fn discard(&mut self, error: io::Error, length: usize) -> io::Result<usize> {
        self.was_reset |= error.kind() == ErrorKind::ConnectionReset;
        match error.kind() {
            ErrorKind::ConnectionReset | ErrorKind::BrokenPipe if !self.has_read_all => Ok(length),
            _ => Err(error),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for KeepsEarlyAnswer<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let room = buffer.remaining();
        let result = ready!(Pin::new(&mut self.stream).poll_read(context, buffer));
        self.has_read_all |= room > 0 && buffer.remaining() == room;
        if self.has_read_all && self.was_reset {
            return Poll::Ready(Err(ErrorKind::ConnectionReset.into()));
        }
        Poll::Ready(result)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for KeepsEarlyAnswer<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = ready!(Pin::new(&mut self.stream).poll_write(context, buffer));
        Poll::Ready(result.or_else(|error| self.discard(error, buffer.len())))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = ready!(Pin::new(&mut self.stream).poll_write_vectored(context, buffers));
        let lengths = buffers.iter().map(|buffer| buffer.len());
        Poll::Ready(result.or_else(|error| self.discard(error, lengths.sum())))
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
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn writes_fail_only_after_the_answer_has_been_read() {
        let (stream, mut pod) = tokio::io::duplex(64);
        pod.write_all(b"401").await.unwrap();
        drop(pod);
        let (mut stream, mut answer) = (KeepsEarlyAnswer::new(stream), String::new());
        stream.write_all(b"upload").await.unwrap();
        stream.read_to_string(&mut answer).await.unwrap();
        assert_eq!(answer, "401");
        assert!(stream.write_all(b"upload").await.is_err());
    }
}
