//! A fake HTTP server with a configurable response, which records requests.
#![allow(dead_code, reason = "each test binary uses its part")]
#![allow(clippy::expect_used, reason = "helpers of a test fail it by panicking")]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::{IntoResponse, Response};

/// Path with query, and headers.
pub(crate) type RecordedRequest = (String, BTreeMap<String, String>);

/// The response of the server and the requests it has received.
#[derive(Clone, Default)]
pub(crate) struct FakeServer {
    response: Arc<Mutex<(u16, String)>>,
    requests: Arc<Mutex<Vec<RecordedRequest>>>,
}

impl FakeServer {
    /// Starts the server and returns its URL.
    pub(crate) async fn start(&self) -> String {
        self.start_on(std::net::Ipv4Addr::LOCALHOST.into()).await
    }

    /// Starts the server on an address of this machine.
    pub(crate) async fn start_on(&self, address: std::net::IpAddr) -> String {
        let listener = tokio::net::TcpListener::bind((address, 0))
            .await
            .expect("a free port");
        let address = format!("http://{}", listener.local_addr().expect("address"));
        let router = axum::Router::new()
            .fallback(respond)
            .with_state(self.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        address
    }

    /// Sets the response. With status 0 the server never responds. With a redirect, `body` is the location.
    pub(crate) fn set_response(&self, status: u16, body: impl Into<String>) {
        *self.response.lock().expect("lock") = (status, body.into());
    }

    /// Number of requests.
    pub(crate) fn request_count(&self) -> usize {
        self.requests.lock().expect("lock").len()
    }

    /// The latest request.
    pub(crate) fn last_request(&self) -> RecordedRequest {
        self.requests
            .lock()
            .expect("lock")
            .last()
            .cloned()
            .expect("a request")
    }
}

async fn respond(State(fake): State<FakeServer>, request: Request) -> Response {
    let headers = request
        .headers()
        .iter()
        .map(|(name, value)| {
            (
                name.to_string(),
                value.to_str().unwrap_or_default().to_owned(),
            )
        })
        .collect();
    fake.requests
        .lock()
        .expect("lock")
        .push((request.uri().to_string(), headers));
    let (status, body) = fake.response.lock().expect("lock").clone();
    if status == 0 {
        std::future::pending::<()>().await;
    }
    let status = StatusCode::from_u16(status).expect("status");
    if status.is_redirection() {
        return (status, [(LOCATION, body)]).into_response();
    }
    (status, body).into_response()
}
