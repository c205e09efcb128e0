//! Components that are killed, and replicas that are changed by hand: the replica counts are kept or restored, and
//! scaling resumes by itself. Each test needs the bed to itself.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use neap_e2e::{Bed, NEAP, Workload, ready_if, scaled_object, service, until};
use serde_json::{Value, json};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

fn batch(replicas: i32) -> Value {
    Workload {
        name: "batch",
        kind: "Deployment",
        args: &["wait"],
        replicas,
        cpu_request: None,
    }
    .object()
}

/// Creates a Deployment that has one replica per pod of `batch`, and waits until it has three.
async fn app_at_three(bed: &Bed, ns: &str) -> Result<()> {
    bed.namespace(ns).await?;
    bed.apply(ns, &batch(3)).await?;
    let app = Workload {
        name: "app",
        kind: "Deployment",
        args: &["wait"],
        replicas: 1,
        cpu_request: None,
    };
    bed.apply(ns, &app.object()).await?;
    let trigger = json!([{"type": "kubernetes-workload", "metadata": {"podSelector": "app=batch", "value": "1"}}]);
    let rest = json!({"minReplicaCount": 1, "maxReplicaCount": 9, "pollingInterval": 1});
    bed.apply(
        ns,
        &scaled_object("app", "Deployment", "app", trigger, rest),
    )
    .await?;
    bed.await_replicas("Deployment", ns, "app", MINUTE, |n| n == 3)
        .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --faults"]
async fn zz_scaling_resumes_after_the_agent_was_killed() -> Result<()> {
    let bed = Bed::connect().await?;
    let ns = "agent-killed";
    bed.namespace(ns).await?;
    let app = Workload {
        name: "app",
        kind: "Deployment",
        args: &["serve", "--service-ms", "200"],
        replicas: 2,
        cpu_request: None,
    };
    bed.apply(ns, &app.object()).await?;
    bed.apply(ns, &service("app")).await?;
    bed.await_ready("Deployment", ns, "app", MINUTE).await?;
    let trigger =
        json!([{"type": "node-accept-queue", "metadata": {"port": "8080", "value": "3"}}]);
    let rest = json!({"minReplicaCount": 1, "maxReplicaCount": 6, "advanced": {"horizontalPodAutoscalerConfig":
        {"behavior": {"scaleDown": {"stabilizationWindowSeconds": 20}}}}});
    let agent = bed
        .pods(NEAP, "app.kubernetes.io/name=neap-agent")
        .await?
        .into_iter()
        .next()
        .context("no agent")?;
    bed.kill(&agent, "neap-agent")?;
    let killed = Timestamp::now();
    bed.apply(
        ns,
        &scaled_object("app", "Deployment", "app", trigger, rest),
    )
    .await?;
    // The queue is idle, which recommends one replica, but only an agent can report that.
    bed.await_replicas("Deployment", ns, "app", 2 * MINUTE, |n| n == 1)
        .await?;
    println!(
        "observed: agent killed: scaling resumed {:.1} s later",
        Timestamp::now().duration_since(killed).as_secs_f64()
    );
    let load = bed.drive(ns, "app", 15.0, 15 * SECOND).await?;
    let writes = bed.audit.scale_writes(ns, "app", load.began)?;
    ensure!(
        writes.iter().any(|w| w.replicas > 1),
        "no scale-up under load after the restart of the agent: {writes:?}"
    );
    bed.drop_namespace(ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --faults"]
async fn zz_scaling_resumes_after_the_api_server_was_killed() -> Result<()> {
    let bed = Bed::connect().await?;
    let ns = "api-killed";
    app_at_three(&bed, ns).await?;
    bed.service("kill", "kube-apiserver")?;
    // Long enough for every watch to fail and every lease to expire.
    tokio::time::sleep(12 * SECOND).await;
    bed.service("start", "kube-apiserver")?;
    let restarted_at = Timestamp::now();
    until("the API server to respond", MINUTE, || async {
        ready_if(bed.replicas("Deployment", ns, "app").await?, |n| *n == 3)
    })
    .await
    .context("the replicas changed while the API server was down")?;
    bed.apply(ns, &batch(5)).await?;
    bed.await_replicas("Deployment", ns, "app", MINUTE, |n| n == 5)
        .await?;
    println!(
        "observed: API server restarted: next scaling {:.1} s later",
        Timestamp::now().duration_since(restarted_at).as_secs_f64()
    );
    bed.drop_namespace(ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --faults"]
async fn zz_replicas_that_were_changed_by_hand_are_restored() -> Result<()> {
    let bed = Bed::connect().await?;
    let ns = "by-hand";
    app_at_three(&bed, ns).await?;
    for round in 1..=3 {
        let changed_at = Timestamp::now();
        bed.merge(
            "apps/v1",
            "Deployment",
            ns,
            "app",
            json!({"spec": {"replicas": 1}}),
        )
        .await?;
        bed.await_replicas("Deployment", ns, "app", MINUTE, |n| n == 3)
            .await?;
        let elapsed = Timestamp::now().duration_since(changed_at).as_secs_f64();
        println!("observed: by hand: restored {elapsed:.1} s after change {round}");
    }
    let events = until(
        "an Event that names the other client",
        30 * SECOND,
        || async {
            ready_if(bed.events(ns, "app").await?, |all| {
                all.iter().any(|(reason, _)| reason.contains("Contested"))
            })
        },
    )
    .await?;
    let (_, note) = events
        .iter()
        .find(|(reason, _)| reason.contains("Contested"))
        .context("no Event about the conflict")?;
    println!("observed: by hand: {note}");
    ensure!(
        note.contains("by e2e-merge"),
        "the Event does not name the other client: {note}"
    );
    bed.drop_namespace(ns).await;
    Ok(())
}
