//! Sends HTTP/1 pods a query that hyper cannot write, such as `q=price>10`.
//!
//! `hyper_assumptions::raw_query` tests what this needs of hyper.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use http::Request;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// An extension of a request: the query as the client sent it, without spaces or control characters. The URI has it escaped.
#[derive(Clone, Debug)]
pub(crate) struct RawQuery(pub(crate) Bytes);

/// The change to the next request line of one connection.
#[derive(Clone, Debug, Default)]
pub(super) struct RequestLine(Arc<Mutex<Option<Replacement>>>);

#[derive(Debug)]
struct Replacement {
    escaped: String,
    raw: Bytes,
}

impl RequestLine {
    /// Has to be called before hyper gets the request.
    pub(super) fn on_request<B>(&self, request: &Request<B>) {
        if let Some(RawQuery(query)) = request.extensions().get() {
            let (method, uri) = (request.method(), request.uri());
            let start = format!("{method} {}?", uri.path());
            *self.0.lock() = Some(Replacement {
                escaped: format!("{method} {uri} "),
                raw: [start.as_bytes(), query, b" "].concat().into(),
            });
        }
    }

    pub(super) fn replace_in<S>(&self, stream: S) -> WithRawQueries<S> {
        WithRawQueries {
            stream,
            line: self.clone(),
            is_flushed: true,
            unwritten: Bytes::new(),
        }
    }
}

/// The connection to a pod.
#[derive(Debug)]
pub(super) struct WithRawQueries<S> {
    stream: S,
    line: RequestLine,
    /// Otherwise a write may begin with the rest of the previous body, which must not be changed.
    is_flushed: bool,
    /// It is written before the rest of the head, which always follows.
    unwritten: Bytes,
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WithRawQueries<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let was_flushed = std::mem::take(&mut this.is_flushed);
        let replacement = this.line.0.lock().take();
        if let Some(Replacement { escaped, raw }) = replacement
            && was_flushed
            && buffer.starts_with(escaped.as_bytes())
        {
            this.unwritten = raw;
            return Poll::Ready(Ok(escaped.len()));
        }
        while !this.unwritten.is_empty() {
            match ready!(Pin::new(&mut this.stream).poll_write(context, &this.unwritten))? {
                0 => return Poll::Ready(Ok(0)),
                written => this.unwritten.advance(written),
            }
        }
        Pin::new(&mut this.stream).poll_write(context, buffer)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.is_flushed = true;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WithRawQueries<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}
