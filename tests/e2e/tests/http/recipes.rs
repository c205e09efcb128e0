//! The ways from an ingress controller to the interceptors, through a real Traefik.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use kube::ResourceExt;
use neap_e2e::{Bed, COORDINATOR, NEAP, ready_if, until};
use serde_json::json;

use crate::app::{PATIENCE, await_zero, deploy, route};
use crate::commands::{helm, kubectl, undo_with_kubectl};
use crate::ingress::{INTERCEPTOR, INTERCEPTOR_PODS, interceptors};
use crate::namespaces::await_port;
use crate::traefik::{Traefik, apply, gateway, http_route, ingress, route_service};

/// The host of the manual's examples.
const HOST: &str = "example.com";

/// Creates the workload `web` without replicas, and its route.
async fn deploy_with_route(bed: &Bed, ns: &str, host: &str) -> Result<()> {
    deploy(bed, ns, "web", 0, "--service-ms=20").await?;
    let mut route = route("web", 100, 1);
    route["spec"]["host"] = json!(host);
    bed.apply(ns, &route).await?;
    await_zero(bed, ns, "web").await
}

/// Until Traefik has read the route, it answers 404 itself. The first request that it forwards has to succeed.
async fn ensure_cold_start(traefik: &Traefik, host: &str) -> Result<()> {
    let response = until("an answer through Traefik", PATIENCE, || async {
        ready_if(traefik.client.post(host, "/").await?, |response| {
            response.status() != 404
        })
    })
    .await?
    .error_for_status()?;
    ensure!(response.headers()["x-keda-http-cold-start"] == "true");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --recipes"]
async fn the_examples_of_the_manual_wake_the_workload() -> Result<()> {
    let (bed, ns) = (Bed::connect().await?, "shop");
    bed.namespace(ns).await?;
    deploy_with_route(&bed, ns, HOST).await?;
    let manual = std::fs::read_to_string("../../docs/guides/http.md")?;
    for kind in ["Ingress", "HTTPRoute"] {
        let example = manual
            .split("```")
            .filter_map(|block| block.strip_prefix("yaml"))
            .find(|block| block.contains(&format!("kind: {kind}")))
            .with_context(|| format!("docs/guides/http.md has no {kind}"))?;
        apply(ns, &format!("{}---{example}", gateway())).await?;
        await_port(&bed, ns, "web", |port| port != 8080).await?;
        await_zero(&bed, ns, "web").await?;
        ensure_cold_start(&Traefik::start(&[])?, HOST).await?;
        kubectl(&format!("-n {ns} delete {kind} web")).await?;
    }
    bed.drop_namespace(ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --recipes"]
async fn an_external_name_and_a_reference_grant_lead_to_the_interceptors() -> Result<()> {
    // The suite lets the chart create the ExternalName in this namespace.
    let (bed, ns, host) = (Bed::connect().await?, "default", "across-namespaces");
    let remove = undo_with_kubectl(format!(
        "-n {ns} delete httpscaledobject,service,deployment web"
    ));
    deploy_with_route(&bed, ns, host).await?;
    let grant = json!({
        "apiVersion": "gateway.networking.k8s.io/v1beta1", "kind": "ReferenceGrant", "metadata": {"name": ns},
        "spec": {
            "from": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "namespace": ns}],
            "to": [{"group": "", "kind": "Service", "name": INTERCEPTOR}],
        },
    });
    bed.apply(NEAP, &grant).await?;
    for entrance in [
        ingress(host, "keda-add-ons-http-interceptor-proxy"),
        [gateway(), http_route(host, NEAP, INTERCEPTOR)].concat(),
    ] {
        apply(ns, &entrance).await?;
        await_zero(&bed, ns, "web").await?;
        let flags = ["--providers.kubernetesingress.allowexternalnameservices"];
        ensure_cold_start(&Traefik::start(&flags)?, host).await?;
        kubectl(&format!("-n {ns} delete ingress,httproute,gateway --all")).await?;
    }
    remove.run().await
}

/// Replaces all interceptors. With `kills_leader`, the leader dies when the first of them begins to stop.
async fn replace_interceptors(bed: &Bed, kills_leader: bool) -> Result<()> {
    let leader = bed.await_healthy(3, PATIENCE).await?.remove(0);
    let old: Vec<_> = interceptors(bed)
        .await?
        .iter()
        .map(ResourceExt::uid)
        .collect();
    kubectl(&format!(
        "-n {NEAP} rollout restart deployment/{INTERCEPTOR}"
    ))
    .await?;
    if kills_leader {
        until("a stopping interceptor", PATIENCE, || async {
            let mut pods = bed.pods(NEAP, INTERCEPTOR_PODS).await?;
            pods.retain(|pod| pod.metadata.deletion_timestamp.is_some());
            ready_if(pods.len(), |n| *n > 0)
        })
        .await?;
        bed.kill(&leader.pod, COORDINATOR)?;
    }
    until("the end of the old interceptors", PATIENCE, || async {
        let mut pods = interceptors(bed).await?;
        pods.retain(|pod| old.contains(&pod.uid()));
        ready_if(pods.len(), |n| *n == 0)
    })
    .await?;
    bed.await_healthy(3, PATIENCE).await.map(drop)
}

/// Turns the chart's autoscaling on, with a target that any load exceeds, and off again.
async fn autoscale_interceptors(bed: &Bed) -> Result<()> {
    let upgrade = format!("upgrade neap ../../charts/neap -n {NEAP} --reuse-values");
    for (values, replicas) in [
        (r#"{"enabled":true,"cpu":"1m","maxReplicas":3}"#, 3),
        (r#"{"enabled":true,"cpu":"1m","maxReplicas":2}"#, 2),
        (r#"{"enabled":false}"#, 2),
    ] {
        helm(&format!(
            "{upgrade} --set-json 'interceptor.autoscaling={values}'"
        ))
        .await?;
        until("the replicas of the interceptors", PATIENCE, || async {
            ready_if(bed.replicas("Deployment", NEAP, INTERCEPTOR).await?, |n| {
                *n == replicas
            })
        })
        .await?;
        kubectl(&format!(
            "-n {NEAP} rollout status deployment/{INTERCEPTOR}"
        ))
        .await?;
    }
    until("the end of the removed interceptors", PATIENCE, || async {
        ready_if(bed.pods(NEAP, INTERCEPTOR_PODS).await?.len(), |n| *n == 2)
    })
    .await
    .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --recipes"]
async fn a_rollout_of_the_interceptors_behind_the_service_of_a_route_loses_nothing() -> Result<()> {
    let (bed, ns) = (Bed::connect().await?, "http-rollout");
    bed.namespace(ns).await?;
    deploy_with_route(&bed, ns, ns).await?;
    apply(ns, &[route_service(), ingress(ns, "web-neap")].concat()).await?;
    let traefik = Traefik::start(&[])?;
    traefik.await_host(ns).await?;

    let (is_done, answers) = (Cell::new(false), Cell::new(0));
    let load = try_join_all((0..8).map(|_| async {
        while !is_done.get() {
            traefik.client.answer(ns).await?;
            answers.set(answers.get() + 1);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        anyhow::Ok(())
    }));
    let rollouts = async {
        replace_interceptors(&bed, false).await?;
        replace_interceptors(&bed, true).await?;
        autoscale_interceptors(&bed).await?;
        is_done.set(true);
        anyhow::Ok(())
    };
    tokio::try_join!(load, rollouts)?;
    println!(
        "observed: {} answers during two rollouts and autoscaling",
        answers.get()
    );
    bed.drop_namespace(ns).await;
    Ok(())
}
