//! `neap pressure`: shows the room that Neap requests for new replicas.
//!
//! It reads the status of the CapacityPolicies, so it needs no coordinator.

use std::io::Write;

use clap::Args;
use kube::ResourceExt;
use neap_api::{CapacityPolicy, CapacityPolicyStatus};
use neap_client::inventory::{list, typed_api};
use neap_client::{Cluster, ClusterFlags, block_on};

use crate::error::CliError;
use crate::output::{self, Structured};
use crate::table::Table;

/// `neap pressure`.
#[derive(Debug, Args)]
#[command(after_help = "\
All numbers are numbers of pods. GROWTH is expected until a new node could be ready, UNSCHEDULED pods have no
node, and LEAVING ones are on cordoned or lost nodes. HOT is what pods on overloaded nodes use beyond their
requests. BUFFER is the room that is requested in addition to WANTED. FREE pods fit on the existing nodes, and
PRESSURE is what needs new ones.")]
pub(crate) struct PressureArgs {
    /// Show the CapacityPolicies of all namespaces
    #[arg(short = 'A', long)]
    all_namespaces: bool,

    /// Output format
    #[arg(short = 'o', long, value_enum)]
    output: Option<Structured>,

    #[command(flatten)]
    cluster: ClusterFlags,
}

/// Runs `neap pressure`.
pub(crate) fn run(args: &PressureArgs, out: &mut dyn Write) -> Result<(), CliError> {
    let policies = block_on(async {
        let cluster = Cluster::connect(&args.cluster).await?;
        let namespace = (!args.all_namespaces).then_some(cluster.namespace.as_str());
        list::<CapacityPolicy>(&typed_api(&cluster.client, namespace), None).await
    })?;
    match args.output {
        Some(format) => output::write(&policies, format, out),
        None => text(&policies, out),
    }
}

fn text(policies: &[CapacityPolicy], out: &mut dyn Write) -> Result<(), CliError> {
    if policies.is_empty() {
        writeln!(out, "No CapacityPolicies found.")?;
        return Ok(());
    }
    let mut table = Table::new();
    table.row([
        "NAMESPACE",
        "POLICY",
        "REQUESTS",
        "WANTED",
        "GROWTH",
        "UNSCHEDULED",
        "LEAVING",
        "HOT",
        "BUFFER",
        "FREE",
        "PRESSURE",
    ]);
    for policy in policies {
        let (namespace, name) = (policy.namespace().unwrap_or_default(), policy.name_any());
        let classes = policy.status.iter().flat_map(|status| &status.classes);
        for class in classes {
            let numbers = [
                class.wanted,
                class.growth,
                class.unscheduled,
                class.leaving,
                class.hot,
                class.buffer,
            ];
            let names = [namespace.clone(), name.clone(), class.requests.clone()];
            let numbers = numbers.map(|number| number.to_string());
            let room = [class.free, class.pressure()]
                .map(|pods| pods.map_or_else(|| "-".to_owned(), |pods| pods.to_string()));
            table.row(names.into_iter().chain(numbers).chain(room));
        }
    }
    table.write(out)?;
    writeln!(out)?;
    for policy in policies {
        let summary = policy.status.as_ref().map_or_else(
            || "no coordinator has applied it yet".to_owned(),
            |status| summary(status, policy.spec.is_dry_run()),
        );
        let namespace = policy.namespace().unwrap_or_default();
        writeln!(out, "{namespace}/{}: {summary}", policy.name_any())?;
        let conditions = policy.status.iter().flat_map(|status| &status.conditions);
        // Conditions have a message only if there is something to explain.
        for found in conditions.filter(|found| !found.message.is_empty()) {
            writeln!(
                out,
                "  {}={} ({}): {}",
                found.type_, found.status, found.reason, found.message
            )?;
        }
    }
    Ok(())
}

/// Describes the state of a policy.
fn summary(status: &CapacityPolicyStatus, is_dry_run: bool) -> String {
    let mut text = format!(
        "{} ScaledObjects, a node takes {} s",
        status.scaled_objects, status.horizon_seconds
    );
    if let Some(backend) = status.backend {
        text = format!("{text}, backend {backend:?}");
    }
    if status.protected_nodes > 0 {
        text = format!("{text}, {} protected nodes", status.protected_nodes);
    }
    if is_dry_run {
        text.push_str(", dry run");
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn classes_and_problems_are_printed() {
        let policies = json!([
            {"metadata": {"namespace": "shop", "name": "all"}, "spec": {}, "status": {
                "scaledObjects": 2, "horizonSeconds": 95, "backend": "CapacityBuffer",
                "classes": [{"name": "00ff", "requests": "cpu=500m", "wanted": 8, "growth": 3, "buffer": 3, "free": 1}],
                "conditions": [
                    {"type": "Ready", "status": "True", "reason": "BuffersRequested"},
                    {"type": "CapacityShort", "status": "True", "reason": "NoNodeAdded", "message": "pods wait"},
                ],
            }},
            {"metadata": {"namespace": "shop", "name": "new"}, "spec": {}},
        ]);
        let policies: Vec<CapacityPolicy> = serde_json::from_value(policies).unwrap();
        let mut out = Vec::new();
        text(&policies, &mut out).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "\
NAMESPACE   POLICY   REQUESTS   WANTED   GROWTH   UNSCHEDULED   LEAVING   HOT   BUFFER   FREE   PRESSURE
shop        all      cpu=500m   8        3        0             0         0     3        1      2

shop/all: 2 ScaledObjects, a node takes 95 s, backend CapacityBuffer
  CapacityShort=True (NoNodeAdded): pods wait
shop/new: no coordinator has applied it yet
"
        );
    }
}
