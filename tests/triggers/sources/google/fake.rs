//! Fakes of Google Cloud. A token is the scope that it is for.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::json;

use crate::fakes::metrics::instant_vector;
use crate::fakes::{POD_TOKEN, Reply, Request, admit, found, jwt, reply};

/// Returns the key file of a service account in the project `shop`.
pub(crate) fn key_file() -> String {
    json!({"type": "service_account", "project_id": "shop", "client_email": "neap@example.com", "private_key": jwt::rsa_key()})
        .to_string()
}

pub(crate) fn token(request: &Request) -> Reply {
    let claims = jwt::verify(&request.form("assertion")).unwrap_or_default();
    admit(
        claims["iss"] == "neap@example.com"
            && claims["aud"] == "https://oauth2.googleapis.com/token",
    )?;
    reply(json!({"access_token": claims["scope"], "expires_in": 3599}))
}

pub(crate) fn token_exchange(request: &Request) -> Reply {
    admit(request.form("subject_token") == POD_TOKEN && request.form("audience") == "pool")?;
    reply(json!({"access_token": request.form("scope")}))
}

pub(crate) fn impersonation(request: &Request) -> Reply {
    admit(request.bearer() == "https://www.googleapis.com/auth/cloud-platform")?;
    reply(json!({"accessToken": request.json()["scope"][0]}))
}

pub(crate) fn metadata_server(request: &Request) -> Reply {
    admit(request.header("metadata-flavor") == "Google")?;
    match request.path()[2..] {
        ["instance", "service-accounts", "default", "identity"] => {
            Ok(request.query("audience").into_response())
        }
        ["project", "project-id"] => Ok("cluster".into_response()),
        ["instance", "service-accounts", "default", "token"] => {
            reply(json!({"access_token": request.query("scopes")}))
        }
        _ => Err(StatusCode::NOT_FOUND),
    }
}

pub(crate) fn secret_manager(request: &Request) -> Reply {
    admit(request.bearer() == "https://www.googleapis.com/auth/cloud-platform")?;
    reply(json!({"payload": {"data": BASE64_STANDARD.encode(request.head.uri.path())}}))
}

pub(crate) fn prometheus(request: &Request) -> Reply {
    admit(request.bearer() == "https://www.googleapis.com/auth/monitoring.read")?;
    instant_vector(7)
}

pub(crate) fn monitoring(request: &Request) -> Reply {
    admit(request.bearer() == "https://www.googleapis.com/auth/monitoring.read")?;
    let project = format!("project_id=\"{}\"", request.path()[2]);
    let is_list = request.path()[3] == "timeSeries";
    let query = request.json()["query"]
        .as_str()
        .map_or(request.query("filter"), |query| query.replace(" == ", "="));
    found(
        query.contains(&project)
            && (!is_list
                || request.query("interval.startTime") < request.query("interval.endTime")),
    )?;
    let has = |metric, detail| query.contains(metric) && query.contains(detail);
    let value = if has("topic/message_sizes", "percentile(value, 99)")
        || request.query("aggregation.perSeriesAligner") == "ALIGN_RATE"
    {
        json!({"doubleValue": 2.5})
    } else if has(
        "subscription/num_undelivered_messages",
        "subscription_id=\"mail\"",
    ) || has("queue/depth", "queue_id=\"orders\"")
        || has("custom.googleapis.com", "/orders")
    {
        json!({"int64Value": "7"})
    } else {
        return reply(json!({}));
    };
    reply(if is_list {
        json!({"timeSeries": [{"points": [{"value": value}, {"value": {"int64Value": "99"}}]}]})
    } else {
        json!({"timeSeriesData": [{"pointData": [{"values": [value]}]}]})
    })
}

pub(crate) fn storage(request: &Request) -> Reply {
    admit(request.bearer() == "https://www.googleapis.com/auth/devstorage.read_only")?;
    reply(match request.query("pageToken").as_str() {
        "a+b" => json!({"items": vec![json!({"size": "1"}); 6]}),
        _ => json!({"items": [{"size": "0"}, {"size": "9"}], "nextPageToken": "a+b"}),
    })
}

pub(crate) fn spanner(request: &Request) -> Reply {
    admit(request.bearer() == "https://www.googleapis.com/auth/spanner.data")?;
    let sessions = "projects/shop/instances/main/databases/shop/sessions";
    if request.decoded_path() == format!("/v1/{sessions}") {
        return reply(json!({"name": format!("{sessions}/s1")}));
    }
    request.require_path(&format!("/v1/{sessions}/s1:executeSql"))?;
    reply(json!({"rows": [[(request.json()["sql"] != "SELECT NULL").then_some("7")]]}))
}
