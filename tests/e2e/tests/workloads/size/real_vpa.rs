//! Neap beside the recommender of the real VPA, which reads the usage that Neap serves.

use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use neap_e2e::ready_if;
use serde_json::{Value, json};

use super::app::{App, MIB, SETTLE, oversized};
use crate::commands::undo_with_kubectl;

/// It is killed when this is dropped.
struct Recommender(Child);

impl Recommender {
    fn start(arguments: &[&str]) -> Result<Self> {
        let program = std::env::var("NEAP_BED_RECOMMENDER")
            .context("NEAP_BED_RECOMMENDER is not set: run tests/run size")?;
        let child = Command::new(program)
            .args(["--kubeconfig", &std::env::var("KUBECONFIG")?])
            .args(["--recommender-interval=1s", "--address=127.0.0.1:0"])
            .args(arguments)
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Self(child))
    }
}

impl Drop for Recommender {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test]
#[ignore = "needs a bed: tests/run size --real-vpa"]
async fn zz_nothing_is_written_while_the_real_vpa_runs() -> Result<()> {
    let delete_lease =
        undo_with_kubectl("-n kube-system delete lease vpa-recommender-lease".into());
    // One is known by its Lease. The other has none, and is known only by what it writes.
    let elected = Recommender::start(&["--leader-elect", "--vpa-object-namespace=default"])?;
    let _lone = Recommender::start(&["--vpa-object-namespace=size-theirs"])?;
    let app = App::start("ours", &oversized()).await?;
    let theirs = App::start("theirs", &oversized()).await?;
    app.await_answer("/status/realVpa", Value::is_string)
        .await?;
    app.set_vpa(json!({"recommenders": [{"name": "neap"}]}))
        .await?;
    app.await_history().await?;
    tokio::time::sleep(SETTLE).await;
    ensure!(app.writes()?.is_empty(), "{:#?}", app.writes()?);
    let table = app.neap("size 2>&1").await?;
    ensure!(table.contains("vpa-recommender-lease"), "{table}");

    drop(elected);
    delete_lease.run().await?;
    app.await_container(|one| one.bytes == 32 * MIB).await?;

    theirs.set_vpa(json!({})).await?;
    theirs
        .poll("its recommendation", || async {
            ready_if(theirs.status().await?, |status| {
                status["recommendation"].is_object()
            })
        })
        .await?;
    tokio::time::sleep(SETTLE).await;
    theirs
        .await_answer("/workload/vpa/reason", |reason| reason == "OtherVpa")
        .await?;
    ensure!(theirs.writes()?.is_empty(), "{:#?}", theirs.writes()?);
    theirs.finish().await?;
    app.finish().await
}
