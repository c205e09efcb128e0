//! Finds `prometheus` triggers whose query the agents could answer from the pods of the target.

use std::sync::LazyLock;

use neap_api::{POD_METRIC, ScaleTrigger, ScaledObject};
use neap_exposition::{CompiledMatcher, MatchOp, Matcher, NAME_LABEL};
use neap_promql::Query;

use super::{Warning, examined, value};
use crate::POD_METRIC_PRESETS;

/// Labels in which Prometheus usually has the name of a pod's workload.
const WORKLOAD_LABELS: [&str; 6] = [
    "app",
    "app_kubernetes_io_name",
    "container",
    "deployment",
    "job",
    "service",
];

/// Metrics that describe a workload in such labels, but come from other pods.
const FOREIGN_PREFIXES: [&str; 9] = [
    "DCGM_",
    "container_",
    "haproxy_",
    "kafka_",
    "kong_",
    "kube_",
    "nginx_ingress_",
    "rabbitmq_",
    "traefik_",
];

/// The names of the metrics that the presets read, each with its preset.
static PRESET_METRICS: LazyLock<Vec<(CompiledMatcher, &str)>> = LazyLock::new(|| {
    let mut metrics = Vec::new();
    for preset in POD_METRIC_PRESETS {
        let texts = preset.queue.into_iter().flatten().chain([preset.query]);
        for query in texts.filter_map(|text| Query::parse(text).ok()) {
            let matchers = query.selection().selectors.iter().flatten();
            let names = matchers.filter(|matcher| matcher.label == NAME_LABEL);
            metrics.extend(
                names.filter_map(|name| Some((CompiledMatcher::new(name).ok()?, preset.name))),
            );
        }
    }
    metrics
});

/// Returns a hint for each `prometheus` trigger that a `pod-metric` trigger could probably replace.
#[must_use]
pub fn pod_metric_hints(object: &ScaledObject) -> Vec<Warning> {
    let triggers = &object.spec.triggers;
    // The author knows the type. The other trigger may be there to wake the target.
    if triggers.iter().any(|trigger| trigger.type_ == POD_METRIC) {
        return Vec::new();
    }
    let hints = examined(triggers).filter_map(|(path, trigger)| hint(&path, trigger, object));
    hints.collect()
}

fn hint(path: &str, trigger: &ScaleTrigger, object: &ScaledObject) -> Option<Warning> {
    let text = (trigger.type_ == "prometheus").then(|| value(trigger, "query"))?;
    let (query, target) = (Query::parse(text).ok()?, &object.spec.scale_target_ref.name);
    let selectors = &query.selection().selectors;
    // Matchers on `pod` are not among the selectors.
    let names_pods = text.contains(&format!("pod=~\"{target}"));
    let names_target = |matcher: &Matcher| {
        matcher.op == MatchOp::Equal
            && matcher.value == *target
            && WORKLOAD_LABELS.contains(&&*matcher.label)
    };
    let (mut preset, mut selects_part) = (None, false);
    for selector in selectors {
        let name = &selector
            .iter()
            .find(|matcher| matcher.label == NAME_LABEL)?
            .value;
        let known = PRESET_METRICS
            .iter()
            .find(|(metric, _)| metric.matches(name));
        // A recording rule has a colon in its name, and exists only in Prometheus.
        let is_foreign = name.contains(':')
            || FOREIGN_PREFIXES
                .iter()
                .any(|prefix| name.starts_with(prefix));
        if known.is_none() && (is_foreign || !(names_pods || selector.iter().any(names_target))) {
            return None;
        }
        // Istio's callers report these.
        if selector
            .iter()
            .any(|one| one.label == "reporter" && one.value == "source")
        {
            return None;
        }
        let is_plain =
            |one: &Matcher| one.label == NAME_LABEL || WORKLOAD_LABELS.contains(&&*one.label);
        selects_part |= !selector.iter().all(is_plain);
        preset = preset.or(known.map(|(_, preset)| preset));
    }
    let mut remedy = match preset.filter(|_| !selects_part) {
        Some(preset) => format!("try the type pod-metric with preset: {preset}"),
        None => "try the type pod-metric, without the labels that Prometheus adds".to_owned(),
    };
    if object
        .spec
        .idle_replica_count
        .unwrap_or(object.spec.min_replicas())
        == 0
    {
        remedy += "; it needs a minimum of 1, or another trigger that wakes the target";
    }
    (!selectors.is_empty()).then(|| {
        Warning::new(
            "could-be-pod-metric",
            format!("{path}.metadata.query"),
            "it seems to read the target's own pods, which Neap can do every second without Prometheus",
            remedy,
        )
    })
}
