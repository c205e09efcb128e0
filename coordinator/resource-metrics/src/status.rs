//! Errors in the form that clients of Kubernetes understand.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::json;

/// A failed request with its message.
#[derive(Debug)]
pub(crate) struct Status(pub(crate) StatusCode, pub(crate) String);

impl Status {
    pub(crate) fn unknown_path() -> Self {
        Self(
            StatusCode::NOT_FOUND,
            "the server could not find the requested resource".to_owned(),
        )
    }

    pub(crate) fn unavailable(message: impl ToString) -> Self {
        Self(StatusCode::SERVICE_UNAVAILABLE, message.to_string())
    }
}

impl IntoResponse for Status {
    fn into_response(self) -> Response {
        let Self(code, message) = self;
        let reason = code.canonical_reason().unwrap_or_default().replace(' ', "");
        let status = json!({
            "apiVersion": "v1", "kind": "Status", "metadata": {},
            "status": "Failure", "code": code.as_u16(), "reason": reason, "message": message,
        });
        // With this header, client-go repeats the request. So its users do not notice an election.
        let retry = (code == StatusCode::SERVICE_UNAVAILABLE).then_some([("retry-after", "1")]);
        (code, retry, Json(status)).into_response()
    }
}
