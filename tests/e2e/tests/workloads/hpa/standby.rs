//! An adopted HPA whose controller stands by.

use std::time::Duration;

use anyhow::{Result, ensure};
use neap_e2e::{COORDINATOR, COORDINATOR_PODS, NEAP, Probe, ready_if, until};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::app::{App, Metric, NAME, TIMEOUT, Writer, poll};
use crate::commands::{ensure_failed, kubectl, undo_with_kubectl};

/// The controller's window, and two scrapes of metrics-server.
const WHOLE_WINDOW: Duration = Duration::from_secs(210);
const FIVE_MINUTES: Duration = Duration::from_secs(300);

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa --standby"]
async fn zz_the_controller_scales_up_only_while_all_coordinators_are_dead() -> Result<()> {
    let mut app = App::start("standby", Metric::Cpu).await?;
    app.await_condition("ValidMetricFound").await?;
    poll("neap adopt", || async {
        Ok(Probe::Ready(app.neap("adopt").await?))
    })
    .await?;
    app.await_event("Adopted", "standby").await?;
    app.forget_writes();
    let hpa = format!("hpa {NAME} -n {}", app.namespace);
    let hasty = json!({"spec": {"behavior": {"scaleUp": {"stabilizationWindowSeconds": 0}}}});
    let edit = kubectl(&format!("patch {hpa} --type merge -p '{hasty}'")).await;
    ensure_failed(edit, "0 is not allowed with a standby")?;

    app.set_load(16).await?;
    sleep(WHOLE_WINDOW).await;
    app.ensure_writes(|write| Writer::Neap.sent(write))?;
    ensure!(replicas(&app)? > 1, "Neap has not scaled up");

    let workload = format!("statefulset {COORDINATOR} -n {NEAP}");
    let count = app.bed.pods(NEAP, COORDINATOR_PODS).await?.len();
    kubectl(&format!("scale {workload} --replicas 0")).await?;
    let restart = undo_with_kubectl(format!("scale {workload} --replicas {count}"));
    Box::pin(scales_without_neap(&mut app)).await?;
    restart.run().await?;
    app.bed.await_healthy(count, TIMEOUT).await?;

    app.neap("handback").await?;
    let fields = "{.spec.behavior.scaleUp.stabilizationWindowSeconds},{.spec.behavior.scaleDown.selectPolicy}";
    let restored = kubectl(&format!("get {hpa} -o 'jsonpath={fields}'")).await?;
    ensure!(restored.trim() == "0,Max", "{restored}");
    app.remove().await
}

async fn scales_without_neap(app: &mut App) -> Result<()> {
    poll("the end of all coordinators", || async {
        ready_if(app.bed.pods(NEAP, COORDINATOR_PODS).await?.len(), |pods| {
            *pods == 0
        })
    })
    .await?;
    let before = replicas(app)?;
    app.forget_writes();
    // Twice what the replicas are meant for.
    app.set_load(u32::try_from(before)? * 20).await?;
    let (app, start) = (&*app, Instant::now());
    until("a scale-up by the controller", FIVE_MINUTES, || async {
        sleep(Duration::from_secs(2)).await;
        ready_if(replicas(app)?, |now| *now > before)
    })
    .await?;
    println!(
        "observed: the standby scaled up after {} s",
        start.elapsed().as_secs()
    );
    app.ensure_writes(|write| Writer::Controller.sent(write))
}

/// Returns the replicas of the last write, or 0 without one.
fn replicas(app: &App) -> Result<i64> {
    let last = app.writes()?.into_iter().rfind(|write| write.accepted());
    Ok(last.map_or(0, |write| write.replicas))
}
