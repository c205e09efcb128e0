//! The body of a forwarded request.
//!
//! `hyper_assumptions::request_body` tests what this needs of hyper.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::time::Sleep;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::expectation::{Expectation, Gate};
use crate::hop_by_hop::prepare_trailers;
use crate::latency::Upload;

/// The body that a client sends, read only as fast as the endpoint accepts it. Empty by default.
#[derive(Debug, Default)]
pub(crate) struct RequestBody(Option<Box<Unsent>>);

#[derive(Debug)]
struct Unsent {
    body: Incoming,
    gate: Option<Gate>,
    max_pause: Option<Duration>,
    /// Runs while the endpoint waits for the client.
    pause: Option<Pin<Box<Sleep>>>,
    sent: DropGuard,
    upload: Option<Upload>,
}

impl Unsent {
    fn poll_frame(&mut self, context: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let mut frame = Pin::new(&mut self.body).poll_frame(context);
        if let (Poll::Pending, Some(max)) = (&frame, self.max_pause) {
            let pause = self
                .pause
                .get_or_insert_with(|| Box::pin(tokio::time::sleep(max)));
            ready!(pause.as_mut().poll(context));
            return Poll::Ready(Some(Err(io::ErrorKind::TimedOut.into())));
        }
        self.pause = None;
        if let Poll::Ready(Some(Ok(frame))) = &mut frame
            && let Some(trailers) = frame.trailers_mut()
        {
            prepare_trailers(trailers);
        }
        frame.map_err(io::Error::other)
    }
}

impl RequestBody {
    /// The body fails if the client sends nothing for `max_pause`.
    pub(crate) fn new(
        body: Incoming,
        max_pause: Option<Duration>,
        upload: Option<Upload>,
        expectation: Option<Expectation>,
    ) -> Self {
        Self((!body.is_end_stream()).then(|| {
            Box::new(Unsent {
                body,
                max_pause,
                pause: None,
                gate: expectation.map(Expectation::into_gate),
                sent: CancellationToken::new().drop_guard(),
                upload,
            })
        }))
    }

    /// Returns a token that is cancelled once the whole body has been sent. `None` if it is empty.
    pub(crate) fn sent(&self) -> Option<CancellationToken> {
        Some(self.0.as_ref()?.sent.token().clone())
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let Some(unsent) = &mut self.0 else {
            return Poll::Ready(None);
        };
        if let Some(gate) = &mut unsent.gate {
            ready!(gate.opened.as_mut().poll(context));
        }
        let frame = unsent.poll_frame(context);
        unsent.gate = None;
        if let Some(upload) = &unsent.upload {
            upload.lock().observe(&frame);
        }
        if matches!(frame, Poll::Ready(None)) {
            self.0 = None;
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.0
            .as_ref()
            .is_none_or(|unsent| unsent.body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        match &self.0 {
            Some(unsent) => unsent.body.size_hint(),
            None => SizeHint::with_exact(0),
        }
    }
}
