//! Says in an Event why an eviction was not held. Any replica does that, after it has answered.

use std::collections::HashSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use neap_cluster::ApiError;
use neap_control::{AnyReplica, ApiClient};
use neap_kube_access::{NewEvent, Regarding};
use neap_units::ObjectKey;
use neap_units::clock::Clock;
use tokio::sync::mpsc;

use crate::DrainMetrics;
use crate::metrics::Outcome;
use crate::rules::Obstacle;

/// So many Events may wait, and so many pods are remembered. Further Events are dropped.
pub(crate) const MAX_PASSED: usize = 4_096;

/// An eviction that was not held.
pub(crate) struct Passed {
    pub(crate) pod: ObjectKey,
    pub(crate) subject: Subject,
    pub(crate) obstacle: Obstacle,
}

/// What an Event is about.
pub(crate) struct Subject {
    pod_uid: String,
    /// The pod's Deployment, or else its controller.
    workload: OwnerReference,
}

impl Subject {
    pub(crate) fn new(pod_uid: &str, workload: OwnerReference) -> Self {
        let pod_uid = pod_uid.to_owned();
        Self { pod_uid, workload }
    }
}

/// Reports each pod once, although a disruption budget may have its eviction repeated for hours.
pub(crate) async fn report(
    mut queue: mpsc::Receiver<Passed>,
    api: &ApiClient<AnyReplica>,

    clock: &dyn Clock,
    metrics: &DrainMetrics,
) {
    let mut reported = HashSet::new();
    while let Some(Passed {
        pod,
        subject,
        obstacle,
    }) = queue.recv().await
    {
        let Subject {
            pod_uid: uid,
            workload,
        } = subject;
        if reported.len() >= MAX_PASSED {
            reported.clear();
        }
        if !reported.insert(uid.clone()) {
            continue;
        }
        let event = NewEvent {
            regarding: Regarding {
                api_version: &workload.api_version,
                kind: &workload.kind,
                namespace: &pod.namespace,
                name: &workload.name,
                uid: Some(&workload.uid),
            },
            pod_name: api.pod_name(),
            time: clock.wall(),
            action: "Evicting",
            reason: "EvictionNotHeld",
            note: &format!(
                "Pod {} may be evicted before it is replaced: {obstacle}",
                pod.name
            ),
            warning: obstacle != Obstacle::OpenNode,
        };
        // Three replicas review each eviction. With one name, only the first of them creates the Event, and counts.
        let mut body = event.body();
        body["metadata"]["name"] = format!("neap-not-held.{uid}").into();
        let path = format!("/apis/events.k8s.io/v1/namespaces/{}/events", pod.namespace);
        match api.create(&path, body).await {
            Err(ApiError::Refused(message)) if message.ends_with("already exists") => continue,
            Err(error) => {
                tracing::warn!(%pod, %obstacle, %error, "an eviction was not held, and its Event is lost")
            }
            Ok(_) => {}
        }
        metrics.count(Outcome::NotHeld);
    }
}
