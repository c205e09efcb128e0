//! Lets the pod decide on `Expect: 100-continue`.
//!
//! hyper sends `100 Continue` to the client when the body is first read. So that read waits for the pod.
//!
//! `hyper_assumptions::expectation` tests what this needs of hyper.

use std::pin::Pin;
use std::time::Duration;

use http::{Request, header};
use hyper::body::Body;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Time after which a silent pod gets the body, as in Go. Not all servers know the header.
const DECISION_TIMEOUT: Duration = Duration::from_secs(1);

/// An extension of a request whose client waits for `100 Continue`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Expectation {
    allowed: CancellationToken,
    body_requested: CancellationToken,
}

/// Delays the first read of a body. It has to be dropped after that read.
pub(super) struct Gate {
    pub(super) opened: Pin<Box<dyn Future<Output = ()> + Send + Sync>>,
    _body_requested: DropGuard,
}

impl std::fmt::Debug for Gate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Gate")
    }
}

impl Expectation {
    /// Adds the extension to a request that needs it.
    pub(crate) fn attach_to(request: &mut Request<impl Body>) -> Option<Self> {
        if request.body().is_end_stream() {
            return None;
        }
        let expected = request.headers().get(header::EXPECT)?.as_bytes();
        expected.eq_ignore_ascii_case(b"100-continue").then(|| {
            request
                .extensions_mut()
                .get_or_insert_default::<Self>()
                .clone()
        })
    }

    pub(crate) fn allow_body(&self) {
        self.allowed.cancel();
    }

    pub(super) fn into_gate(self) -> Gate {
        let opened = async move {
            let _ = tokio::time::timeout(DECISION_TIMEOUT, self.allowed.cancelled()).await;
        };
        Gate {
            opened: Box::pin(opened),
            _body_requested: self.body_requested.drop_guard(),
        }
    }

    /// Has to be awaited right before hyper gets the final response, which must not overtake `100 Continue`.
    pub(crate) async fn finish(self) {
        if self.allowed.is_cancelled() {
            self.body_requested.cancelled().await;
            // The server notices the read before it polls the handler again.
            tokio::task::yield_now().await;
        }
        // The client may still send the body, and the pod may wait for it.
        self.allow_body();
    }
}
