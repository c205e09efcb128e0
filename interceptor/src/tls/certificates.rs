//! Chooses the certificate for a client.

use std::collections::HashMap;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use x509_parser::extensions::GeneralName;

use super::error::TlsError;
use super::files::{Files, KeyPair};

/// Certificates by the names that they are valid for, including wildcards.
#[derive(Debug)]
pub(super) struct Certificates {
    by_name: HashMap<String, Arc<CertifiedKey>>,
    default: Option<Arc<CertifiedKey>>,
}

impl Certificates {
    pub(super) fn new(files: &Files, provider: &CryptoProvider) -> Result<Self, TlsError> {
        let mut by_name = HashMap::new();
        let mut add = |KeyPair { certificate, key }: &KeyPair| {
            let key =
                PrivateKeyDer::from_pem_slice(&key.pem).map_err(TlsError::of_file(&key.path))?;
            let certified = CertifiedKey::from_der(certificate.certificates()?, key, provider);
            let certified = Arc::new(certified.map_err(TlsError::of_file(&certificate.path))?);
            for name in dns_names(&certified).unwrap_or_default() {
                by_name.insert(name, certified.clone());
            }
            Ok::<_, TlsError>(certified)
        };
        let default = files.default.as_ref().map(&mut add).transpose()?;
        for pair in &files.others {
            add(pair)?;
        }
        Ok(Self { by_name, default })
    }
}

fn dns_names(key: &CertifiedKey) -> Option<Vec<String>> {
    let (_, certificate) = x509_parser::parse_x509_certificate(key.cert.first()?).ok()?;
    let names = certificate.subject_alternative_name().ok()??.value;
    let names = names.general_names.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
        _ => None,
    });
    Some(names.collect())
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let name = hello.server_name().unwrap_or_default();
        let wildcard = || self.by_name.get(&format!("*.{}", name.split_once('.')?.1));
        self.by_name
            .get(name)
            .or_else(wildcard)
            .or(self.default.as_ref())
            .cloned()
    }
}
