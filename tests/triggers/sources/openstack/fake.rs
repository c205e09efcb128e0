//! A fake of Keystone, Swift and Gnocchi.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use serde_json::json;

use crate::fakes::{Reply, Request, SECRET, admit, reply};

pub(crate) fn api(request: &Request) -> Reply {
    if request.path() == ["v3", "auth", "tokens"] {
        let identity = &request.json()["auth"]["identity"];
        admit(
            identity["password"]["user"]["password"] == SECRET
                || identity["application_credential"]["secret"] == SECRET,
        )?;
        let body = json!({"token": {"expires_at": "2100-01-01T00:00:00.000000Z"}});
        return Ok(([("x-subject-token", "token")], body.to_string()).into_response());
    }
    admit(request.header("x-auth-token") == "token")?;
    match request.path()[..] {
        ["v3", "auth", "catalog"] => {
            reply(json!({"catalog": [{"type": "object-store", "endpoints": [
                {"interface": "admin", "url": "https://admin.example.com"},
                {"interface": "public", "url": "https://openstack.example.com/v1/AUTH_shop"},
            ]}]}))
        }
        ["v1", "AUTH_shop", "orders"] => Ok([("x-container-object-count", "7")].into_response()),
        ["v1", "metric", "orders", "measures"] => {
            reply(json!([["06:00", 300, 99], ["06:05", 300, 7]]))
        }
        _ => Err(StatusCode::NOT_FOUND),
    }
}
