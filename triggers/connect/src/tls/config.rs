//! TLS settings for connections.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Weak};

use parking_lot::Mutex;
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, InconsistentKeys};
use rustls_native_certs::load_native_certs;

use super::verifier::{Authorities, Verifier};
use super::{TlsOptions, TlsVersion};
use crate::digest::Digest;
use crate::field_error::FieldError;

/// The settings of a handshake that do not come from the trigger's fields.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Handshake {
    pub(crate) min_version: TlsVersion,
    /// Whether the certificate must be for the server's name.
    pub(crate) checks_name: bool,
    /// The protocol that is offered with ALPN.
    pub(crate) protocol: Option<&'static str>,
}

type SharedConfigs = HashMap<(Digest, Handshake), Weak<ClientConfig>>;

/// The settings of open connections. Equal settings are shared, because a trigger can have many connections and a large
/// `ca`.
static IN_USE: LazyLock<Mutex<SharedConfigs>> = LazyLock::new(Mutex::default);

/// Returns the settings for a handshake. A `ca` is trusted beside the authorities of the system, as in KEDA. A file that
/// a connection string names replaces them, as in the clients of the databases.
pub(crate) fn client_config(
    tls: &TlsOptions,
    handshake: Handshake,
) -> Result<Arc<ClientConfig>, FieldError> {
    let key = (tls.digest(), handshake);
    let shared = IN_USE.lock().get(&key).and_then(Weak::upgrade);
    if let Some(config) = shared {
        return Ok(config);
    }
    let authorities = if tls.insecure {
        Vec::new()
    } else if tls.has_ca_file() {
        parse_certificates("ca", &tls.ca)?
    } else {
        system_and_own_authorities(tls)?
    };
    let config = Arc::new(new_config(tls, authorities, handshake)?);
    let mut in_use = IN_USE.lock();
    in_use.retain(|_, config| config.strong_count() > 0);
    in_use.insert(key, Arc::downgrade(&config));
    Ok(config)
}

/// Returns the settings of an HTTP client. It trusts the authorities of the system, of `ca`, and of the file `bundle`.
pub(crate) fn http_config(
    tls: &TlsOptions,
    min_version: TlsVersion,
    bundle: Option<&str>,
) -> Result<ClientConfig, FieldError> {
    let mut authorities = system_and_own_authorities(tls)?;
    if let Some(Ok(bundle)) = bundle.map(CertificateDer::pem_file_iter) {
        authorities.extend(bundle.map_while(Result::ok));
    }
    let mut config = new_config(
        tls,
        authorities,
        Handshake {
            min_version,
            checks_name: true,
            protocol: Some("h2"),
        },
    )?;
    config.alpn_protocols.push(b"http/1.1".into());
    Ok(config)
}

fn system_and_own_authorities(
    tls: &TlsOptions,
) -> Result<Vec<CertificateDer<'static>>, FieldError> {
    let mut authorities = load_native_certs().certs;
    if !tls.ca.is_empty() {
        authorities.extend(parse_certificates("ca", &tls.ca)?);
    }
    Ok(authorities)
}

fn new_config(
    tls: &TlsOptions,
    authorities: Vec<CertificateDer<'_>>,
    handshake: Handshake,
) -> Result<ClientConfig, FieldError> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = Verifier {
        authorities: (!tls.insecure).then(|| Authorities::new(authorities)),
        is_pinned: tls.files.as_ref().is_some_and(|files| files.is_pinned),
        checks_name: handshake.checks_name,
        algorithms: provider.signature_verification_algorithms,
    };
    let versions: &[_] = match handshake.min_version {
        TlsVersion::Tls12 => rustls::ALL_VERSIONS,
        TlsVersion::Tls13 => &[&rustls::version::TLS13],
    };
    let builder = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(versions)
        .map_err(|error| FieldError::missing("a version of TLS", error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = if tls.cert.is_empty() || tls.key.is_empty() {
        builder.with_no_client_auth()
    } else {
        builder.with_client_cert_resolver(Arc::new(client_certificate(tls, &provider)?))
    };
    // A server could fill the memory with tickets.
    config.resumption = Resumption::disabled();
    config
        .alpn_protocols
        .extend(handshake.protocol.map(Vec::from));
    Ok(config)
}

/// Unlike the constructors of rustls, it accepts certificates of version 1, which OpenSSL created by default before 3.2.
fn client_certificate(
    tls: &TlsOptions,
    provider: &CryptoProvider,
) -> Result<SingleCertAndKey, FieldError> {
    let invalid = || {
        FieldError::redacted(
            "cert and key",
            "they must be a certificate and its key in PEM",
        )
    };
    let key = PrivateKeyDer::from_pem_slice(tls.plain_key()?.as_bytes()).map_err(|_| invalid())?;
    let key = provider
        .key_provider
        .load_private_key(key)
        .map_err(|_| invalid())?;
    let pair = CertifiedKey::new(parse_certificates("cert", &tls.cert)?, key);
    if pair.keys_match() == Err(InconsistentKeys::KeyMismatch.into()) {
        return Err(invalid());
    }
    Ok(pair.into())
}

fn parse_certificates(field: &str, pem: &str) -> Result<Vec<CertificateDer<'static>>, FieldError> {
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    certificates
        .ok()
        .filter(|certificates| !certificates.is_empty())
        .ok_or_else(|| FieldError::redacted(field, "it must be one or more certificates in PEM"))
}
