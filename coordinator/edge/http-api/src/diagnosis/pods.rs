//! Why the pods of a workload are not ready.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use neap_answers::wording::{count, some_of};
use neap_cluster::{ClusterCache, PodInfo, PodPhase, Readiness, StartProblem, TargetState};
use neap_units::{ObjectKey, TargetRef};

use super::{Findings, Platform, Weight};
use crate::HttpState;

/// Time after which a pod that is not ready counts, although others are.
const LONG_START: SignedDuration = SignedDuration::from_mins(10);

pub(crate) fn is_ready(pod: &PodInfo) -> bool {
    pod.is_active() && pod.ready == Readiness::True
}

pub(crate) fn count_ready(pods: &[Arc<PodInfo>]) -> i32 {
    pods.iter().map(|pod| i32::from(is_ready(pod))).sum()
}

/// Returns the time, unless the pods in the cache are outdated. They may have become ready long ago then.
pub(crate) fn now_if_pods_are_current(http: &HttpState, namespace: &Arc<str>) -> Option<Timestamp> {
    let is_current = http
        .cache
        .has_current_pods(namespace, http.clock.boottime());
    is_current.then(|| http.clock.wall())
}

/// Examines a workload and its pods.
pub(crate) fn of_workload(http: &HttpState, target: &TargetRef) -> Findings {
    let (cache, mut findings) = (&http.cache, Findings::default());
    let TargetState::Found(workload) = cache.target(target) else {
        return findings;
    };
    let (pods, kind, name) = (cache.pods_of(target), &target.kind, &target.name);
    if let Some(failure) = workload
        .replica_failure
        .as_ref()
        .filter(|_| workload.replicas > 0)
    {
        findings.add(
            by_readiness(&pods),
            format!("the {kind} {name} cannot create pods: {failure}"),
            "Raise the quota, or correct the pod template.",
        );
    } else if workload.replicas > 0
        && workload.status_replicas == 0
        && matches!(workload.selector, Ok(Some(_)))
        && !pods.iter().any(|pod| pod.is_active())
    {
        let object = format!("{}/{name}", kind.to_lowercase());
        let remedy = http.platform.inspect_unstarted(&object, &target.namespace);
        findings.add(
            Weight::Unready,
            format!("the {kind} {name} has no pod yet"),
            format!("If that lasts, {remedy}"),
        );
    }
    findings.and(of_pods(
        &pods,
        now_if_pods_are_current(http, &target.namespace),
        http.platform,
    ))
}

/// Examines the pods of a ScaledJob. Each Job starts anew, so pods that only start are no finding.
pub(crate) fn of_scaled_job(cache: &ClusterCache, key: &ObjectKey) -> Findings {
    let pods = cache.pods_of_workload(&key.namespace, "ScaledJob", &key.name);
    // `neap up` runs no Jobs.
    blocked(&pods, Platform::Kubernetes)
}

/// Names one pod for the worst that is known: that it cannot run, or else that it is not ready.
pub(crate) fn of_pods(
    pods: &[Arc<PodInfo>],
    now: Option<Timestamp>,
    platform: Platform,
) -> Findings {
    let mut findings = blocked(pods, platform);
    let unready = pods.iter().filter(|pod| pod.is_active() && !is_ready(pod));
    let since = |pod: &PodInfo| pod.ready_changed.or(pod.started).unwrap_or(Timestamp::MAX);
    let Some(oldest) = unready
        .min_by_key(|pod| since(pod))
        .filter(|_| findings.list.is_empty())
    else {
        return findings;
    };
    let (weight, how_long) =
        if now.is_some_and(|now| now.duration_since(since(oldest)) >= LONG_START) {
            (
                by_readiness(pods),
                format!(
                    "has not been ready for over {} minutes",
                    LONG_START.as_mins()
                ),
            )
        } else {
            findings.may_change = true;
            if count_ready(pods) > 0 {
                return findings;
            }
            (Weight::Unready, "is not ready yet".to_owned())
        };
    let probes = oldest.spec.probes.iter().flatten();
    let ports: BTreeSet<_> = probes.map(|probe| probe.port.to_string()).collect();
    let state = match oldest.phase {
        PodPhase::Running if platform == Platform::Local => {
            "it runs, but its readiness probe has not succeeded"
        }
        PodPhase::Running if !ports.is_empty() => &format!(
            "it runs, but its readiness or startup probe of port {} has not succeeded, or its node is down",
            some_of(ports.iter(), 3)
        ),
        PodPhase::Running => {
            "it runs, but a readiness probe, a startup probe or a readiness gate has not succeeded, or its node is down"
        }
        _ if platform == Platform::Local => "its command has not started",
        _ if oldest.node.is_none() => "it waits for a node",
        _ => "it waits for its images, volumes or init containers",
    };
    let object = format!("pod/{}", oldest.name);
    let remedy = match oldest.phase {
        PodPhase::Running => platform.inspect_unready(&object, &oldest.namespace),
        _ => platform.inspect_unstarted(&object, &oldest.namespace),
    };
    findings.add(
        weight,
        format!("the pod {} {how_long}: {state}", oldest.name),
        format!("If that lasts, {remedy}"),
    );
    findings
}

fn by_readiness(pods: &[Arc<PodInfo>]) -> Weight {
    match count_ready(pods) {
        0 => Weight::Fatal,
        _ => Weight::Partial,
    }
}

pub(super) fn blocked(pods: &[Arc<PodInfo>], platform: Platform) -> Findings {
    let mut findings = Findings::default();
    let unready = pods.iter().filter(|pod| pod.is_active() && !is_ready(pod));
    let blocked = unready.filter_map(|pod| Some((pod, pod.start_problem.as_deref()?)));
    // A node autoscaler may be about to add a node, so the other problems come first.
    let lacks_node = |problem: &StartProblem| matches!(problem, StartProblem::Unschedulable(_));
    let first = blocked
        .clone()
        .min_by_key(|(pod, problem)| (lacks_node(problem), &pod.name));
    let Some((pod, problem)) = first else {
        return findings;
    };
    let (cause, remedy) = match problem {
        StartProblem::Unschedulable(message) => (
            format!("no node fits: {message}"),
            "Add nodes, or correct the pod's requests, node selector, tolerations or volume claims.".to_owned(),
        ),
        StartProblem::Image { container, message } => (
            format!("the image of the container {container} cannot be pulled: {message}"),
            "Correct the image's name and tag, or imagePullSecrets.".to_owned(),
        ),
        StartProblem::Creation { container, message } => (
            format!("the container {container} cannot be started: {message}"),
            "Create what is missing, or correct the pod template.".to_owned(),
        ),
        StartProblem::Crash {
            container,
            is_out_of_memory: true,
            ..
        } => (
            format!("the container {container} runs out of memory (OOMKilled)"),
            "Raise its memory limit.".to_owned(),
        ),
        StartProblem::Crash {
            container,
            exit_code,
            ..
        } => {
            let code = exit_code.map(|code| format!(" with code {code}"));
            (
                format!(
                    "the container {container} keeps exiting{} (CrashLoopBackOff)",
                    code.unwrap_or_default()
                ),
                platform.read_log(pod, container),
            )
        }
    };
    let weight = if lacks_node(problem) {
        Weight::Partial
    } else {
        by_readiness(pods)
    };
    let affected = count(blocked.count() as u64, "pod");
    findings.add(weight, format!("{affected} cannot run: {cause}"), remedy);
    findings
}
