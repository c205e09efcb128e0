//! Fills a cache from an API server.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{Api, PartialObjectMeta};
use kube::{Client, Resource};
use neap_cluster::shared_hosts::HostRecord;
use neap_cluster::{
    ClusterCache, ConfigKind, Heartbeat, ObjectKind, ObjectSource, ScalingPauses, SourceError,
};
use neap_kube_access::{Discovery, NamespacedApis, ObjectWatcher, Scope, Watch, WatchHandler};
use neap_tasks::Tasks;
use neap_units::clock::Clock;
use serde::de::DeserializeOwned;
use tokio_util::sync::CancellationToken;

use super::cached_kinds::{
    CacheWriter, CachedKind, ClusterTriggerAuthentications, Hpas, Pods, ScaledObjects,
    TriggerAuthentications,
};
use super::config_changes::ConfigHandler;
use super::host_record::HostRecordHandler;
use super::keda_lease::{KEDA_LEASE, KedaLeases, LeaseHandler, LeaseScope};
use super::keda_operator::{
    ApiServiceHandler, EXTERNAL_METRICS, KedaInstallation, KedaOperator, watch_operator_leases,
};
use super::members::{Deployments, Jobs, StatefulSets};
use super::pauses::PausesHandler;
use super::routes::{HttpScaledObjects, InterceptorRoutes, Services};
use super::sync_progress::SyncProgress;
use super::targets::TargetWatches;

/// Time for the watches to end after a shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// Time until a Service leads to a pod that has become ready. By default, kube-proxy writes its rules at most once a second. A
/// change that just misses one write waits for that and the next, and each takes up to a second on a busy node.
const SERVICE_DELAY: Duration = Duration::from_secs(3);

/// Watches all objects that scaling decisions need.
pub struct KubeSource {
    /// The API server.
    pub client: Client,
    /// The watched namespaces.
    pub scope: Scope,
    /// The namespace of KEDA's operator, which may be outside `scope`. If it is `None`, the source finds it.
    pub keda_namespace: Option<Arc<str>>,
    /// Whether to find the namespaces that a running KEDA does not watch, so that Neap scales them.
    pub takes_over_unwatched: bool,
    /// The namespace of the interceptors, and of Neap's own ConfigMaps.
    pub own_namespace: String,
    /// Whether to watch HTTPScaledObjects, InterceptorRoutes and Services, which interceptors need, and the interceptors' pods.
    pub has_routes: bool,
    /// Whether to report changes of Secrets and ConfigMaps.
    pub watches_secrets: bool,
    /// Whether to decode the fields of pods that only resizing needs.
    pub resizes: bool,
    /// Finds the resources of targets.
    pub discovery: Arc<Discovery>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

impl KubeSource {
    fn watch_pods<const HEAP: bool>(&self, watches: &mut Watches) {
        // Pods alone cause nothing to be scaled: the other kinds keep to the scope.
        if self.has_routes {
            let pods = self.scope.with(&self.own_namespace).apis(&self.client);
            // Interceptors dial these addresses, and that of a pod that has ended may soon be another's.
            let heartbeat = Heartbeat::of_watches(pods.len());
            watches.start_kind_with::<Pods<HEAP>>(pods, Some(heartbeat));
        } else {
            watches.start_kind::<Pods<HEAP>>(self.scope.apis(&self.client));
        }
    }
}

impl ObjectSource for KubeSource {
    fn run(
        self: Arc<Self>,
        cache: Arc<ClusterCache>,
        shutdown: CancellationToken,
    ) -> BoxFuture<'static, Result<(), SourceError>> {
        Box::pin(async move {
            let (client, scope) = (&self.client, &self.scope);
            let mut watches = Watches {
                watcher: ObjectWatcher {
                    client: client.clone(),
                    scope: scope.clone(),
                    cache: cache.clone(),
                    clock: self.clock.clone(),
                    stop: shutdown.clone(),
                },
                tasks: Tasks::default(),
            };
            watches.start_host_record(Api::namespaced(client.clone(), &self.own_namespace));
            watches.start_kind::<ScaledObjects>(scope.apis(client));
            if self.resizes {
                self.watch_pods::<true>(&mut watches);
            } else {
                self.watch_pods::<false>(&mut watches);
            }
            watches.start_kind::<Hpas>(scope.apis(client));
            watches.start_kind::<TriggerAuthentications>(scope.apis(client));
            watches.start_kind::<ClusterTriggerAuthentications>(vec![(
                None,
                Api::all(client.clone()),
            )]);
            if self.has_routes {
                watches.start_kind::<HttpScaledObjects>(scope.apis(client));
                watches.start_kind::<InterceptorRoutes>(scope.apis(client));
                watches.start_kind::<Services>(scope.apis(client));
                watches.start_kind::<Deployments>(scope.apis(client));
                watches.start_kind::<StatefulSets>(scope.apis(client));
                watches.start_kind::<Jobs>(scope.apis(client));
                cache.set_service_delay(SERVICE_DELAY);
            }
            if self.watches_secrets {
                watches.start_config::<Secret>(ConfigKind::Secret, scope.apis(client));
                watches.start_config::<ConfigMap>(ConfigKind::ConfigMap, scope.apis(client));
            }
            watches.start_keda_leases(
                client,
                self.keda_namespace.clone(),
                self.takes_over_unwatched,
            );
            watches.start_pauses(Api::namespaced(client.clone(), &self.own_namespace));
            let targets = TargetWatches {
                client: client.clone(),
                cache,
                discovery: self.discovery.clone(),
                scope: scope.clone(),
                clock: self.clock.clone(),
            };
            let targets = targets.run(shutdown.clone());
            watches.tasks.spawn("watch of targets", targets);

            let ended = watches.tasks.ended().await;
            if !shutdown.is_cancelled() {
                return Err(SourceError::Unusable(ended.to_string()));
            }
            watches.tasks.join(STOP_TIMEOUT).await;
            Ok(())
        })
    }
}

/// The running watches. Dropping this aborts them.
struct Watches {
    watcher: ObjectWatcher,
    tasks: Tasks,
}

impl Watches {
    /// Starts the watches of a kind that is cached completely, one for each API.
    fn start_kind<K: CachedKind>(&mut self, apis: NamespacedApis<K::Object>)
    where
        K::Object: Resource + Clone + DeserializeOwned + Debug + Send,
    {
        self.start_kind_with::<K>(apis, None);
    }

    fn start_kind_with<K: CachedKind>(
        &mut self,
        apis: NamespacedApis<K::Object>,
        heartbeat: Option<Heartbeat>,
    ) where
        K::Object: Resource + Clone + DeserializeOwned + Debug + Send,
    {
        let cache = self.watcher.cache.clone();
        cache.add_kind(K::KIND);
        let namespaces = apis.iter().map(|(namespace, _)| namespace.clone());
        let progress =
            SyncProgress::for_watches(&cache, K::KIND, namespaces.collect(), K::IS_OPTIONAL);
        for ((namespace, api), progress) in apis.into_iter().zip(progress) {
            let mut watch = self
                .watcher
                .watch_of(api, K::KIND.name(), namespace.clone());
            let now = self.watcher.clock.boottime();
            watch.age = watch.age.with_heartbeat(heartbeat, now);
            watch.is_optional = K::IS_OPTIONAL;
            let writer = CacheWriter::<K>::new(cache.clone(), namespace, progress);
            self.start(watch, writer);
        }
    }

    /// Starts the watches that report changes of Secrets or ConfigMaps.
    fn start_config<K>(&mut self, kind: ConfigKind, apis: NamespacedApis<PartialObjectMeta<K>>)
    where
        K: Resource<DynamicType = ()> + Clone + Debug + Send + 'static,
    {
        for (namespace, api) in apis {
            let name = format!("{} (metadata)", K::plural(&()));
            let watch = self.watcher.watch_of(api, &name, namespace);
            self.start(watch, ConfigHandler::new(self.watcher.cache.clone(), kind));
        }
    }

    /// Starts the watches that determine whether a KEDA operator is running. `namespace` is KEDA's, if it is configured.
    fn start_keda_leases(
        &mut self,
        client: &Client,
        namespace: Option<Arc<str>>,
        watches_pods: bool,
    ) {
        let kind = ObjectKind::KedaLease;
        let watcher = self.watcher.clone();
        let leases = Arc::new(KedaLeases::new(
            watcher.cache.clone(),
            watcher.clock.clone(),
        ));
        let watches = if namespace.is_some() { 1 } else { 2 };
        let mut progress =
            SyncProgress::for_watches(&watcher.cache, kind, vec![None; watches], true);
        let operator_progress = match namespace {
            Some(namespace) => {
                let operator = KedaOperator::in_namespace(namespace);
                leases.set_installation(KedaInstallation::Found(operator));
                progress.next()
            }
            None => {
                let mut api_service =
                    watcher.watch_of(Api::all(client.clone()), "apiservices", None);
                api_service.object_name = Some(EXTERNAL_METRICS);
                let mut named_leases =
                    watcher.watch_of(Api::all(client.clone()), kind.name(), None);
                named_leases.object_name = Some(KEDA_LEASE);
                if let Some(progress) = progress.next() {
                    let leases = leases.clone();
                    self.start(api_service, ApiServiceHandler { leases, progress });
                }
                let scope = LeaseScope::DefaultName;
                let handler = LeaseHandler::new(leases.clone(), scope, progress.next());
                self.start(named_leases, handler);
                None
            }
        };
        let watching =
            watch_operator_leases(watcher, leases.clone(), operator_progress, watches_pods);
        self.tasks.spawn("watch of KEDA's Leases", watching);
        let shutdown = self.watcher.stop.clone();
        self.tasks.spawn("detection of KEDA", async move {
            leases.publish_changes(shutdown).await
        });
    }

    /// Starts the watch of the ConfigMap that pauses scaling. Nothing is scaled before it has been read.
    fn start_pauses(&mut self, api: Api<ConfigMap>) {
        let kind = ObjectKind::Pauses;
        for progress in SyncProgress::for_watches(&self.watcher.cache, kind, vec![None], false) {
            let mut watch = self.watcher.watch_of(api.clone(), kind.name(), None);
            watch.object_name = Some(ScalingPauses::CONFIG_MAP);
            watch.is_optional = false;
            let cache = self.watcher.cache.clone();
            self.start(watch, PausesHandler { cache, progress });
        }
    }

    /// Starts the watch of the recorded hosts. Nothing is scaled before they have been read, unless that is forbidden.
    fn start_host_record(&mut self, api: Api<ConfigMap>) {
        let (kind, cache) = (ObjectKind::HostRecord, self.watcher.cache.clone());
        cache.add_kind(kind);
        for progress in SyncProgress::for_watches(&cache, kind, vec![None], false) {
            let mut watch = self.watcher.watch_of(api.clone(), kind.name(), None);
            watch.object_name = Some(HostRecord::CONFIG_MAP);
            let cache = cache.clone();
            self.start(watch, HostRecordHandler { cache, progress });
        }
    }

    fn start<K, H>(&mut self, watch: Watch<K>, handler: H)
    where
        K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
        H: WatchHandler<Object = K> + Send + 'static,
        H::Key: Send,
    {
        let watcher = self.watcher.clone();
        let watching = async move { watcher.run(watch, handler).await };
        self.tasks.spawn("watch", watching);
    }
}

#[cfg(test)]
#[path = "kube_source_test.rs"]
mod tests;
