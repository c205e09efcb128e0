//! Files of the coordinator that an administrator provides for the logins of all tenants.

use std::path::{Component, Path, PathBuf};

use tokio::io::AsyncReadExt;

use crate::field_error::FieldError;

const MAX_BYTES: u64 = 1 << 20;

/// A file that a trigger may use. It is read for each login, so that a rotation applies at once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedFile {
    /// The field that names it, for errors.
    pub(crate) field: &'static str,
    pub(crate) path: PathBuf,
}

impl SharedFile {
    pub(crate) fn within(
        directories: &[PathBuf],
        field: &'static str,
        path: &str,
    ) -> Result<Self, FieldError> {
        let path = Path::new(path);
        let is_shared = directories
            .iter()
            .any(|directory| directory.is_absolute() && path.starts_with(directory));
        if !is_shared || path.components().any(|part| part == Component::ParentDir) {
            return Err(FieldError::redacted(
                field,
                "its file must be in a directory of the chart value authentication.sharedDirectories",
            ));
        }
        Ok(Self {
            field,
            path: path.to_owned(),
        })
    }

    /// Returns the content, up to 1 MiB.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub async fn read(&self) -> Result<Vec<u8>, FieldError> {
        let mut content = Vec::new();
        let reading = async {
            tokio::fs::File::open(&self.path)
                .await?
                .take(MAX_BYTES)
                .read_to_end(&mut content)
                .await
        };
        reading.await.map_err(|error| {
            FieldError::redacted(
                self.field,
                format!(
                    "the coordinator must be able to read its file ({})",
                    error.kind()
                ),
            )
        })?;
        Ok(content)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_path_leads_out_of_the_shared_directories() {
        let is_allowed =
            |path| SharedFile::within(&["/certs".into(), "".into()], "file", path).is_ok();
        assert!(is_allowed("/certs/db/ca.pem"));
        for path in [
            "/certs/../token",
            "/certs-of-neap/key",
            "certs/ca.pem",
            "/token",
        ] {
            assert!(!is_allowed(path), "{path}");
        }
    }
}
