//! Errors of the settings and files of TLS.

use std::fmt::Display;
use std::path::{Path, PathBuf};

/// Why TLS cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read, or has the wrong content.
    #[error("cannot use {}: {reason}", path.display())]
    File {
        /// The file or folder.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// A setting names a version or an algorithm that is not supported.
    #[error("{variable}: {value:?} is not allowed: it must be one of {allowed}")]
    Setting {
        /// The environment variable.
        variable: &'static str,
        /// Its value.
        value: String,
        /// The supported values.
        allowed: String,
    },
    /// The settings exclude each other.
    #[error("the TLS versions, cipher suites and curves do not fit together: {0}")]
    Combination(#[from] rustls::Error),
}

impl TlsError {
    pub(super) fn of_file<E: Display>(path: &Path) -> impl FnOnce(E) -> Self {
        move |error| Self::File {
            path: path.to_owned(),
            reason: error.to_string(),
        }
    }
}
