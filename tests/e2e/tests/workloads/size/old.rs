//! A Kubernetes without `pods/resize`, on which Neap starts without `size.resize`.

use anyhow::Result;
use neap_e2e::NEAP;
use serde_json::json;

use super::app::{App, oversized, policy};
use crate::commands::helm;

#[tokio::test]
#[ignore = "needs a bed: tests/run size --old"]
async fn zz_resizing_is_off_by_default_and_unsupported_on_an_old_kubernetes() -> Result<()> {
    let app = App::start("old", &oversized()).await?;
    app.set_vpa(policy(json!({"minAllowed": {"memory": "200Mi"}})))
        .await?;
    app.await_verdict("ResizingDisabled", "size.resize").await?;

    helm(&format!(
        "upgrade neap ../../charts/neap -n {NEAP} --reuse-values --set size.resize=true"
    ))
    .await?;
    app.await_verdict("ResizeUnsupported", "").await?;
    app.await_condition("RecreationSkipped", "ResizeUnsupported", "")
        .await?;
    app.finish().await
}
