//! Fakes of the services that cannot run here, written from their public references. None was compared with the real
//! service. Each checks the credentials that it gets. The fake of a source is in its folder.

pub(crate) mod jwt;
pub(crate) mod metrics;
mod vault;

use std::net::SocketAddr;
use std::sync::Arc;

use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Redirect, Response};
use base64::prelude::{BASE64_STANDARD, Engine};
use neap_triggers::metadata::parse_query;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::sources::{
    arangodb, artemis, aws, azure, azure_pipelines, couchdb, datadog, dynatrace, elasticsearch,
    forgejo, github, google, graphite, huawei, ibm_mq, influxdb, loki, nats, new_relic, nsq,
    openstack, predictkube, pulsar, selenium, solace, solarwinds, solr, splunk, sumologic,
};
use crate::support::Answer;

pub(crate) use google::fake::key_file;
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
    /// A part of a host and path, and what such requests get instead of the fake's response.
    replacement: Arc<Mutex<Option<(&'static str, Answer)>>>,
}

impl Fakes {
    pub(crate) async fn start() -> Self {
        let fakes = Self {
            address: crate::support::unused_address(),
            log: Arc::default(),
            replacement: Arc::default(),
        };
        let (log, replacement) = (fakes.log.clone(), fakes.replacement.clone());
        let handler = move |head: Parts, body: String| async move {
            let request = Request { head, body };
            let url = format!("{}{}", request.header("host"), request.head.uri);
            let response = match *replacement.lock() {
                Some((part, Answer { status, body })) if url.contains(part) => {
                    (StatusCode::from_u16(status).unwrap(), body).into_response()
                }
                _ => respond(&request).unwrap_or_else(IntoResponse::into_response),
            };
            log.lock()
                .push(format!("{} {url}", response.status().as_u16()));
            response
        };
        let listener = tokio::net::TcpListener::bind(fakes.address).await.unwrap();
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(handler)).into_future());
        fakes
    }

    /// From now on, requests whose host and path contain `part` get `answer`. All others reach their fakes.
    pub(crate) fn replace(&self, part: &'static str, answer: Answer) {
        *self.replacement.lock() = Some((part, answer));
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
        (host, _) if host.starts_with("sts") && !host.ends_with(".googleapis.com") => {
            aws::fake::sts(request)
        }
        ("aps-workspaces.eu-west-1.amazonaws.com", _) => aws::fake::prometheus(request),
        (_, ["latest", ..]) => aws::fake::instance_metadata(request),
        (_, ["v1", "credentials"]) => aws::fake::pod_identity_agent(request),
        (
            "login.microsoftonline.com" | "login.microsoftonline.us" | "login.chinacloudapi.cn",
            ["tenant", "oauth2", "v2.0", "token"],
        ) => azure::fake::entra(request),
        ("shop.servicebus.windows.net", _) => azure::fake::service_bus(request),
        ("shop.queue.core.windows.net", ["orders"]) => azure::fake::queue(request),
        (host, _) if host.starts_with("shop.vault.") => azure::fake::key_vault(request),
        ("shop.prometheus.monitor.azure.com", _) => azure::fake::prometheus(request),
        ("rabbit.example.com", _) => azure::fake::rabbitmq(request),
        ("api.datadoghq.com", ["api", "v1", "query"]) => datadog::fake::query(request),
        ("agent.datadog:8443", _) => datadog::fake::cluster_agent(request),
        ("api.github.com", _) => github::fake::api(request),
        ("oauth2.googleapis.com", ["token"]) => google::fake::token(request),
        ("sts.googleapis.com", ["v1", "token"]) => google::fake::token_exchange(request),
        ("iamcredentials.googleapis.com", _) => google::fake::impersonation(request),
        ("secretmanager.googleapis.com", _) => google::fake::secret_manager(request),
        ("storage.googleapis.com", ["storage", "v1", "b", "orders", "o"]) => {
            google::fake::storage(request)
        }
        ("spanner.googleapis.com", _) => google::fake::spanner(request),
        ("monitoring.googleapis.com", ["v3", "projects", ..]) => google::fake::monitoring(request),
        ("monitoring.googleapis.com", _) => google::fake::prometheus(request),
        ("storage.googleapis.com", _) => {
            missing(json!({"error": {"errors": [{"reason": "notFound"}]}}))
        }
        (_, ["computeMetadata", "v1", ..]) => google::fake::metadata_server(request),
        ("shop.blob.core.windows.net", _) => azure::fake_data::blobs(request),
        ("shop.documents.azure.com", _) => azure::fake_data::cosmos_db(request),
        ("shop.kusto.windows.net" | "shop.kusto.fabric.microsoft.com", _) => {
            azure::fake_data::data_explorer(request)
        }
        ("management.azure.com", _) => azure::fake_data::monitor(request),
        ("api.applicationinsights.io", _) => azure::fake_data::app_insights(request),
        ("api.loganalytics.io", _) => azure::fake_data::log_analytics(request),
        ("artemis.example.com", _) => artemis::fake::artemis(request),
        (_, ["jsz" | "varz"]) => nats::fake::nats(request),
        ("mq.example.com", _) => ibm_mq::fake::ibm_mq(request),
        ("nsq.example.com" | "nsqd.example.com", _) => nsq::fake::nsq(request),
        ("pulsar.example.com", _) => pulsar::fake::pulsar(request),
        ("solace.example.com", ["SEMP"]) => solace::fake::solace_clients(request),
        ("solace.example.com" | "standby.example.com", _) => solace::fake::solace_queue(request),
        ("dev.azure.com", _) => azure_pipelines::fake::azure_pipelines(request),
        ("forgejo.example.com", _) => forgejo::fake::forgejo(request),
        ("grid.example.com", _) => selenium::fake::selenium(request),
        ("arango.example.com", _) => arangodb::fake::arangodb(request),
        ("couch.example.com", _) => couchdb::fake::couchdb(request),
        ("search.example.com", _) => elasticsearch::fake::elasticsearch(request),
        ("solr.example.com", _) => solr::fake::solr(request),
        ("ces.cn-north-4.myhuaweicloud.com", _) => huawei::fake::cloud_eye(request),
        ("api.newrelic.com", ["graphql"]) => new_relic::fake::new_relic(request),
        ("dynatrace.example.com", _) => dynatrace::fake::dynatrace(request),
        ("graphite.example.com", ["render"]) => graphite::fake::graphite(request),
        ("influx.example.com", _) => influxdb::fake::influxdb(request),
        ("loki.example.com", _) => loki::fake::loki(request),
        ("solarwinds.example.com", _) => solarwinds::fake::solarwinds(request),
        ("splunk.example.com", _) => splunk::fake::splunk(request),
        ("stream.us1.signalfx.com", _) => splunk::fake::signalflow(request),
        ("forecast.example.com", _) => elasticsearch::fake::forecasts(request),
        ("history.example.com", _) => predictkube::fake::prometheus(request),
        ("sumo.example.com", ["api", "v1", ..]) => sumologic::fake::sumo_logic(request),
        ("openstack.example.com", _) => openstack::fake::api(request),
        ("vault-standby.example.com", _) => vault::standby(request),
        ("vault.example.com", _) => vault::api(request),
        ("login.example.com", _) => metrics::token(request),
        (_, ["moved"]) => Ok(Redirect::permanent(&request.query("to")).into_response()),
        (_, ["metrics", ..]) => metrics::api(request),
        _ => Err(StatusCode::NOT_FOUND),
    }
}

pub(crate) type Reply = Result<Response, StatusCode>;

pub(crate) struct Request {
    pub(crate) head: Parts,
    pub(crate) body: String,
}

impl Request {
    pub(crate) fn path(&self) -> Vec<&str> {
        self.head.uri.path().split('/').skip(1).collect()
    }

    pub(crate) fn header(&self, name: &str) -> &str {
        self.head
            .headers
            .get(name)
            .map_or("", |value| value.to_str().unwrap())
    }

    pub(crate) fn bearer(&self) -> &str {
        self.header("authorization")
            .strip_prefix("Bearer ")
            .unwrap_or_default()
    }

    pub(crate) fn has_secret(&self, scheme: &str) -> bool {
        self.header("authorization") == format!("{scheme} {SECRET}")
    }

    pub(crate) fn has_password(&self, user: &str) -> bool {
        let login = BASE64_STANDARD.encode(format!("{user}:{SECRET}"));
        self.header("authorization") == format!("Basic {login}")
    }

    pub(crate) fn decoded_path(&self) -> String {
        neap_triggers::metadata::unescape(self.head.uri.path(), false).unwrap()
    }

    pub(crate) fn require_path(&self, path: &str) -> Result<(), StatusCode> {
        found(self.decoded_path() == path)
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    pub(crate) fn query(&self, name: &str) -> String {
        parameter(self.head.uri.query().unwrap_or_default(), name)
    }

    pub(crate) fn form(&self, name: &str) -> String {
        parameter(&self.body, name)
    }
}

pub(crate) fn parameter(query: &str, name: &str) -> String {
    parse_query(query)
        .unwrap()
        .remove(name)
        .unwrap_or_default()
        .concat()
}

pub(crate) fn admit(is_known: bool) -> Result<(), StatusCode> {
    is_known.then_some(()).ok_or(StatusCode::UNAUTHORIZED)
}

pub(crate) fn reply(body: Value) -> Reply {
    Ok(axum::Json(body).into_response())
}

pub(crate) fn missing(body: Value) -> Reply {
    Ok((StatusCode::NOT_FOUND, axum::Json(body)).into_response())
}

pub(crate) fn found(exists: bool) -> Result<(), StatusCode> {
    exists.then_some(()).ok_or(StatusCode::NOT_FOUND)
}
