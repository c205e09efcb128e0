//! Cgroups with the kubelet's layout, below a separate parent in each hierarchy of this machine.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};

const ROOT: &str = "/sys/fs/cgroup";
/// The default of the kernel and of the kubelet.
const CPU_PERIOD_MICROSECONDS: u64 = 100_000;

/// The cgroups. They are removed when this is dropped, once the processes in them have ended.
pub(crate) struct Cgroups {
    name: String,
    hierarchies: Vec<PathBuf>,
}

impl Cgroups {
    /// Creates `<hierarchy>/neap-load-<pid>/kubepods/...` in each hierarchy that the agent reads.
    pub(crate) fn create() -> Result<Self> {
        let root = Path::new(ROOT);
        let hierarchies: Vec<PathBuf> = if root.join("cgroup.controllers").exists() {
            vec![root.to_owned()]
        } else {
            let names = ["unified", "memory", "cpu", "cpuacct"];
            names
                .iter()
                .map(|name| root.join(name))
                .filter(|path| path.is_dir())
                .collect()
        };
        if hierarchies.is_empty() {
            bail!("no cgroup hierarchy at {ROOT}");
        }
        let cgroups = Self {
            name: format!("neap-load-{}", std::process::id()),
            hierarchies,
        };
        for hierarchy in &cgroups.hierarchies {
            let top = hierarchy.join(&cgroups.name);
            std::fs::create_dir(&top)
                .with_context(|| format!("cannot create {}", top.display()))?;
            for group in [
                top.clone(),
                top.join("kubepods"),
                top.join("kubepods/burstable"),
            ] {
                if !group.exists() {
                    std::fs::create_dir(&group)
                        .with_context(|| format!("cannot create {}", group.display()))?;
                }
                // On cgroup v2, a child has only the controllers that its parent enables.
                let _ = std::fs::write(group.join("cgroup.subtree_control"), "+cpu +memory +io");
            }
        }
        Ok(cgroups)
    }

    /// Returns the path for the kubelet's `cgroupRoot`.
    pub(crate) fn name(&self) -> String {
        format!("/{}", self.name)
    }

    /// Moves a process into the cgroup of a container, and creates the cgroup if necessary.
    pub(crate) fn add_process(&self, uid: &str, container: &str, pid: u32) -> Result<()> {
        for hierarchy in &self.hierarchies {
            let pod = hierarchy
                .join(&self.name)
                .join("kubepods/burstable")
                .join(format!("pod{uid}"));
            let group = pod.join(container);
            std::fs::create_dir_all(&pod)?;
            let _ = std::fs::write(pod.join("cgroup.subtree_control"), "+cpu +memory +io");
            std::fs::create_dir_all(&group)?;
            std::fs::write(group.join("cgroup.procs"), pid.to_string())
                .with_context(|| format!("cannot move process {pid} to {}", group.display()))?;
        }
        Ok(())
    }

    /// Returns the path of the cgroup `name` in the hierarchy that has CPU quotas.
    pub(crate) fn cpu_group(&self, name: &str) -> Result<PathBuf> {
        let mut tops = self
            .hierarchies
            .iter()
            .map(|hierarchy| hierarchy.join(&self.name));
        let top =
            tops.find(|top| top.join("cpu.max").exists() || top.join("cpu.cfs_quota_us").exists());
        Ok(top
            .with_context(|| format!("{self} has no CPU quotas"))?
            .join(name))
    }

    /// Creates the cgroup `name` with the quota of a container that has this CPU limit.
    pub(crate) fn limit_cpu(&self, name: &str, millicores: u64) -> Result<()> {
        let group = self.cpu_group(name)?;
        std::fs::create_dir(&group)?;
        let is_v2 = group.join("cpu.max").exists();
        let file = group.join(if is_v2 { "cpu.max" } else { "cpu.cfs_quota_us" });
        let quota = CPU_PERIOD_MICROSECONDS * millicores / 1_000;
        std::fs::write(&file, quota.to_string())
            .with_context(|| format!("cannot write {}", file.display()))
    }

    /// Returns a counter in `cpu.stat` of the cgroup `name`.
    pub(crate) fn cpu_stat(&self, name: &str, counter: &str) -> Result<u64> {
        let stat = std::fs::read_to_string(self.cpu_group(name)?.join("cpu.stat"))?;
        stat.lines()
            .find_map(|line| line.strip_prefix(counter)?.trim().parse().ok())
            .with_context(|| format!("cpu.stat of {name} lacks {counter}"))
    }
}

impl fmt::Display for Cgroups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{ROOT}/*/{}", self.name)
    }
}

impl Drop for Cgroups {
    fn drop(&mut self) {
        for hierarchy in &self.hierarchies {
            let top = hierarchy.join(&self.name);
            // Removal fails until the kernel has cleaned up the last process.
            let all_removed = (0..200).any(|_| {
                remove(&top);
                let removed = !top.exists();
                if !removed {
                    std::thread::sleep(Duration::from_millis(25));
                }
                removed
            });
            if !all_removed {
                eprintln!("cannot remove the cgroup {}", top.display());
            }
        }
    }
}

/// Removes a cgroup and its children, as far as possible.
fn remove(group: &Path) {
    if let Ok(entries) = std::fs::read_dir(group) {
        for entry in entries.filter_map(Result::ok) {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                remove(&entry.path());
            }
        }
    }
    // Fails while there are processes in it. The caller tries again.
    let _ = std::fs::remove_dir(group);
}
