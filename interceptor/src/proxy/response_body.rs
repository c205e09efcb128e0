//! The body of a response.
//!
//! `hyper_assumptions::response_body` tests what this needs of hyper.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::time::{Instant, Sleep};

use super::activity::OpenStream;
use super::handler::InFlight;
use super::insertions::Insertions;
use crate::batched::yield_turn;
use crate::hop_by_hop::prepare_trailers;

/// Why a response ended early.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BodyError {
    #[error("the endpoint ended the response early: {0}")]
    Endpoint(#[from] hyper::Error),
    #[error("the response was not complete in time")]
    Timeout,
}

/// The body of a response: a text of the interceptor, or what the endpoint sends.
#[derive(Debug)]
pub(crate) enum ResponseBody {
    Text(Option<Bytes>),
    Forwarded {
        body: Incoming,
        deadline: Option<Pin<Box<Sleep>>>,
        /// Ends with the body.
        in_flight: InFlight,
        /// Writes the trailers in place of hyper.
        insertions: Option<Insertions>,
        open_stream: Option<OpenStream>,
    },
    /// The server drops its unwritten output when a body fails. So the error waits for one turn, as a batched write does.
    Failed(Option<BodyError>),
}

impl ResponseBody {
    pub(super) fn text(text: Bytes) -> Self {
        Self::Text(Some(text).filter(|text| !text.is_empty()))
    }

    pub(super) fn forwarded(
        body: Incoming,
        deadline: Option<Instant>,
        in_flight: InFlight,
    ) -> Self {
        Self::Forwarded {
            body,
            deadline: deadline.map(|deadline| Box::pin(tokio::time::sleep_until(deadline))),
            in_flight,
            insertions: None,
            open_stream: None,
        }
    }

    pub(super) fn keep_until_end(&mut self, stream: OpenStream) {
        if let Self::Forwarded { open_stream, .. } = self {
            *open_stream = Some(stream);
        }
    }

    /// Only for a body that hyper sends in chunks.
    pub(super) fn send_trailers_through(&mut self, connection: &Insertions) {
        if let Self::Forwarded { insertions, .. } = self {
            *insertions = Some(connection.clone());
        }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        match &mut *self {
            Self::Failed(error) => Poll::Ready(error.take().map(Err)),
            Self::Text(text) => Poll::Ready(text.take().map(|text| Ok(Frame::data(text)))),
            Self::Forwarded {
                body,
                deadline,
                in_flight,
                insertions,
                ..
            } => {
                let mut frame = if let Some(deadline) = deadline
                    && deadline.as_mut().poll(context).is_ready()
                {
                    Poll::Ready(Some(Err(BodyError::Timeout)))
                } else {
                    Pin::new(&mut *body)
                        .poll_frame(context)
                        .map_err(BodyError::Endpoint)
                };
                if let Some(stopwatch) = in_flight.stopwatch() {
                    stopwatch.on_poll(&frame, &*body);
                    if stopwatch.is_stream() {
                        in_flight.mark_as_stream();
                    }
                }
                if let Poll::Ready(Some(Ok(frame))) = &mut frame {
                    in_flight.observation.bytes += frame.data_ref().map_or(0, Bytes::len);
                    if let Some(trailers) = frame.trailers_mut() {
                        prepare_trailers(trailers);
                        if let Some(insertions) = insertions {
                            insertions.add_trailers(trailers);
                            return Poll::Ready(None);
                        }
                    }
                }
                if let Poll::Ready(Some(Err(error))) = frame {
                    *self = Self::Failed(Some(error));
                    return yield_turn(context);
                }
                frame
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Text(text) => text.is_none(),
            Self::Forwarded { body, .. } => body.is_end_stream(),
            Self::Failed(_) => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Text(text) => {
                SizeHint::with_exact(text.as_ref().map_or(0, |text| text.len() as u64))
            }
            Self::Forwarded { body, .. } => body.size_hint(),
            Self::Failed(_) => SizeHint::default(),
        }
    }
}
