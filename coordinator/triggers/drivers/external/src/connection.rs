//! gRPC over a connection whose address is checked.

use std::error::Error;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use neap_connect::{
    Digest, FieldError, NetworkSettings, PollError, ServerStream, TlsOptions, connection_error,
    split_host_port,
};
use neap_proto::external_scaler::external_scaler_client::ExternalScalerClient;
use neap_triggers::TriggerConfig;
use neap_triggers::metadata::Settings;
use tokio_util::task::AbortOnDropHandle;
use tonic::body::Body;
use tonic::{Code, Status};

use crate::SOURCE_NAME;

/// The default of gRPC, also without TLS.
const DEFAULT_PORT: u16 = 443;
/// Maximum number of bytes in a message, and of unread bytes in a connection.
const MAX_MESSAGE: u32 = 64 << 10;
/// Detects a dead stream. gRPC servers close connections that send more than one ping in five minutes.
const PING_INTERVAL: Duration = Duration::from_secs(330);

pub(crate) type Client = ExternalScalerClient<Transport>;

/// Sends the requests of a [`Client`].
#[derive(Clone)]
pub(crate) struct Transport(SendRequest<Body>);

impl tower::Service<http::Request<Body>> for Transport {
    type Response = http::Response<Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<'static, hyper::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<hyper::Result<()>> {
        // On a closed connection the call fails. An error from here would lose its cause in the generated client.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}

/// An open connection. Dropping it closes it.
pub(crate) struct Connection {
    pub(crate) client: Client,
    pub(crate) is_broken: bool,
    _io: AbortOnDropHandle<hyper::Result<()>>,
}

/// Where a scaler listens.
pub(crate) struct Server {
    network: NetworkSettings,
    host: String,
    port: u16,
    origin: http::Uri,
    tls: Option<TlsOptions>,
}

impl Server {
    pub(crate) fn new(config: &TriggerConfig, settings: &Settings) -> Result<Self, FieldError> {
        let invalid = || settings.invalid("scalerAddress", "it must be host:port");
        let address = settings.text("scalerAddress").trim_start_matches("dns:///");
        let (host, port) = split_host_port(address, DEFAULT_PORT).ok_or_else(invalid)?;
        config.check_host("scalerAddress", &host, port)?;
        let has_tls = ["enableTLS", "caCert", "tlsClientCert"]
            .iter()
            .any(|field| settings.has(field));
        let scheme = if has_tls { "https" } else { "http" };
        Ok(Self {
            network: config.network().settings(),
            origin: format!("{scheme}://{host}:{port}")
                .parse()
                .map_err(|_| invalid())?,
            host,
            port,
            tls: has_tls.then(|| TlsOptions {
                ca: settings.text("caCert").to_owned(),
                cert: settings.text("tlsClientCert").to_owned(),
                key: settings.text("tlsClientKey").to_owned(),
                ..TlsOptions::insecure_if(settings.boolean("unsafeSsl"))
            }),
        })
    }

    /// Identifies the connections that the triggers of a namespace can share.
    pub(crate) fn digest(&self, namespace: &str) -> Digest {
        let tls = self.tls.as_ref().map(TlsOptions::digest);
        Digest::of([namespace, &format!("{} {tls:?}", self.origin)])
    }

    pub(crate) async fn connect(&self) -> Result<Connection, PollError> {
        let stream =
            ServerStream::connect(SOURCE_NAME, self.network, &self.host, self.port).await?;
        let stream = stream.into_http2(&self.host, self.tls.as_ref()).await?;
        let (sender, io) = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(PING_INTERVAL)
            .initial_connection_window_size(MAX_MESSAGE)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(|error| connection_error(SOURCE_NAME, &error))?;
        let client = Client::with_origin(Transport(sender), self.origin.clone());
        Ok(Connection {
            client: client.max_decoding_message_size(MAX_MESSAGE as usize),
            is_broken: false,
            _io: AbortOnDropHandle::new(tokio::spawn(io)),
        })
    }
}

/// Converts the status of a failed call of `method`, without its message.
pub(crate) fn failed(method: &'static str) -> impl Fn(Status) -> PollError {
    move |status| {
        let reason = format!("{method} ended with the status {:?}", status.code());
        match (status.source(), status.code()) {
            (Some(cause), _) => connection_error(SOURCE_NAME, cause),
            (None, Code::Unauthenticated | Code::PermissionDenied) => {
                PollError::login(SOURCE_NAME, reason)
            }
            (None, _) => PollError::refused(SOURCE_NAME, reason),
        }
    }
}
