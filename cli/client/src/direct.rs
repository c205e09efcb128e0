//! Requests to an address, without the API server.

use neap_console::error::{CliError, innermost};
use neap_prometheus::is_loopback;
use reqwest::{Client, ClientBuilder, RequestBuilder, Url};

use crate::pod_request::{Response, too_large};

/// Builds a client for `url`. It uses no proxy for this machine.
///
/// # Errors
/// TLS cannot be set up.
pub fn client(mut builder: ClientBuilder, url: &Url) -> Result<Client, CliError> {
    if url.host_str().is_some_and(is_loopback) {
        builder = builder.no_proxy();
    }
    builder
        .build()
        .map_err(|error| CliError::Unreachable(error.to_string()))
}

/// Returns the status and the body of the response.
///
/// # Errors
/// There is none, or it exceeds `max_bytes`. The reason leaves out the address, which may hold a password.
pub async fn send(request: RequestBuilder, max_bytes: usize) -> Result<Response, String> {
    let reason = |error: reqwest::Error| innermost(&error.without_url()).to_string();
    let mut response = request.send().await.map_err(reason)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(reason)? {
        body.extend_from_slice(&chunk);
        if body.len() > max_bytes {
            return Err(too_large(max_bytes));
        }
    }
    Ok((response.status(), body))
}
