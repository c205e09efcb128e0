//! Starts the parts that exist only in a cluster: ScaledJobs, CloudEvents, the bypass of interceptors, the admission webhook,
//! drains, VerticalPodAutoscalers and the metrics APIs.

use std::sync::Arc;
use std::time::Duration;

use neap_admission::{AdmissionMetrics, Reviewer, count_object_memory, publish_ca_bundle};
use neap_api::cloud_event_source::{CloudEventSource, ClusterCloudEventSource};
use neap_bypass::BypassController;
use neap_cloudevents::{DeliveryContext, Subscribers};
use neap_cluster::CapacityObjects;
use neap_control::{ApiClient, LeaderLease};
use neap_drains::{CrowdingCheck, DrainMetrics, HoldController, Holder};
use neap_identity::Identity;
use neap_jobs::{JobContext, JobRows};
use neap_kube::{AuthenticationController, HostRecorder, LifecycleEvents};
use neap_kube_access::{
    Client, Discovery, KubeReader, ObjectWatcher, ScaledJobs, Scope, WatchedKind, WatchedObjects,
};
use neap_poller::TriggerHosts;
use neap_resizer::ResizerContext;
use neap_resource_metrics::{MetricsApi, MetricsApiServer, Usage};
use neap_service::{INTERCEPTORS, Service, SizeSettings};
use neap_units::clock::Clock;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::config::Config;

/// How long a coordinator that stops still answers evictions. A call that fails lets the pod be evicted, and the API server's
/// route to a Service follows a deletion only after a moment.
const SERVICE_REMOVAL_TIME: Duration = Duration::from_secs(5);

pub(crate) struct Controllers<'a> {
    pub(crate) config: &'a Config,
    pub(crate) client: &'a Client,
    pub(crate) clock: &'a Arc<dyn Clock>,
    pub(crate) lease: LeaderLease,
}

impl Controllers<'_> {
    /// Returns a client that writes only with the lease.
    pub(crate) fn api(&self) -> ApiClient {
        let (client, clock) = (self.client.clone(), self.clock.clone());
        ApiClient::new(client, clock, &self.config.pod_name, self.lease.clone())
    }

    pub(crate) fn watcher(&self, service: &Service) -> ObjectWatcher {
        ObjectWatcher {
            client: self.client.clone(),
            scope: Scope::new(&self.config.watched_namespaces()),
            cache: service.cache.clone(),
            clock: self.clock.clone(),
            stop: service.stop.clone(),
        }
    }

    /// Starts to run ScaledJobs, if that is enabled. Returns them.
    pub(crate) fn start_scaled_jobs(
        &self,
        service: &mut Service,
        capacity: Arc<CapacityObjects>,
    ) -> watch::Receiver<ScaledJobs> {
        let (sender, objects) = watch::channel(ScaledJobs::new());
        if !self.config.scaled_jobs {
            return objects;
        }
        service.spawn(
            "ScaledJob watches",
            self.watcher(service).watch_namespaced(sender),
        );
        count_watched(service, "scaled_job", objects.clone());
        let context = JobContext {
            api: self.api(),
            control: service.control.clone(),
            auth: service.auth.clone(),
            triggers: service.triggers.clone(),
            poller: service.poller.clone(),
            signals: service.store.clone(),
            capacity,
            polling: self.config.polling(),
            rows: JobRows::new(service.http.catalog.clone()),
            metrics: service.metrics.clone(),
            clock: self.clock.clone(),
        };
        let running = neap_jobs::run(context, objects.clone());
        service.spawn_until_stopped("ScaledJobs", running);
        objects
    }

    /// Starts to recommend sizes, and to serve VerticalPodAutoscalers if that is enabled.
    pub(crate) fn start_sizes(&self, service: &mut Service, settings: SizeSettings) {
        let recommender = service.recommend(settings);
        if !recommender.settings().serves_vpas {
            return;
        }
        let context = ResizerContext {
            api: self.api(),
            discovery: Discovery::new(self.client.clone(), self.clock.clone()),
            cache: service.cache.clone(),
            watches: Arc::default(),
            recommender,
            settle: self.config.sizes.settle(),
            tolerance: self.config.tolerance,
            control: service.control.clone(),
            metrics: Arc::default(),
            clock: self.clock.clone(),
        };
        let (watches, metrics) = (context.watches.clone(), context.metrics.clone());
        service.metrics.add_collector(Box::new(metrics.clone()));
        let watcher = self.watcher(service);
        service.spawn("VerticalPodAutoscaler watches", async move {
            watches.run(&watcher, &metrics).await
        });
        service.spawn_until_stopped("resizer", neap_resizer::run(context));
    }

    pub(crate) fn start_authentications(
        &self,
        service: &mut Service,
        scaled_jobs: watch::Receiver<ScaledJobs>,
    ) {
        let cache = service.cache.clone();
        count_resource(service, "trigger_authentication", move || {
            cache
                .trigger_authentications()
                .iter()
                .filter_map(|object| object.metadata.namespace.as_deref().map(Arc::from))
                .collect()
        });
        let cache = service.cache.clone();
        count_resource(service, "cluster_trigger_authentication", move || {
            vec!["".into(); cache.cluster_trigger_authentications().len()]
        });
        service.spawn_controller(HostRecorder {
            api: self.api(),
            control: service.control.clone(),
            cache: service.cache.clone(),
            finder: Arc::new(TriggerHosts {
                auth: service.auth.clone(),
                triggers: service.triggers.clone(),
            }),
            scope: Scope::new(&self.config.watched_namespaces()),
            own_namespace: self.config.namespace.clone(),
        });
        let (control, cache) = (service.control.clone(), service.cache.clone());
        service.spawn_controller(AuthenticationController::new(
            self.api(),
            control,
            cache,
            scaled_jobs,
        ));
    }

    pub(crate) fn start_lifecycle_events(
        &self,
        service: &mut Service,
        scaled_jobs: watch::Receiver<ScaledJobs>,
    ) {
        let events = LifecycleEvents {
            control: service.control.clone(),
            cache: service.cache.clone(),
            scaled_jobs,
            clock: self.clock.clone(),
        };
        service.spawn_until_stopped("lifecycle events", events.run());
    }

    pub(crate) fn start_cloud_events(&self, service: &mut Service) {
        let subscribers = Arc::<Subscribers>::default();
        service.control.set_observer(subscribers.clone());
        service
            .metrics
            .add_workload_collector(Box::new(subscribers.clone()));
        let context = Arc::new(DeliveryContext {
            subscribers,
            api: self.api(),
            auth: service.auth.clone(),
            triggers: service.triggers.clone(),
            cluster_name: self.config.cluster_name.clone(),
            own_namespace: self.config.namespace.clone(),
            control: service.control.clone(),
            clock: self.clock.clone(),
        });
        let sources = watch::Sender::default();
        count_watched(service, "cloudevent_source", sources.subscribe());
        let serving =
            neap_cloudevents::run::<CloudEventSource>(context.clone(), sources.subscribe());
        service.spawn_until_stopped("CloudEventSources", serving);
        service.spawn(
            "CloudEventSource watches",
            self.watcher(service).watch_namespaced(sources),
        );

        let sources = watch::Sender::default();
        count_watched(service, "cloudevent_source", sources.subscribe());
        let serving =
            neap_cloudevents::run::<ClusterCloudEventSource>(context, sources.subscribe());
        service.spawn_until_stopped("ClusterCloudEventSources", serving);
        service.spawn(
            "ClusterCloudEventSource watch",
            self.watcher(service).watch_cluster_scoped(sources),
        );
    }

    /// Also runs while the bypass is turned off, for its remaining EndpointSlices and the Services `ROUTE-neap`.
    /// Returns what to do before a stop.
    pub(crate) fn start_bypass(&self, service: &mut Service) -> impl Future<Output = ()> + use<> {
        let (sender, slices) = watch::channel(Default::default());
        service.spawn(
            "EndpointSlice watches",
            self.watcher(service).watch_bypass_slices(sender),
        );
        let namespace = self.config.namespace.clone();
        service.spawn(
            "watch of the ports of namespaces",
            self.watcher(service).watch_namespace_ports(namespace),
        );
        let controller = BypassController {
            api: self.api(),
            route_slice_api: self.api(),
            route_service_api: self.api(),
            control: service.control.clone(),
            cache: service.cache.clone(),
            slices,
            store: service.store.clone(),
            sampling_plan: service.wanted.clone(),
            interceptors: (
                self.config.namespace.clone(),
                INTERCEPTORS.parse().unwrap_or_default(),
            ),
            namespace_ports: self.config.namespace_ports,
            is_enabled: self.config.http_bypass,
            bypass_target_ref: self.config.bypass_target_ref,
            route_service_target_ref: self.config.route_service_target_ref,
            clock: self.clock.clone(),
        };
        let (running, leaving) =
            controller.start(service.consensus.clone(), service.leader_view.clone());
        service.spawn_until_stopped("bypass controller", running);
        leaving
    }

    pub(crate) fn start_metrics_apis(
        &self,
        service: &mut Service,
        listener: TcpListener,
        port: u16,
        identity: Arc<Identity>,
    ) {
        let nodes = watch::Sender::default();
        let server = MetricsApiServer {
            apis: self.config.metrics_apis.clone(),
            demands: Arc::default(),
            usage: Usage {
                cache: service.cache.clone(),
                nodes: nodes.subscribe(),
                store: service.store.clone(),
                clock: self.clock.clone(),
            },
            leader_view: service.leader_view.clone(),
            api: self.api().for_any_replica(),
            lookup_api: self.api().for_any_replica(),
            identity,
            service: (self.config.namespace.clone(), self.config.service.clone()),
            port,
        };
        if self.config.serves(MetricsApi::Resource) {
            service.spawn(
                "node label watch",
                self.watcher(service).watch_node_labels(nodes),
            );
        }
        if self.config.serves(MetricsApi::Custom) {
            service
                .metrics
                .add_collector(Box::new(server.demands.clone()));
        }
        let serving = service
            .stop
            .clone()
            .run_until_cancelled_owned(Box::pin(server.serve(listener)));
        service.try_spawn("metrics APIs", async { serving.await.unwrap_or(Ok(())) });
    }

    pub(crate) fn start_webhook(
        &self,
        service: &mut Service,
        listener: TcpListener,
        identity: Arc<Identity>,
        scaled_jobs: watch::Receiver<ScaledJobs>,
        holder: Option<Arc<Holder>>,
    ) {
        let metrics = Arc::<AdmissionMetrics>::default();
        service
            .metrics
            .add_workload_collector(Box::new(metrics.clone()));
        let counting = count_object_memory(
            service.cache.clone(),
            scaled_jobs.clone(),
            self.clock.clone(),
        );
        service.spawn_until_stopped("memory of objects", counting);
        let reviewer = Reviewer {
            api: self.api().for_any_replica(),
            discovery: Discovery::new(self.client.clone(), self.clock.clone()),
            cache: service.cache.clone(),
            scaled_jobs,
            budget: self.config.object_budget(),
            has_interceptors: self.config.has_interceptors(),
            cluster_object_namespace: self.config.cluster_object_namespace(),
            // A review can neither wait for the budget of a namespace nor use an earlier answer.
            config: Arc::new(KubeReader::new(self.client.clone())),
            metrics,
        };
        let (api, stop) = (self.api().for_any_replica(), service.stop.clone());
        service.try_spawn("admission webhook", async move {
            tokio::select! {
                result = neap_admission::serve(listener, &identity, reviewer, holder) => result,
                _ = stop.run_until_cancelled(publish_ca_bundle(api, "neap-admission", &identity)) => Ok(()),
            }
        });
    }

    /// Returns what answers evictions, if that is enabled. The controller runs in any case, for holds that are left.
    pub(crate) fn start_drains(
        &self,
        service: &mut Service,
        identity: &Arc<Identity>,
    ) -> Option<Arc<Holder>> {
        let (metrics, max_hold) = (Arc::<DrainMetrics>::default(), self.config.drains_max_hold);
        service.metrics.add_collector(Box::new(metrics.clone()));
        service.spawn_controller(HoldController {
            nodes: neap_drains::Nodes::default(),
            api: self.api(),
            control: service.control.clone(),
            cache: service.cache.clone(),
            max_hold,
            metrics: metrics.clone(),
            clock: self.clock.clone(),
        });
        service.spawn_controller(CrowdingCheck {
            label: neap_kube_access::COORDINATOR_LABEL,
            api: self.api(),
            namespace: self.config.namespace.as_str().into(),
            metrics: metrics.clone(),
        });
        if !self.config.drains {
            return None;
        }
        service.linger(SERVICE_REMOVAL_TIME);
        service.spawn(
            "namespace watch",
            self.watcher(service).watch_replacing_namespaces(),
        );
        let (api, identity) = (self.api().for_any_replica(), identity.clone());
        service.spawn_until_stopped("caBundle for evictions", async move {
            publish_ca_bundle(api, "neap-evictions", &identity).await;
        });
        let cache = service.cache.clone();
        let (holder, reporting) = Holder::new(
            self.api().for_any_replica(),
            cache,
            self.clock.clone(),
            max_hold,
            metrics,
        );
        service.spawn_until_stopped("Events of evictions", reporting);
        Some(holder)
    }
}

/// Only the leader counts, so that a sum over all replicas is right.
fn count_resource(
    service: &Service,
    kind: &'static str,
    namespaces: impl Fn() -> Vec<Arc<str>> + Send + 'static,
) {
    let view = service.leader_view.clone();
    service.metrics.compat.add_resource(kind, move || {
        if view.borrow().leadership.is_self {
            namespaces()
        } else {
            Vec::new()
        }
    });
}

fn count_watched<K: WatchedKind>(
    service: &Service,
    kind: &'static str,
    objects: watch::Receiver<WatchedObjects<K>>,
) {
    count_resource(service, kind, move || {
        objects
            .borrow()
            .keys()
            .map(|key| key.namespace.clone())
            .collect()
    });
}
