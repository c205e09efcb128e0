//! A fake of a service with metrics, and of its OAuth token endpoint.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use serde_json::{Value, json};

use crate::fakes::{Reply, Request, SECRET, admit, reply};

const XML: &str = "<?xml version='1.0'?>
<shop>
  <queue><old><length>99</length></old><length>7</length></queue>
  <queue><length> <![CDATA[1k]]> </length><age>3</age></queue>
</shop>";

/// A token without a signature, which Kafka's default validator accepts.
pub(crate) fn access_token() -> String {
    let parts = [
        r#"{"alg":"none"}"#,
        r#"{"sub":"neap","exp":4000000000}"#,
        "",
    ];
    parts
        .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part))
        .join(".")
}

/// Accepts the client's credentials only in the form.
pub(crate) fn token(request: &Request) -> Reply {
    admit(
        request.form("grant_type") == "client_credentials"
            && request.form("client_secret") == SECRET,
    )?;
    let token = match request.form("scope").as_str() {
        "other" => "a.b.c".to_owned(),
        _ => access_token(),
    };
    reply(json!({"access_token": token, "expires_in": 3600}))
}

/// The second segment of the path chooses the login or the fault.
pub(crate) fn api(request: &Request) -> Reply {
    admit(match request.path()[1] {
        "open" => true,
        "xml" => return Ok(XML.into_response()),
        "basic" => {
            request.header("authorization")
                == format!("Basic {}", BASE64_STANDARD.encode(format!("neap:{SECRET}")))
        }
        "bearer" => request.bearer() == SECRET,
        "oauth" => request.bearer() == access_token(),
        "key" => request.header("x-api-key") == SECRET,
        "limited" => {
            return Ok((StatusCode::TOO_MANY_REQUESTS, [("retry-after", "300")]).into_response());
        }
        status => return Err(status.parse().unwrap()),
    })?;
    instant_vector(7)
}

/// Responds like Prometheus.
pub(crate) fn instant_vector(value: u32) -> Reply {
    reply(json!({"data": {"resultType": "vector", "result": [{"value": [0, value.to_string()]}]}}))
}

/// The query `nothing` has an empty result.
pub(crate) fn results(query: impl PartialEq<&'static str>, result: Value) -> Vec<Value> {
    if query == "nothing" {
        Vec::new()
    } else {
        vec![result]
    }
}
