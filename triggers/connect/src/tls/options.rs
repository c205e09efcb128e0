//! What triggers and administrators can choose.

use std::borrow::Cow;
use std::str::FromStr;

use super::encrypted_key::decrypt_pem;
use super::{MAX_ROUNDS, to_pem};
use crate::digest::Digest;
use crate::field_error::FieldError;
use crate::shared_file::SharedFile;

/// TLS settings of a trigger. Certificates and keys are PEM; empty means not given.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct TlsOptions {
    /// Accept any server certificate.
    pub insecure: bool,
    /// Certificate authorities, beside those of the system.
    pub ca: String,
    /// Whether `ca` is the administrator's, and counts as part of the system.
    pub is_system_ca: bool,
    /// Client certificate chain.
    pub cert: String,
    /// Key of the client certificate.
    pub key: String,
    /// Password of an encrypted `key`.
    pub key_password: String,
    /// Replace the texts above, except in HTTP clients.
    pub files: Option<Box<TlsFiles>>,
}

/// The files that a connection string names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// Certificate authorities.
    pub ca: Option<SharedFile>,
    /// Whether the server must have the very certificate with which `ca` begins, whatever its names and dates are.
    pub is_pinned: bool,
    /// Client certificate chain.
    pub cert: Option<SharedFile>,
    /// Key of the client certificate.
    pub key: Option<SharedFile>,
}

impl TlsOptions {
    /// Returns settings without certificates.
    #[must_use]
    pub fn insecure_if(insecure: bool) -> Self {
        Self {
            insecure,
            ..Self::default()
        }
    }

    /// Returns whether the trigger has no say in which servers are trusted.
    #[must_use]
    pub fn trusts_only_system(&self) -> bool {
        !self.insecure && (self.ca.is_empty() || self.is_system_ca) && !self.has_ca_file()
    }

    pub(super) fn has_ca_file(&self) -> bool {
        self.files.as_ref().is_some_and(|files| files.ca.is_some())
    }

    /// Digest of all settings.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let flag = |is_set| if is_set { "1" } else { "0" };
        Digest::of([
            flag(self.insecure),
            flag(self.is_system_ca),
            &self.ca,
            &self.cert,
            &self.key,
            &self.key_password,
            &format!("{:?}", self.files),
        ])
    }

    /// Returns the settings with the current content of their files.
    pub(crate) async fn read_files(&self) -> Result<Cow<'_, Self>, FieldError> {
        let Some(files) = &self.files else {
            return Ok(Cow::Borrowed(self));
        };
        let mut tls = self.clone();
        for (file, text) in [
            (&files.ca, &mut tls.ca),
            (&files.cert, &mut tls.cert),
            (&files.key, &mut tls.key),
        ] {
            if let Some(file) = file {
                *text = match &file.read().await?[..] {
                    der @ [0x30, 0x81 | 0x82, ..] => to_pem("CERTIFICATE", der),
                    // The line break keeps an empty file from counting as none.
                    pem => format!("{}\n", String::from_utf8_lossy(pem)),
                };
            }
        }
        Ok(Cow::Owned(tls))
    }

    /// Returns the key without encryption.
    pub(crate) fn plain_key(&self) -> Result<String, FieldError> {
        if !self.key.contains("ENCRYPTED") {
            return Ok(self.key.clone());
        }
        decrypt_pem(&self.key, &self.key_password).ok_or_else(|| {
            let allowed = format!("it must decrypt the key, which must be PKCS #8 with AES or Triple DES and at most {MAX_ROUNDS} rounds of PBKDF2, as from openssl pkcs8 -topk8");
            FieldError::redacted("keyPassword", allowed)
        })
    }
}

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TlsVersion {
    /// TLS 1.2.
    Tls12,
    /// TLS 1.3.
    Tls13,
}

impl FromStr for TlsVersion {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "TLS12" => Ok(Self::Tls12),
            "TLS13" => Ok(Self::Tls13),
            _ => Err("it must be TLS12 or TLS13"),
        }
    }
}
