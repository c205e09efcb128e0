//! Compares Neap with kube-controller-manager's HPA controller: when the leader is killed and more replicas are needed
//! at that moment, how long does the next leader take to request them? Both run on the same test bed.
//! tests/load/failover-vs-hpa runs the comparison.
//!
//! More replicas are requested by a higher minimum, so that no metrics adapter is involved.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use jiff::Timestamp;
use kube::ResourceExt;
use neap_e2e::{Bed, COORDINATOR, Probe, ScaleWrite, paused_deployment, scaled_object, until};
use neap_load::{figure, percentile};
use serde_json::{Value, json};

const ROUNDS: usize = 5;
const COORDINATORS: usize = 3;
const NAMESPACE: &str = "failover-vs-hpa";
const NEAP_TARGET: &str = "neap";
const HPA_TARGET: &str = "hpa";
const MINUTE: Duration = Duration::from_secs(60);
/// For the start of the standby controller, which would otherwise count as part of a short failover.
const STANDBY_START: Duration = Duration::from_secs(10);
const CONTROLLERS: [&str; 2] = ["kube-controller-manager", "kube-controller-manager-2"];

#[tokio::main]
pub(crate) async fn main() -> Result<()> {
    let bed = Bed::connect().await?;
    bed.await_healthy(COORDINATORS, 3 * MINUTE).await?;
    bed.namespace(NAMESPACE).await?;
    for name in [NEAP_TARGET, HPA_TARGET] {
        bed.apply(NAMESPACE, &paused_deployment(name, 1)).await?;
    }
    let mut wanted = 2;
    bed.apply(NAMESPACE, &neap(wanted)).await?;
    bed.apply(NAMESPACE, &hpa(wanted)).await?;
    for name in [NEAP_TARGET, HPA_TARGET] {
        bed.await_replicas("Deployment", NAMESPACE, name, 2 * MINUTE, |n| n == wanted)
            .await?;
    }

    // The first controller leads and the second is on standby. They change roles in each round.
    let [mut leader, mut standby] = CONTROLLERS;
    bed.service("kill", standby)?;
    await_lease_renewal(&bed, Timestamp::now()).await?;
    bed.service("start", standby)?;

    let (mut neap_ms, mut hpa_ms) = (Vec::new(), Vec::new());
    for round in 1..=ROUNDS {
        wanted += 1;
        tokio::time::sleep(STANDBY_START).await;
        let coordinators = bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
        let killed_at = Timestamp::now();
        bed.kill(&coordinators[0].pod, COORDINATOR)?;
        bed.apply(NAMESPACE, &neap(wanted)).await?;
        let neap_write = next_scale(&bed, NEAP_TARGET, wanted, killed_at).await?;

        let hpa_killed_at = Timestamp::now();
        bed.service("kill", leader)?;
        bed.apply(NAMESPACE, &hpa(wanted)).await?;
        let hpa_write = next_scale(&bed, HPA_TARGET, wanted, hpa_killed_at).await?;
        bed.service("start", leader)?;
        (leader, standby) = (standby, leader);

        let millis = |write: &ScaleWrite, since| write.at.duration_since(since).as_secs_f64() * 1e3;
        neap_ms.push(millis(&neap_write, killed_at));
        hpa_ms.push(millis(&hpa_write, hpa_killed_at));
        println!(
            "round {round}: {} killed, next scale after {:.0} ms; {standby} killed, next scale after {:.0} ms",
            coordinators[0].pod.name_any(),
            neap_ms[round - 1],
            hpa_ms[round - 1]
        );
    }
    let print_figures = |name: &str, values: &[f64]| -> Result<f64> {
        let median = percentile(values, 0.5).context("no rounds")?;
        figure(&format!("{name}_p50"), median, "ms");
        figure(
            &format!("{name}_max"),
            percentile(values, 1.0).context("no rounds")?,
            "ms",
        );
        Ok(median)
    };
    let (neap_median, hpa_median) = (
        print_figures("neap_failover", &neap_ms)?,
        print_figures("hpa_failover", &hpa_ms)?,
    );
    figure("failover_vs_hpa", hpa_median / neap_median, "times");
    bed.drop_namespace(NAMESPACE).await;
    Ok(())
}

fn neap(min: i64) -> Value {
    let trigger = json!([{"type": "kubernetes-workload",
                          "metadata": {"podSelector": "app=nothing", "value": "1"}}]);
    let rest = json!({"minReplicaCount": min, "maxReplicaCount": 50});
    scaled_object(NEAP_TARGET, "Deployment", NEAP_TARGET, trigger, rest)
}

fn hpa(min: i64) -> Value {
    json!({
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": HPA_TARGET},
        "spec": {
            "minReplicas": min,
            "maxReplicas": 50,
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": HPA_TARGET},
            "metrics": [{"type": "Resource",
                         "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 80}}}],
        },
    })
}

/// Returns the first request for `wanted` replicas at or after `since`.
async fn next_scale(bed: &Bed, name: &str, wanted: i64, since: Timestamp) -> Result<ScaleWrite> {
    until(&format!("{name} at {wanted}"), 2 * MINUTE, || async {
        let mut writes = bed.audit.scale_requests(NAMESPACE, name, since)?;
        writes.retain(|write| write.replicas == wanted);
        Ok(match writes.into_iter().next() {
            Some(write) => Probe::Ready(write),
            None => Probe::Pending("no such request".to_owned()),
        })
    })
    .await
}

/// Waits until a kube-controller-manager has renewed its lease after `since`.
async fn await_lease_renewal(bed: &Bed, since: Timestamp) -> Result<()> {
    let leases = bed.objects("coordination.k8s.io/v1", "Lease", "kube-system")?;
    until("kube-controller-manager's lease", MINUTE, || async {
        let lease = leases.get(CONTROLLERS[0]).await?;
        let Some(renewed) = lease.data["spec"]["renewTime"].as_str() else {
            bail!("the lease has no renewTime");
        };
        let renewed: Timestamp = renewed.parse()?;
        Ok(if renewed > since {
            Probe::Ready(())
        } else {
            Probe::Pending(format!("renewed at {renewed}"))
        })
    })
    .await
}
