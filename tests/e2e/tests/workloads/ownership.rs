//! Each target has one owner: Neap does not scale what an HPA or a running KEDA scales. The tests need the bed to
//! themselves, because a running KEDA owns every ScaledObject.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use neap_e2e::{Bed, Workload, ready_if, scaled_object, until};
use serde_json::{Value, json};

const SECOND: Duration = Duration::from_secs(1);

fn workload_trigger() -> Value {
    json!([{"type": "kubernetes-workload", "metadata": {"podSelector": "app=batch", "value": "1"}}])
}

async fn prepare(bed: &Bed, ns: &str) -> Result<()> {
    bed.namespace(ns).await?;
    for (name, replicas) in [("batch", 3), ("app", 1)] {
        let app = Workload {
            name,
            kind: "Deployment",
            args: &["wait"],
            replicas,
            cpu_request: Some("5m"),
        };
        bed.apply(ns, &app.object()).await?;
    }
    bed.await_ready("Deployment", ns, "batch", 60 * SECOND)
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --owners"]
async fn zz_a_target_of_an_hpa_is_not_scaled() -> Result<()> {
    let bed = Bed::connect().await?;
    let ns = "hpa-owned";
    prepare(&bed, ns).await?;
    bed.apply(ns, &json!({
        "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": {"name": "plain"},
        "spec": {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "app"},
            "minReplicas": 1, "maxReplicas": 5, "metrics": [{"type": "Resource", "resource":
                {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}}]},
    })).await?;
    let since = Timestamp::now();
    bed.apply(
        ns,
        &scaled_object(
            "app",
            "Deployment",
            "app",
            workload_trigger(),
            json!({"minReplicaCount": 1}),
        ),
    )
    .await?;
    let why = until(
        "an explanation with Neap's recommendation",
        30 * SECOND,
        || async {
            ready_if(
                bed.explain(ns, "app").await?["latest"]["evaluation"]["why"].clone(),
                |why| why["desired"] == 3,
            )
        },
    )
    .await?;
    println!("observed: HPA-owned: {why}");
    let so = bed.objects("keda.sh/v1alpha1", "ScaledObject", ns)?;
    let status = until("a condition that names the HPA", 30 * SECOND, || async {
        ready_if(so.get("app").await?.data["status"].to_string(), |text| {
            text.contains("plain")
        })
    })
    .await?;
    println!("observed: HPA-owned: {status}");
    let writes: Vec<_> = bed
        .audit
        .scale_writes(ns, "app", since)?
        .into_iter()
        .filter(|w| w.user_agent.starts_with("neap/"))
        .collect();
    ensure!(
        writes.is_empty(),
        "Neap scaled a target of an HPA: {writes:?}"
    );
    bed.drop_namespace(ns).await;
    Ok(())
}

/// Renews the lease of KEDA's operator, as a running KEDA does. Without KEDA's APIService, the lease counts for its own
/// namespace only.
async fn renew_keda_lease(bed: &Bed, ns: &str) -> Result<()> {
    let now = Timestamp::now();
    bed.apply(ns, &json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "operator.keda.sh"},
        "spec": {"holderIdentity": "keda-operator-0", "leaseDurationSeconds": 15,
            "renewTime": format!("{now:.6}"), "acquireTime": format!("{now:.6}")},
    })).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --owners"]
async fn zz_a_target_of_keda_is_taken_over_when_keda_stops() -> Result<()> {
    let bed = Bed::connect().await?;
    let ns = "keda-owned";
    prepare(&bed, ns).await?;
    renew_keda_lease(&bed, ns).await?;
    let since = Timestamp::now();
    let mut so = scaled_object(
        "app",
        "Deployment",
        "app",
        workload_trigger(),
        json!({"minReplicaCount": 1}),
    );
    so["metadata"]["finalizers"] = json!(["finalizer.keda.sh"]);
    bed.apply(ns, &so).await?;
    let api = bed.objects("keda.sh/v1alpha1", "ScaledObject", ns)?;
    let uid = api.get("app").await?.metadata.uid.context("no uid")?;
    let hpa = |name: &str, owner: &str| {
        json!({
            "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler",
            "metadata": {"name": name, "ownerReferences": [{"apiVersion": "keda.sh/v1alpha1",
                "kind": "ScaledObject", "name": "app", "uid": owner, "controller": true}]},
            "spec": {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "app"},
                "minReplicas": 1, "maxReplicas": 100, "metrics": [{"type": "External", "external":
                    {"metric": {"name": "s0-workload-keda-owned"}, "target": {"type": "AverageValue", "averageValue": "1"}}}]},
        })
    };
    bed.apply(ns, &hpa("keda-hpa-app", &uid)).await?;
    // Check for longer than KEDA's lease lasts without a renewal.
    let end = tokio::time::Instant::now() + 20 * SECOND;
    while tokio::time::Instant::now() < end {
        renew_keda_lease(&bed, ns).await?;
        let object = api.get("app").await?;
        ensure!(
            object.data["status"].is_null(),
            "Neap wrote the status while KEDA was running: {}",
            object.data["status"]
        );
        tokio::time::sleep(2 * SECOND).await;
    }
    let why = bed.explain(ns, "app").await?;
    println!("observed: KEDA-owned: {why}");
    ensure!(
        why["latest"]["evaluation"]["why"]["desired"] == 3,
        "the explanation has no recommendation of 3: {why}"
    );
    ensure!(
        bed.audit
            .scale_writes(ns, "app", since)?
            .iter()
            .all(|w| !w.user_agent.starts_with("neap/")),
        "Neap scaled the target while KEDA was running"
    );

    // KEDA stops: its lease expires, Neap deletes KEDA's HPA for this object, and scales the target.
    let stopped_at = Timestamp::now();
    let hpas = bed.objects("autoscaling/v2", "HorizontalPodAutoscaler", ns)?;
    until("deletion of KEDA's HPA", 60 * SECOND, || async {
        ready_if(hpas.get_opt("keda-hpa-app").await?.is_none(), |removed| {
            *removed
        })
    })
    .await?;
    bed.await_replicas("Deployment", ns, "app", 60 * SECOND, |n| n == 3)
        .await?;
    println!(
        "observed: KEDA stopped: taken over {:.1} s after its last renewal",
        Timestamp::now().duration_since(stopped_at).as_secs_f64()
    );
    // KEDA's finalizer does not block the deletion of the object.
    api.delete("app", &kube::api::DeleteParams::default())
        .await?;
    until("deletion of the ScaledObject", 30 * SECOND, || async {
        ready_if(api.get_opt("app").await?.is_none(), |deleted| *deleted)
    })
    .await?;
    bed.drop_namespace(ns).await;
    Ok(())
}
