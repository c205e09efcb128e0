//! Token and CA bundle. Each stream reads them again, so that it uses a rotated token or CA.

use std::io;
use std::path::{Path, PathBuf};

use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Certificate;

/// Maximum size of a file, bytes.
const MAX_BYTES: u64 = 1024 * 1024;

/// Why a file could not be used.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// The CA file is not published yet or not readable. No token is sent without it.
    #[error(
        "cannot read the CA file {path}: waiting until the coordinator has published it (ConfigMap neap-ca)"
    )]
    Ca {
        /// Value of `--ca-file`.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The CA file contains no certificate.
    #[error("the CA file {path} contains no PEM certificate")]
    NotPem {
        /// Value of `--ca-file`.
        path: PathBuf,
    },
    /// The token file is not readable.
    #[error(
        "cannot read the token file {path} (a projected ServiceAccount token with audience neap)"
    )]
    Token {
        /// Value of `--token-file`.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The token file does not contain a token.
    #[error("the token file {path} does not contain exactly one line of text")]
    NotAToken {
        /// Value of `--token-file`.
        path: PathBuf,
    },
}

/// CA bundle and token.
pub(crate) struct Credentials {
    /// Certificates that sign the coordinators' certificates.
    pub(crate) ca: Certificate,
    /// Value of the `authorization` metadata. Marked as sensitive, so that it is never logged.
    pub(crate) authorization: MetadataValue<Ascii>,
}

impl Credentials {
    /// Reads both files.
    ///
    /// # Errors
    /// Returns [`CredentialsError`] if one of them cannot be used.
    pub(crate) fn read(ca_file: &Path, token_file: &Path) -> Result<Self, CredentialsError> {
        let ca = read(ca_file).map_err(|source| CredentialsError::Ca {
            path: ca_file.to_owned(),
            source,
        })?;
        if !ca.windows(10).any(|window| window == b"-----BEGIN") {
            return Err(CredentialsError::NotPem {
                path: ca_file.to_owned(),
            });
        }
        let token = read(token_file).map_err(|source| CredentialsError::Token {
            path: token_file.to_owned(),
            source,
        })?;
        let mut authorization = std::str::from_utf8(&token)
            .ok()
            .map(str::trim)
            .filter(|token| !token.is_empty())
            .and_then(|token| MetadataValue::try_from(format!("Bearer {token}")).ok())
            .ok_or_else(|| CredentialsError::NotAToken {
                path: token_file.to_owned(),
            })?;
        authorization.set_sensitive(true);
        Ok(Self {
            ca: Certificate::from_pem(ca),
            authorization,
        })
    }
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    let length = std::fs::metadata(path)?.len();
    if length > MAX_BYTES {
        return Err(io::Error::new(
            io::ErrorKind::FileTooLarge,
            format!("{length} bytes, at most {MAX_BYTES} are allowed"),
        ));
    }
    std::fs::read(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unusable_file_is_an_error_that_names_the_expected_content() {
        let dir = tempfile::tempdir().unwrap();
        let (ca, token) = (dir.path().join("ca.crt"), dir.path().join("token"));
        let read = || {
            Credentials::read(&ca, &token)
                .map(|_| ())
                .map_err(|error| error.to_string())
        };
        assert!(
            read()
                .unwrap_err()
                .contains("waiting until the coordinator has published it")
        );
        std::fs::write(&ca, "nonsense").unwrap();
        assert!(read().unwrap_err().contains("no PEM certificate"));
        std::fs::write(&ca, "-----BEGIN CERTIFICATE-----\n").unwrap();
        assert!(read().unwrap_err().contains("audience neap"));
        for bad in ["", " \n", "two\nlines", "\u{7}"] {
            std::fs::write(&token, bad).unwrap();
            assert!(read().unwrap_err().contains("one line of text"), "{bad:?}");
        }
        std::fs::write(&token, "abc.def.ghi\n").unwrap();
        read().unwrap();
        let credentials = Credentials::read(&ca, &token).unwrap();
        assert!(
            !format!("{:?}", credentials.authorization).contains("abc"),
            "the token must not be logged"
        );
    }
}
