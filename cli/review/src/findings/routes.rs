//! The objects that let a request wake a workload, or its whole namespace.

use neap_api::annotations::{SLEEP_ALL, WAKE_WITH};
use neap_api::http::ROUTE_SERVICE_SUFFIX;
use neap_console::text::shell_word;
use serde_json::{Value, json};

use super::edits::{FILE, yaml};
use crate::history::{PublicService, Workload};
use crate::report::{Change, Patch};

/// Selects all workloads and Jobs of the namespace, so that none needs an edit.
const EVERYTHING: &str = "!stays-awake";
const INTERCEPTOR_PORT: u16 = 8080;

const WARNING: &str = "# Install Neap with interceptor.enabled first. Stopped pods lose all data that is not on a persistent volume.\n\
    # Only requests through an Ingress or HTTPRoute will wake them.\n";

/// Returns a route for each workload that has an public_service. The commands then send the requests through it, because a
/// route without requests stops its workload. Each runs only if the one before has succeeded.
pub(super) fn routes(workloads: &[&Workload], as_group: bool) -> Option<Patch> {
    let front_ends = workloads
        .iter()
        .filter_map(|workload| Some((*workload, workload.public_service.as_ref()?)));
    let front_ends: Vec<_> = front_ends.collect();
    let (mut objects, mut changes) = (Vec::new(), Vec::new());
    let (mut before, mut after) = (Vec::new(), Vec::new());
    for &(workload, public_service) in &front_ends {
        let mut route = route(workload, public_service, !as_group || front_ends.len() > 1);
        if as_group && objects.is_empty() {
            route["metadata"]["annotations"] =
                json!({WAKE_WITH.key: EVERYTHING, SLEEP_ALL.key: "true"});
        }
        let service = format!("{}{ROUTE_SERVICE_SUFFIX}", workload.name);
        objects.push(route);
        objects.push(json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": service, "namespace": workload.namespace},
            "spec": {"ports": [{"name": "http", "port": INTERCEPTOR_PORT}]}}));
        // The route scales the workload in its place.
        before.extend(
            workload
                .autoscaler
                .iter()
                .map(|hpa| format!("delete hpa/{}", hpa.object.name)),
        );
        after.push(format!(
            "wait --for=condition=Ready httpscaledobject/{}",
            workload.name
        ));
        for (source, pointers) in &public_service.references {
            let patch = redirect(source, pointers, &public_service.service, &service);
            after.push(format!(
                "patch {source} --type json -p {}",
                shell_word(&patch.to_string())
            ));
        }
        let (old, new) = (
            format!("{}:{}", public_service.service, public_service.port),
            format!("{service}:{INTERCEPTOR_PORT}"),
        );
        changes.push(Change {
            field: "backend".to_owned(),
            old: Some(old),
            new: Some(new),
        });
    }
    let dry_run = (!before.is_empty()).then(|| format!("create -f {FILE} --dry-run=server"));
    let steps = dry_run
        .into_iter()
        .chain(before)
        .chain([format!("create -f {FILE}")])
        .chain(after);
    let kubectl = &front_ends.first()?.0.kubectl;
    let commands: Vec<_> = steps.map(|step| format!("{kubectl} {step}")).collect();
    let documents: Vec<_> = objects.iter().map(yaml).collect();
    Some(Patch {
        changes,
        yaml: Some(WARNING.to_owned() + &documents.join("---\n")),
        command: Some(commands.join(" &&\n")),
    })
}

fn route(workload: &Workload, public_service: &PublicService, may_share_hosts: bool) -> Value {
    let max = workload
        .autoscaler
        .as_ref()
        .map_or(workload.replicas, |of| of.max_replicas);
    let target = json!({"apiVersion": "apps/v1", "kind": workload.kind, "name": workload.name, "service": public_service.service, "port": public_service.port});
    let mut spec = json!({"hosts": public_service.hosts, "scaleTargetRef": target, "replicas": {"min": 0, "max": max.max(1)}});
    // An Ingress controller may also take a path as a regular expression.
    let is_prefix = |path: &String| {
        path != "/"
            && path
                .chars()
                .all(|sign| sign.is_ascii_alphanumeric() || "/-_".contains(sign))
    };
    if may_share_hosts
        && !public_service.paths.is_empty()
        && public_service.paths.iter().all(is_prefix)
    {
        spec["pathPrefixes"] = json!(public_service.paths);
    }
    json!({"apiVersion": "http.keda.sh/v1alpha1", "kind": "HTTPScaledObject", "metadata": {"name": workload.name, "namespace": workload.namespace}, "spec": spec})
}

/// Returns a JSON patch that changes only these references, and fails if they have moved since the review.
fn redirect(source: &str, pointers: &[String], from: &str, to: &str) -> Value {
    let port = if source.starts_with("ingress/") {
        json!({"number": INTERCEPTOR_PORT})
    } else {
        json!(INTERCEPTOR_PORT)
    };
    let operations = pointers.iter().flat_map(|pointer| {
        [("test", "name", json!(from)), ("replace", "name", json!(to)), ("replace", "port", port.clone())]
            .map(|(operation, field, value)| json!({"op": operation, "path": format!("{pointer}/{field}"), "value": value}))
    });
    operations.collect()
}
