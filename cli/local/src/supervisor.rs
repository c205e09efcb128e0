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
use crate::routes::{name_ports, routes_of};
use crate::scaler::workload_id;
use crate::service_proxy::{Endpoint, ServiceProxy};
use crate::store::ScaledWorkload;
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
    ) -> Self {
        let (endpoints, receiver) = watch::channel(Arc::default());
        let service_proxy = ServiceProxy::new(
            context.clock.clone(),
            context.reports.clone(),
            receiver,
            interceptor,
        );
        let (event_sender, events) = mpsc::channel(EVENT_QUEUE_LENGTH);
        Self {
            context,
            cache,
            state_dir,
            agent_pods,
            pod_converter: PodConverter::default(),
            replicas: BTreeMap::new(),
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
        loop {
            store.exclusively(|| {
                self.reconcile();
                self.publish_targets();
            });
            tokio::select! {
                () = stop.cancelled() => break,
                changed = objects.changed() => if changed.is_err() { break },
                changed = referenced_targets.changed() => if changed.is_err() { break },
                changed = routes.changed() => if changed.is_err() { break },
                event = self.events.recv() => if let Some((uid, event)) = event {
                    self.handle_event(&uid, event);
                },
                () = &mut log_cleanup => {
                    logs::clean_up(&self.context.log_dir, &self.used_logs());
                    log_cleanup = clock.sleep_until(clock.boottime() + LOG_CLEANUP_INTERVAL);
                }
            }
        }
        let uids: Vec<String> = self.replicas.keys().cloned().collect();
        for uid in uids {
            self.delete(&uid);
        }
        while !self.replicas.is_empty() {
            let Some((uid, event)) = self.events.recv().await else {
                break;
            };
            self.handle_event(&uid, event);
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

    /// Creates and deletes replicas according to the workloads' scales and templates, and updates the Services.
    fn reconcile(&mut self) {
        let workloads = self.context.store.workloads();
        // After the scales, because the costs for a scale are set before it.
        for (uid, cost) in self.context.store.take_deletion_costs() {
            if let Some(replica) = self.replicas.get_mut(&uid) {
                replica.deletion_cost = cost;
            }
        }
        let ids: BTreeSet<&WorkloadId> =
            workloads.iter().map(|scaled| &scaled.workload.id).collect();
        let without_workload: Vec<String> = self
            .replicas
            .values()
            .filter(|replica| !ids.contains(&replica.workload))
            .map(|replica| replica.spec.uid.clone())
            .collect();
        for uid in without_workload {
            self.delete(&uid);
        }
        for scaled in &workloads {
            self.reconcile_workload(scaled);
            scaled.publish_summary(&self.cache);
        }
        let services = self.context.store.services();
        self.service_proxy.update(&services, |service, port| {
            routes_of(&self.cache, service, port)
        });
    }

    fn reconcile_workload(&mut self, scaled: &ScaledWorkload) {
        let workload = &scaled.workload;
        let replicas: Vec<&Replica> = self.replicas_of(&workload.id).collect();
        let ReplicaChanges { delete, create } = match workload.id.kind {
            WorkloadKind::Deployment => deployment_changes(scaled, &replicas),
            WorkloadKind::StatefulSet => stateful_set_changes(scaled, &replicas),
        };
        for uid in delete {
            self.delete(&uid);
        }
        for ordinal in create {
            self.create(workload, ordinal);
        }
        let existing = self
            .replicas_of(&workload.id)
            .filter(|replica| !replica.deleting)
            .count();
        let existing = i32::try_from(existing).unwrap_or(i32::MAX);
        self.context
            .store
            .set_status_replicas(&workload.id, existing);
    }

    fn replicas_of(&self, workload: &WorkloadId) -> impl Iterator<Item = &Replica> {
        self.replicas
            .values()
            .filter(move |replica| replica.workload == *workload)
    }

    fn create(&mut self, workload: &Arc<Workload>, ordinal: Option<u32>) {
        let name = match ordinal {
            Some(ordinal) => format!("{}-{ordinal}", workload.id.key.name),
            None => format!("{}-{}", workload.id.key.name, random_hex(3)),
        };
        let Some((ports, port_claims)) = Self::assign_ports(workload) else {
            self.context.reports.note(format!(
                "cannot start pod {name}: this machine has no free port"
            ));
            return;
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
        let stop = CancellationToken::new();
        let now = self.context.clock.wall();
        self.created += 1;
        let replica = Replica {
            spec: spec.clone(),
            _port_claims: port_claims,
            workload: workload.id.clone(),
            ordinal,
            creation_order: self.created,
            deletion_cost: 0,
            stop: stop.clone(),
            deleting: false,
            containers: vec![ContainerState::default(); workload.containers().len()],
            created_at: now,
            published_ready: false,
            ready_changed_at: now,
        };
        self.replicas.insert(uid.clone(), replica);
        // The agent needs the ports of the pod as soon as it finds the pod's cgroup, so the pod is published first.
        self.publish_pod(&uid);
        neap_tasks::spawn(
            "pod",
            run_pod(spec, self.context.clone(), stop, self.event_sender.clone()),
        );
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

    /// Begins to stop a replica. It is removed once all of its processes have ended.
    fn delete(&mut self, uid: &str) {
        let Some(replica) = self.replicas.get_mut(uid) else {
            return;
        };
        if replica.deleting {
            return;
        }
        replica.deleting = true;
        let stop = replica.stop.clone();
        self.report_change(uid, ReplicaChange::Stopping);
        // Removes the replica from its Services before its processes get SIGTERM.
        self.publish_pod(uid);
        stop.cancel();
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

    fn handle_event(&mut self, uid: &str, event: PodEvent) {
        if matches!(event, PodEvent::Stopped) {
            self.report_change(uid, ReplicaChange::Stopped);
            if let Some(replica) = self.replicas.remove(uid) {
                self.cache
                    .remove_pod(&replica.spec.namespace, &replica.spec.name);
            }
            self.publish_replicas();
        } else if let Some(replica) = self.replicas.get_mut(uid) {
            replica.apply_event(event);
            self.publish_pod(uid);
        }
    }

    /// Updates the pod of a replica in the cache.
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
        // Services first: a request that is held for this pod may call it as soon as the cache has it.
        self.publish_replicas();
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

    /// Updates the targets of all ScaledObjects in the cache.
    fn publish_targets(&self) {
        for (id, reference) in self.cache.referenced_targets() {
            let Ok(workload) = workload_id(&reference) else {
                self.cache
                    .apply_target_problem(&id, unsupported_kind(&reference));
                continue;
            };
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
