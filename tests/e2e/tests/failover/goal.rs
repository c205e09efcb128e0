//! A target with a goal for the wait. Its decision state has a further entry, which must last through a rollback.

use anyhow::Result;
use neap_e2e::{paused_deployment, ready_if, scaled_object, until};
use serde_json::{Value, json};

use crate::targets::{MINUTE, Targets};

const NAME: &str = "goal";
/// Messages that wait. By the threshold and by the goal, each needs one replica.
const BACKLOG: i64 = 3;
/// Much longer than the start of a pod. Otherwise the goal would leave several messages to one replica. A paused
/// Deployment gets no pods, so here a start lasts as long as the test.
const TIME_PER_MESSAGE: &str = "30m";

/// Creates the target, and waits for a scale write. The state is committed before that.
pub(crate) async fn create(targets: &Targets) -> Result<()> {
    let (bed, ns) = (&targets.bed, targets.ns);
    let queue = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": NAME},
        "data": {"depth": BACKLOG.to_string()},
    });
    bed.apply(ns, &queue).await?;
    bed.apply(ns, &paused_deployment(NAME, 1)).await?;
    bed.apply(ns, &object(BACKLOG - 1)).await?;
    bed.await_replicas("Deployment", ns, NAME, MINUTE, |n| n == BACKLOG - 1)
        .await?;
    until("an explanation of the queue", MINUTE, || async {
        ready_if(bed.explain(ns, NAME).await?, |target| {
            target["latest"]["evaluation"]["why"]["queues"][0].is_object()
        })
    })
    .await?;
    Ok(())
}

/// Raises the maximum, and checks that the target follows.
pub(crate) async fn check_still_scales(targets: &Targets) -> Result<()> {
    let (bed, ns) = (&targets.bed, targets.ns);
    bed.apply(ns, &object(BACKLOG)).await?;
    bed.await_replicas("Deployment", ns, NAME, MINUTE, |n| n == BACKLOG)
        .await?;
    println!("observed: the target with a goal still scales");
    Ok(())
}

fn object(max_replicas: i64) -> Value {
    let fields = json!({"resourceKind": "ConfigMap", "resourceName": NAME, "key": "depth", "targetValue": "1"});
    let triggers = json!([{"type": "kubernetes-resource", "metadata": fields}]);
    let limits = json!({"minReplicaCount": 1, "maxReplicaCount": max_replicas});
    let mut object = scaled_object(NAME, "Deployment", NAME, triggers, limits);
    object["metadata"]["annotations"] =
        json!({"neap.dev/max-wait": "10s", "neap.dev/time-per-message": TIME_PER_MESSAGE});
    object
}
