//! Removes KEDA's finalizer from deleted authentications, ScaledJobs and CloudEventSources.
//!
//! KEDA sets the finalizer on all of its objects. Without KEDA, they and their namespaces would stay in `Terminating`. The
//! decider does the same for ScaledObjects, whose replicas may have to be restored first.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use kube::api::{ApiResource, DynamicObject, PartialObjectMeta};
use kube::{Resource, ResourceExt};
use neap_api::cloud_event_source::{CloudEventSource, ClusterCloudEventSource};
use neap_api::keys::FINALIZER;
use neap_api::{ClusterTriggerAuthentication, ScaledJob, TriggerAuthentication};
use neap_cluster::ApiError;
use neap_control::{ApiClient, Control, Controller, Key, Next, Queue};
use neap_kube_access::{ObjectWatcher, WatchHandler, dynamic_api, includes_namespace};
use neap_limits::Backoff;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Time between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the kinds, and whether each is namespaced.
fn kinds() -> [(ApiResource, bool); 5] {
    [
        (ApiResource::erase::<TriggerAuthentication>(&()), true),
        (ApiResource::erase::<ScaledJob>(&()), true),
        (
            ApiResource::erase::<ClusterTriggerAuthentication>(&()),
            false,
        ),
        (ApiResource::erase::<CloudEventSource>(&()), true),
        (ApiResource::erase::<ClusterCloudEventSource>(&()), false),
    ]
}

/// Returns the name of a kind's CustomResourceDefinition.
fn definition_of(kind: &ApiResource) -> String {
    format!("{}.{}", kind.plural, kind.group)
}

type Metadata = PartialObjectMeta<DynamicObject>;

/// Removes the finalizers while KEDA is not running.
pub struct FinalizerRemover {
    watcher: ObjectWatcher,
    api: ApiClient,
    deleted: Arc<DeletedObjects>,
    /// The definitions whose check has failed in this pass. That may last for days, and holds for all namespaces.
    failed_checks: Mutex<HashMap<String, ApiError>>,
}

/// The deleted objects that have the finalizer.
#[derive(Default)]
struct DeletedObjects {
    /// Their paths. Each stays here until its watch shows the result of the write.
    paths: Mutex<BTreeMap<Collection, BTreeSet<String>>>,
    /// Notified after an object was added.
    added: Notify,
}

/// The objects of one kind in one namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Collection {
    definition: String,
    /// Empty if the kind is cluster-scoped.
    namespace: Arc<str>,
}

impl fmt::Display for Collection {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.namespace, self.definition)
    }
}

impl Key for Collection {
    fn namespace(&self) -> &Arc<str> {
        &self.namespace
    }
}

impl Controller for FinalizerRemover {
    const NAME: &'static str = "finalizers";
    const FAILURE: &'static str = "cannot remove the finalizer of KEDA; retrying";
    const BACKOFF: Backoff = Backoff::new(RETRY_INTERVAL, RETRY_INTERVAL);

    type Key = Collection;
    type Memory = ();

    async fn watch(&self, queue: &Queue<Collection>) {
        loop {
            while self.deleted.paths.lock().is_empty() {
                self.deleted.added.notified().await;
            }
            self.failed_checks.lock().clear();
            queue.wake_all(self.deleted.paths.lock().keys().cloned());
            queue.sleep(RETRY_INTERVAL).await;
        }
    }

    async fn reconcile(&self, key: &Collection, (): &mut ()) -> Result<Next, ApiError> {
        // A KEDA that serves only some namespaces owns no cluster-scoped object here: everybody who may edit a namespace
        // can create its Lease.
        let keda = match &*key.namespace {
            "" => self.watcher.cache.keda_presence(),
            namespace => self.watcher.cache.keda_presence_in(namespace),
        };
        let paths = self.deleted.paths.lock().get(key).cloned();
        let Some(paths) = paths.filter(|_| keda.is_gone()) else {
            return Ok(Next::Done);
        };
        if let Some(error) = self.failed_checks.lock().get(&key.definition) {
            return Err(error.clone());
        }
        if let Err(error) = self.api.check_definition(&key.definition).await {
            self.failed_checks
                .lock()
                .insert(key.definition.clone(), error.clone());
            return Err(error);
        }
        // One object that cannot be changed must not keep the others.
        let mut result = Ok(());
        for path in paths {
            result = result.and(self.api.remove_keda_finalizer(&path).await);
        }
        result.map(|()| Next::Done)
    }
}

impl FinalizerRemover {
    /// Creates a remover for the objects that `watcher` sees. Its cache shows whether KEDA is running.
    pub fn new(watcher: ObjectWatcher, api: ApiClient) -> Self {
        Self {
            watcher,
            api,
            deleted: Arc::default(),
            failed_checks: Mutex::default(),
        }
    }

    /// Runs until it is dropped. Every replica watches.
    pub async fn run(self, control: Control) {
        tokio::join!(self.watch_kinds(), control.run(&self));
    }

    /// Watches all kinds.
    async fn watch_kinds(&self) {
        let mut watches = Vec::new();
        for (kind, is_namespaced) in kinds() {
            let namespaces = if is_namespaced {
                self.watcher.scope.namespaces()
            } else {
                vec![None]
            };
            for namespace in namespaces {
                watches.push(self.watch_kind(kind.clone(), namespace));
            }
        }
        join_all(watches).await;
    }

    async fn watch_kind(&self, kind: ApiResource, namespace: Option<Arc<str>>) {
        let api = dynamic_api(&self.watcher.client, namespace.as_deref(), &kind);
        // The cache has a watch of its own for some of these kinds. The name of that one lacks the group.
        let name = definition_of(&kind);
        let watch = self.watcher.watch_of(api, &name, namespace.clone());
        let handler = DeletionHandler {
            kind,
            namespace,
            deleted: self.deleted.clone(),
        };
        self.watcher.run(watch, handler).await;
    }
}

/// Handles the watch of one kind.
struct DeletionHandler {
    kind: ApiResource,
    /// The watched namespace; `None` means all.
    namespace: Option<Arc<str>>,
    deleted: Arc<DeletedObjects>,
}

impl DeletionHandler {
    /// Records whether an object has to be released. Returns its path if so.
    fn update(&self, object: &Metadata, has_to_be_released: bool) -> Option<String> {
        let namespace = object.namespace();
        let objects = Metadata::url_path(&self.kind, namespace.as_deref());
        let path = format!("{objects}/{}", object.name_any());
        let collection = Collection {
            definition: definition_of(&self.kind),
            namespace: namespace.unwrap_or_default().into(),
        };
        let mut deleted = self.deleted.paths.lock();
        if has_to_be_released {
            deleted.entry(collection).or_default().insert(path.clone());
            self.deleted.added.notify_one();
            return Some(path);
        }
        let paths = deleted.get_mut(&collection)?;
        if paths.remove(&path) && paths.is_empty() {
            deleted.remove(&collection);
        }
        None
    }
}

impl WatchHandler for DeletionHandler {
    type Object = Metadata;
    type Key = String;

    fn apply(&mut self, object: Metadata) -> Option<String> {
        self.update(&object, has_to_be_released(&object))
    }

    fn remove(&mut self, object: Metadata) {
        self.update(&object, false);
    }

    fn list_completed(&mut self, listed: &HashSet<String>) {
        let (definition, watched) = (definition_of(&self.kind), self.namespace.as_deref());
        self.deleted.paths.lock().retain(|collection, paths| {
            if collection.definition == definition
                && includes_namespace(watched, &collection.namespace)
            {
                paths.retain(|path| listed.contains(path));
            }
            !paths.is_empty()
        });
    }
}

fn has_to_be_released(object: &Metadata) -> bool {
    object.metadata.deletion_timestamp.is_some()
        && object.finalizers().iter().any(|name| name == FINALIZER)
}

#[cfg(test)]
#[path = "finalizer_remover_test.rs"]
mod tests;
