//! Hands a client's bytes to hyper, with escapes for those of a request target that it would refuse.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::activity::Activity;
use super::escaping::escape;

/// How a connection in HTTP/2 begins.
pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The connection of a client.
#[derive(Debug)]
pub(super) struct Input<S> {
    stream: S,
    activity: Activity,
    /// The part of an escape that has not been returned yet.
    escape: Bytes,
    /// The rest of the last read from the stream.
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
    /// Buffers the first bytes until it is known whether they are the preface. hyper rejects a preface that spans two reads.
    fn poll_version(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.unscanned.len() < PREFACE.len() && PREFACE.starts_with(&self.unscanned) {
            let mut read = buffer.take(buffer.remaining());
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
}

impl<S: AsyncRead + Unpin> AsyncRead for Input<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.escape.is_empty() && buffer.remaining() > 0 {
            if !this.is_version_known {
                ready!(this.poll_version(context, buffer))?;
            }
            let length;
            if this.unscanned.is_empty() {
                let start = buffer.filled().len();
                ready!(Pin::new(&mut this.stream).poll_read(context, buffer))?;
                let read = &buffer.filled()[start..];
                length = if read.is_empty() {
                    0
                } else {
                    this.activity.on_input(read)
                };
                if length == read.len() {
                    return Poll::Ready(Ok(()));
                }
                this.unscanned = Bytes::copy_from_slice(&read[length..]);
                buffer.set_filled(start + length);
            } else {
                let fitting = this.unscanned.len().min(buffer.remaining());
                length = this.activity.on_input(&this.unscanned[..fitting]);
                buffer.put_slice(&this.unscanned.split_to(length));
            }
            if length == 0 {
                this.escape = Bytes::copy_from_slice(&escape(this.unscanned.get_u8()));
            }
        }
        let fitting = this.escape.len().min(buffer.remaining());
        buffer.put_slice(&this.escape.split_to(fitting));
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
