//! Fakes of the services that cannot run here, written from their public references. None was compared with the real
//! service. Each checks the credentials that it gets.

mod aws;
mod azure;
mod datadog;
mod github;
mod google;
mod jwt;
mod metrics;
mod vault;

use std::net::SocketAddr;
use std::sync::Arc;

use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use neap_triggers::metadata::parse_query;
use parking_lot::Mutex;
use serde_json::Value;

pub(crate) use google::key_file;
pub(crate) use jwt::rsa_key;

/// The token of the coordinator's pod.
pub(crate) const POD_TOKEN: &str = "pod-token";
/// The secret of every account.
pub(crate) const SECRET: &str = "s3cret";

/// One HTTP server for all fakes.
pub(crate) struct Fakes {
    pub(crate) address: SocketAddr,
    /// Status, host and path of each request.
    log: Arc<Mutex<Vec<String>>>,
}

impl Fakes {
    pub(crate) async fn start() -> Self {
        let fakes = Self {
            address: crate::support::unused_address(),
            log: Arc::default(),
        };
        let log = fakes.log.clone();
        let handler = move |head: Parts, body: String| async move {
            let request = Request { head, body };
            let response = respond(&request).unwrap_or_else(IntoResponse::into_response);
            let status = response.status().as_u16();
            log.lock().push(format!(
                "{status} {}{}",
                request.header("host"),
                request.head.uri
            ));
            response
        };
        let listener = tokio::net::TcpListener::bind(fakes.address).await.unwrap();
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(handler)).into_future());
        fakes
    }

    /// Returns the number of requests whose status, host and path contain `text`.
    pub(crate) fn count(&self, text: &str) -> usize {
        self.log
            .lock()
            .iter()
            .filter(|line| line.contains(text))
            .count()
    }
}

fn respond(request: &Request) -> Reply {
    match (request.header("host"), &request.path()[..]) {
        ("sts.eu-west-1.amazonaws.com", _) => aws::sts(request),
        ("aps-workspaces.eu-west-1.amazonaws.com", _) => aws::prometheus(request),
        (_, ["v1", "credentials"]) => aws::pod_identity_agent(request),
        ("login.microsoftonline.com", ["tenant", "oauth2", "v2.0", "token"]) => {
            azure::entra(request)
        }
        ("shop.servicebus.windows.net", _) => azure::service_bus(request),
        ("shop.queue.core.windows.net", ["orders"]) => azure::queue(request),
        ("shop.vault.azure.net", _) => azure::key_vault(request),
        ("shop.prometheus.monitor.azure.com", _) => azure::prometheus(request),
        ("rabbit.example.com", _) => azure::rabbitmq(request),
        ("api.datadoghq.com", ["api", "v1", "query"]) => datadog::query(request),
        ("agent.datadog:8443", _) => datadog::cluster_agent(request),
        ("api.github.com", _) => github::api(request),
        ("oauth2.googleapis.com", ["token"]) => google::token(request),
        ("secretmanager.googleapis.com", _) => google::secret_manager(request),
        ("monitoring.googleapis.com", _) => google::prometheus(request),
        (_, ["computeMetadata", "v1", ..]) => google::metadata_server(request),
        ("vault.example.com", _) => vault::api(request),
        ("login.example.com", _) => metrics::token(request),
        (_, ["metrics", ..]) => metrics::api(request),
        _ => Err(StatusCode::NOT_FOUND),
    }
}

type Reply = Result<Response, StatusCode>;

struct Request {
    head: Parts,
    body: String,
}

impl Request {
    fn path(&self) -> Vec<&str> {
        self.head.uri.path().split('/').skip(1).collect()
    }

    fn header(&self, name: &str) -> &str {
        self.head
            .headers
            .get(name)
            .map_or("", |value| value.to_str().unwrap())
    }

    fn bearer(&self) -> &str {
        self.header("authorization")
            .strip_prefix("Bearer ")
            .unwrap_or_default()
    }

    fn query(&self, name: &str) -> String {
        parameter(self.head.uri.query().unwrap_or_default(), name)
    }

    fn form(&self, name: &str) -> String {
        parameter(&self.body, name)
    }
}

fn parameter(query: &str, name: &str) -> String {
    parse_query(query)
        .unwrap()
        .remove(name)
        .unwrap_or_default()
        .concat()
}

fn admit(is_known: bool) -> Result<(), StatusCode> {
    is_known.then_some(()).ok_or(StatusCode::UNAUTHORIZED)
}

fn reply(body: Value) -> Reply {
    Ok(axum::Json(body).into_response())
}
