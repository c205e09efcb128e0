//! The version and the commit of the running program.
//!
//! Each program's `main` passes them in. If a library read them at compile time, every commit would recompile all
//! crates that depend on it.

use std::sync::OnceLock;

static VERSION: OnceLock<&str> = OnceLock::new();
static COMMIT: OnceLock<&str> = OnceLock::new();

/// Takes the values that `NEAP_VERSION` and `NEAP_COMMIT` had when the program was compiled. Call it first in `main`.
pub fn init(version: Option<&'static str>, commit: Option<&'static str>) {
    for (cell, value) in [(&VERSION, version), (&COMMIT, commit)] {
        if let Some(value) = value.filter(|value| !value.is_empty()) {
            cell.get_or_init(|| value);
        }
    }
}

/// Returns the version of the release, by default that of the workspace.
pub fn version() -> &'static str {
    VERSION.get().copied().unwrap_or(env!("CARGO_PKG_VERSION"))
}

/// Returns the abbreviated commit, or `unknown`.
pub fn commit() -> &'static str {
    COMMIT.get().copied().unwrap_or("unknown")
}

/// Returns what `--version` prints after the program's name, such as `1.2.3 (0a1b2c3d)`. `charts/release` parses it.
pub fn version_and_commit() -> &'static str {
    static TEXT: OnceLock<String> = OnceLock::new();
    TEXT.get_or_init(|| format!("{} ({})", version(), commit()))
        .as_str()
}

/// Labels of the metrics `*_build_info`.
pub type Labels = [(&'static str, &'static str); 2];

/// Returns the labels `version` and `commit`.
pub fn labels() -> Labels {
    [("version", version()), ("commit", commit())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_that_are_not_empty_replace_the_defaults() {
        for unset in [None, Some("")] {
            init(unset, unset);
            assert_eq!(version(), env!("CARGO_PKG_VERSION"));
            assert_eq!(commit(), "unknown");
        }
        init(Some("1.2.3-rc.1"), Some("0a1b2c3d"));
        assert_eq!(version_and_commit(), "1.2.3-rc.1 (0a1b2c3d)");
    }
}
