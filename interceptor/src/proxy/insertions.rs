//! Writes to HTTP/1.1 clients what hyper's server does not send.
//!
//! Informational responses, such as `103 Early Hints`, are written after hyper has flushed its output. Trailers, which hyper
//! sends only if both sides have announced them, are written before the empty line with which it ends the body.
//!
//! `hyper_assumptions::insertions` tests what this needs of hyper.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::{Buf, Bytes};
use http::{HeaderMap, Request, StatusCode};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::headers::prepare_response;
use crate::upstream::Expectation;
use crate::when_woken::WhenWoken;

/// Further responses are dropped while this many bytes wait for the client.
const MAX_WAITING: usize = 16 << 10;

/// What waits to be written to one connection.
#[derive(Clone, Debug, Default)]
pub(super) struct Insertions(Arc<Mutex<Waiting>>);

#[derive(Debug, Default)]
struct Waiting {
    /// Number of final responses so far. It identifies the current request.
    finished: u64,
    /// Informational responses.
    bytes: Vec<u8>,
    trailers: Option<Bytes>,
    connection: Option<Waker>,
}

impl Insertions {
    /// Passes on the informational responses that the endpoint sends for `request`, until [`finish`](Self::finish).
    pub(super) fn forward_for<B>(
        &self,
        request: &mut Request<B>,
        expectation: Option<Expectation>,
    ) {
        let (waiting, current) = (self.0.clone(), self.0.lock().finished);
        hyper::ext::on_informational(request, move |response| {
            let mut waiting = waiting.lock();
            if response.status() == StatusCode::CONTINUE {
                if let Some(expectation) = &expectation {
                    expectation.allow_body();
                }
            } else if waiting.finished == current && waiting.bytes.len() < MAX_WAITING {
                encode(
                    response.status(),
                    response.headers().clone(),
                    &mut waiting.bytes,
                );
                if let Some(connection) = &waiting.connection {
                    connection.wake_by_ref();
                }
            }
        });
    }

    /// Has to be awaited before the final response is returned. Nothing may follow that.
    pub(super) async fn finish(&self) {
        if !self.0.lock().bytes.is_empty() {
            // The server flushes before it polls the handler again.
            tokio::task::yield_now().await;
        }
        let mut waiting = self.0.lock();
        waiting.finished += 1;
        waiting.bytes.clear();
    }

    /// Has to be called as a chunked body ends. hyper's next write then ends with the last chunk.
    pub(super) fn add_trailers(&self, trailers: &HeaderMap) {
        let mut bytes = Vec::new();
        encode_fields(trailers, &mut bytes);
        self.0.lock().trailers = Some(bytes.into());
    }

    /// Returns a stream that writes the insertions to `stream`.
    pub(super) fn insert_into<S>(&self, stream: S) -> WithInsertions<S> {
        WithInsertions {
            stream,
            waiting: self.clone(),
            takes: WhenWoken::default(),
            unwritten: Bytes::new(),
            trailers: None,
        }
    }

    /// Removes the waiting responses. The task is woken for further ones, also if there were some.
    fn poll_take(&self, context: &Context<'_>) -> Poll<Bytes> {
        let mut waiting = self.0.lock();
        waiting.connection = Some(context.waker().clone());
        if waiting.bytes.is_empty() {
            return Poll::Pending;
        }
        Poll::Ready(std::mem::take(&mut waiting.bytes).into())
    }
}

fn encode(status: StatusCode, mut headers: HeaderMap, out: &mut Vec<u8>) {
    prepare_response(&mut headers, false);
    headers.remove(http::header::CONTENT_LENGTH);
    let reason = status.canonical_reason().unwrap_or_default();
    out.extend(format!("HTTP/1.1 {} {reason}\r\n", status.as_str()).bytes());
    encode_fields(&headers, out);
    out.extend(b"\r\n");
}

fn encode_fields(fields: &HeaderMap, out: &mut Vec<u8>) {
    for (name, value) in fields {
        // In title case, like the headers that hyper writes.
        for word in name.as_str().split_inclusive('-') {
            out.extend(word.bytes().take(1).map(|first| first.to_ascii_uppercase()));
            out.extend(word.bytes().skip(1));
        }
        out.extend([b": ", value.as_bytes(), b"\r\n"].concat());
    }
}

/// The connection of a client.
#[derive(Debug)]
pub(super) struct WithInsertions<S> {
    stream: S,
    waiting: Insertions,
    takes: WhenWoken,
    /// The rest of an insertion that has begun. It has to be written before anything else.
    unwritten: Bytes,
    /// With the number of bytes that hyper has to write before them.
    trailers: Option<(usize, Bytes)>,
}

impl<S: AsyncWrite + Unpin> WithInsertions<S> {
    fn poll_unwritten(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Pin<&mut S>>> {
        while !self.unwritten.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.unwritten))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.unwritten.advance(written),
            }
        }
        Poll::Ready(Ok(Pin::new(&mut self.stream)))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WithInsertions<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        let added = self.waiting.0.lock().trailers.take();
        if let Some(trailers) = added
            && buffer.ends_with(b"0\r\n\r\n")
        {
            self.trailers
                .get_or_insert((buffer.len() - b"\r\n".len(), trailers));
        }
        let length = self
            .trailers
            .as_ref()
            .map_or(buffer.len(), |(before, _)| buffer.len().min(*before));
        let stream = ready!(self.poll_unwritten(context))?;
        let written = ready!(stream.poll_write(context, &buffer[..length]))?;
        match self.trailers.take() {
            Some((before, trailers)) if before == written => self.unwritten = trailers,
            Some((before, trailers)) => self.trailers = Some((before - written, trailers)),
            None => {}
        }
        Poll::Ready(Ok(written))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_unwritten(context))?.poll_write_vectored(context, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_unwritten(context))?;
        let Self { waiting, takes, .. } = &mut *self;
        if let Poll::Ready(responses) = takes.poll(context, |context| waiting.poll_take(context)) {
            self.unwritten = responses;
        }
        ready!(self.poll_unwritten(context))?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WithInsertions<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}
