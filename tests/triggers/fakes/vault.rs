//! A fake of HashiCorp Vault, with the namespace `team`.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};

use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::fakes::{POD_TOKEN, Reply, Request, SECRET, admit, reply};

pub(crate) fn api(request: &Request) -> Reply {
    static SERIAL: AtomicU32 = AtomicU32::new(0);
    static REPLICATED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let serial = SERIAL.fetch_add(1, Ordering::Relaxed).to_string();
    let body: Value = serde_json::from_str(&request.body).unwrap_or_default();
    let token = |text: &str| json!({"auth": {"client_token": text, "lease_duration": 86_400}});
    // As a Vault Proxy with `require_request_header`.
    if request.header("x-vault-request") != "true" {
        return Err(StatusCode::PRECONDITION_FAILED);
    }
    admit(request.header("x-vault-namespace") == "team")?;
    if request.path() == ["v1", "auth", "cluster", "login"] {
        admit(
            (body["role"] == "neap" || body["role"] == "not-renewable")
                && (body["jwt"] == POD_TOKEN || body["jwt"] == "shop/reader for vault"),
        )?;
        let role = body["role"].as_str().unwrap();
        return reply(token(&format!("{SECRET}.{serial}.{role}")));
    }
    let given = request.header("x-vault-token");
    admit(given.split('.').next() == Some(SECRET))?;
    reply(match request.head.uri.path() {
        "/v1/auth/token/renew-self" if given.ends_with("not-renewable") => {
            return Err(StatusCode::BAD_REQUEST);
        }
        "/v1/auth/token/renew-self" => token(given),
        "/v1/auth/token/revoke-self" => return Ok(StatusCode::NO_CONTENT.into_response()),
        "/v1/kv/forbidden" => return Err(StatusCode::FORBIDDEN),
        "/v1/kv/lagging" if REPLICATED.lock().insert(given.into()) => {
            return Err(StatusCode::PRECONDITION_FAILED);
        }
        "/v1/kv/db" | "/v1/kv/lagging" => {
            json!({"lease_id": "", "lease_duration": 2_764_800, "data": {"password": "one"}})
        }
        "/v1/secret/data/db" => json!({"data": {"data": {"password": "two"}}}),
        "/v1/database/creds/reader" => {
            json!({"lease_id": "a", "lease_duration": 7_200, "data": {"password": serial}})
        }
        "/v1/pki/issue/client" if body == json!({"common_name": "neap"}) => {
            json!({"data": {"certificate": serial, "private_key": serial, "ca_chain": ["a", "b"]}})
        }
        _ => return Err(StatusCode::NOT_FOUND),
    })
}

/// Redirects to the active node. Some paths lead where no standby does.
pub(super) fn standby(request: &Request) -> Reply {
    let path = request.head.uri.path();
    let location = match request.decoded_path().split('/').collect::<Vec<_>>()[2..] {
        ["loop"] => path.to_owned(),
        ["elsewhere"] => "https://vault.example.com/v1/kv/db".to_owned(),
        ["plain", address] => format!("http://{address}{path}"),
        _ => format!("https://vault.example.com{path}"),
    };
    Ok(Redirect::temporary(&location).into_response())
}
