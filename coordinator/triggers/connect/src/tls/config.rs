//! TLS settings for connections.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Weak};

use parking_lot::Mutex;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use super::{TlsOptions, TlsVersion};
use crate::digest::Digest;
use crate::field_error::FieldError;

/// The settings of a handshake that do not come from the trigger's fields.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Handshake {
    pub(crate) min_version: TlsVersion,
    /// Whether the certificate must be for the server's name.
    pub(crate) checks_name: bool,
    pub(crate) offers_http2: bool,
}

type SharedConfigs = HashMap<(Digest, Handshake), Weak<ClientConfig>>;

/// The settings of open connections. Equal settings are shared, because a trigger can have many connections and a large
/// `ca`.
static IN_USE: LazyLock<Mutex<SharedConfigs>> = LazyLock::new(Mutex::default);

/// Returns the settings for a handshake. Without a `ca`, the authorities of the system are trusted.
pub(crate) fn client_config(
    tls: &TlsOptions,
    handshake: Handshake,
) -> Result<Arc<ClientConfig>, FieldError> {
    let key = (tls.digest(), handshake);
    let shared = IN_USE.lock().get(&key).and_then(Weak::upgrade);
    if let Some(config) = shared {
        return Ok(config);
    }
    let mut config = new_config(tls, handshake)?;
    // A server could fill the memory with tickets.
    config.resumption = Resumption::disabled();
    if handshake.offers_http2 {
        config.alpn_protocols = vec![b"h2".to_vec()];
    }
    let config = Arc::new(config);
    let mut in_use = IN_USE.lock();
    in_use.retain(|_, config| config.strong_count() > 0);
    in_use.insert(key, Arc::downgrade(&config));
    Ok(config)
}

fn new_config(tls: &TlsOptions, handshake: Handshake) -> Result<ClientConfig, FieldError> {
    let unusable = || {
        FieldError::redacted(
            "ca, cert and key",
            "they must be valid certificates, and the key that belongs to cert",
        )
    };
    let provider = Arc::new(aws_lc_rs::default_provider());
    let chain = if tls.insecure {
        None
    } else {
        let authorities = Arc::new(authorities(&tls.ca)?);
        let verifier =
            WebPkiServerVerifier::builder_with_provider(authorities, Arc::clone(&provider));
        Some(verifier.build().map_err(|_| unusable())?)
    };
    let verifier = Verifier {
        chain,
        checks_name: handshake.checks_name,
        provider: Arc::clone(&provider),
    };
    let versions: &[_] = match handshake.min_version {
        TlsVersion::Tls12 => rustls::ALL_VERSIONS,
        TlsVersion::Tls13 => &[&rustls::version::TLS13],
    };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(versions)
        .map_err(|_| unusable())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    if tls.cert.is_empty() || tls.key.is_empty() {
        return Ok(builder.with_no_client_auth());
    }
    let certificates = parse_certificates(&tls.cert).ok_or_else(unusable)?;
    let key = PrivateKeyDer::from_pem_slice(tls.plain_key()?.as_bytes()).map_err(|_| unusable())?;
    let config = builder.with_client_auth_cert(certificates, key);
    config.map_err(|_| unusable())
}

/// Returns the certificates in `ca`, or those of the system if it is empty.
fn authorities(ca: &str) -> Result<RootCertStore, FieldError> {
    let certificates = if ca.is_empty() {
        rustls_native_certs::load_native_certs().certs
    } else {
        parse_certificates(ca).ok_or_else(|| {
            FieldError::redacted("ca", "it must be one or more certificates in PEM")
        })?
    };
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(certificates);
    if store.is_empty() {
        return Err(FieldError::missing(
            "ca",
            "there is no valid certificate authority; give that of the server's certificate",
        ));
    }
    Ok(store)
}

fn parse_certificates(pem: &str) -> Option<Vec<CertificateDer<'static>>> {
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem.as_bytes())
        .collect::<Result<_, _>>()
        .ok()?;
    (!certificates.is_empty()).then_some(certificates)
}

/// Checks the certificate of a server as far as the trigger asks for it.
#[derive(Debug)]
struct Verifier {
    /// Checks the authority and the name; `None` accepts any certificate.
    chain: Option<Arc<WebPkiServerVerifier>>,
    checks_name: bool,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(chain) = &self.chain else {
            return Ok(ServerCertVerified::assertion());
        };
        match chain.verify_server_cert(certificate, intermediates, name, ocsp_response, now) {
            // The name is checked last.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if !self.checks_name => Ok(ServerCertVerified::assertion()),
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let algorithms = &self.provider.signature_verification_algorithms;
        algorithms.supported_schemes()
    }
}
