//! The folder of manifests that `neap up` runs: the user's, or a temporary one with the quickstart.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::error::CliError;
use crate::init;

/// A folder of manifests. That of the built-in quickstart is deleted when dropped.
#[derive(Debug)]
pub(super) struct Folder {
    /// The canonical path.
    pub(super) path: PathBuf,
    _temporary: Option<TempDir>,
}

impl Folder {
    /// Opens the folder `given`, or writes the quickstart to a new one.
    pub(super) fn open(given: Option<&Path>) -> Result<Self, CliError> {
        let Some(given) = given else {
            return Self::quickstart().map_err(|error| {
                CliError::client(format!(
                    "cannot write the quickstart below {}: {error}; set TMPDIR to a folder that you may write to",
                    std::env::temp_dir().display()
                ))
            });
        };
        let path = fs::canonicalize(given).map_err(|error| {
            CliError::client(format!(
                "cannot open {}: {error}; name a folder of manifests, or none to run the quickstart",
                given.display()
            ))
        })?;
        if !path.is_dir() {
            return Err(CliError::client(format!(
                "{} is not a folder; name the folder that contains the manifest",
                given.display()
            )));
        }
        neap_local::check_folder(&path).map_err(|error| CliError::client(error.to_string()))?;
        Ok(Self {
            path,
            _temporary: None,
        })
    }

    fn quickstart() -> io::Result<Self> {
        let temporary = tempfile::Builder::new()
            .prefix("neap-")
            // Whoever can add a manifest can run programs as this user.
            .permissions(Permissions::from_mode(0o700))
            .tempdir()?;
        let path = fs::canonicalize(temporary.path())?;
        // A JSON string is valid YAML.
        let spool = serde_json::to_string(&path.join("spool"))?;
        for (name, text) in init::quickstart(&spool) {
            fs::write(path.join(name), text)?;
        }
        Ok(Self {
            path,
            _temporary: Some(temporary),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quickstart_gets_a_private_folder_and_spool_until_it_is_dropped() {
        let folder = Folder::open(None).unwrap();
        let path = folder.path.clone();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o700);
        let spool = format!("\"{}/spool\"", path.display());
        for name in ["load.yaml", "worker.yaml"] {
            let text = fs::read_to_string(path.join(name)).unwrap();
            assert_eq!(text.matches(&spool).count(), 2, "{text}");
        }
        drop(folder);
        assert!(!path.exists());
    }

    #[test]
    fn the_folder_of_a_user_stays() {
        let given = tempfile::tempdir().unwrap();
        fs::write(given.path().join("app.yaml"), "").unwrap();
        drop(Folder::open(Some(given.path())).unwrap());
        assert!(given.path().is_dir());
    }

    #[test]
    fn an_empty_folder_is_refused_with_the_way_to_fill_it() {
        let given = tempfile::tempdir().unwrap();
        let error = Folder::open(Some(given.path())).unwrap_err().to_string();
        assert!(error.contains("neap init"), "{error}");
    }

    #[test]
    fn a_missing_folder_is_an_error_and_does_not_start_the_quickstart() {
        let error = Folder::open(Some(Path::new("/no/such")))
            .unwrap_err()
            .to_string();
        assert!(error.contains("cannot open /no/such: "), "{error}");
    }
}
