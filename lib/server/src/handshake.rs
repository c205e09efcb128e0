//! TLS handshakes as the server. Clients without credentials cannot delay those of others.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use rustls::server::Acceptor;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Semaphore;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

/// Time limit for the first message of a client. Clients send it immediately.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit for the rest of the handshake. A client on a busy node needs some time to compute its answer.
const FINISH_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of handshakes that wait for CPU time at once. Without this limit, many clients that connect at the
/// same time would delay everything else, such as an election.
const MAX_COMPUTING: usize = 16;

/// Performs the handshakes of one port.
#[derive(Debug, Clone)]
pub struct Handshakes {
    computing: Arc<Semaphore>,
}

impl Default for Handshakes {
    fn default() -> Self {
        Self {
            computing: Arc::new(Semaphore::new(MAX_COMPUTING)),
        }
    }
}

impl Handshakes {
    /// Performs a handshake. It does not occupy a slot while it waits for the client, so clients that stall delay
    /// nobody.
    ///
    /// # Errors
    /// The client is too slow, closes the connection, or has no valid credentials.
    pub async fn accept<T>(&self, stream: T, config: Arc<ServerConfig>) -> io::Result<TlsStream<T>>
    where
        T: AsyncRead + AsyncWrite + Unpin,
    {
        let hello = LazyConfigAcceptor::new(Acceptor::default(), stream);
        let hello = tokio::time::timeout(HELLO_TIMEOUT, hello).await??;
        let finish = {
            let slot = self.computing.acquire().await;
            // The slot is held while this task waits for a thread, not only while it computes.
            tokio::task::yield_now().await;
            // Creates and signs the keys of the connection.
            let finish = hello.into_stream(config);
            drop(slot);
            finish
        };
        tokio::time::timeout(FINISH_TIMEOUT, finish).await?
    }
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::{PrivateKeyDer, ServerName};
    use rustls::{ClientConfig, ClientConnection, RootCertStore};
    use tokio::io::{AsyncWriteExt, duplex};
    use tokio::task::JoinSet;
    use tokio::time::Instant;
    use tokio_rustls::TlsConnector;

    use super::*;

    fn configs() -> (Arc<ServerConfig>, Arc<ClientConfig>) {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let own = rcgen::generate_simple_self_signed(["peer".to_owned()]).unwrap();
        let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
        let server = ServerConfig::builder_with_provider(
            rustls::crypto::aws_lc_rs::default_provider().into(),
        )
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth();
        let server = server.with_single_cert(vec![own.cert.der().clone()], key);
        let mut roots = RootCertStore::empty();
        roots.add(own.cert.der().clone()).unwrap();
        let client = ClientConfig::builder_with_provider(
            rustls::crypto::aws_lc_rs::default_provider().into(),
        )
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots);
        (
            Arc::new(server.unwrap()),
            Arc::new(client.with_no_client_auth()),
        )
    }

    #[tokio::test(start_paused = true)]
    async fn clients_that_stall_delay_nobody() {
        let (server, client) = configs();
        let name = ServerName::try_from("peer").unwrap();
        let mut hello = Vec::new();
        let mut connection = ClientConnection::new(client.clone(), name.clone()).unwrap();
        connection.write_tls(&mut hello).unwrap();

        let handshakes = Handshakes::default();
        let (mut open, mut stalled) = (Vec::new(), JoinSet::new());
        for sent in [&hello[..1], &hello[..]] {
            for _ in 0..2 * MAX_COMPUTING {
                let (mut near, far) = duplex(65_536);
                near.write_all(sent).await.unwrap();
                open.push(near);
                let (handshakes, server) = (handshakes.clone(), server.clone());
                stalled.spawn(async move { handshakes.accept(far, server).await.map(drop) });
            }
        }
        // Time passes only when all tasks wait.
        tokio::time::sleep(Duration::from_millis(1)).await;
        let start = Instant::now();
        let (near, far) = duplex(65_536);
        let connector = TlsConnector::from(client);
        let (accepted, connected) = tokio::join!(
            handshakes.accept(far, server),
            connector.connect(name, near)
        );
        assert!(accepted.is_ok() && connected.is_ok());
        assert_eq!(start.elapsed(), Duration::ZERO);
        while let Some(ended) = stalled.join_next().await {
            let error = ended.unwrap().unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        }
    }
}
