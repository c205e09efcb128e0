//! Reads a pod's resizes and OOM kills.

use std::collections::HashMap;

use jiff::Timestamp;
use kube_core::ResourceExt;

use super::pod::requests_of;
use super::pod_fields::{PartialCondition, PartialContainerStatus, PartialPod};
use super::pod_owner::owner;
use crate::{
    ActualSize, Container, OomKill, PendingResize, PodOwner, PodSizing, PodSpec, ResizeState,
    resize_record,
};

/// Longer messages of the kubelet are cut.
const MAX_MESSAGE_BYTES: usize = 512;

/// Returns why a pod can never be resized.
pub(super) fn resize_obstacle(pod: &PartialPod) -> Option<&'static str> {
    let own = pod.spec.resources.as_ref();
    if own.is_some_and(|own| !own.requests.is_empty() || !own.limits.is_empty()) {
        Some("it has pod-level resources")
    } else if pod.spec.os.as_ref().is_some_and(|os| os.name == "windows") {
        Some("it runs on Windows")
    } else if owner(pod) == Some(PodOwner::Node) {
        Some("it is a static pod")
    } else if pod.metadata.managed_fields.is_none() {
        // The API server does not start to track such an object again.
        Some("its managedFields were removed, so a resize would leave no record")
    } else {
        None
    }
}

/// Returns the time and the field manager of Neap's resizes, or of all others.
fn resizes(pod: &PartialPod, by_neap: bool) -> impl Iterator<Item = (Option<Timestamp>, &str)> {
    pod.managed_fields().iter().filter_map(move |entry| {
        let manager = entry.manager.as_deref()?;
        let time = entry.time.as_ref().map(|time| time.0);
        (resize_record::is_resize_manager(manager) == by_neap).then_some((time, manager))
    })
}

/// Sets the requests that Neap's first resize recorded, if the record fits these containers.
pub(super) fn set_recorded_requests(pod: &PartialPod, spec: &mut PodSpec) {
    let first = resizes(pod, true).min_by_key(|(time, _)| *time);
    let record = first.and_then(|(_, manager)| resize_record::decode(manager));
    if let Some(record) = record.filter(|record| record.len() == spec.long_running().count()) {
        for (container, requests) in spec.containers.iter_mut().zip(record) {
            container.recorded_requests = Some(requests);
        }
    }
}

/// Returns `None` for the usual pod, which was neither resized nor killed.
pub(super) fn sizing(pod: &PartialPod, spec: &PodSpec) -> Option<Box<PodSizing>> {
    let statuses = pod
        .status
        .container_statuses
        .iter()
        .chain(&pod.status.init_container_statuses);
    let statuses: HashMap<&str, _> = statuses.map(|status| (&*status.name, status)).collect();
    let (mut actual, mut oom_kills) = (Vec::new(), Vec::new());
    for container in spec.long_running() {
        if let Some(status) = statuses.get(&*container.name) {
            actual.extend(actual_size(container, status));
            oom_kills.extend(oom_kill(container, status));
        }
    }
    let [resized_at, foreign_at] =
        [true, false].map(|by_neap| resizes(pod, by_neap).filter_map(|(time, _)| time).max());
    let sizing = PodSizing {
        resized_at,
        is_foreign: foreign_at > resized_at,
        pending: pending_resize(pod, resized_at, !actual.is_empty()),
        actual: actual.into(),
        oom_kills: oom_kills.into(),
    };
    (sizing != PodSizing::default()).then(|| Box::new(sizing))
}

fn actual_size(container: &Container, status: &PartialContainerStatus) -> Option<ActualSize> {
    let resources = status
        .resources
        .as_ref()
        .filter(|resources| !resources.requests.is_empty())?;
    let (requests, limits) = (
        requests_of(&resources.requests),
        requests_of(&resources.limits),
    );
    ((requests, limits) != (container.requests, container.limits)).then(|| ActualSize {
        container: container.name.clone(),
        requests,
        limits,
    })
}

fn oom_kill(container: &Container, status: &PartialContainerStatus) -> Option<OomKill> {
    let mut runs = status
        .state
        .terminated
        .iter()
        .chain(&status.last_state.terminated);
    let run = runs.find(|run| run.reason.as_deref() == Some("OOMKilled"))?;
    Some(OomKill {
        container: container.name.clone(),
        at: run.finished_at.as_ref()?.0,
        started: run.started_at.as_ref().map(|time| time.0),
    })
}

fn pending_resize(
    pod: &PartialPod,
    resized_at: Option<Timestamp>,
    differs_from_spec: bool,
) -> Option<PendingResize> {
    let is_behind =
        |observed: Option<i64>| observed.is_some() && observed < pod.metadata.generation;
    let is_kubelet_behind = is_behind(pod.status.observed_generation);
    let condition = |type_: &str| {
        let mut conditions = pod.status.conditions.iter();
        conditions
            .find(|condition| condition.type_ == type_ && condition.status == "True")
            // That one is about a former spec.
            .filter(|condition| !(is_kubelet_behind && is_behind(condition.observed_generation)))
    };
    // With both conditions, the pending resize is the later one.
    match condition("PodResizePending").or_else(|| condition("PodResizeInProgress")) {
        Some(condition) => Some(reported_resize(condition, resized_at)),
        // A difference alone is no resize: a plugin of the runtime may have changed the container.
        None if differs_from_spec && (is_kubelet_behind || resized_at.is_some()) => {
            Some(PendingResize {
                state: ResizeState::InProgress,
                message: Box::default(),
                since: resized_at,
            })
        }
        None => None,
    }
}

fn reported_resize(condition: &PartialCondition, resized_at: Option<Timestamp>) -> PendingResize {
    let message = condition.message.as_deref().unwrap_or_default();
    let changed = condition.last_transition_time.as_ref().map(|time| time.0);
    PendingResize {
        state: match condition.reason.as_deref() {
            Some("Infeasible") => ResizeState::Infeasible,
            Some("Deferred") => ResizeState::Deferred,
            Some("Error") => ResizeState::Error,
            _ => ResizeState::InProgress,
        },
        message: message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)].into(),
        since: changed.max(resized_at),
    }
}

#[cfg(test)]
#[path = "pod_sizing_test.rs"]
mod tests;
