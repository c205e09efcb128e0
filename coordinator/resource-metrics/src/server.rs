//! The HTTPS server.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, Uri, header};
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Json, Router};
use futures::StreamExt;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use neap_consensus::LeaderView;
use neap_identity::{Identity, IdentityError, TlsIncoming};
use neap_kube::KubeStatusWriter;
use rustls::ServerConfig;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::api_service::write_ca_bundle;
use crate::client_verifier::ClientVerifier;
use crate::forwarder::{self, Forwarder};
use crate::query::{Query, Resource};
use crate::response::respond;
use crate::status::Status;
use crate::usage::Usage;
use crate::{GROUP, VERSIONS};

/// Connections that are served at once. Each API server and each follower needs a few.
const MAX_CONNECTIONS: usize = 256;
/// Finds connections whose client has disappeared.
const PING_INTERVAL: Duration = Duration::from_secs(60);

/// Serves `metrics.k8s.io` on one replica.
pub struct ResourceMetricsServer {
    /// What the leader answers from.
    pub usage: Usage,
    /// Who leads.
    pub leader_view: watch::Receiver<LeaderView>,
    /// The API server.
    pub api: KubeStatusWriter,
    /// The certificates.
    pub identity: Arc<Identity>,
    /// Namespace and name of the coordinators' Service.
    pub service: (String, String),
    /// The port on which all replicas listen.
    pub port: u16,
}

struct Replica {
    usage: Usage,
    leader_view: watch::Receiver<LeaderView>,
    forwarder: Forwarder,
}

impl ResourceMetricsServer {
    /// Answers requests until it is dropped.
    ///
    /// # Errors
    /// TLS cannot be set up.
    pub async fn serve(self, listener: TcpListener) -> Result<(), IdentityError> {
        let Self {
            usage,
            leader_view,
            api,
            identity,
            service,
            port,
        } = self;
        let ((namespace, name), for_agents) = (&service, identity.node_server_tls()?);
        let provider = for_agents.crypto_provider();
        let verifier = Arc::new(ClientVerifier::new(
            provider.clone(),
            identity.peer_tls(),
            format!("{name}.{namespace}.svc"),
        ));
        let mut tls = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_client_cert_verifier(verifier.clone())
            .with_cert_resolver(for_agents.cert_resolver.clone());
        tls.alpn_protocols = vec![b"h2".into(), b"http/1.1".into()];
        // A resumed session would skip the verifier.
        tls.send_tls13_tickets = 0;
        let forwarder = Forwarder::new(port, identity.peer_tls());
        let router = router(Replica {
            usage,
            leader_view,
            forwarder,
        });
        tokio::join!(
            serve_connections(TlsIncoming::new(listener, tls.into()), router),
            verifier.follow_front_proxy(&api),
            identity.publish_ca_bundle("APIService", |bundle| write_ca_bundle(
                &api, &service, bundle
            )),
        );
        Ok(())
    }
}

async fn serve_connections(incoming: TlsIncoming, router: Router) {
    let mut server = Builder::new(TokioExecutor::new());
    server.http1().timer(TokioTimer::new());
    server
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_INTERVAL);
    let (server, service) = (&server, &TowerToHyperService::new(router));
    let serving = incoming.for_each_concurrent(MAX_CONNECTIONS, |stream| async move {
        let Ok(stream) = stream else { return };
        if let Err(error) = server
            .serve_connection(TokioIo::new(stream), service.clone())
            .await
        {
            tracing::debug!(%error, "a connection to metrics.k8s.io failed");
        }
    });
    serving.await;
}

fn router(replica: Replica) -> Router {
    let mut router = Router::new()
        .route(forwarder::PATH, post(answer_as_leader))
        .fallback(get(answer));
    // Discovery needs no leader. While it fails, no namespace of the cluster can be deleted.
    for version in VERSIONS {
        router = router.route(
            &format!("/apis/{GROUP}/{version}"),
            get(Json(discovery(version))),
        );
    }
    router.with_state(Arc::new(replica))
}

fn discovery(version: &str) -> Value {
    let resources =
        [("nodes", Resource::Nodes), ("pods", Resource::Pods)].map(|(name, resource)| {
            json!({
                "name": name, "singularName": "", "kind": resource.kind(),
                "namespaced": resource == Resource::Pods, "verbs": ["get", "list"],
            })
        });
    json!({"apiVersion": "v1", "kind": "APIResourceList", "groupVersion": format!("{GROUP}/{version}"), "resources": resources})
}

async fn answer(
    replica: State<Arc<Replica>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Status> {
    let accept = headers
        .get(header::ACCEPT)
        .and_then(|value| value.to_str().ok());
    let query = Query::parse(&uri, accept.unwrap_or_default())?;
    let leadership = replica.leader_view.borrow().leadership.clone();
    match leadership.leader {
        Some(leader) if !leadership.is_self => replica.forwarder.forward(&leader, &query).await,
        _ => answer_as_leader(replica, Json(query)).await,
    }
}

async fn answer_as_leader(
    State(replica): State<Arc<Replica>>,
    Json(query): Json<Query>,
) -> Result<Response, Status> {
    let usage = replica.usage.clone();
    if !replica.leader_view.borrow().leadership.is_self {
        return Err(Status::unavailable("Neap has no leader; see neap status"));
    }
    if !usage.cache.is_synced()
        || usage
            .store
            .agents_connecting_for(usage.clock.boottime())
            .is_some()
    {
        return Err(Status::unavailable(
            "Neap's leader is new, and does not know all pods yet",
        ));
    }
    respond(usage, query).await
}
