//! Serves the requests of one connection, and decides when it ends.

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use http::{HeaderValue, Response, StatusCode, Version, header};
use hyper::body::Body;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::activity::{Activity, Phase};
use super::client::Client;
use super::handler::Proxy;
use super::input::Input;
use super::insertions::Insertions;
use super::response_body::ResponseBody;
use super::settings::connection_builder;
use crate::batched::{Batched, Batching};
use crate::upstream::Expectation;
use crate::when_woken::WhenWoken;

/// Only a phase that lasts this long gets a timer, so that quick requests need none. A connection that is idle for less is
/// not evicted, because its next request is probably on the way.
const SHORT_PHASE: Duration = Duration::from_secs(1);

/// What the requests of one connection share.
struct Shared {
    client: Client,
    proxy: Arc<Proxy>,
    activity: Activity,
    insertions: Insertions,
}

/// When a connection is closed.
enum Ending {
    Now,
    AfterRequests,
}

impl Shared {
    /// Completes when a head takes too long, or when the connection is idle for too long or is evicted.
    async fn expired(&self) -> Ending {
        let options = &self.proxy.options;
        let short = SHORT_PHASE.min(options.client_timeout);
        loop {
            let (phase, ended) = self.activity.phase();
            sleep(short).await;
            let is_idle = phase == Phase::Idle;
            tokio::select! {
                biased;
                () = ended => {}
                () = sleep(options.client_timeout - short), if phase == Phase::Head => return Ending::Now,
                () = sleep(options.idle_timeout.saturating_sub(short)), if is_idle => return Ending::AfterRequests,
                () = self.proxy.idle.evicted(self.client.address()), if is_idle => return Ending::AfterRequests,
            }
        }
    }

    fn on_http1_response(&self, response: &mut Response<ResponseBody>, version: Version) {
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            return self.activity.on_other_protocol();
        }
        // hyper closes the connection if the rest of the body is not read (`hyper_assumptions::connection`). The client
        // must not count on it.
        if self.activity.is_mid_request() {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(header::CONNECTION, close);
        }
        let is_chunked = version == Version::HTTP_11
            && response.body().size_hint().exact().is_none()
            && !response.headers().contains_key(header::CONTENT_LENGTH);
        if is_chunked {
            response.body_mut().send_trailers_through(&self.insertions);
        }
    }
}

pub(super) async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    client: Client,
    proxy: Arc<Proxy>,
    stop: CancellationToken,
) {
    let abort = proxy.abort.child_token();
    let shared = Arc::new(Shared {
        client,
        proxy,
        activity: Activity::default(),
        insertions: Insertions::default(),
    });
    let batching = Arc::new(Batching::default());
    let stream = Input::new(
        Batched::new(stream, batching.clone()),
        shared.activity.clone(),
    );
    let service = service_fn(|mut request| {
        batching.on_request(&request);
        let open_stream = shared.activity.on_request(&mut request);
        let (shared, version) = (shared.clone(), request.version());
        let mut expectation = None;
        if version == Version::HTTP_11 {
            expectation = Expectation::attach_to(&mut request);
            shared
                .insertions
                .forward_for(&mut request, expectation.clone());
        }
        let request = Box::new(request);
        async move {
            let mut response = shared.proxy.handle(&shared.client, request).await;
            if let Some(open_stream) = open_stream {
                response.body_mut().keep_until_end(open_stream);
            } else {
                shared.insertions.finish().await;
                if let Some(expectation) = expectation {
                    expectation.finish().await;
                }
                shared.on_http1_response(&mut response, version);
            }
            Ok::<_, Infallible>(response)
        }
    });
    let stream = TokioIo::new(shared.insertions.insert_into(stream));
    let builder = connection_builder(shared.activity.clone());
    let mut endings = FuturesUnordered::from_iter([
        stop.cancelled().map(|()| Ending::AfterRequests).boxed(),
        abort.cancelled().map(|()| Ending::Now).boxed(),
        shared.expired().boxed(),
    ]);
    // The connection wakes this task several times for each request.
    let mut guard = WhenWoken::default();
    let mut next_ending =
        poll_fn(|context| guard.poll(context, |context| endings.poll_next_unpin(context)));
    let result = {
        let mut connection = pin!(builder.serve_connection_with_upgrades(stream, service));
        loop {
            tokio::select! {
                biased;
                ending = &mut next_ending => match ending {
                    Some(Ending::AfterRequests) => connection.as_mut().graceful_shutdown(),
                    Some(Ending::Now) | None => return,
                },
                result = &mut connection => break result,
            }
        }
    };
    if let Err(error) = result {
        tracing::debug!(%error, "a client's connection failed");
    }
    if shared.activity.may_have_unread_input() {
        abort
            .run_until_cancelled(shared.client.clone().linger())
            .await;
    }
}
