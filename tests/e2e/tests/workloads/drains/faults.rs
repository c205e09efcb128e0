//! Whatever goes wrong, the drain ends by the deadline, and no pod stays without its controller.

use std::time::Duration;

use anyhow::{Result, ensure};
use kube::ResourceExt;
use neap_e2e::{Bed, COORDINATOR, COORDINATOR_PODS, NEAP, Undo, ready_if, scaled_object, until};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    HELD, MAX_HOLD, PATIENCE, await_event, await_held, await_nothing_left, deployment,
    drain_workloads, opt_in, send_pods_to, uncordon,
};
use crate::commands::{kubectl, neap, undo_with_kubectl};

const NS: &str = "drain-faults";
/// kubectl repeats an eviction every 5 s, and the pods have a grace period of 10 s.
const AFTER_HOLD: Duration = Duration::from_secs(30);
/// An evictor that gives up.
const BRIEFLY: Duration = Duration::from_secs(4);

/// Starts the workloads on node1. Their replacements find no node until [`send_pods_to`] names one.
async fn start(bed: &Bed, workloads: &[Value]) -> Result<Undo> {
    opt_in(bed, NS).await?;
    send_pods_to("node1").await?;
    for workload in workloads {
        bed.apply(NS, workload).await?;
    }
    for workload in workloads {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (kind, name) = (text(&workload["kind"]), text(&workload["metadata"]["name"]));
        bed.await_ready(&kind, NS, &name, PATIENCE).await?;
    }
    Ok(uncordon())
}

async fn give_up_draining(bed: &Bed, held: usize) -> Result<Vec<String>> {
    ensure!(
        drain_workloads("node1", BRIEFLY).await.is_err(),
        "the drain has ended"
    );
    await_held(bed, NS, held).await
}

async fn await_pods(bed: &Bed, app: &str, wanted: impl Fn(&[String]) -> bool) -> Result<()> {
    let what = format!("the pods of {app}");
    let pods = until(&what, PATIENCE, || async {
        let pods = bed.pods(NS, &format!("app={app}")).await?;
        ready_if(
            pods.iter().map(ResourceExt::name_any).collect::<Vec<_>>(),
            |names| wanted(names),
        )
    });
    pods.await.map(drop)
}

#[tokio::test]
#[ignore = "needs a bed: tests/run drains --faults"]
async fn a_replacement_that_never_becomes_ready_or_exceeds_a_quota_ends_the_drain_at_the_deadline()
-> Result<()> {
    let bed = Bed::connect().await?;
    let mut never_ready = deployment("never-ready", 0);
    // Only the first pod gets this condition.
    never_ready["spec"]["template"]["spec"]["readinessGates"] =
        json!([{"conditionType": "bed.neap.dev/first"}]);
    let mut limited = deployment("limited", 0);
    // The quota counts only the pods without requests.
    limited["spec"]["template"]["spec"]["containers"][0]["resources"] = json!({});
    let _open = start(&bed, &[limited]).await?;
    bed.apply(NS, &never_ready).await?;
    await_pods(&bed, "never-ready", |pods| pods.len() == 1).await?;
    let first = bed.pods(NS, "app=never-ready").await?[0].name_any();
    let status =
        json!({"status": {"conditions": [{"type": "bed.neap.dev/first", "status": "True"}]}});
    let pods = bed.objects("v1", "Pod", NS)?;
    pods.patch_status(
        &first,
        &Default::default(),
        &kube::api::Patch::Strategic(status),
    )
    .await?;
    bed.await_ready("Deployment", NS, "never-ready", PATIENCE)
        .await?;
    let spec = json!({"hard": {"pods": "1"}, "scopes": ["BestEffort"]});
    bed.apply(NS, &json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "full"}, "spec": spec})).await?;
    kubectl(&format!(
        "-n {NS} wait resourcequota/full --for jsonpath={{.status.used.pods}}=1"
    ))
    .await?;
    let trigger = json!([{"type": "kubernetes-workload", "metadata": {"podSelector": "app=none", "value": "1"}}]);
    bed.apply(
        NS,
        &scaled_object(
            "limited",
            "Deployment",
            "limited",
            trigger,
            json!({"minReplicaCount": 1}),
        ),
    )
    .await?;
    bed.await_condition(NS, "limited", "Ready", "True").await?;

    send_pods_to("node2").await?;
    let start = Instant::now();
    let explaining = async {
        await_held(&bed, NS, 2).await?;
        let explanation = neap(&format!("explain limited -n {NS}")).await?;
        ensure!(
            explanation.contains("Node node1 is being drained"),
            "{explanation}"
        );
        Ok(())
    };
    let (drained, explained) =
        tokio::join!(drain_workloads("node1", MAX_HOLD + AFTER_HOLD), explaining);
    drained.and(explained)?;
    ensure!(start.elapsed() >= MAX_HOLD, "the holds have ended early");
    println!(
        "figure drain_time_at_deadline {:.1} s",
        start.elapsed().as_secs_f64()
    );
    await_event(&bed, NS, "limited", "HoldExpired", "exceeded quota").await?;
    await_event(&bed, NS, "never-ready", "HoldExpired", "not ready").await?;
    await_nothing_left(&bed, NS).await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run drains --faults"]
async fn a_dry_run_changes_nothing_and_other_pods_pass_at_once() -> Result<()> {
    let bed = Bed::connect().await?;
    let [mut opted_out, mut recreated, mut database] =
        ["opted-out", "recreated", "database"].map(|name| deployment(name, 0));
    opted_out["spec"]["template"]["metadata"]["labels"]["neap.dev/replace-before-eviction"] =
        json!("false");
    recreated["spec"]["strategy"] = json!({"type": "Recreate"});
    database["kind"] = json!("StatefulSet");
    let _open = start(
        &bed,
        &[opted_out, recreated, database, deployment("web", 0)],
    )
    .await?;
    kubectl("cordon node1").await?;
    kubectl("drain node1 --pod-selector suite=drains --dry-run=server --timeout 20s").await?;
    ensure!(
        bed.pods(NS, HELD).await?.is_empty(),
        "a dry run has held a pod"
    );
    kubectl(&format!(
        "drain node1 --pod-selector suite=drains,app!=web --timeout {}s",
        AFTER_HOLD.as_secs()
    ))
    .await?;
    await_event(&bed, NS, "recreated", "EvictionNotHeld", "Recreate").await?;
    await_event(
        &bed,
        NS,
        "database",
        "EvictionNotHeld",
        "only the pods of Deployments",
    )
    .await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run drains --faults"]
async fn after_the_evictor_has_given_up_each_pod_returns_or_is_removed() -> Result<()> {
    let bed = Bed::connect().await?;
    let mut stuck = deployment("stuck", 0);
    stuck["spec"]["template"]["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "node1"});
    let [deleted, stopped, replaced] =
        ["deleted", "stopped", "replaced"].map(|name| deployment(name, 0));
    let open = start(&bed, &[deleted, stopped, replaced, stuck]).await?;
    let held = give_up_draining(&bed, 4).await?;
    let start = Instant::now();
    kubectl(&format!("-n {NS} delete deployment deleted")).await?;
    kubectl(&format!("-n {NS} scale deployment stopped --replicas 0")).await?;
    await_pods(&bed, "deleted", <[String]>::is_empty).await?;
    await_pods(&bed, "stopped", <[String]>::is_empty).await?;
    send_pods_to("node2").await?;
    await_pods(&bed, "replaced", |pods| {
        pods.len() == 1 && !held.contains(&pods[0])
    })
    .await?;
    println!(
        "figure drain_cleanup_without_evictor {:.1} s",
        start.elapsed().as_secs_f64()
    );
    await_held(&bed, NS, 0).await?;
    await_pods(&bed, "stuck", |pods| {
        pods.len() == 1 && held.contains(&pods[0])
    })
    .await?;
    open.run().await?;
    await_nothing_left(&bed, NS).await?;

    // This time the node is opened before the deadline. The replacement still does not fit there.
    let open = uncordon();
    give_up_draining(&bed, 1).await?;
    kubectl("label node node1 --overwrite kubernetes.io/hostname=taken").await?;
    let name =
        undo_with_kubectl("label node node1 --overwrite kubernetes.io/hostname=node1".to_owned());
    open.run().await?;
    await_event(
        &bed,
        NS,
        "stuck",
        "HoldCancelled",
        "no longer being drained",
    )
    .await?;
    await_pods(&bed, "stuck", |pods| {
        pods.len() == 1 && held.contains(&pods[0])
    })
    .await?;
    name.run().await?;
    await_nothing_left(&bed, NS).await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run drains --faults"]
async fn without_coordinators_the_drain_ends_and_handback_returns_the_rest() -> Result<()> {
    let bed = Bed::connect().await?;
    let _open = start(
        &bed,
        &["evicted", "deleted", "left"].map(|name| deployment(name, 0)),
    )
    .await?;
    let held = give_up_draining(&bed, 3).await?;
    let scale = async |bed: &Bed, replicas: u32| {
        let patch = json!({"spec": {"replicas": replicas}});
        bed.merge("apps/v1", "StatefulSet", NEAP, COORDINATOR, patch)
            .await
    };
    let restart = Undo::new(async move || {
        let bed = Bed::connect().await?;
        scale(&bed, 3).await?;
        bed.await_healthy(3, PATIENCE).await.map(drop)
    });
    scale(&bed, 0).await?;
    until("the end of the coordinators", PATIENCE, || async {
        ready_if(bed.pods(NEAP, COORDINATOR_PODS).await?.len(), |count| {
            *count == 0
        })
    })
    .await?;

    // kubectl asks for --force if it finds a pod without a controller when it starts.
    kubectl(&format!(
        "drain node1 --pod-selector app=evicted --force --timeout {}s",
        AFTER_HOLD.as_secs()
    ))
    .await?;
    kubectl(&format!("-n {NS} delete deployment deleted")).await?;
    await_pods(&bed, "deleted", <[String]>::is_empty).await?;
    send_pods_to("node2").await?;
    bed.await_ready("Deployment", NS, "left", PATIENCE).await?;
    let output = neap(&format!("handback -n {NS}")).await?;
    ensure!(output.contains("returned to its ReplicaSet"), "{output}");
    await_pods(&bed, "left", |pods| {
        pods.len() == 1 && !held.contains(&pods[0])
    })
    .await?;
    await_nothing_left(&bed, NS).await?;
    restart.run().await
}
