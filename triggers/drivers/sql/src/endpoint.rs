//! The address that a connection has reached. A cancellation must go there, wherever the name leads by then.

use neap_connect::{NetworkSettings, PollError, ServerStream};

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
        let stream = ServerStream::connect(source_name, network, host, port).await?;
        let address = stream
            .address()
            .map_or_else(|| host.to_owned(), |address| address.to_string());
        let endpoint = Self {
            source_name,
            network,
            address,
            port,
        };
        Ok((endpoint, stream))
    }

    pub(crate) async fn connect(&self) -> Result<ServerStream, PollError> {
        ServerStream::connect(self.source_name, self.network, &self.address, self.port).await
    }
}
