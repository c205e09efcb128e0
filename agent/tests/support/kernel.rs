//! Pods made of real cgroups and of processes in network namespaces.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tokio::time::Instant;

const ROOT: &str = "/sys/fs/cgroup";

fn hierarchies() -> Vec<PathBuf> {
    let root = Path::new(ROOT);
    if root.join("cgroup.controllers").exists() {
        return vec![root.to_owned()];
    }
    let names = ["unified", "memory", "cpu", "cpuacct"];
    names
        .iter()
        .map(|name| root.join(name))
        .filter(|path| path.is_dir())
        .collect()
}

/// The cgroups of a kubelet. Dropping it removes them.
pub(crate) struct Kubepods(String);

impl Kubepods {
    pub(crate) fn new(name: &str) -> Self {
        let kubepods = Self(format!("neap-test-{name}-{}", std::process::id()));
        for hierarchy in hierarchies() {
            let mut cgroup = hierarchy;
            for part in [kubepods.0.as_str(), "kubepods"] {
                cgroup.push(part);
                std::fs::create_dir(&cgroup).unwrap();
                // In cgroup v2, the parent enables the controllers of its children.
                let _ = std::fs::write(cgroup.join("cgroup.subtree_control"), "+cpu +memory +io");
            }
        }
        kubepods
    }

    /// Returns the kubelet's cgroupRoot.
    pub(crate) fn root(&self) -> String {
        format!("/{}", self.0)
    }

    /// Returns the pod's cgroup in each hierarchy.
    fn pod_cgroups(&self, uid: &str) -> impl Iterator<Item = PathBuf> {
        let below = PathBuf::from(&self.0)
            .join("kubepods")
            .join(format!("pod{uid}"));
        hierarchies()
            .into_iter()
            .map(move |hierarchy| hierarchy.join(&below))
    }

    /// Starts a pod with one container, which runs a shell command in its own network namespace.
    pub(crate) fn start(&self, uid: &str, command: &str) -> Pod {
        self.start_with(&["unshare", "--net"], uid, command)
    }

    /// Starts a pod in the network namespace of the test.
    pub(crate) fn start_in_the_nodes_namespace(&self, uid: &str, command: &str) -> Pod {
        self.start_with(&["env"], uid, command)
    }

    fn start_with(&self, wrapper: &[&str], uid: &str, command: &str) -> Pod {
        // The process waits until it was moved to its cgroups.
        let script = format!("read -r _; {command}");
        let child = Command::new(wrapper[0])
            .args(&wrapper[1..])
            .args(["sh", "-c", &script])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        let mut pod = Pod {
            child,
            container: "cd".repeat(32),
            cgroups: Vec::new(),
        };
        for directory in self.pod_cgroups(uid) {
            std::fs::create_dir(&directory).unwrap();
            let _ = std::fs::write(directory.join("cgroup.subtree_control"), "+cpu +memory +io");
            pod.add_container(&directory);
            pod.cgroups.push(directory);
        }
        pod.tell("");
        pod
    }
}

impl Drop for Kubepods {
    fn drop(&mut self) {
        hierarchies()
            .iter()
            .for_each(|hierarchy| remove(&hierarchy.join(&self.0)));
    }
}

/// A pod that runs until it is dropped.
pub(crate) struct Pod {
    child: Child,
    container: String,
    cgroups: Vec<PathBuf>,
}

impl Pod {
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Writes a line to the standard input of its process.
    pub(crate) fn tell(&mut self, line: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    /// Changes the container's memory limit in place.
    pub(crate) fn resize(&self, bytes: u64) {
        let names = ["memory.max", "memory.limit_in_bytes"];
        let containers = self.cgroups.iter().map(|pod| pod.join(&self.container));
        let mut files = containers.flat_map(|cgroup| names.map(|name| cgroup.join(name)));
        std::fs::write(files.find(|file| file.exists()).unwrap(), bytes.to_string()).unwrap();
    }

    /// Replaces the container's cgroup by one with another id, as a restart does. The process stays.
    pub(crate) fn replace_container(&mut self) {
        let former = std::mem::replace(&mut self.container, "ef".repeat(32));
        for pod in &self.cgroups {
            self.add_container(pod);
            remove(&pod.join(&former));
        }
    }

    fn add_container(&self, pod: &Path) {
        let cgroup = pod.join(&self.container);
        std::fs::create_dir(&cgroup).unwrap();
        std::fs::write(cgroup.join("cgroup.procs"), self.pid().to_string()).unwrap();
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        self.cgroups.iter().for_each(|cgroup| remove(cgroup));
    }
}

/// Removes a cgroup and those below it. Retries while the kernel still removes its processes.
fn remove(cgroup: &Path) {
    let deadline = Instant::now() + Duration::from_secs(5);
    while cgroup.exists() && Instant::now() < deadline {
        if let Ok(entries) = std::fs::read_dir(cgroup) {
            for entry in entries.filter_map(Result::ok) {
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    remove(&entry.path());
                }
            }
        }
        if std::fs::remove_dir(cgroup).is_err() {
            std::thread::yield_now();
        }
    }
}
