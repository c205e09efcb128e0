//! Finds the pods and containers of the node by their cgroups.

use std::collections::{HashMap, HashSet};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::hierarchy::{Hierarchies, directories, find_kubepods};
use super::names::{container_id, is_qos_class, pod_uid};
use super::watch::{Dirty, Watched, Watcher};

/// Number of scans without a search for new parent directories. The kubelet creates them when it
/// starts, and a new one below a known one is found at once.
const PARENT_SEARCH_SKIPS: u8 = 10;

/// Appearance or end of a pod or container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// A container has a cgroup. With its first container, a pod appears.
    ContainerAppeared {
        /// Pod UID or config hash.
        pod: Arc<str>,
        /// Id given by the runtime.
        container: Arc<str>,
        /// Its cgroup, relative to the root of each hierarchy. The parent directory is the pod's
        /// cgroup.
        path: PathBuf,
    },
    /// A container's cgroup was removed.
    ContainerVanished {
        /// Pod UID or config hash.
        pod: Arc<str>,
        /// Id given by the runtime.
        container: Arc<str>,
    },
    /// The pod's cgroup was removed, or that of its last container.
    PodVanished {
        /// Pod UID or config hash.
        pod: Arc<str>,
    },
}

/// The pods of one node, according to the cgroup tree.
///
/// A pod exists while it has containers. Its directory may remain longer: a kubelet on cgroup v1
/// leaves it in the v2 tree.
#[derive(Debug)]
pub struct Tree {
    hierarchies: Hierarchies,
    kubelet_root: Option<PathBuf>,
    /// Root of the hierarchy in which pods were found.
    root: Option<PathBuf>,
    parents: Vec<ParentDirectory>,
    /// Number of scans until the next search for parent directories.
    parent_search_skips: u8,
    pods: HashMap<Arc<str>, PodDirectory>,
    /// `None` without inotify.
    watcher: Option<Watcher>,
}

/// A directory that contains pods: kubepods, or the directory of a QoS class.
#[derive(Debug)]
struct ParentDirectory {
    path: PathBuf,
    /// Link count at the last scan; see [`link_count`].
    links: u64,
}

#[derive(Debug)]
struct PodDirectory {
    path: PathBuf,
    /// Link count at the last scan; see [`link_count`].
    links: u64,
    /// Ids and directory names.
    containers: Vec<(Arc<str>, String)>,
}

impl Tree {
    /// Creates a tree that has not been scanned. For `kubelet_root` see [`find_kubepods`].
    pub fn new(hierarchies: Hierarchies, kubelet_root: Option<PathBuf>) -> Self {
        let watcher = Watcher::new()
            .inspect_err(|error| tracing::warn!(%error, "inotify is not available, pods are found by periodic scans only"))
            .ok();
        Self {
            hierarchies,
            kubelet_root,
            root: None,
            parents: Vec::new(),
            parent_search_skips: 0,
            pods: HashMap::new(),
            watcher,
        }
    }

    /// Returns the hierarchies of the node.
    pub fn hierarchies(&self) -> &Hierarchies {
        &self.hierarchies
    }

    /// Returns the root of the hierarchy in which pods were found.
    pub fn root(&self) -> Option<&Path> {
        self.root.as_deref()
    }

    /// Returns a descriptor that is readable when a pod or container may have appeared or vanished.
    pub fn as_fd(&self) -> Option<BorrowedFd<'_>> {
        self.watcher.as_ref().map(AsFd::as_fd)
    }

    /// Scans only the directories for which inotify reported a change. Appends what appeared and vanished
    /// to `changes`.
    pub fn scan_changed(&mut self, changes: &mut Vec<Change>) {
        let Some(watcher) = &mut self.watcher else {
            return;
        };
        let dirty = watcher.drain();
        if dirty.everything {
            self.scan_all(&dirty, changes);
            return;
        }
        if dirty.parents {
            self.scan_parents(true, changes);
        }
        for pod in dirty.pods {
            self.scan_pod(&pod, true, changes);
        }
    }

    /// Scans all parent directories and all pods, except those that have certainly not changed. Appends
    /// what appeared and vanished to `changes`.
    pub fn scan(&mut self, changes: &mut Vec<Change>) {
        let dirty = match &mut self.watcher {
            Some(watcher) => watcher.drain(),
            None => Dirty {
                everything: true,
                ..Dirty::default()
            },
        };
        self.scan_all(&dirty, changes);
    }

    /// Scans the directories in `dirty`, and all others whose link count has changed.
    fn scan_all(&mut self, dirty: &Dirty, changes: &mut Vec<Change>) {
        let root = self.root.as_ref().filter(|_| !self.parents.is_empty());
        let parents_exist = root.is_some_and(|root| {
            self.parents
                .iter()
                .all(|parent| root.join(&parent.path).is_dir())
        });
        if parents_exist && self.parent_search_skips > 0 {
            self.parent_search_skips -= 1;
        } else {
            self.parent_search_skips = PARENT_SEARCH_SKIPS;
            self.find_parents();
        }
        // The link count is the same if one directory was removed and another one created. Only inotify
        // reports that.
        self.scan_parents(dirty.everything || dirty.parents, changes);
        let pods: Vec<Arc<str>> = self.pods.keys().cloned().collect();
        for pod in pods {
            let force = dirty.everything || dirty.pods.contains(&pod);
            self.scan_pod(&pod, force, changes);
        }
    }

    /// Finds the directories that contain pods, and watches them.
    fn find_parents(&mut self) {
        let kubelet_root = self.kubelet_root.as_deref();
        let Some((root, found)) = self.hierarchies.discovery_order().find_map(|root| {
            let found = find_kubepods(root, kubelet_root);
            (!found.is_empty()).then(|| (root.to_owned(), found))
        }) else {
            self.parents.clear();
            return;
        };
        if self.root.as_deref() != Some(&root) {
            tracing::info!(root = %root.display(), kubepods = ?found, "found the cgroups of pods");
            self.parents.clear();
            if let Some(watcher) = &mut self.watcher {
                watcher.clear();
            }
            let pods: Vec<_> = self
                .pods
                .iter()
                .map(|(uid, pod)| (uid.clone(), root.join(&pod.path)))
                .collect();
            for (uid, path) in pods {
                self.watch(&path, Watched::Pod(uid));
            }
        }
        let mut parents = Vec::with_capacity(found.len() * 3);
        for (kubepods, _) in found {
            for name in directories(&root.join(&kubepods)) {
                if is_qos_class(&name) {
                    parents.push(kubepods.join(name));
                }
            }
            parents.push(kubepods);
        }
        if !parents
            .iter()
            .eq(self.parents.iter().map(|parent| &parent.path))
        {
            for parent in &parents {
                self.watch(&root.join(parent), Watched::Parent);
            }
            self.parents = parents
                .into_iter()
                .map(|path| ParentDirectory { path, links: 0 })
                .collect();
        }
        self.root = Some(root);
    }

    /// Finds new and removed pods. Without `force`, it lists the parent directories only if the link count
    /// of one has changed.
    fn scan_parents(&mut self, force: bool, changes: &mut Vec<Change>) {
        let Some(root) = self.root.clone() else {
            return;
        };
        let mut has_changed = force;
        for parent in &mut self.parents {
            let links = link_count(&root.join(&parent.path));
            has_changed |= links != parent.links || links < 2;
            parent.links = links;
        }
        if !has_changed {
            return;
        }
        let parents: Vec<PathBuf> = self
            .parents
            .iter()
            .map(|parent| parent.path.clone())
            .collect();
        let mut existing: HashSet<Arc<str>> = HashSet::with_capacity(self.pods.len());
        let mut has_new_parent = false;
        for parent in &parents {
            for name in directories(&root.join(parent)) {
                if let Some(uid) = pod_uid(&name) {
                    let uid: Arc<str> = uid.into();
                    existing.insert(uid.clone());
                    self.add_pod(&root, uid, parent.join(name), changes);
                } else {
                    has_new_parent |= is_qos_class(&name) && !parents.contains(&parent.join(&name));
                }
            }
        }
        self.pods.retain(|uid, pod| {
            let remains = existing.contains(uid);
            if !remains && !pod.containers.is_empty() {
                changes.push(Change::PodVanished { pod: uid.clone() });
            }
            remains
        });
        if has_new_parent {
            let known = self.parents.len();
            self.find_parents();
            if self.parents.len() > known {
                self.scan_parents(true, changes);
            }
        }
    }

    fn add_pod(&mut self, root: &Path, uid: Arc<str>, path: PathBuf, changes: &mut Vec<Change>) {
        if self.pods.get(&uid).is_some_and(|pod| pod.path == path) {
            return;
        }
        // Watches the directory before listing it, so that a container created in between is not
        // missed.
        self.watch(&root.join(&path), Watched::Pod(uid.clone()));
        let former = self.pods.insert(
            uid.clone(),
            PodDirectory {
                path,
                links: 0,
                containers: Vec::new(),
            },
        );
        if former.is_some_and(|former| !former.containers.is_empty()) {
            changes.push(Change::PodVanished { pod: uid.clone() });
        }
        self.scan_pod(&uid, true, changes);
    }

    /// Finds new and removed containers of a pod. Without `force`, it lists the pod's directory only if its
    /// link count has changed.
    fn scan_pod(&mut self, uid: &Arc<str>, force: bool, changes: &mut Vec<Change>) {
        let (Some(root), Some(pod)) = (&self.root, self.pods.get_mut(uid)) else {
            return;
        };
        let directory = root.join(&pod.path);
        let links = link_count(&directory);
        if !force && links > 1 && links == pod.links {
            return;
        }
        pod.links = links;
        let names: Vec<String> = directories(&directory)
            .into_iter()
            .filter(|name| container_id(name).is_some())
            .collect();
        let had_containers = !pod.containers.is_empty();
        let mut vanished = Vec::new();
        pod.containers.retain(|(id, name)| {
            let remains = names.contains(name);
            if !remains {
                vanished.push(id.clone());
            }
            remains
        });
        if had_containers && names.is_empty() {
            changes.push(Change::PodVanished { pod: uid.clone() });
            return;
        }
        changes.extend(
            vanished
                .into_iter()
                .map(|container| Change::ContainerVanished {
                    pod: uid.clone(),
                    container,
                }),
        );
        for name in names {
            if pod.containers.iter().any(|(_, known)| *known == name) {
                continue;
            }
            let Some(id) = container_id(&name) else {
                continue;
            };
            let container: Arc<str> = id.into();
            changes.push(Change::ContainerAppeared {
                pod: uid.clone(),
                container: container.clone(),
                path: pod.path.join(&name),
            });
            pod.containers.push((container, name));
        }
    }

    fn watch(&mut self, path: &Path, watched: Watched) {
        let Some(watcher) = &mut self.watcher else {
            return;
        };
        match watcher.add(path, watched) {
            // The directory was removed in the meantime.
            Ok(()) | Err(rustix::io::Errno::NOENT) => {}
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "cannot watch a cgroup, pods are found by periodic scans only");
                self.watcher = None;
            }
        }
    }
}

/// Returns the link count of a directory: two, plus one for each directory in it. Some file systems
/// do not count links and return less than two.
fn link_count(directory: &Path) -> u64 {
    std::fs::metadata(directory).map_or(0, |metadata| metadata.nlink())
}

#[cfg(test)]
#[path = "tree_test.rs"]
mod tests;
