//! The HTTPS server. Every pod can connect to it, so time and memory are limited.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use futures::StreamExt;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use neap_identity::{Identity, IdentityError, TlsIncoming};
use serde_json::Value;
use tokio::net::TcpListener;

use crate::review::{Review, Reviewer};

/// Maximum number of connections that are served at once. Each has one request of at most 2 MB. One address gets half of them.
const MAX_CONNECTIONS: usize = 64;

/// Time limit of a connection. The API server does not wait longer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Answers reviews until it is dropped. The certificate is that of the port for agents, which renews itself.
///
/// # Errors
/// TLS cannot be set up.
pub async fn serve(
    listener: TcpListener,
    identity: &Identity,
    reviewer: Reviewer,
) -> Result<(), IdentityError> {
    let mut tls = Arc::unwrap_or_clone(identity.node_server_tls()?);
    tls.alpn_protocols = vec![b"http/1.1".into()];
    let reviewer = Arc::new(reviewer);
    let router = Router::new()
        .route("/validate", post(validate))
        .with_state(reviewer.clone());
    let serving =
        TlsIncoming::new(listener, Arc::new(tls)).for_each_concurrent(MAX_CONNECTIONS, |stream| {
            let service = TowerToHyperService::new(router.clone());
            async move {
                let Ok(stream) = stream else { return };
                let connection = http1::Builder::new()
                    .keep_alive(false)
                    .serve_connection(TokioIo::new(stream), service);
                if let Ok(Err(error)) = tokio::time::timeout(TIMEOUT, connection).await {
                    tracing::debug!(%error, "a connection to the admission webhook failed");
                }
            }
        });
    tokio::select! {
        () = serving => {}
        () = reviewer.metrics.expire(&reviewer.cache) => {}
    }
    Ok(())
}

async fn validate(
    State(reviewer): State<Arc<Reviewer>>,
    Json(review): Json<Review>,
) -> Json<Value> {
    Json(reviewer.review(review).await)
}
