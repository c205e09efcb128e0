//! Requests for workloads without pods.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use jiff::Timestamp;
use neap_e2e::{Bed, ready_if, until};
use serde_json::{Value, json};

use crate::app::{Client, PATIENCE, await_zero, deploy, route};
use crate::ingress::address;

/// Number of cold starts that are measured. With so few, the 99th percentile is the largest value.
const COLD_STARTS: usize = 20;

fn millis(from: Timestamp, to: Timestamp) -> f64 {
    to.duration_since(from).as_millis_f64()
}

/// Prints figures as the load programs do.
fn print_figures(name: &str, mut values: Vec<f64>) {
    println!("observed: {name} {values:.0?} ms");
    values.sort_by(f64::total_cmp);
    for percent in [50, 99] {
        println!(
            "figure {name}_p{percent} {:.1} ms",
            values[values.len() * percent / 100]
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --cold"]
async fn a_request_without_a_pod_is_answered() -> Result<()> {
    let (bed, ns) = (Bed::connect().await?, "http-cold");
    bed.namespace(ns).await?;
    // The first listens before the kubelet has published its address, the second after the kubelet's first probe.
    let apps = [("quick", "--start-ms=0"), ("slow", "--start-ms=1500")];
    for (name, flag) in apps {
        deploy(&bed, ns, name, 1, flag).await?;
        bed.apply(ns, &route(name, 100, 10)).await?;
    }
    let client = Client::new(&bed, "http", 8080).await?;
    let (mut to_patch, mut from_listen) = (Vec::new(), Vec::new());
    for (name, _) in apps.into_iter().cycle().take(COLD_STARTS) {
        await_zero(&bed, ns, name).await?;
        let sent = Timestamp::now();
        let answer = client.answer(name).await?;
        let listening =
            Timestamp::from_microsecond(answer["listening"].as_i64().context("no time")?)?;
        from_listen.push(millis(listening, Timestamp::now()));
        let writes = until("the scale write in the audit log", PATIENCE, || async {
            ready_if(bed.audit.scale_writes(ns, name, sent)?, |all| {
                !all.is_empty()
            })
        })
        .await?;
        ensure!(writes[0].replicas == 1, "{writes:?}");
        to_patch.push(millis(sent, writes[0].at));
    }
    print_figures("cold_patch", to_patch);
    print_figures("listen_to_first_byte", from_listen);
    bed.drop_namespace(ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --cold"]
async fn a_follower_explains_where_the_time_of_a_cold_start_went() -> Result<()> {
    let (bed, ns) = (Bed::connect().await?, "http-explained");
    bed.namespace(ns).await?;
    deploy(&bed, ns, "web", 0, "--start-ms=3000").await?;
    bed.apply(ns, &route("web", 100, 1)).await?;
    await_zero(&bed, ns, "web").await?;
    let coordinators = bed.await_healthy(3, PATIENCE).await?;
    let (leader, follower) = (
        address(&coordinators[0].pod)?.to_string(),
        address(&coordinators[1].pod)?.to_string(),
    );
    Client::new(&bed, "http", 8080).await?.answer("web").await?;
    let details = until("the leader's report", PATIENCE, || async {
        let details = bed
            .get_from(&follower, &format!("/api/v1/targets/{ns}/web"))
            .await?;
        ready_if(details.parse::<Value>()?, |details| {
            details["coldStart"].is_object()
        })
    })
    .await?;
    let steps = details["coldStart"]["steps"]
        .as_array()
        .context("no cold start")?;
    println!("observed: {}", json!(steps));
    let names: Vec<_> = steps
        .iter()
        .filter_map(|step| step["name"].as_str())
        .filter(|name| *name != "started")
        .collect();
    ensure!(
        names == ["decided", "created", "scheduled", "listening", "first_byte"],
        "{steps:?}"
    );
    let metrics = bed.get_from(&leader, "/metrics").await?;
    ensure!(metrics.contains("neap_http_activation_seconds_count{step=\"total\"}"));
    bed.drop_namespace(ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --cold"]
async fn a_burst_wakes_as_many_pods_as_it_needs_and_floods_none() -> Result<()> {
    let (bed, ns) = (Bed::connect().await?, "http-burst");
    bed.namespace(ns).await?;
    deploy(&bed, ns, "burst", 0, "--service-ms=3000").await?;
    let mut limited = route("burst", 40, 20);
    limited["metadata"]["annotations"] = json!({"neap.dev/max-requests-per-pod": "40"});
    bed.apply(ns, &limited).await?;
    await_zero(&bed, ns, "burst").await?;
    let client = Client::new(&bed, "http", 8080).await?;

    let sent = Timestamp::now();
    let answers = try_join_all((0..500).map(|_| client.answer("burst"))).await?;
    let most = answers
        .iter()
        .filter_map(|answer| answer["inFlight"].as_u64())
        .max()
        .context("no count")?;
    println!("figure burst_most_per_pod {most} requests");
    ensure!(most <= 40);
    // 12 replicas are within the tolerance of the 13 that 500 requests need.
    let writes = bed.audit.scale_writes(ns, "burst", sent)?;
    let enough = writes
        .iter()
        .find(|write| write.replicas >= 12)
        .with_context(|| format!("{writes:?}"))?;
    println!("figure burst_patch {:.0} ms", millis(sent, enough.at));
    await_zero(&bed, ns, "burst").await?;
    bed.drop_namespace(ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --cold"]
async fn no_request_is_lost_at_the_end_of_the_cooldown() -> Result<()> {
    let (bed, ns) = (Bed::connect().await?, "http-cooldown");
    bed.namespace(ns).await?;
    // A request that reaches a pod just before its end is still in flight at SIGTERM.
    deploy(&bed, ns, "late", 0, "--service-ms=700").await?;
    bed.apply(ns, &route("late", 100, 1)).await?;
    await_zero(&bed, ns, "late").await?;
    let client = Client::new(&bed, "http", 8080).await?;
    let mut pods = vec![client.answer("late").await?["listening"].take()];
    for pause in (1_980..2_200).step_by(15) {
        tokio::time::sleep(Duration::from_millis(pause)).await;
        pods.push(client.answer("late").await?["listening"].take());
    }
    pods.dedup();
    println!("observed: {} pods answered 16 requests", pods.len());
    ensure!(pods.len() > 1, "the workload never went to zero");
    bed.drop_namespace(ns).await;
    Ok(())
}
