//! `neap init`, and the quickstart that is built into the command.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args;

use crate::error::CliError;

/// Names and contents of the manifests of the quickstart.
const QUICKSTART: [(&str, &str); 4] = [
    (
        "hello.yaml",
        include_str!("../../examples/quickstart/hello.yaml"),
    ),
    (
        "load.yaml",
        include_str!("../../examples/quickstart/load.yaml"),
    ),
    (
        "web.yaml",
        include_str!("../../examples/quickstart/web.yaml"),
    ),
    (
        "worker.yaml",
        include_str!("../../examples/quickstart/worker.yaml"),
    ),
];

/// The spool in those manifests.
const EXAMPLE_SPOOL: &str = "/tmp/neap-quickstart/spool";

/// Returns the names and contents of the quickstart's manifests, with the YAML scalar `spool` as the path of the spool.
///
/// Each copy needs its own spool. That of the example may belong to another user, or have the files of another run.
pub(crate) fn quickstart(spool: &str) -> [(&'static str, String); 4] {
    QUICKSTART.map(|(name, text)| (name, text.replace(EXAMPLE_SPOOL, spool)))
}

/// `neap init`.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Folder for the manifests; created if it does not exist
    #[arg(value_name = "DIR", default_value = "quickstart")]
    folder: PathBuf,
}

/// Runs `neap init`. `name` is how the user calls the command.
pub(crate) fn run(args: &InitArgs, name: &str, out: &mut dyn Write) -> Result<(), CliError> {
    let folder = &args.folder;
    // The path must be absolute. It is outside the folder, because that may be moved, or copied from Windows to Linux.
    let spool = format!("/tmp/neap-quickstart-{:08x}/spool", fastrand::u32(..));
    let files = quickstart(&spool).map(|(file, text)| (folder.join(file), text));
    // Checked before the first write, so that a refusal leaves no half of the example behind.
    if let Some((file, _)) = files
        .iter()
        .find(|(file, _)| file.symlink_metadata().is_ok())
    {
        return Err(CliError::client(format!(
            "{} exists, so nothing was written; name another folder: {name} init DIR",
            file.display()
        )));
    }
    let unwritable = |path: &Path, error: io::Error| {
        CliError::client(format!(
            "cannot create {}: {error}; name another folder: {name} init DIR",
            path.display()
        ))
    };
    fs::create_dir_all(folder).map_err(|error| unwritable(folder, error))?;
    for (file, text) in files {
        File::create_new(&file)
            .and_then(|mut new| new.write_all(text.as_bytes()))
            .map_err(|error| unwritable(&file, error))?;
        writeln!(out, "wrote {}", file.display())?;
    }
    writeln!(out, "Run it on Linux with: {name} up {}", folder.display())?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::ffi::OsString;

    use super::*;

    fn init(folder: &Path) -> Result<String, CliError> {
        let (folder, mut out) = (folder.to_owned(), Vec::new());
        run(&InitArgs { folder }, "kubectl neap", &mut out)?;
        Ok(String::from_utf8(out).unwrap())
    }

    fn manifests(folder: &Path) -> BTreeMap<OsString, String> {
        let entries = fs::read_dir(folder).unwrap().flatten();
        entries
            .filter(|entry| entry.path().extension().is_some_and(|end| end == "yaml"))
            .map(|entry| (entry.file_name(), fs::read_to_string(entry.path()).unwrap()))
            .collect()
    }

    fn spool_of(folder: &Path) -> String {
        let worker = fs::read_to_string(folder.join("worker.yaml")).unwrap();
        let (_, rest) = worker.split_once("path: ").unwrap();
        rest.lines().next().unwrap().to_owned()
    }

    #[test]
    fn all_manifests_of_the_example_are_written() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("new/shop");
        let output = init(&folder).unwrap();
        let mut expected = manifests(Path::new("../examples/quickstart"));
        for text in expected.values_mut() {
            *text = text.replace(EXAMPLE_SPOOL, &spool_of(&folder));
        }
        assert_eq!(manifests(&folder), expected);
        let next = format!("kubectl neap up {}\n", folder.display());
        assert!(output.ends_with(&next), "{output}");
    }

    #[test]
    fn each_folder_gets_a_spool_of_its_own() {
        let [first, second] = [(); 2].map(|()| {
            let folder = tempfile::tempdir().unwrap();
            init(folder.path()).unwrap();
            PathBuf::from(spool_of(folder.path()))
        });
        // The worker also creates folders beside its spool.
        assert_ne!(first.parent(), second.parent());
    }

    #[test]
    fn nothing_is_written_if_one_file_exists() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("web.yaml"), "mine").unwrap();
        let error = init(folder.path()).unwrap_err().to_string();
        assert!(
            error.contains("web.yaml exists, so nothing was written"),
            "{error}"
        );
        let unchanged = BTreeMap::from([("web.yaml".into(), "mine".to_owned())]);
        assert_eq!(manifests(folder.path()), unchanged);
    }

    #[test]
    fn a_file_in_place_of_the_folder_is_named() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = init(file.path()).unwrap_err().to_string();
        let expected = format!("cannot create {}: ", file.path().display());
        assert!(error.contains(&expected), "{error}");
    }
}
