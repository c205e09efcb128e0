//! A cgroup tree made of plain files.

use std::fs::File;
use std::io::Write;
use std::path::PathBuf;

/// A cgroup v2 tree with one pod and one container.
pub(crate) struct Tree(tempfile::TempDir);

impl Tree {
    pub(crate) const POD: &str = "0f8c1d2e-3a4b-4c5d-8e6f-7a8b9c0d1e2f";

    pub(crate) fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        std::fs::write(root.path().join("cgroup.controllers"), "cpu memory").unwrap();
        let tree = Self(root);
        std::fs::create_dir_all(tree.container()).unwrap();
        tree
    }

    /// Returns the flags for an agent that reads this tree.
    pub(crate) fn flags(&self) -> [String; 2] {
        [
            format!("--cgroup-root={}", self.0.path().display()),
            "--profile=restricted".into(),
        ]
    }

    fn container(&self) -> PathBuf {
        self.pod(Self::POD).join("ab".repeat(32))
    }

    fn pod(&self, uid: &str) -> PathBuf {
        self.0.path().join("kubepods").join(format!("pod{uid}"))
    }

    pub(crate) fn add_pod(&self, uid: &str) {
        std::fs::create_dir_all(self.pod(uid).join("ab".repeat(32))).unwrap();
    }

    pub(crate) fn remove_pod(&self, uid: &str) {
        std::fs::remove_dir_all(self.pod(uid)).unwrap();
    }

    /// Overwrites the number in place. An agent that read a truncated file would drop the series, and one that keeps the
    /// file open would miss a replacement.
    pub(crate) fn set_usage(&self, usage: u64) {
        let path = self.container().join("cpu.stat");
        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)
            .unwrap();
        let line = format!("usage_usec {usage:020}\n");
        file.write_all(line.as_bytes()).unwrap();
    }
}
