//! One connection to an endpoint, reserved for one request.

use std::sync::Arc;

use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http1, http2};
use hyper::{Request, Response, Version};
use neap_proto::http::UpstreamProtocol;
use tokio::time::Instant;

use super::endpoint::Endpoint;
use super::raw_query::RequestLine;
use super::request_body::RequestBody;
use super::reuse::Reuse;
use crate::batched::Batching;

/// The protocol of an endpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// HTTP/1.1, one request at a time on each connection.
    #[default]
    Http1,
    /// HTTP/2.
    Http2,
}

impl From<UpstreamProtocol> for Protocol {
    fn from(protocol: UpstreamProtocol) -> Self {
        match protocol {
            UpstreamProtocol::Unspecified => Self::Http1,
            UpstreamProtocol::Http2 => Self::Http2,
        }
    }
}

/// A connection that accepts a request.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) endpoint: Arc<Endpoint>,
    pub(super) sender: Sender,
    pub(super) reuse: Reuse,
    /// The connection was opened earlier. The endpoint may just be closing it.
    pub(crate) is_reused: bool,
}

#[derive(Debug)]
pub(super) enum Sender {
    Http1(Http1Sender),
    /// The references to the `Arc` count the streams of the connection.
    Http2(http2::SendRequest<RequestBody>, Arc<()>),
}

#[derive(Debug)]
pub(super) struct Http1Sender {
    pub(super) requests: http1::SendRequest<RequestBody>,
    pub(super) batching: Arc<Batching>,
    pub(super) line: RequestLine,
}

/// The answer of an endpoint.
#[derive(Debug)]
pub(crate) struct Sent {
    /// Boxed, because each function on its way back would copy it.
    pub(crate) response: Box<Response<Incoming>>,
    pub(crate) connection: InUse,
}

/// A connection whose response is not complete. Dropping this makes it available to other requests.
#[derive(Debug)]
pub(crate) struct InUse(Option<Connection>);

impl Drop for InUse {
    fn drop(&mut self) {
        if let Some(connection) = self.0.take()
            && let Sender::Http1(sender) = connection.sender
        {
            connection
                .endpoint
                .keep_when_ready(sender, connection.reuse);
        }
    }
}

/// Why there was no answer.
#[derive(Debug)]
pub(crate) enum SendError {
    /// Nothing was sent, so that another connection can be tried.
    Unsent(Box<Request<RequestBody>>),
    /// The endpoint may have handled the request.
    Failed(hyper::Error),
}

impl Connection {
    /// Sends a request. Dropping the future cancels it. The connection is used again after the response.
    pub(crate) async fn send(
        mut self,
        request: Box<Request<RequestBody>>,
    ) -> Result<Sent, SendError> {
        let response = match &mut self.sender {
            Sender::Http1(sender) => {
                sender.batching.on_request(&*request);
                sender.line.on_request(&request);
                Box::new(sender.requests.try_send_request(*request).await?)
            }
            Sender::Http2(sender, _) => Box::new(sender.try_send_request(*request).await?),
        };
        self.reuse.on_response(response.headers(), Instant::now());
        // hyper would send the next request in HTTP/1.0 too, which cannot carry a body of unknown length
        // (`hyper_assumptions::connection`).
        let is_reusable = response.version() != Version::HTTP_10;
        Ok(Sent {
            response,
            connection: InUse(is_reusable.then_some(self)),
        })
    }
}

impl From<TrySendError<Request<RequestBody>>> for SendError {
    fn from(mut failed: TrySendError<Request<RequestBody>>) -> Self {
        match failed.take_message() {
            Some(request) => Self::Unsent(Box::new(request)),
            None => Self::Failed(failed.into_error()),
        }
    }
}
