//! Runs hyper against a scripted peer. HTTP/1 needs no runtime: each test polls the connection itself.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::{BoxFuture, MaybeDone, maybe_done};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use http::{Request, Response};
use http_body_util::{Empty, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::{http1, http2};
use hyper::rt::{Sleep, Timer};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};

use crate::executor::Executor;

/// The `max_buf_size` of the server.
pub(super) const BUFFER_LIMIT: usize = 64 << 10;

pub(super) type Body = StreamBody<BoxStream<'static, io::Result<Frame<Bytes>>>>;

/// Returns a body of unknown length that ends after these frames.
pub(super) fn body<const N: usize>(frames: [io::Result<Frame<Bytes>>; N]) -> Body {
    StreamBody::new(stream::iter(frames).boxed())
}

pub(super) fn endless_body() -> Body {
    StreamBody::new(stream::pending().boxed())
}

pub(super) fn data(text: &'static str) -> io::Result<Frame<Bytes>> {
    Ok(Frame::data(text.into()))
}

/// Something that hyper did.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Event {
    Read(String),
    FoundNoInput,
    Wrote(String),
    /// Precedes the `Wrote` of a vectored write.
    WroteVectored,
    Flushed,
    CalledService,
    PolledHandler,
    StartedTimer,
}

/// What happens to hyper's writes.
#[derive(Clone, Copy, Default)]
pub(super) enum Writes {
    #[default]
    Succeed,
    Wait,
    Fail,
}

#[derive(Default)]
struct Script {
    input: VecDeque<Bytes>,
    writes: Writes,
    events: Vec<Event>,
    request: Option<Request<Incoming>>,
    responses: VecDeque<Response<Body>>,
}

/// The stream and the timer of a connection.
#[derive(Clone, Default)]
struct Peer(Arc<Mutex<Script>>);

impl Peer {
    fn record(&self, event: Event) {
        self.0.lock().events.push(event);
    }
}

impl AsyncRead for Peer {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let script = &mut *self.0.lock();
        let Some(piece) = script.input.front_mut() else {
            script.events.push(Event::FoundNoInput);
            return Poll::Pending;
        };
        let read = piece.split_to(piece.len().min(buffer.remaining()));
        // An empty piece stays, as the end of the input.
        if piece.is_empty() && !read.is_empty() {
            script.input.pop_front();
        }
        buffer.put_slice(&read);
        script.events.push(Event::Read(text(&read)));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Peer {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        let writes = self.0.lock().writes;
        match writes {
            Writes::Succeed => {
                self.record(Event::Wrote(text(buffer)));
                Poll::Ready(Ok(buffer.len()))
            }
            Writes::Wait => Poll::Pending,
            Writes::Fail => Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.record(Event::WroteVectored);
        self.poll_write(
            context,
            &buffers
                .iter()
                .flat_map(|part| part.to_vec())
                .collect::<Vec<_>>(),
        )
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.record(Event::Flushed);
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl Timer for Peer {
    fn sleep(&self, _: Duration) -> Pin<Box<dyn Sleep>> {
        self.record(Event::StartedTimer);
        Box::pin(Never)
    }

    fn sleep_until(&self, _: Instant) -> Pin<Box<dyn Sleep>> {
        self.sleep(Duration::MAX)
    }
}

struct Never;

impl Sleep for Never {}

impl Future for Never {
    type Output = ();

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<()> {
        Poll::Pending
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// One of hyper's connections, seen from its peer.
pub(super) struct Connection {
    peer: Peer,
    future: MaybeDone<BoxFuture<'static, ()>>,
}

impl Connection {
    /// Returns a server with the settings of the proxy that matter here. Its handler waits for [`respond`](Self::respond).
    pub(super) fn server() -> Self {
        let peer = Peer::default();
        let mut builder = auto::Builder::new(Executor);
        builder
            .http1()
            .timer(peer.clone())
            .header_read_timeout(Duration::ZERO)
            .writev(false)
            .max_buf_size(BUFFER_LIMIT)
            .auto_date_header(false);
        let handler = peer.clone();
        let service = service_fn(move |request| {
            let peer = handler.clone();
            peer.record(Event::CalledService);
            peer.0.lock().request = Some(request);
            poll_fn(move |_| {
                peer.record(Event::PolledHandler);
                let response = peer.0.lock().responses.pop_front();
                response.map_or(Poll::Pending, |ready| Poll::Ready(io::Result::Ok(ready)))
            })
        });
        let stream = TokioIo::new(peer.clone());
        let serving = builder.serve_connection_with_upgrades(stream, service);
        Self::new(peer, serving.into_owned())
    }

    /// Returns a client of HTTP/1, and the sender of its requests.
    pub(super) fn client() -> (Self, http1::SendRequest<Body>) {
        let peer = Peer::default();
        let stream = TokioIo::new(peer.clone());
        let handshake = http1::Builder::new().writev(false).handshake(stream);
        let (sender, connection) = handshake.now_or_never().unwrap().unwrap();
        (Self::new(peer, connection.with_upgrades()), sender)
    }

    fn new(peer: Peer, future: impl Future + Send + 'static) -> Self {
        let future = maybe_done(future.map(drop).boxed());
        let mut connection = Self { peer, future };
        connection.run();
        connection.take_events();
        connection
    }

    /// Polls the connection more often than any test needs, so that wakers do not matter.
    pub(super) fn run(&mut self) {
        for _ in 0..10 {
            self.poll_once();
        }
    }

    pub(super) fn poll_once(&mut self) {
        (&mut self.future).now_or_never();
    }

    pub(super) fn has_ended(&self) -> bool {
        matches!(self.future, MaybeDone::Done(()))
    }

    /// Offers input, and runs the connection. Each read gets one piece at most. An empty piece ends the input.
    pub(super) fn receive(&mut self, pieces: &[impl AsRef<[u8]>]) {
        let pieces = pieces.iter().map(AsRef::as_ref).map(Bytes::copy_from_slice);
        self.peer.0.lock().input.extend(pieces);
        self.run();
    }

    pub(super) fn set_writes(&mut self, writes: Writes) {
        self.peer.0.lock().writes = writes;
        self.run();
    }

    pub(super) fn respond(&mut self, response: Response<Body>) {
        self.peer.0.lock().responses.push_back(response);
        self.run();
    }

    /// Returns the last request that the server has parsed.
    pub(super) fn take_request(&self) -> Option<Request<Incoming>> {
        self.peer.0.lock().request.take()
    }

    /// Returns the number of pieces that hyper has not read.
    pub(super) fn unread(&self) -> usize {
        self.peer.0.lock().input.len()
    }

    pub(super) fn take_events(&self) -> Vec<Event> {
        std::mem::take(&mut self.peer.0.lock().events)
    }

    /// Takes the events, and returns the text of their writes.
    pub(super) fn take_output(&self) -> String {
        let written = |event| match event {
            Event::Wrote(text) => Some(text),
            _ => None,
        };
        self.take_events().into_iter().filter_map(written).collect()
    }
}

/// Frames of HTTP/2.
pub(super) mod frames {
    pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    pub(crate) const SETTINGS: &[u8] = b"\0\0\0\x04\0\0\0\0\0";
    /// `POST http://web/`. This frame and the next ones are on stream 1, and none has the flag END_STREAM.
    pub(crate) const POST: &[u8] = b"\0\0\x08\x01\x04\0\0\0\x01\x83\x86\x84\x01\x03web";
    pub(crate) const STATUS_100: &[u8] = b"\0\0\x05\x01\x04\0\0\0\x01\x08\x03100";
    pub(crate) const STATUS_200: &[u8] = b"\0\0\x01\x01\x04\0\0\0\x01\x88";
    pub(crate) const RESET_WITH_NO_ERROR: &[u8] = b"\0\0\x04\x03\0\0\0\0\x01\0\0\0\0";
}

/// Sends a request in HTTP/2, answers it with `answer`, and returns the response. Time has to be paused.
pub(super) async fn http2_exchange(
    request: Request<Empty<Bytes>>,
    answer: &[&[u8]],
) -> Response<Incoming> {
    let (stream, mut pod) = tokio::io::duplex(1 << 10);
    let handshake = http2::handshake(Executor, TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.unwrap();
    neap_tasks::spawn("connection to a pod", connection);
    let response = sender.send_request(request);
    for frame in [&[frames::SETTINGS], answer].concat() {
        pod.write_all(frame).await.unwrap();
        // In paused time, this returns once hyper's tasks are idle.
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    response.now_or_never().unwrap().unwrap()
}
