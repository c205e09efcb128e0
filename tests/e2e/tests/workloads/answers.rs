//! The commands of the CLI against a real cluster: `explain`, `handback` and `takeback`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use kube::api::{ListParams, Patch, PatchParams};
use neap_e2e::{
    Bed, COORDINATOR_PODS, NEAP, REFUSING_SOURCE, Undo, Workload, ready_if, scaled_object, until,
};
use serde_json::{Value, json};

const MINUTE: Duration = Duration::from_secs(60);

fn idle_deployment(name: &str, replicas: i32) -> Value {
    Workload {
        name,
        kind: "Deployment",
        args: &["wait"],
        replicas,
        cpu_request: None,
    }
    .object()
}

fn one_per_pod_of(label: &str) -> Value {
    json!([{"type": "kubernetes-workload", "metadata": {"podSelector": format!("app={label}"), "value": "1"}}])
}

/// Runs the CLI, and returns its standard output and standard error whatever its exit code is.
async fn neap(args: &[&str]) -> Result<String> {
    let test_program = std::env::current_exe()?;
    let program = test_program
        .ancestors()
        .map(|folder| folder.join("neap"))
        .find(|path| path.is_file())
        .context("no folder above the test has the program neap")?;
    let output = tokio::process::Command::new(&program)
        .args(args)
        .output()
        .await
        .with_context(|| program.display().to_string())?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned()
        + &String::from_utf8_lossy(&output.stderr))
}

/// Waits until the output of `neap explain` for a target contains all of `parts`.
async fn await_explanation(ns: &str, name: &str, parts: &[&str]) -> Result<()> {
    let target = format!("scaledobject/{name}");
    let text = until(&format!("an explanation of {name}"), MINUTE, || async {
        let text = neap(&["explain", &target, "-n", ns]).await?;
        ready_if(text, |text| parts.iter().all(|part| text.contains(part)))
    })
    .await?;
    println!("observed: neap explain {target}:");
    for line in text.lines().take(14) {
        println!("observed:   {line}");
    }
    Ok(())
}

async fn create_scaled(
    bed: &Bed,
    ns: &str,
    name: &str,
    triggers: Value,
    rest: Value,
) -> Result<()> {
    bed.apply(ns, &idle_deployment(name, 1)).await?;
    let object = scaled_object(name, "Deployment", name, triggers, rest);
    bed.apply(ns, &object).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --owners"]
async fn explain_gives_the_reason_for_the_replica_count() -> Result<()> {
    let bed = Bed::connect().await?;
    let ns = "explained";
    bed.namespace(ns).await?;
    bed.apply(ns, &idle_deployment("batch", 4)).await?;
    bed.apply(ns, &idle_deployment("many", 5)).await?;
    let (min, max) = (1, 9);
    let bounds = || json!({"minReplicaCount": min, "maxReplicaCount": max, "pollingInterval": 1});

    create_scaled(&bed, ns, "held", one_per_pod_of("batch"), bounds()).await?;
    let mut slow = bounds();
    slow["advanced"] = json!({"horizontalPodAutoscalerConfig": {"behavior": {"scaleUp":
        {"policies": [{"type": "Pods", "value": 1, "periodSeconds": 600}]}}}});
    create_scaled(&bed, ns, "slow", one_per_pod_of("many"), slow).await?;
    create_scaled(&bed, ns, "paused", one_per_pod_of("batch"), bounds()).await?;
    let unreachable = json!([{"type": "prometheus", "metadata":
        {"serverAddress": REFUSING_SOURCE, "query": "load", "threshold": "5"}}]);
    let mut fallback = bounds();
    fallback["fallback"] = json!({"failureThreshold": 1, "replicas": 3});
    create_scaled(&bed, ns, "fallback", unreachable.clone(), fallback).await?;
    create_scaled(&bed, ns, "failing", unreachable, bounds()).await?;
    let unknown = json!([{"type": "prometeus", "metadata": {}}]);
    create_scaled(&bed, ns, "wrong", unknown, bounds()).await?;

    bed.await_replicas("Deployment", ns, "held", MINUTE, |n| n == 4)
        .await?;
    bed.await_sync(ns, "held", 4).await?;
    let paused = json!({"metadata": {"annotations": {"autoscaling.keda.sh/paused": "true"}}});
    bed.merge("keda.sh/v1alpha1", "ScaledObject", ns, "paused", paused)
        .await?;
    let fewer = json!({"spec": {"replicas": 2}});
    bed.merge("apps/v1", "Deployment", ns, "batch", fewer)
        .await?;

    await_explanation(
        ns,
        "held",
        &["Holds 4 replicas", "ask for 2, but 4 was recommended"],
    )
    .await?;
    await_explanation(ns, "slow", &["scaling up allow 2 for now", "have used 1."]).await?;
    await_explanation(ns, "paused", &["paused", "ScaledObjectPaused"]).await?;
    await_explanation(ns, "fallback", &["the fallback of 3 replicas"]).await?;
    await_explanation(
        ns,
        "failing",
        &[
            "failed",
            "Connection refused",
            "stay until a trigger has a value",
        ],
    )
    .await?;
    await_explanation(
        ns,
        "wrong",
        &[
            "Problems:",
            "spec.triggers[0]",
            "prometeus",
            "must be one of",
        ],
    )
    .await?;
    let nobody = neap(&["explain", "scaledobject/nobody", "-n", ns]).await?;
    ensure!(nobody.contains("nobody"), "{nobody}");
    bed.drop_namespace(ns).await;
    Ok(())
}

/// Sets the number of coordinators, and waits until that many are ready.
async fn scale_coordinators(bed: &Bed, replicas: i32) -> Result<()> {
    let sets = bed.objects("apps/v1", "StatefulSet", NEAP)?;
    let patch = json!({"spec": {"replicas": replicas}});
    sets.patch(
        "neap-coordinator",
        &PatchParams::default(),
        &Patch::Merge(patch),
    )
    .await?;
    let wanted = usize::try_from(replicas)?;
    until("the coordinators", 2 * MINUTE, || async {
        let pods = bed.pods(NEAP, COORDINATOR_PODS).await?;
        let ready = pods.iter().filter(|pod| {
            let conditions = pod.status.as_ref().and_then(|s| s.conditions.as_ref());
            let mut conditions = conditions.into_iter().flatten();
            conditions.any(|c| c.type_ == "Ready" && c.status == "True")
        });
        let counts = (pods.len(), ready.count());
        ready_if(counts, |(all, ready)| *all == wanted && *ready == wanted)
    })
    .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --owners"]
async fn zz_targets_are_handed_back_to_hpas_and_taken_back() -> Result<()> {
    let bed = Bed::connect().await?;
    let ns = "handed-back";
    bed.namespace(ns).await?;
    bed.apply(ns, &idle_deployment("batch", 3)).await?;
    let rest = json!({"minReplicaCount": 1, "maxReplicaCount": 9});
    create_scaled(&bed, ns, "app", one_per_pod_of("batch"), rest).await?;
    bed.await_replicas("Deployment", ns, "app", MINUTE, |n| n == 3)
        .await?;

    let restart = Undo::new(async || scale_coordinators(&Bed::connect().await?, 1).await);
    scale_coordinators(&bed, 0).await?;
    let stdout = neap(&["handback", "-n", ns]).await?;
    println!("observed: neap handback: {}", stdout.trim());
    let hpas = bed.objects("autoscaling/v2", "HorizontalPodAutoscaler", ns)?;
    let created = hpas.list(&ListParams::default()).await?.items;
    ensure!(created.len() == 1, "created HPAs: {created:?}; {stdout}");
    ensure!(
        created[0].data["spec"]["minReplicas"] == 3,
        "{:?}",
        created[0].data
    );
    // The HPA of kube-controller-manager takes over, and restores its minimum.
    let changed_at = Timestamp::now();
    let one = json!({"spec": {"replicas": 1}});
    bed.merge("apps/v1", "Deployment", ns, "app", one).await?;
    until("the HPA to restore its minimum", 2 * MINUTE, || async {
        ready_if(bed.replicas("Deployment", ns, "app").await?, |n| *n == 3)
    })
    .await?;
    let elapsed = Timestamp::now().duration_since(changed_at).as_secs_f64();
    println!("observed: handed back: the HPA restored 3 replicas after {elapsed:.1} s");

    let error = neap(&["takeback", "-n", ns]).await?;
    ensure!(
        error.contains("--force"),
        "taken back although no coordinator runs: {error}"
    );
    restart.run().await?;
    let since = Timestamp::now();
    until(
        "a coordinator that takes the target back",
        MINUTE,
        || async {
            let stdout = neap(&["takeback", "-n", ns]).await?;
            let left = hpas.list(&ListParams::default()).await?.items;
            ready_if((stdout, left.len()), |(_, left)| *left == 0)
        },
    )
    .await?;
    // Neap scales again, and the only write is to the new replica count.
    let more = json!({"spec": {"replicas": 4}});
    bed.merge("apps/v1", "Deployment", ns, "batch", more)
        .await?;
    bed.await_replicas("Deployment", ns, "app", MINUTE, |n| n == 4)
        .await?;
    let writes = bed.audit.scale_writes(ns, "app", since)?;
    let numbers: Vec<i64> = writes.iter().map(|write| write.replicas).collect();
    ensure!(numbers == [4], "writes since the takeback: {writes:?}");
    bed.drop_namespace(ns).await;
    Ok(())
}
