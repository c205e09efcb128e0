//! One request of a route, from its arrival to the end of its response.

use std::sync::Arc;

use tokio::sync::oneshot;

use super::backend::{Attempt, Backend};
use super::limits::Hold;
use super::queue::Ticket;
use crate::latency::Stopwatch;
use crate::upstream::Endpoint;

/// Whether a request counts as load, and waits for the first pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    /// Both.
    Wait,
    /// It counts, and so wakes the workload, but does not wait for it.
    Wake,
    /// Like `Wake`, but it waits if the route is drained. Otherwise it would fail beside a pod that may stay.
    WaitIfDrained,
    /// Neither.
    Uncounted,
}

/// Why a request gets no endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// Too many requests wait already, or the namespace has too many in flight.
    Full,
    /// No endpoint is ready, and the request does not wait for that.
    Cold,
    /// The route was removed.
    Removed,
}

/// Counts a request until it is dropped, and holds its endpoint.
#[derive(Debug)]
pub(crate) struct Visit {
    backend: Arc<Backend>,
    ticket: Ticket,
    admission: Admission,
    /// Memory that the request occupies while it waits.
    bytes: usize,
    namespace_has_room: bool,
    endpoint: Option<Arc<Endpoint>>,
    /// Whether the request had to wait because no endpoint was ready.
    was_cold: bool,
    is_stream: bool,
    /// Set if the request counts for a latency goal. Boxed, so that others do not have to move it around.
    pub(crate) stopwatch: Option<Box<Stopwatch>>,
}

impl Visit {
    /// Counts a new request.
    pub(crate) fn new(backend: Arc<Backend>, admission: Admission, bytes: usize) -> Self {
        let arrival = backend.enter(admission);
        let namespace_has_room = backend.limits.enter();
        // Another route may have used up the limit.
        let is_timed = arrival.is_timed && namespace_has_room;
        Self {
            namespace_has_room,
            backend,
            ticket: arrival.ticket,
            admission,
            bytes,
            endpoint: arrival.endpoint,
            was_cold: false,
            is_stream: false,
            stopwatch: is_timed.then(|| Box::new(Stopwatch::start())),
        }
    }

    /// Returns the endpoint, if the request has one and may use it.
    pub(crate) fn reserved_endpoint(&self) -> Option<Arc<Endpoint>> {
        self.endpoint.clone().filter(|_| self.namespace_has_room)
    }

    /// Waits until an endpoint is ready and has room, and reserves it. Dropping the future ends the wait.
    pub(crate) async fn reserve_endpoint(&mut self) -> Result<Arc<Endpoint>, Refusal> {
        if !self.namespace_has_room {
            return Err(Refusal::Full);
        }
        if let Some(endpoint) = &self.endpoint {
            return Ok(endpoint.clone());
        }
        let endpoint = match self
            .backend
            .assign(self.ticket, self.admission, self.bytes)?
        {
            Attempt::Assigned(endpoint) => endpoint,
            Attempt::Waiting {
                receiver,
                is_cold,
                hold,
            } => {
                self.was_cold |= is_cold;
                let mut wait = Wait {
                    backend: &self.backend,
                    ticket: self.ticket,
                    receiver,
                    _hold: hold,
                };
                (&mut wait.receiver).await.map_err(|_| Refusal::Removed)?
            }
        };
        self.endpoint = Some(endpoint.clone());
        Ok(endpoint)
    }

    /// Gives up the reserved endpoint. One that `is_down` gets no requests until it accepts connections.
    pub(crate) fn release_endpoint(&mut self, is_down: bool) {
        if let Some(endpoint) = self.endpoint.take() {
            self.backend.release(&endpoint, is_down);
        }
    }

    /// Returns the Service of the route, if that names one.
    pub(crate) fn service(&self) -> Option<Arc<Endpoint>> {
        self.backend.service()
    }

    /// Returns whether the route's budget allows a retry, and counts it.
    pub(crate) fn allow_retry(&self) -> bool {
        self.backend.allow_retry()
    }

    /// Counts the request among the open streams until it ends.
    pub(crate) fn mark_as_stream(&mut self) {
        if !self.is_stream && self.admission != Admission::Uncounted {
            self.is_stream = true;
            self.backend.change_open_streams(1);
        }
    }

    /// Records that the endpoint has answered. Returns whether that ends a cold start.
    pub(crate) fn answered(&self) -> bool {
        if self.was_cold {
            self.backend.finish_cold_start();
        }
        self.was_cold
    }
}

impl Drop for Visit {
    fn drop(&mut self) {
        self.backend.limits.leave();
        if self.is_stream {
            self.backend.change_open_streams(-1);
        }
        let outcome = self.stopwatch.as_deref().map(Stopwatch::outcome);
        self.backend
            .leave(self.admission, self.endpoint.as_ref(), outcome);
    }
}

/// A place among the requests that wait.
struct Wait<'a> {
    backend: &'a Arc<Backend>,
    ticket: Ticket,
    receiver: oneshot::Receiver<Arc<Endpoint>>,
    _hold: Hold,
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        self.backend.cancel(self.ticket, &mut self.receiver);
    }
}
