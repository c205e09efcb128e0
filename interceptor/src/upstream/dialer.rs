//! Opens connections to endpoints.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;

use super::connection::{Protocol, Sender};
use crate::socket;
use crate::tls::Tls;

/// Unlike a TCP handshake, that of TLS waits for the pod's process.
const TLS_TIMEOUT: Duration = Duration::from_secs(10);

/// What all endpoints share.
#[derive(Clone, Debug)]
pub(crate) struct Dialer {
    /// Maximum time to open a TCP connection.
    pub(crate) timeout: Duration,
    /// Maximum number of unused connections to one endpoint.
    pub(crate) max_idle_per_endpoint: usize,
    /// One permit for each further unused connection of the process.
    pub(crate) idle: Arc<Semaphore>,
    pub(crate) tls: Arc<Tls>,
}

/// What an endpoint speaks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Transport {
    pub(crate) protocol: Protocol,
    /// Name in its certificate. `None` without TLS.
    pub(crate) server_name: Option<String>,
}

/// Why a connection could not be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectError {
    #[error("cannot connect: {0}")]
    Io(#[from] io::Error),
    /// Trying again does not help.
    #[error("the TLS handshake failed: {0}")]
    Tls(#[source] io::Error),
    #[error("the endpoint does not speak the expected protocol: {0}")]
    Handshake(#[from] hyper::Error),
}

impl Dialer {
    pub(super) async fn connect(
        &self,
        address: SocketAddr,
        transport: &Transport,
    ) -> Result<Sender, ConnectError> {
        let stream = connect_tcp(address, self.timeout).await?;
        socket::configure(&stream)?;
        let Some(name) = transport.server_name.clone() else {
            return Ok(handshake(stream, transport.protocol).await?);
        };
        let name = name
            .try_into()
            .map_err(|error| ConnectError::Tls(io::Error::other(error)))?;
        let connector = self.tls.connector(transport.protocol == Protocol::Http2);
        let connected = tokio::time::timeout(TLS_TIMEOUT, connector.connect(name, stream)).await;
        match connected.map_err(io::Error::from)? {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                Err(ConnectError::Tls(error))
            }
            stream => Ok(handshake(Box::new(stream?), transport.protocol).await?),
        }
    }
}

pub(super) async fn connect_tcp(address: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    tokio::time::timeout(timeout, TcpStream::connect(address)).await?
}

/// Starts HTTP on a connection. Its errors are returned for the requests that they concern.
async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    protocol: Protocol,
) -> hyper::Result<Sender> {
    let stream = TokioIo::new(stream);
    match protocol {
        Protocol::Http1 => {
            let (sender, connection) = http1::Builder::new()
                .writev(false)
                .handshake(stream)
                .await?;
            tokio::spawn(connection.with_upgrades());
            Ok(Sender::Http1(sender))
        }
        Protocol::Http2 => {
            let (sender, connection) = http2::handshake(TokioExecutor::new(), stream).await?;
            tokio::spawn(connection);
            Ok(Sender::Http2(sender, Arc::default()))
        }
    }
}

#[cfg(test)]
impl Dialer {
    pub(crate) fn for_tests() -> Self {
        Self {
            timeout: Duration::from_secs(1),
            max_idle_per_endpoint: 0,
            idle: Arc::new(Semaphore::new(0)),
            tls: Arc::new(Tls::new(Default::default()).unwrap()),
        }
    }
}
