//! The way to one server.

use std::sync::Arc;
use std::time::Duration;

use super::ServerStream;
use crate::addresses::split_host_port;
use crate::allowed_hosts::AllowedHosts;
use crate::field_error::FieldError;
use crate::poll_error::PollError;
use crate::settings::NetworkSettings;
use crate::timeout::within;
use crate::tls::TlsOptions;

/// Leaves a poll the time to try other servers.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Where a server listens, and how to connect to it. Cheap to clone.
#[derive(Clone)]
pub struct Server {
    /// Kind of server, for errors.
    pub source_name: &'static str,
    /// Settings for all connections.
    pub network: NetworkSettings,
    /// The hosts that may receive the trigger's credentials. All hosts if `None`.
    pub allowed_hosts: Option<Arc<AllowedHosts>>,
    /// Name or address.
    pub host: String,
    /// Port.
    pub port: u16,
    /// `None` without TLS.
    pub tls: Option<Arc<TlsOptions>>,
}

impl Server {
    /// Returns another server of the same event source, or `None` if `address` is not `host` or `host:port`.
    #[must_use]
    pub fn at(&self, address: &str) -> Option<Self> {
        let (host, port) = split_host_port(address, self.port)?;
        Some(Self {
            host,
            port,
            ..self.clone()
        })
    }

    /// Connects, and starts TLS if the server has it.
    ///
    /// # Errors
    /// If the host is not allowed or not available, or the handshake fails.
    pub async fn connect(&self) -> Result<ServerStream, PollError> {
        let stream = self.connect_without_tls().await?;
        match &self.tls {
            Some(tls) => {
                within(
                    self.source_name,
                    CONNECT_TIMEOUT,
                    stream.start_tls(&self.host, tls, true),
                )
                .await
            }
            None => Ok(stream),
        }
    }

    /// Connects for a protocol that starts TLS in its own way.
    ///
    /// # Errors
    /// If the host is not allowed or not available.
    pub async fn connect_without_tls(&self) -> Result<ServerStream, PollError> {
        // Checked here, because a server can refer to another one. Its text must not get into the error.
        if let Some(allowed) = &self.allowed_hosts {
            allowed
                .check("host", &self.host, self.port)
                .map_err(|error| FieldError::redacted(error.field, error.allowed))?;
        }
        let connecting =
            ServerStream::connect(self.source_name, self.network, &self.host, self.port);
        within(self.source_name, CONNECT_TIMEOUT, connecting).await
    }
}
