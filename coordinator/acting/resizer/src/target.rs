//! Finds the pods of a VerticalPodAutoscaler.

use std::collections::BTreeSet;
use std::sync::Arc;

use neap_api::validate::is_object_name;
use neap_cluster::{PodInfo, Selector};
use neap_kube_access::scale_path;
use neap_recommender::WorkloadKey;
use neap_units::TargetRef;
use neap_units::clock::BootTime;

use crate::ResizerContext;
use crate::fields::shorten;
use crate::vpa::Vpa;

/// The cache knows the pods of these kinds by their owner.
const BUILT_IN: [&str; 7] = [
    "Deployment",
    "StatefulSet",
    "DaemonSet",
    "ReplicaSet",
    "ReplicationController",
    "Job",
    "CronJob",
];
/// A selector is read again after so many intervals.
const SELECTOR_INTERVALS: u32 = 10;
/// The histories of all selected workloads are merged for each recommendation.
const MAX_WORKLOADS: usize = 64;
const MAX_SELECTOR_BYTES: usize = 4_096;

/// Remembers the selector of a target that owns its pods through other workloads, and until when it is used.
#[derive(Debug, Default)]
pub(crate) struct Target(Option<(Result<Selector, String>, BootTime)>);

impl Target {
    /// Returns the active pods, sorted by name, and claims their workloads. An error is a message for the status.
    pub(crate) async fn pods(
        &mut self,
        context: &ResizerContext,
        vpa: &Vpa,
    ) -> Result<Vec<Arc<PodInfo>>, String> {
        let TargetRef {
            namespace,
            kind,
            name,
            ..
        } = &vpa.target;
        let mut pods = context.cache.pods_of_workload(namespace, kind, name);
        let owns_pods = !pods.is_empty()
            || BUILT_IN.contains(&&**kind)
            || !context.recommender.histories(&[vpa.workload()]).is_empty();
        if !owns_pods {
            let selector = self.selector(context, &vpa.target).await?;
            pods = context.cache.pods_matching(namespace, &selector);
        }
        pods.retain(|pod| pod.is_active());
        pods.sort_unstable_by(|a, b| a.name.cmp(&b.name));

        let workloads = if owns_pods {
            BTreeSet::from([vpa.workload()])
        } else {
            pods.iter().map(|pod| WorkloadKey::of(pod)).collect()
        };
        match workloads.len() {
            // At zero replicas, the history is that of the last pods.
            0 => {}
            1..=MAX_WORKLOADS => context
                .watches
                .objects
                .lock()
                .set_workloads(vpa, workloads.into_iter().collect()),
            count => {
                return Err(format!(
                    "spec.targetRef: {kind} {name:?} selects pods of {count} workloads; at most {MAX_WORKLOADS} are allowed"
                ));
            }
        }
        Ok(pods)
    }

    async fn selector(
        &mut self,
        context: &ResizerContext,
        target: &TargetRef,
    ) -> Result<Selector, String> {
        let now = context.clock.boottime();
        if let Some((known, _)) = self.0.as_ref().filter(|(_, until)| now < *until) {
            return known.clone();
        }
        let selector = read_selector(context, target)
            .await
            .map_err(|error| shorten(&error));
        let intervals = if selector.is_ok() {
            SELECTOR_INTERVALS
        } else {
            1
        };
        self.0 = Some((selector.clone(), now + context.interval() * intervals));
        selector
    }
}

async fn read_selector(context: &ResizerContext, target: &TargetRef) -> Result<Selector, String> {
    let TargetRef { kind, name, .. } = target;
    // It becomes part of a path.
    if !is_object_name(name) {
        return Err(format!(
            "spec.targetRef.name: {name:?} is not the name of an object; allowed are a-z, 0-9, - and ."
        ));
    }
    let resource = context.discovery.resolve(target).await;
    let resource = resource.map_err(|problem| {
        problem
            .to_string()
            .replace("scaleTargetRef", "spec.targetRef")
    })?;
    let scale = context.api.get(&scale_path(&resource, target)).await;
    let scale = scale
        .map_err(|error| {
            format!("spec.targetRef: cannot read the scale of {kind} {name:?}: {error}")
        })?
        .ok_or_else(|| format!("spec.targetRef.name: there is no {kind} {name:?}"))?;
    scale["status"]["selector"]
        .as_str()
        .filter(|text| text.len() <= MAX_SELECTOR_BYTES)
        .and_then(|text| Selector::parse(text).ok())
        .filter(|selector| !selector.selects_everything())
        .ok_or_else(|| {
            format!("spec.targetRef: the scale of {kind} {name:?} has no valid status.selector")
        })
}
