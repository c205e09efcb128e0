//! Whether the custom resource definitions exist, and have all fields of this version.

use std::sync::LazyLock;

use futures::future::try_join_all;
use serde_json::Value;

use crate::api::{Api, is_deleted, items, name, text};
use crate::outcome::{Checked, Outcome, some_of};

/// File by file, because the chart's other CRDs may belong to KEDA or its HTTP add-on.
const UPDATE: &str = "helm pull CHART --version VERSION --untar, and for each of these CRDs: \
    kubectl apply --server-side --force-conflicts -f neap/charts/neap-crds/crds/FILE";

/// The definitions of this version.
pub(crate) static OWN: LazyLock<Vec<Value>> = LazyLock::new(neap_api::crd::all);

/// `are_installed_next` is whether the chart is going to install those that are missing.
pub(crate) async fn check(api: &Api, are_installed_next: bool) -> Checked {
    let own = &*OWN;
    let found = try_join_all(own.iter().map(async |definition| {
        let path = format!(
            "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{}",
            name(definition)
        );
        api.get(&path).await
    }));
    let found = found.await?;
    let (mut missing, mut deleted, mut outdated) = (Vec::new(), Vec::new(), Vec::new());
    let mut lacks_required = false;
    for (own, found) in own.iter().zip(&found) {
        match found {
            None => {
                missing.push(name(own));
                lacks_required |= text(own, "/spec/group") == "keda.sh";
            }
            Some(found) if is_deleted(found) => deleted.push(name(own)),
            Some(found) => {
                outdated.extend(lacks(own, found).map(|what| format!("{} lacks {what}", name(own))))
            }
        }
    }
    let lacking = format!("CRDs are missing: {}", some_of(&missing, ", "));
    Ok(if !deleted.is_empty() {
        Outcome::failed(
            format!(
                "CRDs are being deleted, with all of their objects: {}",
                some_of(deleted, ", ")
            ),
            "If you need the objects, save them now with neap migrate check, then run neap migrate restore.",
        )
    } else if lacks_required && !are_installed_next {
        Outcome::failed(lacking, format!("Install them: {UPDATE}"))
    } else if !outdated.is_empty() {
        Outcome::warning(
            format!(
                "CRDs are outdated, so the API server drops fields: {}",
                some_of(outdated, "; ")
            ),
            format!(
                "Helm does not update CRDs (install with --server-side=false in Helm 4). Upgrade KEDA if they are its own, or else: {UPDATE}"
            ),
        )
    } else if are_installed_next && missing.len() < own.len() {
        Outcome::ok(format!(
            "the chart installs {} CRDs; {} exist and are current; with Helm 4, add --server-side=false to leave them alone",
            missing.len(),
            own.len() - missing.len()
        ))
    } else if missing.is_empty() {
        Outcome::ok(format!(
            "all {} CRDs exist and have the fields of this version",
            own.len()
        ))
    } else if are_installed_next {
        Outcome::ok(format!("the chart installs {} CRDs", missing.len()))
    } else {
        Outcome::warning(
            lacking,
            format!("To use these kinds, install them: {UPDATE}"),
        )
    })
}

/// Describes what `found` lacks of `own`.
fn lacks(own: &Value, found: &Value) -> Option<String> {
    let own = &own["spec"]["versions"][0];
    let mut versions = items(found, "/spec/versions").iter();
    let Some(found) =
        versions.find(|found| found["name"] == own["name"] && found["served"] == true)
    else {
        return Some(format!("the version {}", text(own, "/name")));
    };
    let mut fields = Vec::new();
    let (own, found) = (
        &own["schema"]["openAPIV3Schema"],
        &found["schema"]["openAPIV3Schema"],
    );
    missing_fields(own, found, "", &mut fields);
    (!fields.is_empty()).then(|| some_of(fields, ", "))
}

fn missing_fields(own: &Value, found: &Value, path: &str, missing: &mut Vec<String>) {
    // The fields of a Job differ with the version of Kubernetes that a definition was generated from.
    if found["x-kubernetes-preserve-unknown-fields"] == true || path == "spec.jobTargetRef." {
        return;
    }
    for (field, own) in own["properties"].as_object().into_iter().flatten() {
        match found["properties"].get(field) {
            Some(found) => missing_fields(own, found, &format!("{path}{field}."), missing),
            None => missing.push(format!("{path}{field}")),
        }
    }
    for nested in ["items", "additionalProperties"] {
        if let (Some(own), Some(found)) = (own.get(nested), found.get(nested)) {
            missing_fields(own, found, path, missing);
        }
    }
}
