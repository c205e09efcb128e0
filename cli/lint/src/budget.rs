//! PodDisruptionBudgets that let no pod be evicted.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use neap_api::{DEFAULT_MAX_REPLICAS, Selector};
use neap_manifest::{Document, Head};

use crate::finding::Findings;
use crate::finding::Severity::{Hint, Unchecked, Warning};
use crate::neighbours::{LabelsOf, Neighbours, Role};
use crate::rivals::candidates;

const CODE: &str = "budget-blocks-drains";
/// How each message about a budget ends, after its cause.
pub const BLOCKED_DRAINS: &str =
    ". Node autoscalers keep the nodes, and other drains wait unless Neap replaces the pods";
const REMEDY: &str = "use maxUnavailable: 1. To keep a single replica available, label its namespace neap.dev/replace-before-eviction=true";

pub(crate) fn is_budget(head: &Head) -> bool {
    (&*head.api_version, &*head.kind) == ("policy/v1", "PodDisruptionBudget")
}

pub(crate) fn check(neighbours: &Neighbours<'_>, findings: &mut Findings<'_>) {
    let budget = findings.document;
    // Without a selector, it applies to no pod.
    let selector = budget.get::<LabelSelector>("spec.selector");
    let Some(Ok(selector)) = selector.as_ref().map(Selector::from_object) else {
        return;
    };
    let always = format!("it lets no pod be evicted{BLOCKED_DRAINS}");
    // Both fields are rounded up.
    let pods = |field, of: i64| match budget.get::<IntOrString>(field)? {
        IntOrString::Int(number) => Some(number.into()),
        IntOrString::String(text) => {
            let percent = i64::from(text.strip_suffix('%')?.parse::<u8>().ok()?);
            Some((percent * of + 99) / 100)
        }
    };
    if pods("spec.maxUnavailable", 100) == Some(0) {
        return findings.add(Warning, CODE, "spec.maxUnavailable", always, REMEDY);
    }
    let field = "spec.minAvailable";
    if budget
        .get::<String>(field)
        .is_some_and(|text| text == "100%")
    {
        return findings.add(Warning, CODE, field, always, REMEDY);
    }
    let Ok(workloads) = neighbours.selected(budget, &selector, LabelsOf::Pods) else {
        return findings.add_skipped(Unchecked, "spec.selector", "the labels of workloads");
    };
    let mut ranges = workloads
        .iter()
        .map(|workload| replicas(workload, neighbours));
    let add = |(fewest, most), range: Option<(i64, i64)>| {
        range.map(|(min, max)| (fewest + min, most + max))
    };
    let Some((fewest, most)) = ranges.try_fold((0, 0), add) else {
        return;
    };
    let blocks = |replicas: i64| replicas > 0 && pods(field, replicas) >= Some(replicas);
    if blocks(most) {
        let message = format!(
            "it lets no pod be evicted, because the replicas are at most {most}{BLOCKED_DRAINS}"
        );
        // Charts render this for a single replica, which Neap can replace before a drain.
        let severity = if most == 1 { Hint } else { Warning };
        findings.add(severity, CODE, field, message, REMEDY);
    } else if blocks(fewest.max(1)) && most > 0 {
        let message = format!(
            "it lets no pod be evicted while the replicas are at {}{BLOCKED_DRAINS}",
            fewest.max(1)
        );
        findings.add(Hint, CODE, field, message, REMEDY);
    }
}

/// Returns the fewest and the most replicas of a workload, unless a placeholder hides them.
fn replicas(workload: &Document, neighbours: &Neighbours<'_>) -> Option<(i64, i64)> {
    let number = |of: &Document, field, default: i32| {
        let number = if of.has(field) {
            of.get::<i32>(field)?
        } else {
            default
        };
        Some(i64::from(number))
    };
    let scalers = candidates(
        &[Role::Scales(workload.head.name().into())],
        workload,
        neighbours,
    );
    let Some(scaler) = scalers.first() else {
        return number(workload, "spec.replicas", 1).map(|replicas| (replicas, replicas));
    };
    let (min, max) = match scaler.head.kind.as_str() {
        "HorizontalPodAutoscaler" => ("spec.minReplicas", "spec.maxReplicas"),
        "HTTPScaledObject" => ("spec.replicas.min", "spec.replicas.max"),
        _ => ("spec.minReplicaCount", "spec.maxReplicaCount"),
    };
    number(scaler, min, 1).zip(number(scaler, max, DEFAULT_MAX_REPLICAS))
}
