//! Tests of TLS in HTTP triggers.

use std::sync::Arc;

use neap_connect::TlsOptions;
use neap_triggers::testing::{Authority, context, poll, trigger};
use neap_triggers::{BuiltTrigger, PollError, TriggerConfig, TriggerContext};
use neap_units::MilliValue;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

/// Starts a server that responds like Prometheus, and requires a client certificate if `mutual` is set. Returns its URL.
async fn serve(authority: &Authority, mutual: bool) -> String {
    let _ = tokio_rustls::rustls::crypto::aws_lc_rs::default_provider().install_default();
    let certificate =
        |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).expect("certificate");
    let config = ServerConfig::builder_with_provider(
        tokio_rustls::rustls::crypto::aws_lc_rs::default_provider().into(),
    )
    .with_safe_default_protocol_versions()
    .expect("versions");
    let config = if mutual {
        let mut roots = RootCertStore::empty();
        roots.add(certificate(&authority.ca)).expect("root");
        config.with_client_cert_verifier(
            WebPkiClientVerifier::builder_with_provider(
                Arc::new(roots),
                tokio_rustls::rustls::crypto::aws_lc_rs::default_provider().into(),
            )
            .build()
            .expect("verifier"),
        )
    } else {
        config.with_no_client_auth()
    };
    let key = PrivateKeyDer::from_pem_slice(authority.server.key.as_bytes()).expect("key");
    let config = config
        .with_single_cert(vec![certificate(&authority.server.cert)], key)
        .expect("pair");
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a free port");
    let address = listener.local_addr().expect("address");
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let acceptor = acceptor.clone();
            tokio::spawn(async move {
                let Ok(mut stream) = acceptor.accept(stream).await else {
                    return;
                };
                let body = r#"{"data":{"resultType":"vector","result":[{"value":[1,"7"]}]}}"#;
                let answer = format!(
                    "HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
                    body.len()
                );
                let mut request = [0; 4096];
                let _ = stream.read(&mut request).await;
                let _ = stream.write_all(answer.as_bytes()).await;
                let _ = stream.shutdown().await;
            });
        }
    });
    format!("https://{address}")
}

fn prometheus(
    context: &TriggerContext,
    address: &str,
    more: &[(&str, &str)],
    auth: &[(&str, &str)],
) -> BuiltTrigger {
    let mut metadata = vec![
        ("serverAddress", address),
        ("query", "up"),
        ("threshold", "1"),
    ];
    metadata.extend(more);
    trigger(context, "prometheus", &metadata, auth)
}

#[tokio::test]
async fn the_server_certificate_is_verified_with_the_given_authority() {
    let authority = Authority::generate();
    let context = context();
    let address = serve(&authority, false).await;
    let error = poll(&prometheus(&context, &address, &[], &[]))
        .await
        .expect_err("unknown certificate authority");
    assert!(matches!(&error, PollError::Tls { .. }), "{error}");
    assert!(
        error.to_string().to_lowercase().contains("certificate"),
        "the error has the reason: {error}"
    );
    let unsafe_ssl = poll(&prometheus(
        &context,
        &address,
        &[("unsafeSsl", "true")],
        &[],
    ))
    .await
    .expect("unchecked");
    assert_eq!(unsafe_ssl.values, [MilliValue::from_units(7)]);
    let basic = [("authModes", "basic")];
    let auth = [("username", "u"), ("ca", authority.ca.as_str())];
    poll(&prometheus(&context, &address, &basic, &auth))
        .await
        .expect("the given authority");
    let other = Authority::generate();
    let auth = [("username", "u"), ("ca", other.ca.as_str())];
    poll(&prometheus(
        &context,
        &address,
        &[("authModes", "basic"), ("unsafeSsl", "true")],
        &auth,
    ))
    .await
    .expect_err("another authority");
}

/// The chart adds authorities with these variables. They are read when a process creates its first client.
#[tokio::test]
async fn authorities_of_the_platform_are_trusted() {
    let authority = Authority::generate();
    let address = serve(&authority, false).await;
    let file = tempfile::NamedTempFile::new().expect("temporary file");
    std::fs::write(file.path(), &authority.ca).expect("written");
    let output = tokio::process::Command::new(std::env::current_exe().expect("this program"))
        .args(["--exact", "tls::the_server_in_the_environment_is_trusted"])
        .arg("--ignored")
        .env("SSL_CERT_FILE", file.path())
        .env("SSL_CERT_DIR", "/etc/ssl/certs")
        .env(SERVER, address)
        .output()
        .await
        .expect("started");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("1 passed"), "{printed}");
}

/// The variable with the address of the server of the following test.
const SERVER: &str = "NEAP_TEST_SERVER";

#[tokio::test]
#[ignore = "not a test: the process that authorities_of_the_platform_are_trusted starts"]
async fn the_server_in_the_environment_is_trusted() {
    let address = std::env::var(SERVER).expect("the address of a server");
    poll(&prometheus(&context(), &address, &[], &[]))
        .await
        .expect("its authority is trusted");

    // Brokers with public certificates often have the authority of the client's certificate in `ca`.
    let tls = TlsOptions {
        ca: Authority::generate().ca,
        ..TlsOptions::default()
    };
    let config = TriggerConfig::new("kafka", context());
    let server = config.server(
        "kafka",
        "address",
        address.trim_start_matches("https://"),
        0,
        Some(tls),
    );
    server
        .expect("an address")
        .connect()
        .await
        .expect("a ca does not replace the other authorities");
}

#[tokio::test]
async fn the_client_certificate_is_sent() {
    let authority = Authority::generate();
    let context = context();
    let address = serve(&authority, true).await;
    let pair = [
        ("cert", authority.client.cert.as_str()),
        ("key", authority.client.key.as_str()),
        ("ca", authority.ca.as_str()),
    ];
    let reading = poll(&prometheus(
        &context,
        &address,
        &[("authModes", "tls")],
        &pair,
    ))
    .await
    .expect("mutual TLS");
    assert_eq!(reading.values, [MilliValue::from_units(7)]);
    let auth = [("username", "u"), ("ca", authority.ca.as_str())];
    poll(&prometheus(
        &context,
        &address,
        &[("authModes", "basic")],
        &auth,
    ))
    .await
    .expect_err("no certificate");
}
