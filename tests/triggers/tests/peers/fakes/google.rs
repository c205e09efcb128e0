//! Fakes of Google Cloud. A token is the scope that it is for.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::json;

use super::metrics::instant_vector;
use super::{Reply, Request, admit, jwt, reply};

/// Returns the key file of a service account in the project `shop`.
pub(crate) fn key_file() -> String {
    json!({"project_id": "shop", "client_email": "neap@example.com", "private_key": jwt::rsa_key()})
        .to_string()
}

pub(super) fn token(request: &Request) -> Reply {
    let claims = jwt::verify(&request.form("assertion")).unwrap_or_default();
    admit(
        claims["iss"] == "neap@example.com"
            && claims["aud"] == "https://oauth2.googleapis.com/token",
    )?;
    reply(json!({"access_token": claims["scope"], "expires_in": 3599}))
}

pub(super) fn metadata_server(request: &Request) -> Reply {
    admit(request.header("metadata-flavor") == "Google")?;
    match request.path()[2..] {
        ["project", "project-id"] => Ok("cluster".into_response()),
        ["instance", "service-accounts", "default", "token"] => {
            reply(json!({"access_token": request.query("scopes")}))
        }
        _ => Err(StatusCode::NOT_FOUND),
    }
}

pub(super) fn secret_manager(request: &Request) -> Reply {
    admit(request.bearer() == "https://www.googleapis.com/auth/cloud-platform")?;
    reply(json!({"payload": {"data": BASE64_STANDARD.encode(request.head.uri.path())}}))
}

pub(super) fn prometheus(request: &Request) -> Reply {
    admit(request.bearer() == "https://www.googleapis.com/auth/monitoring.read")?;
    instant_vector(7)
}
