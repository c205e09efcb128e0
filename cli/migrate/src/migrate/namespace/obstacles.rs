//! What would leave the objects of a namespace with two writers, or with none, once KEDA no longer watches it.

use std::collections::BTreeSet;

use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use kube::{Api, Client, ResourceExt};
use neap_answers::Status;
use neap_client::inventory::{dynamic_api, list_decodable, list_if_served, resource, setting};
use neap_client::{Right, service_account};
use neap_cluster::{KedaScope, ScalingPauses};
use neap_console::error::CliError;

use super::operator::{Operator, template_of};
use crate::migrate::installer::Installer;

/// Returns why KEDA cannot give `namespace` up, or why the coordinators would not notice that.
pub(super) fn of_operator(
    operator: &Operator,
    coordinator: &StatefulSet,
    namespace: &str,
) -> Vec<String> {
    let mut problems = Vec::new();
    let home = &operator.namespace;
    let configured = setting(coordinator, "NEAP_KEDA_NAMESPACE");
    if !configured.map_or(operator.serves_metrics, |name| name == home.as_str()) {
        problems.push(format!(
            "Neap does not find KEDA's operator; set rbac.kedaNamespace={home}"
        ));
    }
    if !operator.scope.includes(namespace) {
        return problems;
    }
    if operator.own_namespaces().contains(namespace) {
        problems.push(format!("KEDA reads its own Secrets from {namespace}, so this namespace can only move with the rest"));
    }
    if operator.leaders.is_empty() {
        problems.push(format!("no ready pod of KEDA's operator in {home} holds a Lease, so Neap cannot verify what it watches; it has to run with --leader-elect"));
    }
    if Installer::of(&operator.deployment.metadata).contains(&Installer::AksAddOn) {
        problems.push(
            "AKS manages this KEDA and its watched namespaces; move the whole cluster".to_owned(),
        );
    }
    let version = operator
        .deployment
        .labels()
        .get("app.kubernetes.io/version");
    if let Some(version) =
        version.filter(|version| minor_of(version).is_some_and(|minor| minor < 14))
    {
        problems.push(format!(
            "KEDA {version} cannot watch a list of namespaces; that needs 2.14 or later"
        ));
    }
    let chart = operator.deployment.labels().get("helm.sh/chart");
    problems.extend(chart.and_then(|chart| of_chart(chart)));
    problems
}

/// Some charts render the RoleBinding of KEDA's own namespace twice if the list has it, which makes Helm's upgrade fail.
/// With any list, those of 2.16 also drop a permission without which the operator exits.
fn of_chart(label: &str) -> Option<String> {
    let version = label.strip_prefix("keda-")?;
    let patch: u32 = version.split(['.', '-', '_']).nth(2)?.parse().ok()?;
    let is_faulty = ((15, 2)..(18, 3)).contains(&(minor_of(version)?, patch));
    is_faulty.then(|| {
        format!("KEDA's chart {version} has wrong RBAC objects for a list of namespaces; upgrade it to 2.18.3 or later, or move the whole cluster")
    })
}

fn minor_of(version: &str) -> Option<u32> {
    version.strip_prefix("2.")?.split('.').next()?.parse().ok()
}

/// Returns the pauses and failing watches. Targets do not show them while KEDA is their owner.
pub(super) fn of_coordinator(status: &Status, namespaces: &BTreeSet<String>) -> Vec<String> {
    let pauses = status.paused_namespaces.iter().zip(&status.pauses);
    let pauses = pauses
        .filter(|(name, _)| {
            name.as_str() == ScalingPauses::ALL_NAMESPACES || namespaces.contains(name.as_str())
        })
        .map(|(_, pause)| format!("{pause}; end that with neap resume"));
    let watches = status.failing_watches().into_iter();
    let watches = watches.map(|watch| format!("the coordinator cannot watch {watch}"));
    pauses.chain(watches).collect()
}

/// Names the further operators that serve one of `namespaces`.
///
/// # Errors
/// The Deployments cannot be listed, or their rights cannot be reviewed.
pub(super) async fn other_operators(
    client: &Client,
    operator: &Operator,
    namespaces: &BTreeSet<String>,
) -> Result<Vec<String>, CliError> {
    let (deployments, _) = list_decodable(&Api::<Deployment>::all(client.clone()), None).await?;
    let mut problems = Vec::new();
    for other in &deployments {
        let (home, name) = (other.namespace().unwrap_or_default(), other.name_any());
        let is_same = home == operator.namespace && name == operator.deployment.name_any();
        let is_stopped = other.spec.as_ref().and_then(|spec| spec.replicas) == Some(0);
        let pod = template_of(other).filter(|_| !is_same && !is_stopped);
        let Some(scope) = pod.and_then(KedaScope::of) else {
            continue;
        };
        for namespace in namespaces.iter().filter(|one| scope.includes(one)) {
            // A tenant can copy the Deployment, but cannot grant it this right in the namespaces of others.
            let right = Right {
                verb: "patch",
                resource: "scaledobjects.keda.sh/status",
                namespace,
                name: "",
            };
            if right
                .is_granted_to(client, (&home, service_account(pod)))
                .await?
            {
                problems.push(format!("a second KEDA, the Deployment {home}/{name}, watches {namespace}; stop it, or change its WATCH_NAMESPACE"));
            }
        }
    }
    Ok(problems)
}

/// Names the HPAs of users that read external metrics. KEDA keeps that API, and answers only for what it watches.
///
/// # Errors
/// The HPAs cannot be listed.
pub(super) async fn hpas_of_users(
    client: &Client,
    namespace: &str,
) -> Result<Vec<String>, CliError> {
    let hpas = resource("autoscaling/v2", "HorizontalPodAutoscaler");
    let mut hpas = list_if_served(&dynamic_api(client, &hpas, Some(namespace)), None).await?;
    hpas.retain(|hpa| {
        let mut owners = hpa.owner_references().iter();
        let mut metrics = hpa.data["spec"]["metrics"].as_array().into_iter().flatten();
        !owners.any(|owner| owner.kind == "ScaledObject")
            && metrics.any(|metric| metric["type"] == "External")
    });
    let problems = hpas.iter().map(|hpa| {
        format!("HorizontalPodAutoscaler {namespace}/{} would lose the external metrics of KEDA; replace it by a ScaledObject", hpa.name_any())
    });
    Ok(problems.collect())
}

#[cfg(test)]
mod tests {
    use super::of_chart;

    #[test]
    fn charts_that_break_on_a_list_of_namespaces_are_refused() {
        for label in ["keda-2.15.2", "keda-2.16.1_build.5", "keda-2.18.2"] {
            let problem = of_chart(label).unwrap();
            assert!(problem.contains("upgrade it to 2.18.3"), "{problem}");
        }
        for label in ["keda-2.15.1", "keda-2.18.3", "keda-3.16.0", "other-2.16.0"] {
            assert_eq!(of_chart(label), None, "{label}");
        }
    }
}
