//! A KEDA in the cluster, and tools that need the HPAs that it creates.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::api::{Api, all, namespace_of, text};
use crate::outcome::{Checked, Outcome, Unchecked};
use crate::values::{COMPANIONS, Values};

const EXTERNAL_METRICS: &str =
    "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.external.metrics.k8s.io";
/// Age at which a Lease counts as abandoned. It is generous, because the clock of this machine may differ.
const ABANDONED_AFTER: SignedDuration = SignedDuration::from_mins(10);
/// API groups of tools that need an HPA object, and what happens without one.
const TOOLS: [(&str, &str); 2] = [
    (
        "carbonaware.kubernetes.azure.com",
        "the carbon-aware KEDA operator, which reports an error",
    ),
    (
        "apps.wandb.com",
        "Weights & Biases, whose chart resets the replicas at each upgrade",
    ),
];
const KNATIVE: &str = "Knative's autoscaler-keda, whose new revisions do not become ready";

pub(crate) struct Keda {
    namespace: String,
    /// Whether its operator renews the Lease with the default name.
    is_running: bool,
    /// Whether it serves external metrics, by which the coordinator finds it.
    serves_metrics: bool,
}

pub(crate) async fn find(api: &Api, now: Timestamp) -> Checked<Option<Keda>> {
    let service = api.get(EXTERNAL_METRICS).await?.unwrap_or_default();
    let serves_metrics = text(&service, "/spec/service/name").ends_with("-metrics-apiserver");
    let by_name = all().fields("metadata.name=operator.keda.sh");
    let mut leases = api
        .list("/apis/coordination.k8s.io/v1/leases", by_name)
        .await?;
    leases.retain(|lease| {
        let renewed = text(lease, "/spec/renewTime").parse::<Timestamp>();
        let is_recent = renewed.is_ok_and(|renewed| renewed.duration_until(now) < ABANDONED_AFTER);
        is_recent && !text(lease, "/spec/holderIdentity").is_empty()
    });
    let namespace = match serves_metrics {
        true => Some(text(&service, "/spec/service/namespace")),
        false => leases.first().map(namespace_of),
    };
    Ok(namespace.map(|namespace| Keda {
        namespace: namespace.to_owned(),
        is_running: leases.iter().any(|lease| namespace_of(lease) == namespace),
        serves_metrics,
    }))
}

pub(crate) fn check(keda: &Checked<Option<Keda>>) -> Checked {
    let Some(keda) = keda.as_ref().map_err(Clone::clone)? else {
        return Ok(Outcome::ok("no KEDA was found"));
    };
    let namespace = &keda.namespace;
    let state = if keda.is_running {
        "runs"
    } else {
        "is installed"
    };
    let mut remedy = "Run neap migrate check before you remove it: helm uninstall keda deletes all ScaledObjects.".to_owned();
    if !keda.serves_metrics {
        // Not among the values, because any tenant can create such a Lease.
        remedy += &format!(
            " It serves no external metrics, so set rbac.kedaNamespace={namespace} if it is the cluster's KEDA."
        );
    }
    let message = format!(
        "KEDA {state} in namespace {namespace}; while its operator runs, Neap only observes what KEDA scales"
    );
    Ok(Outcome::warning(message, remedy))
}

/// Returns the values with which KEDA's users keep their HPAs. A Lease alone is no reason, because any tenant can create one.
pub(crate) fn proposed_values(keda: &Checked<Option<Keda>>) -> Option<Value> {
    matches!(keda, Ok(Some(found)) if found.serves_metrics)
        .then(|| json!({"hpas": {"forScaledObjects": true}}))
}

pub(crate) async fn check_tools(
    api: &Api,
    keda: &Checked<Option<Keda>>,
    values: &Values,
) -> Checked {
    let mut outcome = if values.flag(COMPANIONS) {
        Outcome::ok(format!(
            "{COMPANIONS} is true, so tools find an HPA for each ScaledObject"
        ))
    } else {
        let found = find_tools(api, keda).await;
        found.unwrap_or_else(Unchecked::into_unknown)
    };
    outcome.values = proposed_values(keda);
    Ok(outcome)
}

async fn find_tools(api: &Api, keda: &Checked<Option<Keda>>) -> Checked {
    let by_name = all().fields("metadata.name=autoscaler-keda");
    let knative = api
        .list_metadata("/apis/apps/v1/deployments", by_name)
        .await?;
    let mut found = Vec::from_iter(knative.first().map(|_| KNATIVE));
    for (group, tool) in TOOLS {
        if api.get(&format!("/apis/{group}")).await?.is_some() {
            found.push(tool);
        }
    }
    let others = "charts that look up an HPA, cost and right-sizing tools, and kubectl get hpa";
    let remedy = format!("Set {COMPANIONS}=true, so that each ScaledObject has its HPA.");
    Ok(if !found.is_empty() {
        let message = format!(
            "Neap creates no HPA objects, but these need them: {}. So may {others}",
            found.join("; ")
        );
        Outcome::warning(message, remedy)
    } else if matches!(keda, Ok(Some(_))) {
        let message = format!(
            "Neap creates no HPA objects; no known tool needs them here, but these cannot be detected: {others}"
        );
        Outcome::warning(message, remedy)
    } else {
        Outcome::ok("none of the tools that are known to need HPA objects was found")
    })
}
