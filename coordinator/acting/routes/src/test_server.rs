//! The server for agents and interceptors on a real port, with a fake API server.

use std::sync::Arc;

use axum::http::Method;
use neap_cluster::ClusterCache;
use neap_consensus::{Leader, LeaderId, LeaderView, Leadership, NodeId};
use neap_fakes::{ApiServer, ISSUER, TokenMaker};
use neap_identity::{Identity, IdentityConfig};
use neap_kube_access::KubeReader;
use neap_proto::node::AgentMessage;
use neap_proto::node::node_service_client::NodeServiceClient;
use neap_server::TlsIncoming;
use neap_signals::ingest::{CoordinatorAddresses, IngestLimits, IngestParts, StreamSlots, serve};
use neap_signals::{SignalLimits, SignalStore};
use neap_units::clock::{BootTime, Clock, ManualClock, SystemClock};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint};
use tonic::{Request, Status};

use crate::{RouteFollower, RouteTable, interceptor_service};

const CONFIG_MAPS: &str = "/api/v1/namespaces/neap/configmaps";

pub(crate) struct TestServer {
    pub(crate) api: ApiServer,
    pub(crate) clock: ManualClock,
    pub(crate) maker: TokenMaker,
    pub(crate) cache: Arc<ClusterCache>,
    pub(crate) store: Arc<SignalStore>,
    pub(crate) leader_view: watch::Sender<LeaderView>,
    pub(crate) endpoint: Endpoint,
    _stop: DropGuard,
}

impl TestServer {
    /// Opens an agent's stream with `token`, and returns why that is refused.
    pub(crate) async fn refusal_as_agent(&self, token: &str) -> Status {
        let mut request = Request::new(tokio_stream::pending::<AgentMessage>());
        let bearer = format!("Bearer {token}").parse().unwrap();
        request.metadata_mut().insert("authorization", bearer);
        let mut client = NodeServiceClient::new(self.endpoint.connect().await.unwrap());
        client.connect(request).await.unwrap_err()
    }
}

/// Returns a view in which this replica leads, or else `neap-coordinator-1`.
pub(crate) fn leader(is_self: bool, term: u64) -> LeaderView {
    let (node, name) = (
        NodeId(1),
        format!("neap-coordinator-{}", u8::from(!is_self)),
    );
    let leader = Leader {
        id: LeaderId { term, node },
        address: format!("{name}:9701"),
        name,
    };
    LeaderView {
        leadership: Leadership {
            node: Some(node),
            term,
            leader: Some(leader),
            is_self,
        },
        members: Arc::new(["neap-coordinator-0".into(), "neap-coordinator-1".into()]),
    }
}

/// Has the API server accept the interceptors' tokens, and the coordinator's certificate authority.
fn serve_identity(api: &ApiServer, maker: &TokenMaker) {
    api.get(
        "/.well-known/openid-configuration",
        json!({"issuer": ISSUER}),
    );
    api.get("/openid/v1/jwks", TokenMaker::jwks(&[maker]));
    let user = json!({"username": "system:serviceaccount:neap:neap-interceptor"});
    let status = json!({"authenticated": true, "audiences": ["neap"], "user": user});
    api.post(
        "/apis/authentication.k8s.io/v1/tokenreviews",
        json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "metadata": {}, "spec": {}, "status": status}),
    );
    for path in ["/api/v1/namespaces/neap/secrets", CONFIG_MAPS] {
        api.handle(Method::POST, path, |sent| (201, vec![], sent.body.clone()));
    }
}

/// Returns settings that trust the certificate authority which the coordinator has published.
fn client_tls(api: &ApiServer) -> ClientTlsConfig {
    let posts = api.all(&Method::POST);
    let published = posts.iter().rfind(|sent| sent.path == CONFIG_MAPS).unwrap();
    let bundle = published.body["data"]["ca.crt"].as_str().unwrap();
    ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(bundle))
        .domain_name("neap-coordinator.neap.svc")
}

pub(crate) async fn start_server() -> TestServer {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let (api, client) = ApiServer::new();
    let maker = TokenMaker::es256("k1");
    serve_identity(&api, &maker);
    let clock = ManualClock::new(BootTime::from_micros(1_000_000_000), SystemClock.wall());
    let shared_clock: Arc<dyn Clock> = Arc::new(clock.clone());
    let stop = CancellationToken::new();
    let config = IdentityConfig::new("neap", "neap-coordinator-0");
    let identity = Identity::start(client.clone(), config, shared_clock.clone(), &stop);
    let identity = identity.await.unwrap().unwrap();
    let cache = Arc::new(ClusterCache::new());
    let store = SignalStore::new(SignalLimits::default());
    let leader_view = watch::Sender::new(leader(true, 3));
    let address_of = |name: &str| format!("{name}.neap-coordinator-peers.neap.svc:9700");
    let server_tls = identity.node_server_tls().unwrap();
    let parts = IngestParts {
        identity,
        store: store.clone(),
        cache: cache.clone(),
        sampling_plan: Arc::default(),
        leader_view: leader_view.subscribe(),
        addresses: CoordinatorAddresses {
            own_address: address_of("neap-coordinator-0"),
            expected_replicas: Vec::new(),
            address_of: Arc::new(address_of),
        },
        clock: shared_clock.clone(),
        limits: IngestLimits::default(),
        stats: Arc::default(),
        slots: StreamSlots::default(),
        stop: stop.clone(),
    };
    let routes = Arc::new(RouteTable::default());
    let interceptors = interceptor_service(parts.clone(), routes.clone());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("https://{}", listener.local_addr().unwrap());
    let incoming = TlsIncoming::new(listener, server_tls);
    tokio::spawn(serve(incoming, parts, interceptors));
    let (requests, reader) = (store.requests().clone(), Arc::new(KubeReader::new(client)));
    tokio::spawn(RouteFollower::new(cache.clone(), requests, reader, shared_clock).run(routes));
    let endpoint = Endpoint::from_shared(address).unwrap();
    TestServer {
        endpoint: endpoint.tls_config(client_tls(&api)).unwrap(),
        api,
        clock,
        maker,
        cache,
        store,
        leader_view,
        _stop: stop.drop_guard(),
    }
}
