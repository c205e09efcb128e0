//! Passes informational responses, such as `103 Early Hints`, on to HTTP/1.1 clients.
//!
//! hyper's server cannot send them. So they are written directly to the connection, after hyper has flushed its output.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::{Buf, Bytes};
use http::{HeaderMap, Request, StatusCode};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::headers::prepare_response;

/// Further responses are dropped while this many bytes wait for the client.
const MAX_WAITING: usize = 16 << 10;

/// The informational responses that wait for one connection.
#[derive(Clone, Debug, Default)]
pub(super) struct Informational(Arc<Mutex<Waiting>>);

#[derive(Debug, Default)]
struct Waiting {
    /// Number of final responses so far. It identifies the current request.
    finished: u64,
    bytes: Vec<u8>,
    connection: Option<Waker>,
}

impl Informational {
    /// Passes on the informational responses that the endpoint sends for `request`, until [`finish`](Self::finish).
    pub(super) fn forward_for<B>(&self, request: &mut Request<B>) {
        let (waiting, current) = (self.0.clone(), self.0.lock().finished);
        hyper::ext::on_informational(request, move |response| {
            let mut waiting = waiting.lock();
            // The server sends 100 itself.
            if response.status() != StatusCode::CONTINUE
                && waiting.finished == current
                && waiting.bytes.len() < MAX_WAITING
            {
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

    /// Returns a stream that writes the responses to `stream`.
    pub(super) fn insert_into<S>(&self, stream: S) -> WithInformational<S> {
        WithInformational {
            stream,
            waiting: self.clone(),
            unwritten: Bytes::new(),
        }
    }

    /// Removes the waiting responses. `waker` is woken for further ones.
    fn take(&self, waker: &Waker) -> Vec<u8> {
        let mut waiting = self.0.lock();
        waiting
            .connection
            .get_or_insert_with(|| waker.clone())
            .clone_from(waker);
        std::mem::take(&mut waiting.bytes)
    }
}

fn encode(status: StatusCode, mut headers: HeaderMap, out: &mut Vec<u8>) {
    prepare_response(&mut headers, false);
    headers.remove(http::header::CONTENT_LENGTH);
    let reason = status.canonical_reason().unwrap_or_default();
    out.extend(format!("HTTP/1.1 {} {reason}\r\n", status.as_str()).bytes());
    for (name, value) in &headers {
        out.extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
    }
    out.extend(b"\r\n");
}

/// The connection of a client.
#[derive(Debug)]
pub(super) struct WithInformational<S> {
    stream: S,
    waiting: Informational,
    /// The rest of responses that have begun. It has to be written before anything else.
    unwritten: Bytes,
}

impl<S: AsyncWrite + Unpin> WithInformational<S> {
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

impl<S: AsyncWrite + Unpin> AsyncWrite for WithInformational<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_unwritten(context))?.poll_write(context, buffer)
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
        let waiting = self.waiting.take(context.waker());
        if !waiting.is_empty() {
            self.unwritten = waiting.into();
        }
        ready!(self.poll_unwritten(context))?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WithInformational<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}
