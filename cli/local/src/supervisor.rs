//! Runs as many replicas of each workload as its scale says, and publishes them to the cache as pods.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use neap_agent::local::LocalPods;
use neap_cluster::partial::{PodConverter, workload_info_from_json};
use neap_cluster::{ClusterCache, ObjectKind, TargetProblem};
use neap_units::TargetRef;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::api_objects::{pod_object, scale_resource, workload_object};
use crate::ids::{random_hex, random_uid};
use crate::interceptor::InterceptorHandle;
use crate::logs;
use crate::pod::{PodContext, PodEvent, PodEventSender, PodPort, PodSpec};
use crate::pod_runner::run_pod;
use crate::ports::{PortClaim, free_port};
use crate::replica::{ContainerState, Replica};
use crate::report::{ReplicaChange, Report};
use crate::rollout::{ReplicaChanges, deployment_changes, stateful_set_changes};
use crate::routes::{RoutesByService, name_ports};
use crate::scaler::workload_id;
use crate::service_names::ServiceNames;
use crate::service_proxy::{Endpoint, ServiceProxy};
use crate::workload::{Workload, WorkloadId, WorkloadKind};

/// Number of events that can wait; the senders are blocked beyond that.
const EVENT_QUEUE_LENGTH: usize = 1_024;
const LOG_CLEANUP_INTERVAL: Duration = Duration::from_secs(30);

/// Starts and stops the replicas of all workloads.
pub(crate) struct Supervisor {
    context: Arc<PodContext>,
    cache: Arc<ClusterCache>,
    state_dir: PathBuf,
    agent_pods: Arc<LocalPods>,
    pod_converter: PodConverter,
    /// Replicas by the UID of their pod.
    replicas: BTreeMap<String, Replica>,
    /// The version with which each workload was last reconciled. `None` if one of its replicas has changed since.
    reconciled: BTreeMap<WorkloadId, Option<u64>>,
    /// Number of replicas created so far.
    created: u64,
    endpoints: watch::Sender<Arc<Vec<Endpoint>>>,
    service_proxy: ServiceProxy,
    event_sender: PodEventSender,
    events: mpsc::Receiver<(String, PodEvent)>,
}

impl Supervisor {
    pub(crate) fn new(
        context: Arc<PodContext>,
        cache: Arc<ClusterCache>,
        state_dir: PathBuf,
        agent_pods: Arc<LocalPods>,
        interceptor: InterceptorHandle,
        service_names: ServiceNames,
    ) -> Self {
        let (endpoints, receiver) = watch::channel(Arc::default());
        let service_proxy = ServiceProxy::new(
            context.clock.clone(),
            context.reports.clone(),
            receiver,
            interceptor,
            service_names,
        );
        let (event_sender, events) = mpsc::channel(EVENT_QUEUE_LENGTH);
        Self {
            context,
            cache,
            state_dir,
            agent_pods,
            pod_converter: PodConverter::default(),
            replicas: BTreeMap::new(),
            reconciled: BTreeMap::new(),
            created: 0,
            endpoints,
            service_proxy,
            event_sender,
            events,
        }
    }

    /// Runs until `stop` is cancelled and all replicas have stopped.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut objects = self.context.store.subscribe();
        let mut referenced_targets = self.cache.watch_referenced_targets();
        let mut routes = self.cache.watch_route_objects();
        self.cache.mark_synced(ObjectKind::Pods);
        let clock = self.context.clock.clone();
        let mut log_cleanup = clock.sleep_until(clock.boottime());
        let store = self.context.store.clone();
        let (mut has_new_targets, mut has_new_objects) = (true, true);
        loop {
            store.exclusively(|| {
                let changed = self.reconcile();
                if std::mem::take(&mut has_new_objects) {
                    self.update_services();
                }
                let all = std::mem::take(&mut has_new_targets);
                self.publish_targets(|id| all || changed.contains(id));
            });
            tokio::select! {
                () = stop.cancelled() => break,
                Ok(()) = objects.changed() => has_new_objects = true,
                Ok(()) = referenced_targets.changed() => has_new_targets = true,
                Ok(()) = routes.changed() => has_new_objects = true,
                () = self.handle_events() => {}
                () = &mut log_cleanup => {
                    logs::clean_up(&self.context.log_dir, &self.used_logs());
                    log_cleanup = clock.sleep_until(clock.boottime() + LOG_CLEANUP_INTERVAL);
                }
            }
        }
        self.delete(self.replicas.keys().cloned().collect());
        while !self.replicas.is_empty() {
            self.handle_events().await;
        }
    }

    /// Returns the names of the log files of all replicas.
    fn used_logs(&self) -> BTreeSet<String> {
        let specs = self.replicas.values().map(|replica| &replica.spec);
        let logs = specs.flat_map(|spec| {
            let containers = spec.workload.containers().iter();
            containers
                .map(move |container| logs::file_name(&spec.namespace, &spec.name, &container.name))
        });
        logs.collect()
    }

    /// Creates and deletes replicas according to the workloads' scales and templates. Returns the workloads that have changed.
    fn reconcile(&mut self) -> BTreeSet<WorkloadId> {
        let workloads = self.context.store.workloads();
        // After the scales, because the costs for a scale are set before it.
        for (uid, cost) in self.context.store.take_deletion_costs() {
            if let Some(replica) = self.replicas.get_mut(&uid) {
                replica.deletion_cost = cost;
            }
        }
        let mut changed = BTreeSet::new();
        let mut former = std::mem::take(&mut self.reconciled);
        let mut by_workload: BTreeMap<&WorkloadId, Vec<&Replica>> = BTreeMap::new();
        for replica in self.replicas.values() {
            by_workload
                .entry(&replica.workload)
                .or_default()
                .push(replica);
        }
        let (mut unwanted, mut missing) = (Vec::new(), Vec::new());
        for scaled in &workloads {
            let workload = &scaled.workload;
            let replicas = by_workload.remove(&workload.id).unwrap_or_default();
            let version = Some(scaled.resource_version);
            self.reconciled.insert(workload.id.clone(), version);
            if former.remove(&workload.id) == Some(version) {
                continue;
            }
            let ReplicaChanges { delete, create } = match workload.id.kind {
                WorkloadKind::Deployment => deployment_changes(scaled, &replicas),
                WorkloadKind::StatefulSet => stateful_set_changes(scaled, &replicas),
            };
            unwanted.extend(delete);
            missing.extend(create.into_iter().map(|ordinal| (workload, ordinal)));
            changed.insert(workload.id.clone());
        }
        changed.extend(
            former
                .into_keys()
                .chain(by_workload.keys().copied().cloned()),
        );
        let without_workload = by_workload.into_values().flatten();
        unwanted.extend(without_workload.map(|replica| replica.spec.uid.clone()));

        self.delete(unwanted);
        let created = missing
            .into_iter()
            .filter_map(|(workload, ordinal)| self.create(workload, ordinal));
        let created: Vec<String> = created.collect();
        // The agent needs the ports of a pod as soon as it finds the pod's cgroup, so the pod is published first.
        self.publish_pods(&created);
        for replica in created.iter().filter_map(|uid| self.replicas.get(uid)) {
            let (spec, stop) = (replica.spec.clone(), replica.stop.clone());
            neap_tasks::spawn(
                "pod",
                run_pod(spec, self.context.clone(), stop, self.event_sender.clone()),
            );
        }
        let mut counts: BTreeMap<&WorkloadId, i32> = BTreeMap::new();
        for replica in self
            .replicas
            .values()
            .filter(|one| !one.deleting && changed.contains(&one.workload))
        {
            *counts.entry(&replica.workload).or_default() += 1;
        }
        for scaled in workloads
            .iter()
            .filter(|scaled| changed.contains(&scaled.workload.id))
        {
            let id = &scaled.workload.id;
            self.context
                .store
                .set_status_replicas(id, counts.get(id).copied().unwrap_or(0));
            scaled.publish_summary(&self.cache);
        }
        changed
    }

    fn update_services(&mut self) {
        let (services, routes) = (
            self.context.store.services(),
            RoutesByService::of(&self.cache),
        );
        self.service_proxy
            .update(&services, |service, port| routes.of_port(service, port));
    }

    /// Adds a replica, and returns the UID of its pod.
    fn create(&mut self, workload: &Arc<Workload>, ordinal: Option<u32>) -> Option<String> {
        let name = match ordinal {
            Some(ordinal) => format!("{}-{ordinal}", workload.id.key.name),
            None => format!("{}-{}", workload.id.key.name, random_hex(3)),
        };
        let Some((ports, port_claims)) = Self::assign_ports(workload) else {
            self.context.reports.note(format!(
                "cannot start pod {name}: this machine has no free port"
            ));
            self.reconciled.insert(workload.id.clone(), None);
            return None;
        };
        let uid = random_uid();
        let spec = Arc::new(PodSpec {
            uid: uid.clone(),
            name,
            namespace: workload.id.key.namespace.to_string(),
            workload: workload.clone(),
            ports,
            state_dir: self.state_dir.clone(),
        });
        let now = self.context.clock.wall();
        self.created += 1;
        let replica = Replica {
            spec,
            _port_claims: port_claims,
            workload: workload.id.clone(),
            ordinal,
            creation_order: self.created,
            deletion_cost: 0,
            stop: CancellationToken::new(),
            deleting: false,
            containers: vec![ContainerState::default(); workload.containers().len()],
            created_at: now,
            published_ready: false,
            ready_changed_at: now,
        };
        self.replicas.insert(uid.clone(), replica);
        Some(uid)
    }

    /// Assigns a free port of this machine to each declared TCP port. Returns `None` if there are not enough.
    fn assign_ports(workload: &Workload) -> Option<(Vec<PodPort>, Vec<PortClaim>)> {
        let declared = workload
            .containers()
            .iter()
            .flat_map(|container| container.ports.iter().flatten())
            .filter(|port| {
                let protocol = port.protocol.as_deref();
                protocol.is_none_or(|protocol| protocol == "TCP")
            })
            .filter_map(|port| u16::try_from(port.container_port).ok());
        let (mut ports, mut claims) = (Vec::new(), Vec::new());
        for declared in declared {
            let claim = free_port()?;
            ports.push(PodPort {
                declared,
                actual: claim.port,
            });
            claims.push(claim);
        }
        Some((ports, claims))
    }

    /// Begins to stop replicas. Each is removed once all of its processes have ended.
    fn delete(&mut self, mut uids: Vec<String>) {
        uids.retain(|uid| {
            let replica = self.replicas.get_mut(uid);
            replica.is_some_and(|replica| !std::mem::replace(&mut replica.deleting, true))
        });
        for uid in &uids {
            self.report_change(uid, ReplicaChange::Stopping);
        }
        // Removes the replicas from their Services before their processes get SIGTERM.
        self.publish_pods(&uids);
        for replica in uids.iter().filter_map(|uid| self.replicas.get(uid)) {
            replica.stop.cancel();
        }
    }

    fn report_change(&self, uid: &str, change: ReplicaChange) {
        if let Some(replica) = self.replicas.get(uid) {
            self.context.reports.publish(Report::Replica {
                workload: replica.workload.to_string(),
                pod: format!("{}/{}", replica.spec.namespace, replica.spec.name),
                change,
                detail: String::new(),
            });
        }
    }

    /// Waits for events, and handles all that have arrived.
    async fn handle_events(&mut self) {
        let mut events = Vec::new();
        self.events.recv_many(&mut events, EVENT_QUEUE_LENGTH).await;
        let mut changed = Vec::new();
        for (uid, event) in events {
            if changed.contains(&uid) {
                // Each change of its readiness is reported.
                self.publish_pods(&std::mem::take(&mut changed));
            }
            let Some(replica) = self.replicas.get_mut(&uid) else {
                continue;
            };
            self.reconciled.insert(replica.workload.clone(), None);
            if matches!(event, PodEvent::Stopped) {
                self.cache
                    .remove_pod(&replica.spec.namespace, &replica.spec.name);
                self.report_change(&uid, ReplicaChange::Stopped);
                self.replicas.remove(&uid);
            } else {
                replica.apply_event(event);
            }
            changed.push(uid);
        }
        self.publish_pods(&changed);
    }

    /// Updates the Services, and then the cache: a request that is held for a pod may call it as soon as the cache has it.
    fn publish_pods(&mut self, uids: &[String]) {
        if !uids.is_empty() {
            self.publish_replicas();
        }
        for uid in uids {
            self.publish_pod(uid);
        }
    }

    fn publish_pod(&mut self, uid: &str) {
        let now = self.context.clock.wall();
        let Some(replica) = self.replicas.get_mut(uid) else {
            return;
        };
        let ready = replica.is_ready();
        let readiness_changed = ready != replica.published_ready;
        if readiness_changed {
            replica.ready_changed_at = now;
            replica.published_ready = ready;
        }
        let pod = pod_object(replica, now);
        let spec = replica.spec.clone();
        if let Some(mut info) = self.pod_converter.convert_json(pod) {
            name_ports(&mut info, &spec.ports);
            self.cache.apply_pod(Arc::new(info));
        }
        if readiness_changed {
            let change = if ready {
                ReplicaChange::Ready
            } else {
                ReplicaChange::NotReady
            };
            self.report_change(uid, change);
        }
    }

    /// Sends the pods to the agent, and the ready replicas to the Services.
    fn publish_replicas(&self) {
        self.agent_pods
            .set(self.replicas.values().map(Replica::running_pod));
        let ready = self.replicas.values().filter(|replica| replica.is_ready());
        let ready: Vec<Endpoint> = ready.map(Replica::endpoint).collect();
        self.endpoints.send_if_modified(|endpoints| {
            let changed = **endpoints != ready;
            if changed {
                *endpoints = Arc::new(ready);
            }
            changed
        });
    }

    /// Updates the targets of ScaledObjects in the cache.
    fn publish_targets(&self, has_changed: impl Fn(&WorkloadId) -> bool) {
        for (id, reference) in self.cache.referenced_targets() {
            let Ok(workload) = workload_id(&reference) else {
                self.cache
                    .apply_target_problem(&id, unsupported_kind(&reference));
                continue;
            };
            if !has_changed(&workload) {
                continue;
            }
            let scaled = self.context.store.workload(&workload);
            let info = scaled.and_then(|scaled| {
                workload_info_from_json(&scale_resource(workload.kind), workload_object(&scaled))
            });
            match info {
                Some(info) => self.cache.apply_target_info(&id, info),
                None => {
                    let problem = TargetProblem::NotFound {
                        kind: workload.kind.as_str().to_owned(),
                        namespace: workload.key.namespace.to_string(),
                        name: workload.key.name.to_string(),
                    };
                    self.cache.apply_target_problem(&id, problem);
                }
            }
        }
    }
}

fn unsupported_kind(reference: &TargetRef) -> TargetProblem {
    TargetProblem::NoScaleSubresource {
        api_version: if reference.group.is_empty() {
            reference.version.to_string()
        } else {
            format!("{}/{}", reference.group, reference.version)
        },
        kind: reference.kind.to_string(),
        allowed: "Deployment, StatefulSet of apps/v1".to_owned(),
    }
}
