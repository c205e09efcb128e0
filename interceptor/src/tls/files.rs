//! The files with certificates and keys.

use std::fs;
use std::path::{Path, PathBuf};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::config::{TlsConfig, items};
use super::error::TlsError;

/// Endings of the name of a key, and of its certificate.
const ENDINGS: [(&str, &str); 2] = [(".key", ".crt"), ("-key.pem", ".pem")];
/// Maximum depth of folders in a store. Symbolic links may form a cycle.
const MAX_DEPTH: usize = 4;

/// The content of all files.
#[derive(Default, PartialEq, Eq)]
pub(super) struct Files {
    pub(super) default: Option<KeyPair>,
    pub(super) others: Vec<KeyPair>,
    pub(super) upstream_ca: Option<File>,
}

#[derive(PartialEq, Eq)]
pub(super) struct KeyPair {
    pub(super) certificate: File,
    pub(super) key: File,
}

#[derive(PartialEq, Eq)]
pub(super) struct File {
    pub(super) path: PathBuf,
    pub(super) pem: Vec<u8>,
}

impl Files {
    /// Reads the files that `config` names. Blocks.
    pub(super) fn read(config: &TlsConfig) -> Result<Self, TlsError> {
        let mut files = Self {
            upstream_ca: config
                .upstream_ca_file
                .clone()
                .map(File::read)
                .transpose()?,
            ..Self::default()
        };
        if config.tls_enabled {
            if !config.tls_cert.is_empty() {
                files.default = Some(KeyPair::read(
                    (&config.tls_cert).into(),
                    (&config.tls_key).into(),
                )?);
            }
            for store in items(&config.tls_cert_stores) {
                files.read_store(Path::new(store), 0)?;
            }
        }
        Ok(files)
    }

    fn read_store(&mut self, folder: &Path, depth: usize) -> Result<(), TlsError> {
        let entries = fs::read_dir(folder).map_err(TlsError::of_file(folder))?;
        let mut names: Vec<_> = entries
            .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
            .collect();
        names.sort();
        // The kubelet keeps the versions of a Secret in hidden folders.
        for name in names.iter().filter(|name| !name.starts_with('.')) {
            let path = folder.join(name);
            let certificate = ENDINGS.iter().find_map(|(key, certificate)| {
                Some(name.strip_suffix(key)?.to_owned() + certificate)
            });
            if path.is_dir() && depth < MAX_DEPTH {
                self.read_store(&path, depth + 1)?;
            } else if let Some(certificate) = certificate {
                self.others
                    .push(KeyPair::read(folder.join(certificate), path)?);
            }
        }
        Ok(())
    }
}

impl KeyPair {
    fn read(certificate: PathBuf, key: PathBuf) -> Result<Self, TlsError> {
        Ok(Self {
            certificate: File::read(certificate)?,
            key: File::read(key)?,
        })
    }
}

impl File {
    fn read(path: PathBuf) -> Result<Self, TlsError> {
        let pem = fs::read(&path).map_err(TlsError::of_file(&path))?;
        Ok(Self { path, pem })
    }

    pub(super) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let certificates: Result<_, _> = CertificateDer::pem_slice_iter(&self.pem).collect();
        certificates.map_err(TlsError::of_file(&self.path))
    }
}
