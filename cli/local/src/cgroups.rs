//! Cgroups of the replicas' containers. They have the layout of a kubelet's, so that the agent reads them as on a node.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

/// Mount point of the cgroup file system.
pub(crate) const CGROUP_MOUNT: &str = "/sys/fs/cgroup";

/// The cgroups of one `neap up`: `ROOT/kubepods/podUID/CONTAINER` in each hierarchy that measures something. Removed
/// when dropped.
#[derive(Debug)]
pub(crate) struct Cgroups {
    /// `/neap-up-ID`, relative to the root of a hierarchy.
    root: PathBuf,
    /// Absolute path of `root` in each hierarchy.
    directories: Vec<PathBuf>,
}

impl Cgroups {
    /// Creates the root cgroup `neap-up-ID` below `mount`.
    ///
    /// # Errors
    /// The kernel does not support it, or this user may not do it.
    pub(crate) fn create(mount: &Path, id: &str) -> io::Result<Self> {
        let name = format!("neap-up-{id}");
        let is_v2 = mount.join("cgroup.controllers").is_file();
        let hierarchies: Vec<PathBuf> = if is_v2 {
            vec![mount.to_owned()]
        } else {
            ["unified", "cpuacct", "memory"]
                .iter()
                .map(|hierarchy| mount.join(hierarchy))
                .filter(|hierarchy| hierarchy.is_dir())
                .collect()
        };
        if hierarchies.is_empty() {
            return Err(io::Error::new(
                io::ErrorKind::NotFound,
                format!("no cgroups at {}", mount.display()),
            ));
        }
        let cgroups = Self {
            root: Path::new("/").join(&name),
            directories: hierarchies
                .iter()
                .map(|hierarchy| hierarchy.join(&name))
                .collect(),
        };
        // A killed run leaves its cgroups behind. Its processes were stopped before.
        cgroups.remove_all();
        for directory in &cgroups.directories {
            let kubepods = directory.join("kubepods");
            fs::create_dir_all(&kubepods)?;
            if is_v2 {
                enable_controllers(mount);
                enable_controllers(directory);
                enable_controllers(&kubepods);
            }
        }
        // Creating a cgroup and moving a process into it are different permissions: open a `cgroup.procs` as well.
        let opened = cgroups.create_container("probe", "probe");
        cgroups.remove_pod("probe");
        opened?;
        Ok(cgroups)
    }

    /// Path of the root cgroup in its hierarchy, for the agent's setting `kubelet_cgroup_root`.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Creates the cgroups of a container and opens their `cgroup.procs` files for writing.
    pub(crate) fn create_container(
        &self,
        pod_uid: &str,
        container_id: &str,
    ) -> io::Result<Vec<File>> {
        let mut files = Vec::with_capacity(self.directories.len());
        for directory in &self.directories {
            let pod = pod_directory(directory, pod_uid);
            fs::create_dir_all(&pod)?;
            if pod.join("cgroup.controllers").is_file() {
                enable_controllers(&pod);
            }
            let container = pod.join(container_id);
            fs::create_dir_all(&container)?;
            let procs = container.join("cgroup.procs");
            files.push(OpenOptions::new().write(true).open(procs)?);
        }
        Ok(files)
    }

    /// Removes the cgroups of a container, except those that still contain processes.
    pub(crate) fn remove_container(&self, pod_uid: &str, container_id: &str) {
        for directory in &self.directories {
            remove_tree(&pod_directory(directory, pod_uid).join(container_id));
        }
    }

    /// Removes the cgroups of a pod, except those that still contain processes.
    pub(crate) fn remove_pod(&self, pod_uid: &str) {
        for directory in &self.directories {
            remove_tree(&pod_directory(directory, pod_uid));
        }
    }

    fn remove_all(&self) {
        for directory in &self.directories {
            remove_tree(directory);
        }
    }
}

impl Drop for Cgroups {
    fn drop(&mut self) {
        self.remove_all();
    }
}

fn pod_directory(root: &Path, pod_uid: &str) -> PathBuf {
    root.join("kubepods").join(format!("pod{pod_uid}"))
}

/// Enables the controllers that the agent reads for the children of `cgroup`. Errors are ignored: the agent handles the
/// missing files of a controller that is not available.
fn enable_controllers(cgroup: &Path) {
    for controller in ["+cpu", "+memory", "+io"] {
        let _ = fs::write(cgroup.join("cgroup.subtree_control"), controller);
    }
}

/// Removes a cgroup with its descendants. Only directories are removed; the kernel removes the files in them.
fn remove_tree(cgroup: &Path) {
    for entry in fs::read_dir(cgroup).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove_tree(&entry.path());
        }
    }
    let _ = fs::remove_dir(cgroup);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cgroups_of_a_container_are_removed_without_those_of_others() {
        let mount = tempfile::tempdir().unwrap();
        let directory = mount.path().join("neap-up-1");
        let pod = pod_directory(&directory, "a");
        for container in ["ended", "running"] {
            fs::create_dir_all(pod.join(container)).unwrap();
        }
        let cgroups = Cgroups {
            root: PathBuf::from("/neap-up-1"),
            directories: vec![directory],
        };
        cgroups.remove_container("a", "ended");
        assert!(!pod.join("ended").exists() && pod.join("running").exists());
    }
}
