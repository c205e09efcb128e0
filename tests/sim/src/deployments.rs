//! The scaled Deployments, and a fake of their controller, which creates, deletes and replaces pods with a delay.

use std::ops::Range;

use neap_cluster::Scale;
use serde_json::{Value, json};

use crate::load::{NAMESPACE, TARGETS};
use crate::sim::Sim;
use crate::watches::WatchEvent;

/// The app label of the pods that the trigger `kubernetes-workload` counts.
pub(crate) const PRODUCER: &str = "producer";

/// The Deployment of a target.
#[derive(Clone)]
pub(crate) struct Deployment {
    name: &'static str,
    pub(crate) replicas: i32,
    pub(crate) version: u64,
    generation: u64,
    /// Numbers of its pods.
    pods: Range<i32>,
    /// Pods with a lower number have an earlier template.
    first_updated: i32,
}

impl Deployment {
    pub(crate) fn new(name: &'static str, replicas: i32) -> Self {
        Self {
            name,
            replicas,
            version: 1,
            generation: 1,
            pods: 0..replicas,
            first_updated: 0,
        }
    }

    pub(crate) fn object(&self) -> Value {
        let metadata = json!({
            "name": self.name,
            "namespace": NAMESPACE,
            "uid": format!("deployment-{}", self.name),
            "generation": self.generation,
            "resourceVersion": self.version.to_string(),
        });
        json!({
            "metadata": metadata,
            "spec": {"replicas": self.replicas, "selector": {"matchLabels": {"app": self.name}}},
            "status": {"replicas": self.pods.len()},
        })
    }

    pub(crate) fn event(&self) -> WatchEvent {
        WatchEvent::new("deployments", "MODIFIED", self.version, self.object(), None)
    }

    pub(crate) fn scale(&self) -> Scale {
        Scale {
            replicas: self.replicas,
            status_replicas: self.pods.end - self.pods.start,
            selector: None,
            resource_version: self.version.to_string(),
        }
    }

    pub(crate) fn list_pods(&self) -> impl Iterator<Item = WatchEvent> {
        list_pods(self.name, self.pods.clone())
    }

    /// Returns the pods after the controller's next step. A rollout adds a quarter, and then removes the oldest.
    fn next_pods(&self) -> Range<i32> {
        let Range { start, end } = self.pods;
        if end - start > self.replicas {
            return end - self.replicas..end;
        }
        let surge = (self.first_updated - start).clamp(0, (self.replicas + 3) / 4);
        start..start + self.replicas + surge
    }
}

pub(crate) fn list_pods(app: &str, pods: Range<i32>) -> impl Iterator<Item = WatchEvent> {
    pods.map(move |n| pod_event("ADDED", 1, app, n))
}

fn pod_event(kind: &str, version: u64, app: &str, n: i32) -> WatchEvent {
    let name = format!("{app}-{n}");
    let pod = json!({
        "metadata": {"name": name, "namespace": NAMESPACE, "uid": name, "labels": {"app": app}},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    });
    WatchEvent::new("pods", kind, version, pod, None)
}

impl Sim {
    pub(crate) fn set_replicas(&mut self, target: usize, replicas: i32) {
        let deployment = &mut self.api.etcd.deployments[target];
        deployment.replicas = replicas;
        deployment.generation += 1;
        self.deployment_changed(target);
    }

    /// Changes the pod template of a target.
    pub(crate) fn start_rollout(&mut self, target: usize) {
        let deployment = &mut self.api.etcd.deployments[target];
        self.trace
            .log(format_args!("user rolls out {}", deployment.name));
        deployment.first_updated = deployment.pods.end;
        deployment.generation += 1;
        self.deployment_changed(target);
    }

    fn deployment_changed(&mut self, target: usize) {
        self.api.etcd.deployments[target].version = self.api.next_version();
        self.publish(self.api.served_deployment(target).event());
        self.schedule_within(300..1_500, move |sim| sim.sync_deployment(target));
    }

    /// Takes one step of the controller.
    pub(crate) fn sync_deployment(&mut self, target: usize) {
        let deployment = &mut self.api.etcd.deployments[target];
        let after = deployment.next_pods();
        let before = std::mem::replace(&mut deployment.pods, after.clone());
        if before != after {
            self.change_pods(TARGETS[target].name, before, after);
            self.deployment_changed(target);
        }
    }

    fn change_pods(&mut self, app: &str, before: Range<i32>, after: Range<i32>) {
        for (kind, pods, others) in [("ADDED", &after, &before), ("DELETED", &before, &after)] {
            for n in pods.clone().filter(|n| !others.contains(n)) {
                let version = self.api.next_version();
                self.publish(pod_event(kind, version, app, n));
            }
        }
    }

    /// Changes the number of pods that the trigger `kubernetes-workload` counts.
    pub(crate) fn set_producers(&mut self, count: i32) {
        let before = std::mem::replace(&mut self.api.etcd.producers, count);
        self.change_pods(PRODUCER, 0..before, 0..count);
    }
}
