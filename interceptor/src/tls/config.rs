//! Settings of TLS.

use std::path::PathBuf;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args};
use rustls::SupportedProtocolVersion;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::{self, kx_group};
use rustls::version::{TLS12, TLS13};

use super::error::TlsError;

const MIN_VERSION: &str = "KEDA_HTTP_PROXY_TLS_MIN_VERSION";
const MAX_VERSION: &str = "KEDA_HTTP_PROXY_TLS_MAX_VERSION";
const CIPHER_SUITES: &str = "KEDA_HTTP_PROXY_TLS_CIPHER_SUITES";
const CURVES: &str = "KEDA_HTTP_PROXY_TLS_CURVE_PREFERENCES";

/// Settings of TLS. Lists are separated by commas.
#[derive(Clone, Debug, Default, Args)]
pub struct TlsConfig {
    /// Also accept requests with TLS.
    #[arg(long, env = "KEDA_HTTP_PROXY_TLS_ENABLED", default_value = "false", action = ArgAction::Set, value_parser = BoolishValueParser::new())]
    pub tls_enabled: bool,
    /// Port for requests with TLS.
    #[arg(long, env = "KEDA_HTTP_PROXY_TLS_PORT", default_value_t = 8443)]
    pub tls_port: u16,
    /// File with the default certificate, PEM. Empty for none.
    #[arg(
        long,
        env = "KEDA_HTTP_PROXY_TLS_CERT_PATH",
        default_value = "/certs/tls.crt"
    )]
    pub tls_cert: String,
    /// File with its key.
    #[arg(
        long,
        env = "KEDA_HTTP_PROXY_TLS_KEY_PATH",
        default_value = "/certs/tls.key"
    )]
    pub tls_key: String,
    /// Folders with further certificates, which are chosen by SNI: NAME.crt with NAME.key, or NAME.pem with NAME-key.pem.
    #[arg(long, env = "KEDA_HTTP_PROXY_TLS_CERT_STORE_PATHS", default_value = "")]
    pub tls_cert_stores: String,
    /// Lowest version: 1.2 or 1.3.
    #[arg(long, env = MIN_VERSION, default_value = "1.2")]
    pub tls_min_version: String,
    /// Highest version.
    #[arg(long, env = MAX_VERSION, default_value = "1.3")]
    pub tls_max_version: String,
    /// Cipher suites of TLS 1.2. Empty for all that are supported.
    #[arg(long, env = CIPHER_SUITES, default_value = "")]
    pub tls_cipher_suites: String,
    /// Groups for the key exchange, the preferred one first. Empty for all that are supported.
    #[arg(long, env = CURVES, default_value = "")]
    pub tls_curves: String,
    /// File with the authorities of pods' certificates, in addition to those of the system.
    #[arg(long, env = "NEAP_UPSTREAM_CA_FILE")]
    pub upstream_ca_file: Option<PathBuf>,
    /// Accept any certificate of a pod.
    #[arg(long, env = "KEDA_HTTP_PROXY_TLS_SKIP_VERIFY", default_value = "false", action = ArgAction::Set, value_parser = BoolishValueParser::new())]
    pub tls_skip_verify: bool,
}

impl TlsConfig {
    pub(super) fn versions(&self) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
        let known = [("1.2", &TLS12), ("1.3", &TLS13)];
        let mut versions = vec![&TLS13, &TLS12];
        if choose(MIN_VERSION, &self.tls_min_version, &known)? == [&TLS13] {
            versions.pop();
        }
        if choose(MAX_VERSION, &self.tls_max_version, &known)? == [&TLS12] {
            versions.remove(0);
        }
        Ok(versions)
    }

    pub(super) fn provider(&self) -> Result<CryptoProvider, TlsError> {
        let mut provider = aws_lc_rs::default_provider();
        let tls12 = provider
            .cipher_suites
            .iter()
            .filter(|suite| suite.tls13().is_none());
        let known: Vec<_> = tls12
            .filter_map(|suite| Some((suite.suite().as_str()?, *suite)))
            .collect();
        let suites = choose(CIPHER_SUITES, &self.tls_cipher_suites, &known)?;
        if !suites.is_empty() {
            provider
                .cipher_suites
                .retain(|suite| suite.tls13().is_some() || suites.contains(suite));
        }
        let known = [
            ("X25519MLKEM768", kx_group::X25519MLKEM768),
            ("X25519", kx_group::X25519),
            ("CurveP256", kx_group::SECP256R1),
            ("P-256", kx_group::SECP256R1),
            ("CurveP384", kx_group::SECP384R1),
            ("P-384", kx_group::SECP384R1),
        ];
        let groups = choose(CURVES, &self.tls_curves, &known)?;
        if !groups.is_empty() {
            provider.kx_groups = groups;
        }
        Ok(provider)
    }
}

/// Returns the items of a list.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty())
}

/// Returns what the names in `list` stand for.
fn choose<T: Copy>(
    variable: &'static str,
    list: &str,
    known: &[(&str, T)],
) -> Result<Vec<T>, TlsError> {
    let find = |item| match known.iter().find(|(name, _)| *name == item) {
        Some((_, value)) => Ok(*value),
        None => {
            let names: Vec<_> = known.iter().map(|(name, _)| *name).collect();
            Err(TlsError::Setting {
                variable,
                value: str::to_owned(item),
                allowed: names.join(", "),
            })
        }
    };
    items(list).map(find).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_and_algorithms_have_the_names_of_the_add_on() {
        let mut config = TlsConfig {
            tls_min_version: "1.3".into(),
            tls_cipher_suites: "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256".into(),
            tls_curves: "P-384, X25519".into(),
            ..TlsConfig::default()
        };
        assert_eq!(config.versions().unwrap(), [&TLS13]);
        let provider = config.provider().unwrap();
        assert_eq!(
            provider
                .cipher_suites
                .iter()
                .filter(|suite| suite.tls13().is_none())
                .count(),
            1
        );
        assert_eq!(provider.kx_groups[0].name(), rustls::NamedGroup::secp384r1);
        config.tls_min_version = "1.0".into();
        assert_eq!(
            config.versions().unwrap_err().to_string(),
            "KEDA_HTTP_PROXY_TLS_MIN_VERSION: \"1.0\" is not allowed: it must be one of 1.2, 1.3"
        );
    }
}
