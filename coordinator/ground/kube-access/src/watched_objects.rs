//! Watches the kinds that have controllers of their own, and are not in the cache.

use std::collections::{BTreeMap, HashSet};
use std::fmt::Debug;
use std::sync::Arc;

use futures::future::join_all;
use kube::core::{DeserializeGuard, NamespaceResourceScope};
use kube::{Api, Client, Resource, ResourceExt};
use neap_api::cloud_event_source::{CloudEventSource, ClusterCloudEventSource};
use neap_api::{ScaledJob, validate};
use neap_cluster::ClusterCache;
use neap_tasks::isolate;
use neap_units::ObjectKey;
use neap_units::clock::Clock;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{NamespacedApis, Scope, Watch, WatchHandler, includes_namespace, run_watch};

/// All objects of a kind. The keys of cluster-scoped ones have an empty namespace.
pub type WatchedObjects<K> = BTreeMap<ObjectKey, Arc<Watched<K>>>;

/// All ScaledJobs.
pub type ScaledJobs = WatchedObjects<ScaledJob>;

/// One ScaledJob.
pub type WatchedScaledJob = Watched<ScaledJob>;

/// An object without its managed fields.
#[derive(Debug)]
pub struct Watched<K> {
    /// The object.
    pub object: K,
    /// Why it cannot be decoded or kept. `object` then only identifies it.
    pub error: Option<String>,
}

/// A custom resource that [`ObjectWatcher`] can watch.
pub trait WatchedKind:
    Resource<DynamicType = ()>
    + Clone
    + Debug
    + Default
    + Serialize
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
}

impl WatchedKind for ScaledJob {}
impl WatchedKind for CloudEventSource {}
impl WatchedKind for ClusterCloudEventSource {}

/// Runs watches until `stop` is cancelled.
#[derive(Clone)]
pub struct ObjectWatcher {
    /// The API server.
    pub client: Client,
    /// The watched namespaces.
    pub scope: Scope,
    /// Records the age of the watches.
    pub cache: Arc<ClusterCache>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Ends the watches.
    pub stop: CancellationToken,
}

impl ObjectWatcher {
    /// Watches a kind whose objects have a namespace.
    pub async fn watch_namespaced<K: WatchedKind<Scope = NamespaceResourceScope>>(
        self,
        objects: watch::Sender<WatchedObjects<K>>,
    ) {
        self.watch(self.scope.apis(&self.client), objects).await;
    }

    /// Watches a kind whose objects have none.
    pub async fn watch_cluster_scoped<K: WatchedKind>(
        self,
        objects: watch::Sender<WatchedObjects<K>>,
    ) {
        self.watch(vec![(None, Api::all(self.client.clone()))], objects)
            .await;
    }

    async fn watch<K: WatchedKind>(
        &self,
        apis: NamespacedApis<DeserializeGuard<K>>,
        objects: watch::Sender<WatchedObjects<K>>,
    ) {
        let watches = apis.into_iter().map(|(namespace, api)| {
            let watch = self.watch_of(api, &K::plural(&()), namespace.clone());
            let objects = objects.clone();
            self.run(watch, Handler { namespace, objects })
        });
        join_all(watches).await;
    }

    /// Describes a watch, whose age the cache records under `name`.
    pub fn watch_of<K>(&self, api: Api<K>, name: &str, namespace: Option<Arc<str>>) -> Watch<K> {
        let now = self.clock.boottime();
        Watch::new(api, self.cache.add_watch(name.into(), namespace, now))
    }

    /// Runs one watch until `stop` is cancelled.
    pub async fn run<K, H>(&self, watch: Watch<K>, mut handler: H)
    where
        K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
        H: WatchHandler<Object = K, Key: Send> + Send,
    {
        run_watch(watch, &mut handler, self.clock.as_ref(), &self.stop).await;
    }
}

/// Handles the watch of one namespace, or of all.
struct Handler<K> {
    namespace: Option<Arc<str>>,
    objects: watch::Sender<WatchedObjects<K>>,
}

impl<K: WatchedKind> WatchHandler for Handler<K> {
    type Object = DeserializeGuard<K>;
    type Key = ObjectKey;

    fn apply(&mut self, mut object: Self::Object) -> Option<ObjectKey> {
        let key = ObjectKey::new(object.namespace().unwrap_or_default(), object.name_any());
        object.meta_mut().managed_fields = None;
        let mut identity = K::default();
        identity.meta_mut().uid = object.uid();
        let refuse = |error| Watched {
            object: identity,
            error: Some(error),
        };
        let watched = match object.0 {
            Err(invalid) => refuse(invalid.error),
            Ok(object) => match isolate("cache", || validate::size(&object)) {
                Ok(Some(refusal)) => refuse(refusal.to_string()),
                Ok(None) => Watched {
                    object,
                    error: None,
                },
                Err(panic) => {
                    tracing::error!(kind = %K::kind(&()), object = %key, %panic, "the object is invalid");
                    refuse(panic.to_string())
                }
            },
        };
        self.objects
            .send_modify(|all| drop(all.insert(key.clone(), Arc::new(watched))));
        Some(key)
    }

    fn remove(&mut self, object: Self::Object) {
        let key = ObjectKey::new(object.namespace().unwrap_or_default(), object.name_any());
        self.objects.send_modify(|all| drop(all.remove(&key)));
    }

    fn list_completed(&mut self, listed: &HashSet<ObjectKey>) {
        let is_kept = |key: &ObjectKey| {
            listed.contains(key) || !includes_namespace(self.namespace.as_deref(), &key.namespace)
        };
        self.objects
            .send_modify(|all| all.retain(|key, _| is_kept(key)));
    }
}
