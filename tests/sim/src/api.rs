//! A fake API server with resource versions, optimistic locking, watches and outages. It also plays the Deployment
//! controller, which creates and deletes pods with a delay.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use neap_cluster::{Scale, ScaleError, UpdatedScale};
use neap_consensus::LeaderId;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use crate::load::{NAMESPACE, TARGETS};
use crate::logs::Decision;
use crate::net::{Action, Host, UNORDERED};
use crate::sim::Sim;
use crate::time::{Time, micros, ms};
use crate::watches::{WatchEvent, Watches};

/// Host of the API server. The coordinators have the numbers below it.
pub(crate) const API: Host = 3;

/// How the server responds to requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Health {
    Healthy,
    /// Refuses connections.
    Refusing,
    /// Accepts requests and never responds. Half of the requests are executed.
    Hanging,
    /// Responds with 429 and Retry-After.
    Throttling,
    /// Takes up to this time for a request, at least [`MIN_LATENCY`].
    Slow(Duration),
}

/// Shortest latency of a slow server.
pub(crate) const MIN_LATENCY: Duration = ms(200);
/// Longest latency of a slow server.
pub(crate) const MAX_LATENCY: Duration = ms(5_000);

/// What a scale must be like for a write to be applied.
#[derive(Debug, Clone)]
pub(crate) enum Condition {
    Version(String),
    Replicas(i32),
}

/// A request of a coordinator to change the scale of a target.
#[derive(Debug, Clone)]
pub(crate) struct ScaleRequest {
    pub(crate) target: usize,
    pub(crate) replicas: i32,
    /// `None` only with an injected bug.
    pub(crate) condition: Option<Condition>,
    /// How long the server may take.
    pub(crate) timeout: Duration,
    pub(crate) leader: LeaderId,
    pub(crate) host: Host,
    pub(crate) sent: Time,
    /// The leadership for which the coordinator had a lease at that moment. A lease may begin and end within one step.
    pub(crate) lease: Option<LeaderId>,
    /// When the coordinator received the pause of the target, if it is paused.
    pub(crate) paused_since: Option<Time>,
    /// Whether the coordinator received the confirmation of the write.
    pub(crate) acknowledged: Arc<AtomicBool>,
}

/// A change of a scale.
#[derive(Debug, Clone)]
pub(crate) struct ScaleWrite {
    /// Replicas before the write.
    pub(crate) from: i32,
    pub(crate) request: ScaleRequest,
    /// The decision behind the write. `None` if it is on no disk yet, which is allowed when scaling up from zero.
    pub(crate) decision: Option<Decision>,
}

struct Deployment {
    replicas: i32,
    status: i32,
    version: u64,
    /// When the controller changes the number of pods to `replicas`.
    pods_change_at: Option<Time>,
}

/// The server's state.
pub(crate) struct Api {
    pub(crate) health: Health,
    /// Version of the last change.
    pub(crate) version: u64,
    deployments: Vec<Deployment>,
    producers: i32,
    pub(crate) paused: bool,
    pub(crate) watches: Watches,
    /// Reply channels of the requests that never get a response. Dropping them would end the requests.
    unanswered: Vec<Box<dyn Any + Send>>,
    /// Actions of a slow server by their time, and a number that keeps their order.
    scheduled: BTreeMap<(Time, u64), Action<Sim>>,
    scheduled_count: u64,
    pub(crate) conflicts: u64,
}

impl Api {
    pub(crate) fn new() -> Self {
        let deployments = TARGETS.map(|target| Deployment {
            replicas: target.min.max(1),
            status: target.min.max(1),
            version: 1,
            pods_change_at: None,
        });
        Self {
            health: Health::Healthy,
            version: 1,
            deployments: deployments.into(),
            producers: 1,
            paused: false,
            watches: Watches::default(),
            unanswered: Vec::new(),
            scheduled: BTreeMap::new(),
            scheduled_count: 0,
            conflicts: 0,
        }
    }

    pub(crate) fn replicas(&self, target: usize) -> i32 {
        self.deployments[target].replicas
    }

    fn deployment_event(&self, index: usize) -> WatchEvent {
        let version = self.deployments[index].version;
        let object = self.deployment(index);
        WatchEvent::new("deployments", "MODIFIED", version, object, None)
    }

    fn deployment(&self, index: usize) -> Value {
        let (name, deployment) = (TARGETS[index].name, &self.deployments[index]);
        let metadata = json!({
            "name": name,
            "namespace": NAMESPACE,
            "uid": format!("deployment-{name}"),
            "generation": 1,
            "resourceVersion": deployment.version.to_string(),
        });
        json!({
            "metadata": metadata,
            "spec": {"replicas": deployment.replicas, "selector": {"matchLabels": {"app": name}}},
            "status": {"replicas": deployment.status},
        })
    }

    fn scaled_object_event(&self, index: usize) -> WatchEvent {
        let target = &TARGETS[index];
        let paused = target.paused.map(|_| self.paused);
        let object = target.object(self.paused);
        WatchEvent::new("scaledobjects", "MODIFIED", self.version, object, paused)
    }

    /// Returns all objects of a resource.
    pub(crate) fn objects(&self, resource: &str) -> Vec<WatchEvent> {
        let targets = 0..TARGETS.len();
        match resource {
            "scaledobjects" => targets.map(|n| self.scaled_object_event(n)).collect(),
            "deployments" => targets.map(|n| self.deployment_event(n)).collect(),
            "pods" => {
                let pods_of = |app, count| (0..count).map(move |n| pod_event("ADDED", 1, app, n));
                let targets = TARGETS.iter().zip(&self.deployments);
                let pods = targets
                    .flat_map(|(target, deployment)| pods_of(target.name, deployment.status));
                pods.chain(pods_of(PRODUCER, self.producers)).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns the Deployment or the list of API resources at `path`.
    pub(crate) fn object(&self, path: &str) -> Option<Value> {
        if path == "/apis/apps/v1" {
            let resource = |name: &str, kind: &str| json!({"name": name, "singularName": "", "namespaced": true, "kind": kind, "verbs": []});
            let resources = [
                resource("deployments", "Deployment"),
                resource("deployments/scale", "Scale"),
            ];
            return Some(json!({"groupVersion": "apps/v1", "resources": resources}));
        }
        let (resource, name) = path.rsplit_once('/')?;
        let index = TARGETS.iter().position(|target| target.name == name)?;
        resource
            .ends_with("/deployments")
            .then(|| self.deployment(index))
    }
}

/// The app label of the pods that the trigger `kubernetes-workload` counts.
const PRODUCER: &str = "producer";

fn pod_event(kind: &str, version: u64, app: &str, n: i32) -> WatchEvent {
    let name = format!("{app}-{n}");
    let pod = json!({
        "metadata": {"name": name, "namespace": NAMESPACE, "uid": name, "labels": {"app": app}},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    });
    WatchEvent::new("pods", kind, version, pod, None)
}

impl Sim {
    /// Handles a request of `host` according to the server's health. `execute` runs it. The server ends it after
    /// `timeout`.
    pub(crate) fn serve<T: Send + 'static>(
        &mut self,
        host: Host,
        timeout: Duration,
        reply: oneshot::Sender<Result<T, ScaleError>>,
        execute: impl FnOnce(&mut Self) -> Result<T, ScaleError> + Send + 'static,
    ) {
        let answer = match self.api.health {
            Health::Healthy => execute(self),
            Health::Refusing => Err(ScaleError::Unreachable("connection refused".into())),
            Health::Throttling => Err(ScaleError::Throttled {
                retry_after: Duration::from_secs(1),
            }),
            Health::Hanging => {
                if self.random.bool() {
                    drop(execute(self));
                }
                self.api.unanswered.push(Box::new(reply));
                return;
            }
            Health::Slow(max_latency) => {
                return self.serve_slowly(host, timeout, max_latency, reply, execute);
            }
        };
        self.respond(host, reply, answer);
    }

    fn respond<T: Send + 'static>(
        &self,
        host: Host,
        reply: oneshot::Sender<Result<T, ScaleError>>,
        answer: Result<T, ScaleError>,
    ) {
        self.net.send(API, host, UNORDERED, move |_| {
            // Fails if the process has ended or no longer waits.
            drop(reply.send(answer));
        });
    }

    /// Executes a request at a random time before the response. A request that its client has cancelled is still
    /// executed in half of the cases.
    fn serve_slowly<T: Send + 'static>(
        &mut self,
        host: Host,
        timeout: Duration,
        max_latency: Duration,
        reply: oneshot::Sender<Result<T, ScaleError>>,
        execute: impl FnOnce(&mut Self) -> Result<T, ScaleError> + Send + 'static,
    ) {
        let latency = self.random.u64(micros(MIN_LATENCY)..=micros(max_latency));
        let until_executed = self.random.u64(0..=latency);
        let (respond_at, timeout) = (self.now + latency, micros(timeout));
        if until_executed >= timeout {
            self.schedule(self.now + timeout, move |sim| {
                sim.respond(host, reply, Err(ScaleError::Timeout));
            });
            return;
        }
        self.schedule(self.now + until_executed, move |sim| {
            if reply.is_closed() && sim.random.bool() {
                return;
            }
            let answer = execute(sim);
            sim.schedule(respond_at, move |sim| sim.respond(host, reply, answer));
        });
    }

    /// Runs `action` at the time `at`.
    pub(crate) fn schedule(&mut self, at: Time, action: impl FnOnce(&mut Self) + Send + 'static) {
        self.api.scheduled_count += 1;
        let key = (at, self.api.scheduled_count);
        self.api.scheduled.insert(key, Box::new(action));
    }

    pub(crate) fn read_scale(&self, target: usize) -> Scale {
        let deployment = &self.api.deployments[target];
        Scale {
            replicas: deployment.replicas,
            status_replicas: deployment.status,
            selector: None,
            resource_version: deployment.version.to_string(),
        }
    }

    pub(crate) fn write_scale(
        &mut self,
        request: ScaleRequest,
    ) -> Result<UpdatedScale, ScaleError> {
        let target = request.target;
        let deployment = &mut self.api.deployments[target];
        let holds = match &request.condition {
            None => true,
            Some(Condition::Version(version)) => *version == deployment.version.to_string(),
            Some(Condition::Replicas(replicas)) => *replicas == deployment.replicas,
        };
        self.checks.requests.push(request.clone());
        if !holds {
            self.api.conflicts += 1;
            self.trace.log(format_args!(
                "api: conflict: {} {} -> {} by {} of coordinator {}",
                TARGETS[target].name,
                deployment.replicas,
                request.replicas,
                request.leader,
                request.host
            ));
            return Err(ScaleError::Conflict);
        }
        let from = std::mem::replace(&mut deployment.replicas, request.replicas);
        self.api.version += 1;
        deployment.version = self.api.version;
        deployment.pods_change_at = Some(self.now + micros(ms(self.random.u64(300..1_500))));
        let updated = UpdatedScale {
            replicas: request.replicas,
            resource_version: deployment.version.to_string(),
        };
        self.trace.log(format_args!(
            "api: write: {} {from} -> {} by {} of coordinator {}, sent {} ms ago",
            TARGETS[target].name,
            request.replicas,
            request.leader,
            request.host,
            (self.now - request.sent) / 1_000
        ));
        self.publish(self.api.deployment_event(target));
        let logs = &self.checks.logs;
        let decision = logs.find_decision(request.leader, TARGETS[target].name, request.replicas);
        self.check_write(ScaleWrite {
            from,
            request,
            decision,
        });
        Ok(updated)
    }

    /// Runs the scheduled actions that are due, and the Deployment controller: it changes the number of pods of each
    /// target whose delay has passed.
    pub(crate) fn step_api(&mut self) {
        while let Some(next) = self.api.scheduled.first_entry()
            && next.key().0 <= self.now
        {
            next.remove()(self);
        }
        for (index, target) in TARGETS.iter().enumerate() {
            let deployment = &mut self.api.deployments[index];
            if deployment.pods_change_at.is_none_or(|due| self.now < due) {
                continue;
            }
            deployment.pods_change_at = None;
            if deployment.status == deployment.replicas {
                continue;
            }
            let before = std::mem::replace(&mut deployment.status, deployment.replicas);
            let after = deployment.status;
            self.api.version += 1;
            self.api.deployments[index].version = self.api.version;
            self.change_pods(target.name, before, after);
            self.publish(self.api.deployment_event(index));
        }
    }

    fn change_pods(&mut self, app: &str, before: i32, after: i32) {
        let created = (before..after).map(|n| ("ADDED", n));
        let deleted = (after..before).rev().map(|n| ("DELETED", n));
        for (kind, n) in created.chain(deleted) {
            self.api.version += 1;
            self.publish(pod_event(kind, self.api.version, app, n));
        }
    }

    /// Changes the number of pods that the trigger `kubernetes-workload` counts.
    pub(crate) fn set_producers(&mut self, count: i32) {
        let before = std::mem::replace(&mut self.api.producers, count);
        self.change_pods(PRODUCER, before, count);
    }

    /// Pauses or resumes all targets that have a replica count for pauses.
    pub(crate) fn set_targets_paused(&mut self, paused: bool) {
        self.api.paused = paused;
        let action = if paused { "pauses" } else { "resumes" };
        self.trace.log(format_args!("user {action} targets"));
        for (index, target) in TARGETS.iter().enumerate() {
            if target.paused.is_some() {
                self.api.version += 1;
                self.publish(self.api.scaled_object_event(index));
            }
        }
    }
}
