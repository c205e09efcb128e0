//! The add-on's steps from an HTTPScaledObject to an InterceptorRoute, under load.

use std::time::Duration;

use anyhow::{Result, ensure};
use jiff::Timestamp;
use kube::ResourceExt;
use neap_e2e::{Bed, ready_if, until};
use serde_json::json;

use crate::app::{Client, PATIENCE, await_zero, deploy, route};
use crate::ingress::{Ingress, causes, interceptors};

const NS: &str = "http-migration";
const APP: &str = "moving";
/// Time after each step. It is three times the cooldown, so that a step that hides the load leads to zero.
const STEP: Duration = Duration::from_secs(6);
const OLD_VERSION: &str = "http.keda.sh/v1alpha1";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --cold"]
async fn no_request_fails_on_the_way_to_an_interceptor_route() -> Result<()> {
    let bed = Bed::connect().await?;
    bed.namespace(NS).await?;
    deploy(&bed, NS, APP, 0, "--service-ms=20").await?;
    bed.apply(NS, &route(APP, 100, 1)).await?;
    await_zero(&bed, NS, APP).await?;
    let began = Timestamp::now();
    let ingress = Ingress::start(&interceptors(&bed).await?, "POST", APP, 200)?;
    ingress.carry_on(Duration::ZERO).await?;
    let scaled_objects = bed.objects("keda.sh/v1alpha1", "ScaledObject", NS)?;

    let orphan = json!({"metadata": {"annotations": {"httpscaledobject.keda.sh/orphan-scaledobject": "true"}}});
    bed.merge(OLD_VERSION, "HTTPScaledObject", NS, APP, orphan)
        .await?;
    let (orphaned, _) = until("a ScaledObject without an owner", PATIENCE, || async {
        let object = scaled_objects.get(APP).await?;
        let owners = object.owner_references().len();
        ready_if((object, owners), |(_, owners)| *owners == 0)
    })
    .await?;

    let new_route = json!({
        "apiVersion": "http.keda.sh/v1beta1", "kind": "InterceptorRoute", "metadata": {"name": APP},
        "spec": {
            "target": {"service": APP, "port": 80},
            "rules": [{"hosts": [APP]}],
            "scalingMetric": {"concurrency": {"targetValue": 100}},
        },
    });
    bed.apply(NS, &new_route).await?;
    ingress.carry_on(STEP).await?;

    let mut trigger = orphaned.data["spec"]["triggers"][0].clone();
    let metadata = trigger["metadata"].as_object_mut().unwrap();
    ensure!(metadata.remove("httpScaledObject").is_some());
    metadata.insert("interceptorRoute".into(), json!(APP));
    let patch = json!({"spec": {"triggers": [trigger]}});
    bed.merge("keda.sh/v1alpha1", "ScaledObject", NS, APP, patch)
        .await?;
    ingress.carry_on(STEP).await?;

    bed.objects(OLD_VERSION, "HTTPScaledObject", NS)?
        .delete(APP, &Default::default())
        .await?;
    ingress.carry_on(STEP).await?;

    let writes = bed.audit.scale_writes(NS, APP, began)?;
    let replicas: Vec<_> = writes.iter().map(|write| write.replicas).collect();
    let failures = ingress.stop().await;
    ensure!(failures.is_empty(), "{:?}", causes(&failures));
    ensure!(replicas == [1], "scaled to {replicas:?} under load");
    let kept = scaled_objects.get(APP).await?;
    ensure!(kept.uid() == orphaned.uid() && kept.data["spec"]["triggers"][0] == trigger);

    await_zero(&bed, NS, APP).await?;
    Client::new(&bed, "http", 8080).await?.answer(APP).await?;
    bed.drop_namespace(NS).await;
    Ok(())
}
