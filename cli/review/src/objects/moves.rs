//! Which autoscalers would move to Neap unchanged, and which disruption budgets block a drain.

use std::collections::BTreeMap;

use neap_client::hpa::{self, Hpa};
use neap_lint::{BLOCKED_DRAINS, Coverage, Neighbours, Severity};
use neap_migrate::adopt::obstacles_in_objects;
use serde_json::Value;

use super::json::{items, object_ref, text, verdict};
use super::listing::ClusterObjects;
use super::workloads::{HPA, SCALED_OBJECT};
use crate::report::Verdict;

/// The logins that need a setting in Neap's chart, by their field in a TriggerAuthentication.
const SETTINGS: [(&str, &str); 4] = [
    (
        "podIdentity",
        "the cloud must trust Neap's ServiceAccount, and the chart needs podIdentity",
    ),
    (
        "hashiCorpVault",
        "Vault must trust Neap, and the chart needs podIdentity.allowedHosts",
    ),
    (
        "boundServiceAccountToken",
        "the chart needs authentication.boundTokens",
    ),
    ("filePath", "the chart needs a volume with its files"),
];

/// Returns each ScaledObject, ScaledJob and plain HPA, with what it needs first.
pub(super) fn moves(objects: &ClusterObjects) -> Vec<Verdict> {
    let neighbours = Neighbours::new(&objects.documents, objects.coverage());
    let hpas = objects
        .of_kind(HPA)
        .filter_map(|hpa| serde_json::from_value(hpa).ok());
    let adoptions = obstacles_in_objects(hpas.collect());
    let authentications = objects
        .of_kind("TriggerAuthentication")
        .chain(objects.of_kind("ClusterTriggerAuthentication"));
    let authentications: BTreeMap<_, _> = authentications
        .map(|object| (key(&object), object))
        .collect();
    let mut moves = Vec::new();
    for (document, object) in objects.with_json() {
        let own = object_ref(&object);
        let is_generated = own.kind == HPA
            && serde_json::from_value::<Hpa>(object.clone())
                .is_ok_and(|hpa| hpa::creator(&hpa).is_some());
        if is_generated || ![HPA, SCALED_OBJECT, "ScaledJob"].contains(&own.kind.as_str()) {
            continue;
        }
        let findings = neap_lint::check(document, &neighbours).unwrap_or_default();
        let serious = findings
            .iter()
            .filter(|found| matches!(found.severity, Severity::Error | Severity::Unchecked));
        let mut obstacles: Vec<String> = serious
            .map(|found| {
                let unchecked = if found.severity == Severity::Error {
                    ""
                } else {
                    "not checked: "
                };
                format!(
                    "{unchecked}{}: {}",
                    found.field.as_deref().unwrap_or("spec"),
                    found.message
                )
            })
            .collect();
        match &adoptions {
            _ if own.kind != HPA => {}
            Ok(all) => {
                obstacles.extend(all.get(&format!("{}/{}", own.namespace, own.name)).cloned())
            }
            Err(error) => obstacles.push(format!("not checked: {}", error.message())),
        }
        for reference in
            items(&object["spec"]["triggers"]).map(|trigger| &trigger["authenticationRef"])
        {
            let namespace = if reference["kind"] == "ClusterTriggerAuthentication" {
                ""
            } else {
                &own.namespace
            };
            let name = text(&reference["name"]).unwrap_or_default();
            let login = authentications.get(&(namespace.to_owned(), name.to_owned()));
            let uses = |field: &str| {
                login.is_some_and(|login| {
                    !login["spec"][field].is_null() && login["spec"][field]["provider"] != "none"
                })
            };
            let needed = SETTINGS.iter().filter(|(field, _)| uses(field));
            obstacles.extend(needed.map(|(field, setting)| {
                format!("its authentication {name} has {field}: {setting}")
            }));
        }
        obstacles.dedup();
        moves.push(verdict(&object, obstacles));
    }
    moves.sort_by_key(|one| one.obstacles.is_empty());
    moves
}

fn key(object: &Value) -> (String, String) {
    let own = object_ref(object);
    (own.namespace, own.name)
}

pub(super) fn blocking_budgets(objects: &ClusterObjects) -> Vec<Verdict> {
    let neighbours = Neighbours::new(&objects.documents, Coverage::Files);
    let budgets = objects
        .with_json()
        .filter(|(document, _)| document.head.kind == "PodDisruptionBudget");
    let blocking = budgets.filter_map(|(document, object)| {
        let findings = neap_lint::check(document, &neighbours)?;
        let found = findings
            .iter()
            .find(|found| found.code == "budget-blocks-drains")?;
        let cause = found.message.strip_suffix(BLOCKED_DRAINS)?;
        Some(verdict(
            &object,
            vec![format!("{cause}; use maxUnavailable: 1")],
        ))
    });
    blocking.collect()
}
