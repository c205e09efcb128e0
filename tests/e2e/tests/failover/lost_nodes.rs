//! One coordinator is silent and another one is replaced, or an uninstall loses its node, on three nodes with `emptyDir` volumes.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use kube::ResourceExt;
use neap_e2e::{Bed, COORDINATOR, Coordinator, NEAP, Undo, ready_if, until};
use serde_json::{Value, json};

use crate::losses::{await_no_leader, check_recovered};
use crate::release::{apply_definitions, bed_command, kubectl, run, upgrade};
use crate::targets::{COORDINATORS, MINUTE, SECOND, Targets};

fn node_of(coordinator: &Coordinator) -> &str {
    let spec = coordinator.pod.spec.as_ref();
    spec.and_then(|spec| spec.node_name.as_deref())
        .unwrap_or_default()
}

/// Disconnects a node. Returns the action that connects it again.
fn disconnect_node(node: &str) -> Result<Undo> {
    let node = node.to_owned();
    let set_link = move |state: &str| run(Command::new("ip").args(["link", "set", &node, state]));
    set_link("down")?;
    Ok(Undo::new(async move || set_link("up")))
}

/// Cordons the node of a coordinator, and kills its kubelet. Returns the action that takes both back.
fn stop_kubelet(coordinator: &Coordinator) -> Result<Undo> {
    let kubelet = |action: &str, node: &str| {
        run(bed_command("NEAP_BED_SERVICE")?.args([action, node, "kubelet"]))
    };
    let node = node_of(coordinator).to_owned();
    kubectl(&format!("cordon {node}"))?;
    kubelet("kill", &node)?;
    Ok(Undo::new(async move || {
        kubelet("start", &node)?;
        kubectl(&format!("uncordon {node}"))
    }))
}

/// Creates the targets, and a ScaledJob with one Job for each pod of their load. Also returns the coordinators.
async fn start(ns: &'static str) -> Result<(Targets, Vec<Coordinator>)> {
    let targets = Targets::start(ns).await?;
    let pod = json!({
        "nodeSelector": {"neap.dev/nowhere": "true"},
        "containers": [{"name": "none", "image": "localhost/none:none"}],
    });
    let scaled_job = json!({
        "apiVersion": "keda.sh/v1alpha1", "kind": "ScaledJob", "metadata": {"name": "work"},
        "spec": {
            "pollingInterval": 1,
            "jobTargetRef": {"template": {"spec": pod}},
            "triggers": [{"type": "kubernetes-workload", "metadata": {"podSelector": "load=all", "value": "1"}}],
        },
    });
    targets.bed.apply(ns, &scaled_job).await?;
    await_jobs(&targets).await?;
    let all = targets.bed.await_healthy(COORDINATORS, MINUTE).await?;
    let nodes: BTreeSet<&str> = all.iter().map(node_of).collect();
    ensure!(
        nodes.len() == COORDINATORS,
        "the coordinators share {nodes:?}"
    );
    Ok((targets, all))
}

/// The Jobs never end, so one that was created twice would stay.
async fn await_jobs(targets: &Targets) -> Result<usize> {
    let jobs = targets.bed.objects("batch/v1", "Job", targets.ns)?;
    let expected = usize::try_from(targets.load)?;
    until("one Job for each pod of the load", MINUTE, || async {
        let count = jobs.list(&Default::default()).await?.items.len();
        ready_if(count, |count| *count == expected)
    })
    .await
}

async fn await_event(bed: &Bed, reason: &str, text: &str) -> Result<bool> {
    let events = bed.objects("events.k8s.io/v1", "Event", NEAP)?;
    until(&format!("the Event {reason}"), MINUTE, || async {
        let all = events.list(&Default::default()).await?;
        let exists = all.iter().any(|event| {
            event.data["reason"] == reason && event.data["note"].to_string().contains(text)
        });
        ready_if(exists, |exists| *exists)
    })
    .await
}

/// Returns the time of the first scale write after `since` by a pod that is not `excluded`.
fn first_write(
    bed: &Bed,
    excluded: &[&Coordinator],
    since: Timestamp,
) -> Result<Option<Timestamp>> {
    let mut writes = bed.audit.neap_writes(since)?;
    writes.retain(|write| write.accepted && write.resource == "scale");
    writes.retain(|write| {
        excluded
            .iter()
            .all(|other| other.pod.uid() != write.pod_uid)
    });
    Ok(writes.iter().map(|write| write.at).min())
}

/// Raises the load once the survivor has lost its leader. Returns the time from which it was without one.
async fn await_recovery(
    targets: &mut Targets,
    survivor: &Coordinator,
    figure: &str,
    budget: Duration,
) -> Result<Timestamp> {
    let fault_at = Timestamp::now();
    await_no_leader(&targets.bed, &survivor.name()).await?;
    let since = Timestamp::now();
    targets.increase_load().await?;
    let written = until("a scale write", 2 * MINUTE, || async {
        // Reading the audit log takes CPU time from the recovery.
        tokio::time::sleep(3 * SECOND).await;
        ready_if(first_write(&targets.bed, &[], since)?, Option::is_some)
    });
    let written_at = written.await?.context("no write")?;
    let elapsed = written_at.duration_since(fault_at);
    println!("figure {figure} {:.1} s", elapsed.as_secs_f64());
    ensure!(
        elapsed.unsigned_abs() <= budget,
        "{figure} is over {budget:?}"
    );
    targets.await_scaled().await?;
    Ok(since)
}

/// Checks that every write of the `lost` pods, to any resource, had ended before another coordinator first wrote to the
/// targets' namespace after `since`. Also checks the order of all scale writes, the decision state and the Jobs.
async fn check_writes(
    mut targets: Targets,
    lost: [&Coordinator; 2],
    since: Timestamp,
) -> Result<()> {
    targets.bed.await_healthy(COORDINATORS, 3 * MINUTE).await?;
    targets.increase_load().await?;
    targets.await_scaled().await?;
    let lost = lost.map(|coordinator| coordinator.pod.uid());
    let writes = targets.bed.audit.neap_writes(Timestamp::UNIX_EPOCH)?;
    let accepted = writes.iter().filter(|write| write.accepted);
    let (former, mut later): (Vec<_>, Vec<_>) =
        accepted.partition(|write| lost.contains(&write.pod_uid));
    later.retain(|write| write.at >= since && write.namespace == targets.ns);
    let last = former
        .iter()
        .max_by_key(|write| write.ended)
        .context("the lost pods never wrote")?;
    let first = later
        .iter()
        .min_by_key(|write| write.at)
        .context("no write after the recovery")?;
    ensure!(last.ended < first.at, "two writers: {last:?} and {first:?}");
    let gap = first.at.duration_since(last.ended).as_secs_f64();
    println!(
        "observed: {gap:.1} s between the last write of a lost pod and the first of the new leader"
    );
    await_jobs(&targets).await?;
    targets.check().await?;
    targets.bed.drop_namespace(targets.ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --lost-node"]
async fn zz_a_silent_node_holds_up_an_update_and_a_second_loss_is_recovered() -> Result<()> {
    let (mut targets, mut all) = start("silent-node").await?;
    let bed = targets.bed.clone();
    // An update begins with the last pod.
    all.sort_by_key(Coordinator::name);
    let (silent, survivor, replaced) = (&all[0], &all[1], &all[2]);
    let reconnect = disconnect_node(node_of(silent))?;
    let needed = || async {
        let mut pods = bed.pods(NEAP, "neap.dev/quorum=needed").await?;
        pods.retain(|pod| pod.metadata.deletion_timestamp.is_none());
        let uids: Vec<_> = pods.iter().map(ResourceExt::uid).collect();
        ready_if(uids, |uids| {
            *uids == [survivor.pod.uid(), replaced.pod.uid()]
        })
    };
    until("the labels of the needed pods", MINUTE, needed).await?;
    upgrade(&["--set", "coordinator.podAnnotations.rolled=once"])?;
    await_event(&bed, "FailedDelete", "depends on this pod").await?;
    until("the needed pods to stay", SECOND, needed).await?;

    kubectl(&format!("delete pod {} --wait=false", replaced.name()))?;
    let since = await_recovery(&mut targets, survivor, "recovery_after_two_losses", MINUTE).await?;
    await_event(&bed, "CoordinatorFenced", &silent.name()).await?;
    await_event(&bed, "ClusterRecovered", "decisions may be lost").await?;

    reconnect.run().await?;
    kubectl("rollout status statefulset/neap-coordinator --timeout=4m")?;
    check_writes(targets, [silent, replaced], since).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --lost-node"]
async fn zz_behind_a_split_a_leader_with_the_vote_of_a_deleted_pod_is_fenced() -> Result<()> {
    let (mut targets, _) = start("split-pods").await?;
    let bed = targets.bed.clone();
    // The decisions behind the split will be lost, so the scale-up policy is used up before.
    targets.increase_load().await?;
    bed.await_replicas("Deployment", targets.ns, "limited", MINUTE, |n| n == 3)
        .await?;
    let all = bed.await_healthy(COORDINATORS, MINUTE).await?;
    let (leader, deleted, survivor) = (&all[0], &all[1], &all[2]);
    let mut stopped = Vec::new();
    // Both keep each other and the API server, and no kubelet ends them.
    for (one, other) in [(leader, deleted), (deleted, leader)] {
        stopped.push((one, stop_kubelet(one)?));
        let rule = format!(
            "ip saddr 10.244.0.0/16 ip saddr != {} drop;",
            other.address()?
        );
        let chain = format!("chain in {{ type filter hook input priority 0; {rule} }}");
        bed.nft(
            &one.pod,
            COORDINATOR,
            &format!("table inet neap_test {{\n{chain}\n}}\n"),
        )?;
    }
    kubectl(&format!("delete pod {} --force", deleted.name()))?;
    let since = Timestamp::now();
    // Both leaders always have something to write.
    while first_write(&bed, &[leader, deleted], since)?.is_none() {
        ensure!(targets.load < 30, "no new leader scales");
        targets.increase_load().await?;
        tokio::time::sleep(5 * SECOND).await;
    }
    ensure!(
        first_write(&bed, &[], since)? < first_write(&bed, &[leader, deleted], since)?,
        "the former leader did not scale behind the split"
    );
    let metrics = bed
        .get_from(&leader.address()?.to_string(), "/metrics")
        .await;
    let has_lease = metrics.map(|text| text.contains("\nneap_raft_lease 1"));
    println!("observed: whether the former leader still has its lease: {has_lease:?}");

    for (coordinator, start_kubelet) in stopped {
        bed.heal(coordinator)?;
        start_kubelet.run().await?;
    }
    check_recovered(&bed, survivor).await?;
    check_writes(targets, [leader, deleted], since).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --mixed-loss"]
async fn zz_from_a_release_an_upgrade_beside_a_silent_node_is_recovered() -> Result<()> {
    let (mut targets, mut all) = start("silent-release").await?;
    all.sort_by_key(Coordinator::name);
    let (silent, survivor, replaced) = (&all[0], &all[1], &all[2]);
    apply_definitions()?;
    let reconnect = disconnect_node(node_of(silent))?;
    upgrade(&["--set", "image.tag=test"])?;
    // The labels of the needed pods hold the update up.
    kubectl(&format!(
        "delete pod {} --wait=false --ignore-not-found",
        replaced.name()
    ))?;
    let since = await_recovery(
        &mut targets,
        survivor,
        "recovery_during_upgrade",
        2 * MINUTE,
    )
    .await?;
    reconnect.run().await?;
    kubectl("rollout status statefulset/neap-coordinator --timeout=4m")?;
    check_writes(targets, [silent, replaced], since).await
}

/// The suite runs this after the others, because it removes Neap.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --lost-node"]
async fn zzz_an_uninstall_that_loses_its_node_leaves_neap_running() -> Result<()> {
    let mut targets = Targets::start("lost-hook").await?;
    let bed = targets.bed.clone();
    bed.await_healthy(COORDINATORS, MINUTE).await?;
    // The hook waits for this pod, so the fault comes while the coordinators are stopped.
    let set_finalizers = |finalizers: Value| {
        let patch = json!({"metadata": {"finalizers": finalizers}});
        bed.merge("v1", "Pod", NEAP, "neap-coordinator-0", patch)
    };
    set_finalizers(json!(["neap.dev/test"])).await?;
    let uninstall = || -> Result<Command> {
        let mut helm = bed_command("NEAP_BED_HELM")?;
        helm.args(["uninstall", "neap", "--namespace", NEAP]);
        Ok(helm)
    };
    // Helm cannot succeed, so the test does not wait its 300 s.
    let mut first = uninstall()?.arg("--timeout=60s").spawn()?;
    bed.await_replicas("StatefulSet", NEAP, COORDINATOR, MINUTE, |n| n == 0)
        .await?;
    let hook = bed.pods(NEAP, "job-name=neap-uninstall").await?.remove(0);
    let node = hook.spec.and_then(|spec| spec.node_name);
    let reconnect = disconnect_node(&node.context("the hook has no node")?)?;
    let lost_at = Timestamp::now();
    set_finalizers(Value::Null).await?;

    bed.await_replicas("StatefulSet", NEAP, COORDINATOR, 3 * MINUTE, |n| n == 3)
        .await?;
    let stopped_for = Timestamp::now().duration_since(lost_at).as_secs_f64();
    println!("observed: the coordinators were started {stopped_for:.0} s after the loss");
    ensure!(!first.wait()?.success());
    targets.increase_load().await?;
    until("a scale write", 3 * MINUTE, || async {
        ready_if(first_write(&bed, &[], lost_at)?, Option::is_some)
    })
    .await?;

    reconnect.run().await?;
    run(uninstall()?.arg("--wait"))?;
    bed.drop_namespace(targets.ns).await;
    Ok(())
}
