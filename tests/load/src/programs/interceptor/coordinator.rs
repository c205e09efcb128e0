//! A fake coordinator with fixed routes.

use std::collections::HashMap;
use std::path::Path;

use anyhow::Result;
use futures::stream::{self, BoxStream, StreamExt};
use neap_proto::http::coordinator_message::Message as ToInterceptor;
use neap_proto::http::interceptor_message::Message as FromInterceptor;
use neap_proto::http::interceptor_service_server::{InterceptorService, InterceptorServiceServer};
use neap_proto::http::{CoordinatorMessage, Endpoint, InterceptorMessage, Route, Routes, Rule};
use neap_proto::node::LeaderHint;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::{Identity, Server, ServerTlsConfig};
use tonic::{Request, Response, Status, Streaming};

use crate::interceptor::servers::ORIGIN_PORT;
use crate::interceptor::{COLD_HOSTS, ROUTES, host};

pub(crate) const ADDRESS: &str = "127.0.0.1:19700";
/// The latency goal of each route, so that the interceptor times all requests.
const MAX_LATENCY_US: u64 = 300_000;

/// Numbers of requests that the interceptor has reported, over all routes.
#[derive(Default)]
pub(crate) struct Reported {
    pub(crate) in_flight: u32,
    /// Those that have counted for a latency goal.
    pub(crate) timed: u64,
}

/// Starts the coordinator, and writes the files `ca.crt` and `token` to `folder`.
pub(crate) async fn start(folder: &Path) -> Result<watch::Receiver<Reported>> {
    let signed = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
    std::fs::write(folder.join("ca.crt"), signed.cert.pem())?;
    std::fs::write(folder.join("token"), "load")?;
    let identity = Identity::from_pem(signed.cert.pem(), signed.signing_key.serialize_pem());
    let (reported, receiver) = watch::channel(Reported::default());
    let server = Server::builder()
        .tls_config(ServerTlsConfig::new().identity(identity))?
        .add_service(InterceptorServiceServer::new(Service { reported }));
    let incoming = TcpListenerStream::new(TcpListener::bind(ADDRESS).await?);
    tokio::spawn(server.serve_with_incoming(incoming));
    Ok(receiver)
}

fn routes() -> Vec<Route> {
    let route = |host: &str, endpoints| Route {
        id: format!("httpscaledobject/{host}/web"),
        namespace: host.into(),
        name: "web".into(),
        rules: vec![Rule {
            hosts: vec![host.into()],
            ..Rule::default()
        }],
        endpoints,
        max_latency_us: MAX_LATENCY_US,
        ..Route::default()
    };
    let origin = Endpoint {
        address: format!("127.0.0.1:{ORIGIN_PORT}"),
        ready: true,
        ..Endpoint::default()
    };
    let warm = (0..ROUTES).map(|index| route(&host(index), vec![origin.clone()]));
    let cold = COLD_HOSTS.map(|host| route(host, Vec::new()));
    warm.chain(cold).collect()
}

struct Service {
    reported: watch::Sender<Reported>,
}

#[tonic::async_trait]
impl InterceptorService for Service {
    type ConnectStream = BoxStream<'static, Result<CoordinatorMessage, Status>>;

    async fn connect(
        &self,
        request: Request<Streaming<InterceptorMessage>>,
    ) -> Result<Response<Self::ConnectStream>, Status> {
        tokio::spawn(count_requests(request.into_inner(), self.reported.clone()));
        let leader = ToInterceptor::Leader(LeaderHint {
            is_leader: true,
            leader_address: ADDRESS.into(),
            address: ADDRESS.into(),
            term: 1,
            ..LeaderHint::default()
        });
        let routes = ToInterceptor::Routes(Routes {
            all: true,
            routes: routes(),
            ..Routes::default()
        });
        let messages = [Some(leader), Some(routes)].map(|message| CoordinatorMessage { message });
        let messages = stream::iter(messages).map(Ok).chain(stream::pending());
        Ok(Response::new(messages.boxed()))
    }
}

async fn count_requests(
    mut messages: Streaming<InterceptorMessage>,
    total: watch::Sender<Reported>,
) {
    let (mut in_flight, mut timed) = (HashMap::new(), 0);
    while let Ok(Some(message)) = messages.message().await {
        if let Some(FromInterceptor::Load(load)) = message.message {
            for load in load.routes {
                timed += load.latencies.map_or(0, |latencies| latencies.finished);
                in_flight.insert(load.route, load.in_flight);
            }
            let in_flight = in_flight.values().sum();
            total.send_replace(Reported { in_flight, timed });
        }
    }
}
