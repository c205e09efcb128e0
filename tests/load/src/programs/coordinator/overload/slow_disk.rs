//! A library that slows down the fsync of the program that loads it.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

/// Compiles the library in `folder`, and returns its path.
pub(super) fn build_library(folder: &Path, delay: Duration) -> Result<PathBuf> {
    let (source, library) = (folder.join("slow_fsync.c"), folder.join("slow_fsync.so"));
    std::fs::write(&source, include_str!("slow_fsync.c"))?;
    let status = Command::new("cc")
        .args(["-shared", "-fPIC", "-Wall", "-Wextra", "-Werror"])
        .arg(format!("-DDELAY_MILLISECONDS={}", delay.as_millis()))
        .arg("-o")
        .args([&library, &source])
        .status()
        .context("cannot start cc")?;
    ensure!(status.success(), "cannot compile {}", source.display());
    Ok(library)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_library_compiles_without_warnings() {
        let folder = tempfile::tempdir().unwrap();
        let library = build_library(folder.path(), Duration::from_millis(100)).unwrap();
        assert!(library.is_file());
    }
}
