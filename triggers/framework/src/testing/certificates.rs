//! Certificates for TLS tests, in PEM.

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair,
};

/// A certificate and its key.
pub struct Signed {
    pub cert: String,
    pub key: String,
}

/// A certificate authority with certificates for a server on [`super::host`] and 127.0.0.1, and for a client.
pub struct Authority {
    pub ca: String,
    pub server: Signed,
    pub client: Signed,
}

impl Authority {
    /// Generates new keys and certificates.
    pub fn generate() -> Self {
        Self::with_names(&[])
    }

    /// Like [`Authority::generate`], with further names for the server.
    pub fn with_names(names: &[&str]) -> Self {
        let mut params = CertificateParams::new(Vec::new()).expect("no names");
        params.distinguished_name = distinguished_name("neap test authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("key");
        let ca = params.self_signed(&key).expect("certificate").pem();
        let issuer = Issuer::new(params, key);
        let signed = |names: Vec<String>, purpose: ExtendedKeyUsagePurpose| {
            let mut params = CertificateParams::new(names.clone()).expect("names");
            params.distinguished_name = distinguished_name(&names[0]);
            params.extended_key_usages = vec![purpose];
            let key = KeyPair::generate().expect("key");
            Signed {
                cert: params.signed_by(&key, &issuer).expect("certificate").pem(),
                key: key.serialize_pem(),
            }
        };
        let mut hosts = vec!["127.0.0.1".to_owned(), super::host().to_string()];
        hosts.extend(names.iter().map(ToString::to_string));
        let server = signed(hosts, ExtendedKeyUsagePurpose::ServerAuth);
        let client = signed(vec!["neap".to_owned()], ExtendedKeyUsagePurpose::ClientAuth);
        Self { ca, server, client }
    }
}

/// Returns a distinguished name. Each certificate needs its own, because OpenSSL treats a certificate with the name of
/// its issuer as self-signed.
fn distinguished_name(name: &str) -> DistinguishedName {
    let mut names = DistinguishedName::new();
    names.push(DnType::CommonName, name);
    names
}
