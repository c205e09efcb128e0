//! Recommendations that Neap does not apply itself.

use anyhow::{Result, ensure};
use serde_json::json;

use super::app::{App, MIB, NAME, bytes, deployment, mode, oversized, policy};

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn a_peak_between_two_readings_raises_the_recommendation() -> Result<()> {
    let app = App::start("peak", &deployment("hold 1 --peak-mib 150", json!({}))).await?;
    let target =
        |size: &serde_json::Value| size["resources"]["memory"]["recommendation"]["target"].as_u64();
    let before = app.await_history().await?;
    ensure!(target(&before) == Some(32 * MIB), "{before}");

    app.bed
        .signal(&app.pods().await?[0], "neap-workload", "USR1")?;
    let after = app
        .await_size(|size| target(size) > Some(150 * MIB))
        .await?;
    ensure!(target(&after) < Some(220 * MIB), "{after}");
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn the_patch_of_neap_size_can_be_applied() -> Result<()> {
    let app = App::start("patch", &oversized()).await?;
    app.await_history().await?;
    let table = app.neap("size").await?;
    ensure!(
        ["100Mi", "32Mi", "68Mi"]
            .iter()
            .all(|amount| table.contains(amount)),
        "{table}"
    );

    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(
        &file,
        app.neap(&format!("size deployment/{NAME} --patch")).await?,
    )?;
    app.kubectl(&format!(
        "patch deployment {NAME} --patch-file {}",
        file.path().display()
    ))
    .await?;
    app.await_container(|one| one.bytes == 32 * MIB && one.millicores < 40)
        .await?;
    app.ensure_writes("resize", 0)?;
    app.finish().await
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --pods"]
async fn the_mode_off_only_writes_a_status_within_the_policy() -> Result<()> {
    let app = App::start("off", &oversized()).await?;
    app.await_history().await?;
    let mut spec =
        policy(json!({"minAllowed": {"memory": "50Mi"}, "maxAllowed": {"memory": "60Mi"}}));
    spec["updatePolicy"] = mode("Off")["updatePolicy"].take();
    app.set_vpa(spec).await?;
    app.await_verdict("ModeOff", "").await?;

    let status = app.status().await?;
    let recommendation = &status["recommendation"]["containerRecommendations"][0];
    let found = ["uncappedTarget", "lowerBound", "target", "upperBound"]
        .map(|field| bytes(&recommendation[field]["memory"]));
    ensure!(
        found == [32, 50, 50, 60].map(|mib| Some(mib * MIB)),
        "{status}"
    );
    let table = app.kubectl("get vpa").await?;
    ensure!(
        table.contains(" Off ") && table.contains(" True "),
        "{table}"
    );
    app.ensure_writes("resize", 0)?;
    app.finish().await
}
