//! Whole nodes are drained under load, with Neap's own pods on them.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use neap_e2e::{Bed, COORDINATOR, Coordinator, NEAP, ready_if, scaled_object, service, until};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{
    Availability, NODES, PATIENCE, await_event, await_nothing_left, deployment, opt_in,
    send_pods_to, uncordon,
};
use crate::commands::kubectl;

const NS: &str = "drains";
const TWIN: &str = "drains-twin";
/// `direct` has a budget that allows no eviction, and `routed` is at its maximum. Each pod of `heavy` has two thirds of its
/// target for memory, so a second pod would ask for itself.
const WORKLOADS: [&str; 3] = ["direct", "routed", "heavy"];
/// The memory that each pod of `heavy` holds. Its server alone uses 0.5 to 1.3 MB, which is too unsteady for a target.
const BALLAST_MIB: u64 = 64;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Disturbance {
    None,
    KilledLeader,
    Rollout,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run drains --load"]
async fn no_request_fails_while_a_twin_without_the_label_loses_some() -> Result<()> {
    let drains = if std::env::var_os("NEAP_SHORT").is_some() {
        3
    } else {
        30
    };
    let bed = Bed::connect().await?;
    let _open = uncordon();
    let first = node_of(&bed.await_healthy(3, PATIENCE).await?[0])?;
    send_pods_to(first).await?;
    deploy(&bed).await?;
    let urls = [(NS, "direct"), (NEAP, "neap-interceptor"), (TWIN, "direct")];
    let mut clients = Vec::new();
    for (namespace, name) in urls {
        let port = if namespace == NEAP { 8080 } else { 80 };
        let address = bed.cluster_address(namespace, name).await?.ip();
        clients.push(Client::connect(format!("http://{address}:{port}/")).await?);
    }
    let (availability, since) = (Availability::watch(&bed, NS).await?, jiff::Timestamp::now());

    let is_done = AtomicBool::new(false);
    let draining = async {
        let result = drain_in_turn(&bed, first, drains).await;
        is_done.store(true, Ordering::Relaxed);
        result
    };
    let loads = futures::future::join_all(clients.iter().map(|client| client.load(&is_done)));
    let (drained, loads) = tokio::join!(Box::pin(draining), loads);
    for (name, (sent, failures)) in ["service", "route", "twin"].into_iter().zip(&loads) {
        println!(
            "figure drain_failed_{name} {} of-{sent}-requests",
            failures.len()
        );
    }
    drained?;
    ensure!(
        loads[0].1.is_empty(),
        "behind the Service: {:?}",
        loads[0].1
    );
    ensure!(loads[1].1.is_empty(), "behind the route: {:?}", loads[1].1);
    ensure!(
        !loads[2].1.is_empty(),
        "the twin has lost nothing, so the drains show nothing"
    );
    availability.finish().await?;
    for name in WORKLOADS {
        await_event(&bed, NS, name, "PodReplaced", "may go").await?;
        let writes = bed.audit.scale_writes(NS, name, since)?;
        ensure!(writes.is_empty(), "{name} was scaled: {writes:?}");
    }
    Ok(())
}

async fn deploy(bed: &Bed) -> Result<()> {
    opt_in(bed, NS).await?;
    bed.namespace(TWIN).await?;
    let all = WORKLOADS
        .map(|name| (NS, name))
        .into_iter()
        .chain([(TWIN, "direct")]);
    for (namespace, name) in all.clone() {
        let mut workload = deployment(name, 6);
        if name == "heavy" {
            add_ballast(&mut workload)?;
        }
        bed.apply(namespace, &workload).await?;
        bed.apply(namespace, &service(name)).await?;
    }
    for (namespace, name) in all {
        bed.await_ready("Deployment", namespace, name, PATIENCE)
            .await?;
    }
    let object = |api_version: &str, kind: &str, name: &str, spec: Value| json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec});
    let budget = json!({"minAvailable": 1, "selector": {"matchLabels": {"app": "direct"}}});
    bed.apply(
        NS,
        &object("policy/v1", "PodDisruptionBudget", "direct", budget),
    )
    .await?;
    let route = json!({
        "hosts": ["routed"], "replicas": {"min": 1, "max": 1},
        "scaleTargetRef": {"name": "routed", "service": "routed", "port": 80},
    });
    bed.apply(
        NS,
        &object("http.keda.sh/v1alpha1", "HTTPScaledObject", "routed", route),
    )
    .await?;
    let measured = until("the memory of heavy", PATIENCE, || async {
        let top: Value =
            serde_json::from_str(&bed.get(&format!("/api/v1/top/pods?namespace={NS}")).await?)?;
        let pods = top["items"].as_array().into_iter().flatten();
        ready_if(
            pods.filter_map(|pod| pod["memoryBytes"].as_u64())
                .max()
                .unwrap_or(0),
            |bytes| *bytes >= BALLAST_MIB << 20,
        )
    });
    measured.await?;
    let target = format!("{}Mi", BALLAST_MIB * 3 / 2);
    let memory =
        json!([{"type": "memory", "metricType": "AverageValue", "metadata": {"value": target}}]);
    let limits = json!({"minReplicaCount": 1, "maxReplicaCount": 5});
    bed.apply(
        NS,
        &scaled_object("heavy", "Deployment", "heavy", memory, limits),
    )
    .await?;
    bed.await_condition(NS, "heavy", "Ready", "True").await?;
    Ok(())
}

fn add_ballast(deployment: &mut Value) -> Result<()> {
    let containers = deployment["spec"]["template"]["spec"]["containers"].as_array_mut();
    let containers = containers.context("the pod has no containers")?;
    let (image, args) = (&containers[0]["image"], ["hold", &BALLAST_MIB.to_string()]);
    let resources = json!({"requests": {"memory": format!("{BALLAST_MIB}Mi")}});
    let ballast = json!({"name": "ballast", "image": image, "args": args, "resources": resources});
    containers.push(ballast);
    Ok(())
}

/// All workloads are on one node, which is drained. They then move to the next together.
async fn drain_in_turn(bed: &Bed, mut node: &'static str, drains: usize) -> Result<()> {
    let (mut of_leader, mut times) = (0, Vec::new());
    for round in 0..drains {
        let leader = node_of(&bed.await_healthy(3, PATIENCE).await?[0])?;
        of_leader += usize::from(leader == node);
        let others: Vec<_> = NODES.into_iter().filter(|other| *other != node).collect();
        let next = others[round % 2];
        send_pods_to(next).await?;
        let disturbance = [
            Disturbance::None,
            Disturbance::KilledLeader,
            Disturbance::Rollout,
        ][round % 3];
        let (start, command) = (
            Instant::now(),
            format!("drain {node} --ignore-daemonsets --delete-emptydir-data --timeout 180s"),
        );
        let (drained, disturbed) =
            tokio::join!(kubectl(&command), Box::pin(disturb(bed, disturbance)));
        drained
            .and(disturbed)
            .with_context(|| format!("drain {round}, of {node}, with {disturbance:?}"))?;
        times.push(start.elapsed());
        kubectl(&format!("uncordon {node}")).await?;
        await_nothing_left(bed, NS).await?;
        kubectl(&format!("-n {NS} rollout status deployment --timeout 180s")).await?;
        bed.await_ready("Deployment", TWIN, "direct", PATIENCE)
            .await?;
        bed.await_ready("Deployment", NEAP, "neap-interceptor", PATIENCE)
            .await?;
        node = next;
    }
    times.sort();
    println!(
        "figure drain_time_p50 {:.1} s",
        times[drains / 2].as_secs_f64()
    );
    println!("figure drains_of_leaders_node {of_leader} of-{drains}-drains");
    Ok(())
}

/// Acts as soon as a pod is held.
async fn disturb(bed: &Bed, disturbance: Disturbance) -> Result<()> {
    until("a held pod", PATIENCE, || async {
        ready_if(bed.pods(NS, super::HELD).await?.len(), |count| *count > 0)
    })
    .await?;
    match disturbance {
        Disturbance::None => Ok(()),
        Disturbance::Rollout => kubectl(&format!("-n {NS} rollout restart deployment"))
            .await
            .map(drop),
        Disturbance::KilledLeader => {
            // The drain may be ending the leader itself. Then its successor is killed.
            let killed = until("a leader to kill", PATIENCE, || async {
                let mut leaders = bed.pods(NEAP, "neap.dev/role=leader").await?;
                leaders.retain(|pod| pod.metadata.deletion_timestamp.is_none());
                bed.kill(leaders.first().context("no leader")?, COORDINATOR)?;
                ready_if((), |()| true)
            });
            killed.await
        }
    }
}

fn node_of(coordinator: &Coordinator) -> Result<&'static str> {
    let name = coordinator
        .pod
        .spec
        .as_ref()
        .and_then(|spec| spec.node_name.as_deref());
    NODES
        .into_iter()
        .find(|node| Some(*node) == name)
        .context("the leader is on no node")
}

/// Sends each request on a new connection.
struct Client {
    http: reqwest::Client,
    url: String,
}

impl Client {
    /// Waits for the first answer.
    async fn connect(url: String) -> Result<Self> {
        let http = reqwest::Client::builder()
            .no_proxy()
            .pool_max_idle_per_host(0);
        let http = http.timeout(Duration::from_secs(20)).build()?;
        let client = Self { http, url };
        until(&client.url, PATIENCE, || async {
            ready_if(client.request().await, Result::is_ok)
        })
        .await?
        .ok();
        Ok(client)
    }

    fn request(&self) -> impl Future<Output = Result<(), String>> + use<> {
        let sending = self.http.get(&self.url).header("host", "routed").send();
        async {
            let answer = sending.await.and_then(reqwest::Response::error_for_status);
            answer
                .map(drop)
                .map_err(|error| format!("{}: {error:?}", jiff::Timestamp::now()))
        }
    }

    /// Sends 20 requests a second. Returns their number, and the failures.
    async fn load(&self, is_done: &AtomicBool) -> (usize, Vec<String>) {
        let (mut requests, mut ticks) = (
            JoinSet::new(),
            tokio::time::interval(Duration::from_millis(50)),
        );
        while !is_done.load(Ordering::Relaxed) {
            ticks.tick().await;
            requests.spawn(self.request());
        }
        let results = requests.join_all().await;
        (
            results.len(),
            results.into_iter().filter_map(Result::err).collect(),
        )
    }
}
