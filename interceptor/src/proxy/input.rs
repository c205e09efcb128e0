//! Hands a client's bytes to hyper, with escapes for those of a request target that it would refuse.
//!
//! The [`Scanner`](super::scanner::Scanner), which [`Activity`] holds, decides how many bytes each of hyper's reads gets.
//! Usually that is all of them, and nothing is copied. Otherwise the rest waits here. `GET /a>b HTTP/1.1` takes three reads:
//! `GET /a`, `%3E` and `b HTTP/1.1`.
//!
//! `hyper_assumptions::input` tests what this needs of hyper.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::activity::Activity;
use super::escaping::escape;

/// How a connection in HTTP/2 begins.
pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The connection of a client. Writes pass unchanged.
#[derive(Debug)]
pub(super) struct Input<S> {
    stream: S,
    activity: Activity,
    /// The part of an escape that did not fit into hyper's buffer. It comes before `unscanned`.
    escape: Bytes,
    /// Bytes from the stream that the scanner has not let pass yet.
    unscanned: Bytes,
    is_version_known: bool,
}

impl<S> Input<S> {
    pub(super) fn new(stream: S, activity: Activity) -> Self {
        Self {
            stream,
            activity,
            escape: Bytes::new(),
            unscanned: Bytes::new(),
            is_version_known: false,
        }
    }
}

impl<S: AsyncRead + Unpin> Input<S> {
    /// Collects the first bytes in `unscanned` until it is known whether they are the preface. hyper rejects a preface that
    /// spans two reads. `scratch` only lends its free space.
    fn poll_version(
        &mut self,
        context: &mut Context<'_>,
        scratch: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.unscanned.len() < PREFACE.len() && PREFACE.starts_with(&self.unscanned) {
            let mut read = scratch.take(scratch.remaining());
            ready!(Pin::new(&mut self.stream).poll_read(context, &mut read))?;
            if read.filled().is_empty() {
                break;
            }
            self.unscanned = [&self.unscanned, read.filled()].concat().into();
        }
        if self.unscanned.starts_with(PREFACE) {
            self.activity.on_other_protocol();
        }
        self.is_version_known = true;
        Poll::Ready(Ok(()))
    }

    /// Reads straight into hyper's buffer, and takes back what the scanner does not let pass.
    fn poll_stream(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        let read = &buffer.filled()[start..];
        if read.is_empty() {
            return Poll::Ready(Ok(()));
        }
        let passed = self.activity.on_input(read);
        if passed < read.len() {
            self.unscanned = Bytes::copy_from_slice(&read[passed..]);
            buffer.set_filled(start + passed);
        }
        if passed == 0 {
            self.escape_next_byte(buffer);
        }
        Poll::Ready(Ok(()))
    }

    fn pass_unscanned(&mut self, buffer: &mut ReadBuf<'_>) {
        let fitting = self.unscanned.len().min(buffer.remaining());
        match self.activity.on_input(&self.unscanned[..fitting]) {
            0 => self.escape_next_byte(buffer),
            passed => buffer.put_slice(&self.unscanned.split_to(passed)),
        }
    }

    fn escape_next_byte(&mut self, buffer: &mut ReadBuf<'_>) {
        self.escape = Bytes::copy_from_slice(&escape(self.unscanned.get_u8()));
        self.pass_escape(buffer);
    }

    fn pass_escape(&mut self, buffer: &mut ReadBuf<'_>) {
        let fitting = self.escape.len().min(buffer.remaining());
        buffer.put_slice(&self.escape.split_to(fitting));
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Input<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if buffer.remaining() == 0 {
            return Poll::Ready(Ok(()));
        }
        if !this.is_version_known {
            ready!(this.poll_version(context, buffer))?;
        }
        if !this.escape.is_empty() {
            this.pass_escape(buffer);
        } else if !this.unscanned.is_empty() {
            this.pass_unscanned(buffer);
        } else {
            ready!(this.poll_stream(context, buffer))?;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Input<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, buffer)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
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
