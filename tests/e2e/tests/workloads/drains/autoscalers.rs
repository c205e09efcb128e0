//! A node autoscaler removes a node whose only pod has exactly one free place. The suite starts the autoscaler.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use neap_e2e::{Bed, ready_if, until};
use serde_json::json;
use tokio::time::Instant;

use super::{Availability, PATIENCE, await_event, await_nothing_left, opt_in, simulated};
use crate::commands::kubectl;

const NS: &str = "drain-autoscaler";
/// Longer than either autoscaler takes to order a node.
const AFTERWARDS: Duration = Duration::from_secs(30);

#[tokio::test]
#[ignore = "needs a bed: tests/run drains --karpenter"]
async fn karpenter_consolidates_without_a_gap_and_without_a_new_node() -> Result<()> {
    let release = r#"patch nodepool karpenter --type merge --patch '{"spec": {"disruption": {"consolidateAfter": "0s"}}}'"#;
    let nodes = consolidate("karpenter", "nodeclaims", release).await?;
    ensure!(nodes == 0, "{nodes} nodes were added");
    Ok(())
}

/// It has no way to leave a held pod out of its plans, so it may add a node for a while.
#[tokio::test]
#[ignore = "needs a bed: tests/run drains --cluster-autoscaler"]
async fn cluster_autoscaler_removes_a_node_without_a_gap() -> Result<()> {
    let release = "annotate nodes -l pool=cluster-autoscaler cluster-autoscaler.kubernetes.io/scale-down-disabled-";
    consolidate("cluster-autoscaler", "nodes", release)
        .await
        .map(drop)
}

/// `release` is the command of kubectl that lets the autoscaler remove nodes. Returns how many of `resource` it has added.
async fn consolidate(pool: &str, resource: &str, release: &str) -> Result<usize> {
    let bed = Bed::connect().await?;
    opt_in(&bed, NS).await?;
    // A node has room for four pods. So the first node is full when the tested pod needs one.
    for (name, replicas, start) in [("pinned", 3, 0), ("spacer", 1, 0), ("web", 1, 30)] {
        let mut object = simulated(name, start, pool);
        object["spec"]["replicas"] = json!(replicas);
        let template = &mut object["spec"]["template"];
        template["spec"]["containers"][0]["resources"] = json!({"requests": {"cpu": "1900m"}});
        if name == "pinned" {
            template["metadata"]["labels"]["suite"] = json!("none");
            template["metadata"]["annotations"] = json!({"karpenter.sh/do-not-disrupt": "true", "cluster-autoscaler.kubernetes.io/safe-to-evict": "false"});
        }
        bed.apply(NS, &object).await?;
        bed.await_ready("Deployment", NS, name, PATIENCE).await?;
    }
    kubectl(&format!(
        "-n {NS} delete deployment spacer --cascade=foreground"
    ))
    .await?;
    let seen = RefCell::new(BTreeSet::new());
    let count = async || {
        let names = kubectl(&format!("get {resource} -l pool={pool} -o name")).await?;
        seen.borrow_mut().extend(names.lines().map(str::to_owned));
        anyhow::Ok(names.lines().count())
    };
    ensure!(
        count().await? == 2,
        "the pods have not got two nodes: {seen:?}"
    );

    let (availability, start) = (Availability::watch(&bed, NS).await?, Instant::now());
    until("the removal of a node", 2 * PATIENCE, || async {
        // A node that is added meanwhile has to be released too.
        kubectl(release).await?;
        ready_if(count().await?, |count| *count == 1)
    })
    .await?;
    let figure = pool.replace('-', "_");
    println!(
        "figure {figure}_consolidation {:.0} s",
        start.elapsed().as_secs_f64()
    );
    tokio::time::sleep(AFTERWARDS).await;
    count().await?;
    let (created, added) = (availability.finish().await?, seen.borrow().len() - 2);
    println!("figure {figure}_new_pods {created} pods\nfigure {figure}_new_nodes {added} nodes");
    ensure!(created == 1, "{created} pods were created");
    await_event(&bed, NS, "web", "PodReplaced", "may go").await?;
    await_nothing_left(&bed, NS).await?;
    Ok(added)
}
