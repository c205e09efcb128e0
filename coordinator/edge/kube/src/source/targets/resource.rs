//! The state that the watches and the reader of one resource share.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use kube::core::ApiResource;
use neap_cluster::{ScaleResource, TargetId, TargetProblem};
use neap_kube_access::includes_namespace;
use neap_limits::FairQueue;
use neap_units::TargetRef;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Maximum number of concurrent reads per resource. One namespace has at most half of them.
const READ_SLOTS: usize = 16;

/// Namespace and name.
pub(super) type ObjectName = (Arc<str>, Arc<str>);

/// A resource that has targets, such as Deployments.
pub(super) struct TargetResource {
    pub(super) resource: Arc<ScaleResource>,
    /// The targets of this resource. An object has several ids if ScaledObjects spell its kind differently.
    pub(super) targets: Mutex<BTreeMap<ObjectName, Vec<TargetId>>>,
    reads: Mutex<Reads>,
    /// Wakes the reader.
    pub(super) read_requested: Notify,
    /// Namespaces that cannot be watched; `None` means all.
    pub(super) unwatched: Mutex<HashSet<Option<Arc<str>>>>,
    /// The field manager, other than Neap, that last set the replicas of each object. The object itself contains it
    /// only until Neap sets the replicas.
    last_writers: Mutex<HashMap<ObjectName, Arc<str>>>,
}

/// Objects that are read one by one.
struct Reads {
    queued: BTreeSet<ObjectName>,
    /// The queued objects by namespace, except those that are still being read.
    turns: FairQueue<Arc<str>, ObjectName>,
    running: BTreeSet<ObjectName>,
    /// Objects whose last read failed.
    failed: BTreeSet<ObjectName>,
}

impl TargetResource {
    pub(super) fn new(
        resource: Arc<ScaleResource>,
        targets: BTreeMap<ObjectName, Vec<TargetId>>,
    ) -> Self {
        Self {
            resource,
            targets: Mutex::new(targets),
            reads: Mutex::new(Reads {
                queued: BTreeSet::new(),
                turns: FairQueue::new(READ_SLOTS),
                running: BTreeSet::new(),
                failed: BTreeSet::new(),
            }),
            read_requested: Notify::new(),
            unwatched: Mutex::default(),
            last_writers: Mutex::default(),
        }
    }

    /// Replaces the targets, and returns the former ones.
    pub(super) fn replace_targets(
        &self,
        targets: BTreeMap<ObjectName, Vec<TargetId>>,
    ) -> BTreeMap<ObjectName, Vec<TargetId>> {
        // A read that ends after its object was deleted leaves an entry, which no event removes.
        self.last_writers
            .lock()
            .retain(|object, _| targets.contains_key(object));
        std::mem::replace(&mut *self.targets.lock(), targets)
    }

    /// Returns the target ids of an object. They are empty if no ScaledObject refers to it.
    pub(super) fn target_ids(&self, object: &ObjectName) -> Vec<TargetId> {
        self.targets.lock().get(object).cloned().unwrap_or_default()
    }

    /// Returns the reference with which the cache finds the target `id`.
    pub(super) fn target_ref(&self, id: &TargetId) -> TargetRef {
        TargetRef {
            namespace: id.namespace.clone(),
            group: id.group.clone(),
            version: self.resource.version.clone(),
            kind: id.kind.clone(),
            name: id.name.clone(),
        }
    }

    /// Records the last writer that an object names. If it names none, returns the one that is already known.
    pub(super) fn update_last_writer(
        &self,
        object: &ObjectName,
        writer: Option<Arc<str>>,
    ) -> Option<Arc<str>> {
        let mut last_writers = self.last_writers.lock();
        match writer {
            Some(writer) => {
                last_writers.insert(object.clone(), writer.clone());
                Some(writer)
            }
            None => last_writers.get(object).cloned(),
        }
    }

    /// Removes the last writer of a deleted object.
    pub(super) fn remove_last_writer(&self, object: &ObjectName) {
        self.last_writers.lock().remove(object);
    }

    /// Queues objects to be read one by one, and wakes the reader.
    pub(super) fn request_read(&self, objects: impl IntoIterator<Item = ObjectName>) {
        self.queue_reads(objects);
        self.read_requested.notify_one();
    }

    /// Queues objects to be read when the reader wakes next.
    pub(super) fn queue_reads(&self, objects: impl IntoIterator<Item = ObjectName>) {
        let mut reads = self.reads.lock();
        for object in objects {
            if reads.queued.insert(object.clone()) && !reads.running.contains(&object) {
                reads.turns.push(&object.0, object.clone());
            }
        }
    }

    /// Returns the next object to read, if a slot is free for it. The caller reads it, and calls
    /// [`end_read`](Self::end_read).
    pub(super) fn start_read(&self) -> Option<ObjectName> {
        let mut reads = self.reads.lock();
        let (_, object) = reads.turns.take_slot()?;
        reads.queued.remove(&object);
        reads.failed.remove(&object);
        reads.running.insert(object.clone());
        Some(object)
    }

    /// Records that a read has ended and that the cache is updated.
    pub(super) fn end_read(&self, object: &ObjectName) {
        let mut reads = self.reads.lock();
        reads.running.remove(object);
        reads.turns.free_slot(&object.0);
        if reads.queued.contains(object) {
            reads.turns.push(&object.0, object.clone());
        }
    }

    /// Records that an object could not be read.
    pub(super) fn add_failed_read(&self, object: &ObjectName) {
        self.reads.lock().failed.insert(object.clone());
    }

    /// Returns the objects whose last read failed.
    pub(super) fn failed_reads(&self) -> BTreeSet<ObjectName> {
        self.reads.lock().failed.clone()
    }

    /// Returns whether the cached state of an object may be outdated, because a read is queued or running, or has
    /// failed.
    pub(super) fn is_read_pending(&self, object: &ObjectName) -> bool {
        let reads = self.reads.lock();
        let mut pending = [&reads.queued, &reads.running, &reads.failed].into_iter();
        pending.any(|objects| objects.contains(object))
    }

    /// Returns whether the namespace of an object cannot be watched.
    pub(super) fn is_unwatched(&self, (namespace, _): &ObjectName) -> bool {
        let unwatched = self.unwatched.lock();
        unwatched
            .iter()
            .any(|scope| includes_namespace(scope.as_deref(), namespace))
    }

    /// Returns whether objects of this resource contain their scale.
    pub(super) fn is_workload(&self) -> bool {
        self.resource.group.as_ref() == "apps"
            && matches!(
                self.resource.kind.as_ref(),
                "Deployment" | "StatefulSet" | "ReplicaSet"
            )
    }

    pub(super) fn api_resource(&self) -> ApiResource {
        ApiResource {
            group: self.resource.group.to_string(),
            version: self.resource.version.to_string(),
            api_version: self.resource.api_version(),
            kind: self.resource.kind.to_string(),
            plural: self.resource.plural.to_string(),
        }
    }

    pub(super) fn not_found(&self, (namespace, name): &ObjectName) -> TargetProblem {
        TargetProblem::NotFound {
            kind: self.resource.kind.to_string(),
            namespace: namespace.to_string(),
            name: name.to_string(),
        }
    }
}
