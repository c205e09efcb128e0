//! A connection for a library, which reads it in its own way and perhaps in a task of its own.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::stream::Duplex;
use crate::failure::connection_error;
use crate::poll_error::PollError;

/// The bytes of a response so far, and their limit.
pub(super) struct ResponseSize {
    pub(super) source_name: &'static str,
    pub(super) received: usize,
    pub(super) limit: usize,
}

impl ResponseSize {
    pub(super) fn add(&mut self, length: usize) -> Result<(), PollError> {
        self.received = self.received.saturating_add(length);
        if self.received > self.limit {
            return Err(PollError::TooLarge {
                source_name: self.source_name,
                received: self.received,
                limit: self.limit,
            });
        }
        Ok(())
    }
}

/// Fails once a response is too large. It cannot stop a library from reserving memory that the server announces.
pub struct CountedStream {
    io: Box<dyn Duplex>,
    meter: Meter,
}

/// What a driver keeps of a [`CountedStream`] that a library owns.
#[derive(Clone)]
pub struct Meter(Arc<Mutex<Metered>>);

struct Metered {
    size: ResponseSize,
    failure: Option<PollError>,
}

impl Meter {
    /// Marks the beginning of a request, whose response may again have the full size.
    pub fn begin_response(&self) {
        self.0.lock().size.received = 0;
    }

    /// Returns why the stream has failed or ended. The library's own error may quote the server, or hide the reason.
    #[must_use]
    pub fn failure(&self) -> Option<PollError> {
        self.0.lock().failure.clone()
    }

    fn record(&self, error: &io::Error) {
        let mut metered = self.0.lock();
        let failure = connection_error(metered.size.source_name, error);
        metered.failure.get_or_insert(failure);
    }

    fn count(&self, length: usize) -> io::Result<()> {
        let mut metered = self.0.lock();
        metered.size.add(length).map_err(|too_large| {
            metered.failure.get_or_insert(too_large);
            io::ErrorKind::InvalidData.into()
        })
    }

    fn observe<T>(&self, poll: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        poll.map(|result| result.inspect_err(|error| self.record(error)))
    }
}

impl CountedStream {
    pub(super) fn new(io: Box<dyn Duplex>, size: ResponseSize) -> (Self, Meter) {
        let metered = Metered {
            size,
            failure: None,
        };
        let meter = Meter(Arc::new(Mutex::new(metered)));
        (
            Self {
                io,
                meter: meter.clone(),
            },
            meter,
        )
    }
}

impl std::fmt::Debug for CountedStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CountedStream").finish_non_exhaustive()
    }
}

impl AsyncRead for CountedStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { io, meter } = self.get_mut();
        let before = buffer.filled().len();
        ready!(meter.observe(Pin::new(io).poll_read(cx, buffer)))?;
        let length = buffer.filled().len() - before;
        if length == 0 && buffer.remaining() > 0 {
            meter.record(&io::ErrorKind::UnexpectedEof.into());
        }
        Poll::Ready(
            meter
                .count(length)
                .inspect_err(|_| buffer.set_filled(before)),
        )
    }
}

impl AsyncWrite for CountedStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let Self { io, meter } = self.get_mut();
        meter.observe(Pin::new(io).poll_write(cx, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { io, meter } = self.get_mut();
        meter.observe(Pin::new(io).poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, join, sink};

    use super::*;

    fn stream_of(bytes: &'static [u8]) -> (CountedStream, Meter) {
        let size = ResponseSize {
            source_name: "server",
            received: 0,
            limit: 4,
        };
        CountedStream::new(Box::new(join(bytes, sink())), size)
    }

    #[tokio::test]
    async fn each_response_has_the_limit() {
        let (mut stream, meter) = stream_of(&[0; 9]);
        stream.read_u32().await.unwrap();
        meter.begin_response();
        stream.read_u32().await.unwrap();
        assert_eq!(meter.failure(), None);
        stream.read_u8().await.unwrap_err();
        assert!(matches!(
            meter.failure(),
            Some(PollError::TooLarge { received: 5, .. })
        ));
    }

    #[tokio::test]
    async fn the_end_of_the_connection_is_a_failure() {
        let (mut stream, meter) = stream_of(&[0]);
        stream.read_u32().await.unwrap_err();
        assert!(matches!(
            meter.failure(),
            Some(PollError::Unreachable { .. })
        ));
    }
}
