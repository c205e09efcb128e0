//! A relay in front of a server. It adds TLS, and plays the server's faults.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};

use neap_connect::Duplex;
use neap_triggers::testing::Authority;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

use super::{Answer, unused_address};

/// Its server certificate is also for the hosts that the fakes stand for.
pub(crate) static AUTHORITY: LazyLock<Authority> = LazyLock::new(|| {
    Authority::with_names(&[
        "*.eu-west-1.amazonaws.com",
        "*.eu-west-1.api.aws",
        "*.us-gov-west-1.amazonaws.com",
        "*.us-iso-east-1.c2s.ic.gov",
        "*.us-isob-east-1.sc2s.sgov.gov",
        "*.us-isof-south-1.csp.hci.ic.gov",
        "*.eu-isoe-west-1.cloud.adc-e.uk",
        "*.example.com",
        "*.blob.core.windows.net",
        "*.documents.azure.com",
        "*.kusto.windows.net",
        "*.kusto.fabric.microsoft.com",
        "*.googleapis.com",
        "*.prometheus.monitor.azure.com",
        "*.queue.core.windows.net",
        "*.servicebus.windows.net",
        "*.vault.azure.net",
        "*.vault.azure.cn",
        "*.vault.usgovcloudapi.net",
        "login.chinacloudapi.cn",
        "login.microsoftonline.us",
        "agent.datadog",
        "api.datadoghq.com",
        "api.github.com",
        "api.applicationinsights.io",
        "api.loganalytics.io",
        "api.newrelic.com",
        "ces.cn-north-4.myhuaweicloud.com",
        "dev.azure.com",
        "stream.us1.signalfx.com",
        "management.azure.com",
        "streams.dynamodb.eu-west-1.amazonaws.com",
        "login.microsoftonline.com",
    ])
});

/// Returns `fields` with the parameters for [`Front::MutualTls`].
pub(crate) fn with_certificate(mut fields: serde_json::Value) -> serde_json::Value {
    fields["@ca"] = AUTHORITY.ca.as_str().into();
    fields["@cert"] = AUTHORITY.client.cert.as_str().into();
    fields["@key"] = AUTHORITY.client.key.as_str().into();
    fields
}

/// Valid HTTP, so that HTTP clients get as far as the body. For all other clients it is garbage from the start.
const GARBAGE: &[u8] =
    b"HTTP/1.1 200 OK\r\ncontent-length: 10\r\nconnection: close\r\n\r\n<{garbage\xff";

/// What clients have to speak.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Front {
    Plain,
    Tls,
    /// TLS 1.2 with a client certificate. In TLS 1.3, a client finds out only after the handshake that it was refused.
    MutualTls,
    /// The CONNECT request for an HTTP proxy, and then TLS.
    Proxy,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Mode {
    Forward,
    Garbage,
    Foreign(Answer),
    /// Closes each connection at once, like a load balancer without a server.
    Away,
}

pub(crate) struct Relay {
    pub(crate) address: SocketAddr,
    state: Arc<Mutex<(Mode, JoinSet<io::Result<()>>)>>,
}

impl Relay {
    /// Runs until the test ends.
    pub(crate) async fn start(front: Front, server: SocketAddr) -> Self {
        let state = Arc::new(Mutex::new((Mode::Forward, JoinSet::new())));
        let relay = Self {
            address: unused_address(),
            state: state.clone(),
        };
        let listener = TcpListener::bind(relay.address).await.unwrap();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let (mode, connections) = &mut *state.lock().await;
                if *mode != Mode::Away {
                    connections.spawn(serve(client, front, *mode, server));
                }
            }
        });
        relay
    }

    /// Closes all connections, and treats new ones according to `mode`.
    pub(crate) async fn set(&self, mode: Mode) {
        let (current, connections) = &mut *self.state.lock().await;
        *current = mode;
        connections.shutdown().await;
    }

    /// Returns how many connections it has accepted since the last [`Relay::set`].
    pub(crate) async fn connections(&self) -> usize {
        self.state.lock().await.1.len()
    }
}

async fn serve(
    mut client: TcpStream,
    front: Front,
    mode: Mode,
    server: SocketAddr,
) -> io::Result<()> {
    client.set_nodelay(true)?;
    if front == Front::Proxy {
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            request.push(client.read_u8().await?);
        }
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    }
    let mut client: Box<dyn Duplex> = match front {
        Front::Plain => Box::new(client),
        _ => match acceptor(front).accept(client).into_fallible().await {
            Ok(client) => Box::new(client),
            Err((_, mut client)) => return close(&mut client).await,
        },
    };
    let mut server = TcpStream::connect(server).await?;
    if mode == Mode::Forward {
        return tokio::io::copy_bidirectional(&mut client, &mut server)
            .await
            .map(drop);
    }
    // In some protocols the server speaks first.
    tokio::select! {
        _ = client.read_u8() => {}
        _ = server.read_u8() => {}
    }
    match mode {
        Mode::Foreign(answer) => client.write_all(answer.to_http().as_bytes()).await?,
        _ => client.write_all(GARBAGE).await?,
    }
    close(&mut client).await
}

/// Closing a socket with unread data would reset it, and the client might lose what was sent last.
async fn close(client: &mut impl Duplex) -> io::Result<()> {
    client.shutdown().await?;
    client.read_to_end(&mut Vec::new()).await.map(drop)
}

fn acceptor(front: Front) -> TlsAcceptor {
    let certificate = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ServerConfig::builder_with_provider(provider.clone());
    let builder = if front == Front::MutualTls {
        let mut roots = RootCertStore::empty();
        roots.add(certificate(&AUTHORITY.ca)).unwrap();
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider);
        let builder = builder.with_protocol_versions(&[&rustls::version::TLS12]);
        builder
            .unwrap()
            .with_client_cert_verifier(verifier.build().unwrap())
    } else {
        let builder = builder.with_safe_default_protocol_versions();
        builder.unwrap().with_no_client_auth()
    };
    let key = PrivateKeyDer::from_pem_slice(AUTHORITY.server.key.as_bytes()).unwrap();
    let config = builder.with_single_cert(vec![certificate(&AUTHORITY.server.cert)], key);
    Arc::new(config.unwrap()).into()
}
