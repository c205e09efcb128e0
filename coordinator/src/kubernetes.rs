//! Runs the coordinator in a Kubernetes cluster.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use neap_cluster::ClusterCache;
use neap_consensus::ports::{Ports as LogPorts, Storage};
use neap_consensus::{Bootstrap, PeerConfig, RecoverError};
use neap_control::LeaderLease;
use neap_decider::{DeciderSettings, FORMAT};
use neap_durability::Peers;
use neap_http_api::HttpAccess;
use neap_identity::{CertificateCollector, Identity, IdentityConfig, IdentityError};
use neap_kube::{
    ApiServerProbe, ClientError, FinalizerRemover, KubeAnnotator, KubeScaler, KubeSource,
    KubeUsageReader, LeaderLabeler, RouteController, infer_client,
};
use neap_kube_access::{BootstrapPods, Client, Discovery, KubeReader, Scope, StatefulSetClient};
use neap_membership::{
    DELETED_POD_TIMEOUT, Exit, LeaseLimiter, Policy, Reconciler, RecoveryRequest, annotate_own_pod,
    label_while_needed, leave_if_surplus, recover, release_lease_if_alone, report_recovered,
};
use neap_poller::PollLimits;
use neap_recommender::ImportError;
use neap_resource_metrics::MetricsApi;
use neap_service::{
    Ports, Service, ServiceConfig, ServiceError, follow_routes, serve_agents, trigger_context,
};
use neap_signals::SignalLimits;
use neap_signals::ingest::CoordinatorAddresses;
use neap_units::clock::{Clock, SystemClock};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use crate::capacity::Capacity;
use crate::config::Config;
use crate::controllers::Controllers;
use crate::startup_health::serve_health_during;

/// Time after which a new cluster is formed although a minority of its members does not respond.
const FORM_WITHOUT_MINORITY_AFTER: Duration = Duration::from_secs(60);

/// Why the coordinator could not start, or failed.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// There is no client of the API server.
    #[error("no access to the API server")]
    Client(#[from] ClientError),
    /// Certificates cannot be created or read.
    #[error("no certificates")]
    Identity(#[from] IdentityError),
    /// The requested recovery of the cluster failed.
    #[error("cannot recover the cluster")]
    Recover(#[from] RecoverError),
    /// The port for agents, or one for the API server, cannot be bound.
    #[error("cannot listen on {address}")]
    Listen {
        /// The configured address.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// A setting for the import of past usage is invalid.
    #[error(transparent)]
    Import(#[from] ImportError),
    /// The service failed.
    #[error(transparent)]
    Service(#[from] ServiceError),
}

/// What each service of the process needs. It is obtained once, because that may require the API server.
struct Prerequisites {
    config: Config,
    clock: Arc<dyn Clock>,
    client: Client,
    identity: Arc<Identity>,
    stateful_set: StatefulSetClient,
    pods: BootstrapPods,
}

/// Runs the coordinator until `shutdown` is cancelled or it fails. Raft runs on `raft_runtime`.
///
/// # Errors
/// [`RunError`]. The process has to end, so that Kubernetes starts it again.
pub async fn run(
    config: Config,
    clock: Arc<dyn Clock>,
    raft_runtime: Handle,
    shutdown: CancellationToken,
) -> Result<(), RunError> {
    let Some(prerequisites) = Box::pin(obtain_prerequisites(config, clock, &shutdown)).await?
    else {
        return Ok(());
    };
    // The process continues after a recovery. Kubernetes may wait for minutes before it restarts a container, and without
    // an answer from this replica, those with empty disks form another cluster after one minute.
    while let Some(request) = serve(&prerequisites, &raft_runtime, &shutdown).await? {
        // The log is closed now. The next service opens the recovered one.
        let config = &prerequisites.config;
        let address = config.own_address();
        recover(
            &request,
            &Storage::Disk,
            &config.data_dir,
            &config.pod_name,
            &address,
        )?;
        report_recovered(&request, &prerequisites.stateful_set).await;
    }
    Ok(())
}

/// Obtains certificates and reads the StatefulSet, and retries until both succeed. Returns `None` if `shutdown` is
/// cancelled first.
async fn obtain_prerequisites(
    config: Config,
    clock: Arc<dyn Clock>,
    shutdown: &CancellationToken,
) -> Result<Option<Prerequisites>, RunError> {
    let client = infer_client(&config.pod_name).await?;
    let starting = Box::pin(Identity::start(
        client.clone(),
        identity_config(&config),
        clock.clone(),
        shutdown,
    ));
    let Some(identity) = serve_health_during(config.http_listen, starting).await? else {
        return Ok(None);
    };
    let stateful_set = StatefulSetClient::new(
        client.clone(),
        clock.clone(),
        &config.namespace,
        config.stateful_set(),
    );
    let waiting = stateful_set.wait_for_bootstrap_pods(shutdown);
    let pods = serve_health_during(config.http_listen, waiting).await;
    Ok(pods.map(|pods| Prerequisites {
        config,
        clock,
        client,
        identity,
        stateful_set,
        pods,
    }))
}

/// Runs the service until `shutdown` is cancelled or it fails. Returns a request if the cluster is to be recovered from
/// this replica.
async fn serve(
    prerequisites: &Prerequisites,
    raft_runtime: &Handle,
    shutdown: &CancellationToken,
) -> Result<Option<RecoveryRequest>, RunError> {
    let Prerequisites {
        config,
        clock,
        client,
        identity,
        stateful_set,
        pods,
    } = prerequisites;
    let sizes = config.sizes.settings()?;
    let cache = ClusterCache::new()
        .with_memory_limit(config.memory_limit())
        .with_missing_permissions(&config.missing_permissions)
        .with_route_budget(config.route_budget());
    let cache = Arc::new(cache.with_endpoint_budget(config.budget_route_endpoints));
    cache.set_observes_hpas(config.observe_hpas);
    cache.configure_standbys(config.engine(), config.serves(MetricsApi::Resource));

    let controllers = Controllers {
        config,
        client,
        clock,
        lease: LeaderLease::default(),
    };
    let capacity = Capacity::new(&controllers, &cache);
    let mut ports = ports(&controllers);
    ports.scaler = capacity.scaler(ports.scaler);
    let service_config = service_config(config, pods, identity);
    let log_ports = LogPorts {
        runtime: Some(raft_runtime.clone()),
        ..LogPorts::default()
    };
    let starting = Service::start_on(
        service_config,
        ports,
        trigger_context(),
        cache.clone(),
        log_ports,
        Arc::new(SystemClock),
    );
    // With a damaged log, it waits for the other coordinators.
    let mut service = serve_health_during(config.http_listen, starting).await?;
    controllers.lease.attach(&service.consensus);
    let limiter = LeaseLimiter::new(
        service.consensus.clone(),
        stateful_set.clone(),
        &config.pod_name,
        clock.clone(),
    );
    service.spawn_until_stopped("standing", limiter.run());
    controllers.start_cloud_events(&mut service);
    let scaled_jobs = controllers.start_scaled_jobs(&mut service, capacity.objects());
    controllers.start_lifecycle_events(&mut service, scaled_jobs.clone());
    controllers.start_authentications(&mut service, scaled_jobs.clone());
    let has_interceptors = config.has_interceptors();
    let leave_bypass = has_interceptors.then(|| controllers.start_bypass(&mut service));
    let holder = controllers.start_drains(&mut service, identity);
    if let Some(address) = config.webhook_listen {
        let listener = listen(address).await?;
        controllers.start_webhook(
            &mut service,
            listener,
            identity.clone(),
            scaled_jobs,
            holder,
        );
    }
    if let Some(address) = config.resource_metrics_listen {
        controllers.start_metrics_apis(
            &mut service,
            listen(address).await?,
            address.port(),
            identity.clone(),
        );
    }
    if let Some(settings) = sizes {
        controllers.start_sizes(&mut service, settings);
    }
    service.watch_memory(raft_runtime.clone());
    capacity.start(&mut service);
    export_metrics(&mut service, config);
    copy_history(&mut service, config);
    let access = HttpAccess::new(Some(identity.clone()));
    service.serve_http(config.http_listen, access).await?;
    let listener = listen(config.node_listen).await?;
    let routes = has_interceptors.then(|| {
        let lack = service.store.requests().watch_lack_of_interceptors();
        let controller = RouteController::new(
            controllers.api(),
            service.control.clone(),
            cache.clone(),
            lack,
            clock.clone(),
        );
        service.spawn_controller(controller);
        let namespace = Some(config.namespace.clone());
        let reader = Arc::new(KubeReader::new(client.clone()));
        follow_routes(&mut service, namespace, reader, clock.clone())
    });
    serve_agents(
        &mut service,
        listener,
        identity.clone(),
        agent_addresses(config, &pods.ordinals),
        routes,
        clock.clone(),
    );
    renew_certificates(&mut service, identity.clone());

    let remover = FinalizerRemover::new(controllers.watcher(&service), controllers.api());
    service.spawn_until_stopped("finalizer remover", remover.run(service.control.clone()));
    let labeler = LeaderLabeler::new(
        client.clone(),
        clock.clone(),
        &config.namespace,
        &config.pod_name,
    );
    let labeling = labeler.run(
        service.leader_view.clone(),
        service.consensus.clone(),
        service.stop.clone(),
    );
    service.spawn("leader labeler", labeling);
    let consensus = service.consensus.clone();
    let probe = ApiServerProbe::new(client.clone(), cache, consensus.clone(), clock.clone());
    service.spawn("API server probe", probe.run(service.stop.clone()));
    let annotating = annotate_own_pod(
        consensus.clone(),
        stateful_set.clone(),
        config.pod_name.clone(),
        clock.clone(),
    );
    let stop = service.stop.clone();
    service.spawn("pod annotation", async move {
        stop.run_until_cancelled(annotating).await;
        stop.cancelled().await;
    });
    service.spawn_until_stopped(
        "quorum label",
        label_while_needed(
            consensus.clone(),
            stateful_set.clone(),
            config.pod_name.clone(),
            clock.clone(),
        ),
    );
    let reconciler = Reconciler::new(
        consensus.clone(),
        stateful_set.clone(),
        Policy::new(&config.pod_name, pods.ordinals.clone()),
        clock.clone(),
    );
    let recovery = reconcile_membership(&mut service, reconciler);
    let leave_cluster = leave_if_surplus(
        consensus.clone(),
        stateful_set.clone(),
        config.pod_name.clone(),
        clock.clone(),
    );
    service.before_stop(async move {
        // First, because it needs the lease.
        if let Some(leave_bypass) = leave_bypass {
            leave_bypass.await;
        }
        leave_cluster.await;
    });

    let result = service.run_until(shutdown.clone()).await;
    if let Some(request) = recovery.get() {
        return Ok(Some(request.clone()));
    }
    result?;
    Box::pin(release_lease_if_alone(&consensus, stateful_set)).await;
    Ok(None)
}

/// Starts the membership reconciler. The service fails if the reconciler requests it. The returned cell is set if the
/// cluster is then to be recovered from this replica.
fn reconcile_membership(
    service: &mut Service,
    reconciler: Reconciler,
) -> Arc<OnceLock<RecoveryRequest>> {
    let recovery = Arc::new(OnceLock::new());
    let (requested, stop) = (recovery.clone(), service.stop.clone());
    service.try_spawn("membership reconciler", async move {
        match stop.run_until_cancelled(reconciler.run()).await {
            None => Ok(()),
            Some(Exit::Restart { desired }) => Err(format!(
                "replicas {desired:?} are desired now, and this replica has not joined a cluster yet"
            )),
            Some(Exit::Recover(request)) => {
                tracing::warn!(
                    cluster = request.cluster,
                    "no leader, and the StatefulSet requests a recovery from this replica; reopening its log for it"
                );
                // This is the only place that sets it.
                let _ = requested.set(request);
                Err("the cluster is to be recovered from this replica".to_owned())
            }
        }
    });
    recovery
}

async fn listen(address: SocketAddr) -> Result<TcpListener, RunError> {
    let bound = TcpListener::bind(address).await;
    bound.map_err(|source| RunError::Listen { address, source })
}

fn copy_history(service: &mut Service, config: &Config) {
    let Some(token_file) = config.token_file.clone() else {
        return;
    };
    let port = config.http_listen.port();
    let peers = Peers {
        consensus: service.consensus.clone(),
        clock: service.http.clock.clone(),
        http_address: Box::new(move |address| {
            let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
            format!("{host}:{port}")
        }),
        token_file,
    };
    service.copy_history(peers);
}

fn export_metrics(service: &mut Service, config: &Config) {
    let (otlp, metrics) = (config.otlp.clone(), service.metrics.clone());
    let exporting = otlp.export("neap-coordinator", config.pod_name.clone(), move || {
        metrics.encode()
    });
    service.spawn_until_stopped("OpenTelemetry export", exporting);
}

fn renew_certificates(service: &mut Service, identity: Arc<Identity>) {
    let expiring = identity.clone();
    service
        .metrics
        .add_collector(Box::new(CertificateCollector {
            expiry: Box::new(move || expiring.expiry()),
        }));
    let stop = service.stop.clone();
    service.spawn("certificate renewal", async move {
        identity.run_renewal(stop).await;
    });
}

fn identity_config(config: &Config) -> IdentityConfig {
    IdentityConfig {
        service: config.service.clone(),
        peers_service: config.peers_service.clone(),
        // The chart gives the first three a Service.
        has_own_service: config.drains
            && ["-0", "-1", "-2"]
                .iter()
                .any(|end| config.pod_name.ends_with(end)),
        agent_service_accounts: config.agent_accounts(),
        interceptor_service_accounts: config.interceptor_accounts(),
        tls_dir: config.tls_dir.clone(),
        ..IdentityConfig::new(&config.namespace, &config.pod_name)
    }
}

fn ports(controllers: &Controllers<'_>) -> Ports {
    let Controllers {
        config,
        client,
        clock,
        ..
    } = *controllers;
    let discovery = Arc::new(Discovery::new(client.clone(), clock.clone()));
    let keda_namespace = Some(config.keda_namespace.as_str()).filter(|name| !name.is_empty());
    let annotator = KubeAnnotator(controllers.api());
    Ports {
        source: Arc::new(KubeSource {
            client: client.clone(),
            scope: Scope::new(&config.watched_namespaces()),
            keda_namespace: keda_namespace.map(Into::into),
            takes_over_unwatched: config.take_over_unwatched,
            own_namespace: config.namespace.clone(),
            has_routes: config.has_interceptors(),
            watches_secrets: config.watch_secrets,
            resizes: config.sizes.resizes(),
            discovery: discovery.clone(),
            clock: clock.clone(),
        }),
        scaler: Arc::new(KubeScaler::new(
            client.clone(),
            discovery,
            clock.clone(),
            &config.pod_name,
        )),
        deletion_costs: config.capacity_deletion_cost.then_some(Arc::new(annotator)),
        status_writer: Arc::new(controllers.api()),
        secrets: Arc::new(KubeReader::new(client.clone())),
        usage: Some(Arc::new(KubeUsageReader::new(
            client.clone(),
            clock.clone(),
            config
                .serves(MetricsApi::Resource)
                .then(|| (config.namespace.clone(), config.service.clone())),
        ))),
        clock: clock.clone(),
    }
}

fn service_config(config: &Config, pods: &BootstrapPods, identity: &Identity) -> ServiceConfig {
    let mut consensus = neap_consensus::Config::single(&config.data_dir, FORMAT);
    consensus.timings.lease = config.raft_lease;
    if pods.may_have_leader {
        consensus.form_after = DELETED_POD_TIMEOUT;
    }
    consensus.peer = Some(PeerConfig {
        name: config.pod_name.clone(),
        listen: config.peer_listen,
        advertise: config.own_address(),
        bootstrap: Bootstrap {
            members: config.members(&pods.ordinals),
            leaving: config.leaving(&pods.surplus),
            form_without_minority_after: FORM_WITHOUT_MINORITY_AFTER,
        },
        tls: identity.peer_tls(),
    });
    ServiceConfig {
        consensus,
        decide: DeciderSettings {
            engine: config.engine(),
            polling: config.polling(),
            keeps_companions: config.hpas_for_scaled_objects,
            ..DeciderSettings::default()
        },
        signals: SignalLimits {
            keeps_trigger_values: config.serves(MetricsApi::External),
            ..SignalLimits::default()
        },
        polls: PollLimits {
            commands_per_second: config.polling_commands_per_second,
            ..PollLimits::default()
        },
        event_sources: config.event_sources.settings(),
        cluster_object_namespace: config.cluster_object_namespace(),
        history: Some(config.data_dir.join("history")),
    }
}

/// Returns the addresses at which agents reach the coordinators.
fn agent_addresses(config: &Config, ordinals: &Range<i32>) -> CoordinatorAddresses {
    let suffix = format!(
        ".{}.{}.svc:{}",
        config.peers_service,
        config.namespace,
        config.node_listen.port()
    );
    let members = config.members(ordinals).into_iter();
    CoordinatorAddresses {
        own_address: format!("{}{suffix}", config.pod_name),
        expected_replicas: members.map(|(name, _)| name).collect(),
        address_of: Arc::new(move |name| format!("{name}{suffix}")),
    }
}
