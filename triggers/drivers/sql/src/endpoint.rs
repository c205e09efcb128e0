//! The address that a connection has reached. A cancellation must go there, wherever the name leads by then.

use std::time::Duration;

use futures::future::select_ok;
use neap_connect::{NetworkSettings, PollError, ServerStream, Step, connection_error};

/// The head start of each address before the next one.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
const MAX_ADDRESSES: u32 = 16;

#[derive(Clone)]
pub(crate) struct Endpoint {
    source_name: &'static str,
    network: NetworkSettings,
    /// An IP address, or the path of a socket.
    address: String,
    port: u16,
}

impl Endpoint {
    /// Connects to the first address of `host` that answers.
    pub(crate) async fn choose(
        source_name: &'static str,
        network: NetworkSettings,
        host: &str,
        port: u16,
    ) -> Result<(Self, ServerStream), PollError> {
        let attempt = |address: String, rank: u32| async move {
            if rank > 0 {
                tokio::time::sleep(ATTEMPT_DELAY * rank).await;
            }
            let endpoint = Self {
                source_name,
                network,
                address,
                port,
            };
            endpoint.connect().await.map(|stream| (endpoint, stream))
        };
        if host.starts_with('/') {
            return attempt(host.to_owned(), 0).await;
        }
        Step::Dns.begin();
        let addresses = network.addresses.resolve(host, port).await;
        let addresses = addresses.map_err(|error| connection_error(source_name, &error))?;
        let ranked = addresses.into_iter().zip(0..MAX_ADDRESSES);
        let attempts =
            ranked.map(|(address, rank)| Box::pin(attempt(address.ip().to_string(), rank)));
        Ok(select_ok(attempts).await?.0)
    }

    pub(crate) async fn connect(&self) -> Result<ServerStream, PollError> {
        ServerStream::connect(self.source_name, self.network, &self.address, self.port).await
    }
}
