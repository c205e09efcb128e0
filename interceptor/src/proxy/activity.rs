//! What a client's connection is doing, according to hyper.
//!
//! `hyper_assumptions::activity` tests what this needs of hyper.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use http::{Request, Version};
use hyper::body::Body;
use hyper::rt::{Sleep, Timer};
use parking_lot::Mutex;

use super::escaping::restore_query;
use super::scanner::Scanner;

/// Decides which time limit applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    /// The connection is new, or the head of a request is incomplete.
    #[default]
    Head,
    /// A request is in flight.
    Busy,
    /// The connection is between requests.
    Idle,
}

/// The state of one connection.
#[derive(Clone, Debug, Default)]
pub(super) struct Activity(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    phase: Phase,
    changes: u64,
    open_streams: usize,
    watcher: Option<Waker>,
    scanner: Scanner,
}

impl State {
    fn enter(&mut self, phase: Phase) {
        self.phase = phase;
        self.changes += 1;
        if let Some(watcher) = self.watcher.take() {
            watcher.wake();
        }
    }
}

/// Keeps an HTTP/2 connection busy until it is dropped.
#[derive(Debug)]
pub(crate) struct OpenStream(Arc<Mutex<State>>);

impl Drop for OpenStream {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.open_streams -= 1;
        if state.open_streams == 0 {
            state.enter(Phase::Idle);
        }
    }
}

impl Activity {
    /// See [`Scanner::advance`].
    pub(super) fn on_input(&self, bytes: &[u8]) -> usize {
        let mut state = self.0.lock();
        // Some clients send an empty line after a body. It begins no request.
        if state.phase == Phase::Idle
            && !state.scanner.is_stopped()
            && !bytes.trim_ascii_start().is_empty()
        {
            state.enter(Phase::Head);
        }
        state.scanner.advance(bytes)
    }

    /// Has to be called as soon as hyper has parsed a head. Gives the request its original query.
    pub(super) fn on_request(&self, request: &mut Request<impl Body>) -> Option<OpenStream> {
        let mut state = self.0.lock();
        state.enter(Phase::Busy);
        if request.version() == Version::HTTP_2 {
            state.open_streams += 1;
            return Some(OpenStream(self.0.clone()));
        }
        let escapes = state.scanner.begin_body(request.body().size_hint().exact());
        if !escapes.is_empty() {
            restore_query(request, &escapes);
        }
        None
    }

    pub(super) fn on_other_protocol(&self) {
        self.0.lock().scanner.stop();
    }

    /// Whether a part of an HTTP/1 request has yet to be read.
    pub(super) fn is_mid_request(&self) -> bool {
        self.0.lock().scanner.is_mid_request()
    }

    /// Like [`is_mid_request`](Self::is_mid_request), but also where a chunked body only may have ended, and if a further request has begun.
    pub(super) fn may_have_unread_input(&self) -> bool {
        self.0.lock().scanner.may_have_unread_input()
    }

    #[cfg(feature = "fuzzing")]
    pub(super) fn is_scanning(&self) -> bool {
        !self.0.lock().scanner.is_stopped()
    }

    /// Returns the phase, and a future that completes once it has ended.
    pub(super) fn phase(&self) -> (Phase, impl Future<Output = ()> + Unpin) {
        let state = self.0.lock();
        let changes = state.changes;
        let ended = poll_fn(move |context| {
            let mut state = self.0.lock();
            if state.changes != changes {
                return Poll::Ready(());
            }
            state.watcher = Some(context.waker().clone());
            Poll::Pending
        });
        (state.phase, ended)
    }
}

/// hyper starts the timer of `header_read_timeout` when it is done with one request and turns to the next. It reports that
/// moment in no other way. This timer never fires, because an idle connection and an incomplete head have different limits.
impl Timer for Activity {
    fn sleep(&self, _: Duration) -> Pin<Box<dyn Sleep>> {
        let mut state = self.0.lock();
        if state.phase == Phase::Busy {
            state.enter(Phase::Idle);
            state.scanner.begin_head();
        }
        Box::pin(Never)
    }

    fn sleep_until(&self, _: Instant) -> Pin<Box<dyn Sleep>> {
        self.sleep(Duration::MAX)
    }

    /// hyper only calculates the deadline from it, so the clock need not be read.
    fn now(&self) -> Instant {
        static ANY: LazyLock<Instant> = LazyLock::new(|| tokio::time::Instant::now().into_std());
        *ANY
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
