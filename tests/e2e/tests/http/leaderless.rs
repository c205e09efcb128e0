//! Rollouts of the interceptors without a leader, under requests to the Services `ROUTE-neap` and `ROUTE-bypass`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{ListParams, Patch};
use neap_e2e::{Bed, Coordinator, NEAP, Partition, Undo, first_container, ready_if, until};
use serde_json::json;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use crate::app::{Client, PATIENCE, deploy, kill_coordinators, route};
use crate::commands::{ensure_failed, kubectl};
use crate::ingress::{INTERCEPTOR, INTERCEPTOR_PODS, address, interceptors};

/// The time between two requests to each Service.
const INTERVAL: Duration = Duration::from_millis(50);
/// A connection to the address of a pod that has ended may get no answer at all.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// Longer than a stopping interceptor serves with the grace period of 45 s.
const OUTAGE: Duration = Duration::from_secs(45);

/// A warm route with both Services, and steady requests to them through kube-proxy.
struct Traffic {
    /// Also the name of the workload and of the host.
    ns: &'static str,
    stop: oneshot::Sender<()>,
    results: JoinHandle<Vec<Result<()>>>,
}

impl Traffic {
    async fn start(bed: &Bed, ns: &'static str) -> Result<Self> {
        bed.namespace(ns).await?;
        deploy(bed, ns, ns, 1, "--start-ms=0").await?;
        // Without the annotation, the bypass leads to the interceptors.
        let services = [format!("{ns}-neap"), format!("{ns}-bypass")];
        for name in &services {
            let spec = json!({"ports": [{"port": 80, "targetPort": 8080}]});
            let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec});
            bed.apply(ns, &service).await?;
        }
        let mut route = route(ns, 100, 1);
        route["spec"]["replicas"]["min"] = json!(1);
        bed.apply(ns, &route).await?;
        bed.await_ready("Deployment", ns, ns, PATIENCE).await?;
        let mut clients = Vec::new();
        for name in services {
            let client = Client::at(format!("http://{}", bed.cluster_address(ns, &name).await?))?;
            until("a first answer", PATIENCE, || async {
                ready_if(timeout(20 * INTERVAL, client.answer(ns)).await??, |_| true)
            })
            .await?;
            clients.push(Arc::new(client));
        }
        await_endpoints(bed, ns).await?;
        let (stop, stopped) = oneshot::channel();
        let results = tokio::spawn(send(clients, ns, stopped));
        Ok(Self { ns, stop, results })
    }

    /// Waits until the rollout has replaced the `old` interceptors, and fails if a request was lost.
    async fn finish(self, bed: &Bed, old: &BTreeSet<String>, figure: &str) -> Result<()> {
        await_rollout(bed, old).await?;
        let endpoints = await_endpoints(bed, self.ns).await;
        sleep(Duration::from_secs(3)).await;
        drop(self.stop);
        let results = self.results.await?;
        let sent = results.len();
        let lost: Vec<_> = results.into_iter().filter_map(Result::err).collect();
        println!("observed: {sent} requests");
        println!("figure {figure} {} requests", lost.len());
        ensure!(lost.is_empty(), "the first: {:#}", lost[0]);
        ensure!(sent >= 100, "only {sent} requests");
        bed.drop_namespace(self.ns).await;
        endpoints
    }
}

async fn send(
    clients: Vec<Arc<Client>>,
    host: &'static str,
    mut stopped: oneshot::Receiver<()>,
) -> Vec<Result<()>> {
    let (mut requests, mut ticks) = (JoinSet::new(), interval(INTERVAL));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = &mut stopped => return requests.join_all().await,
            _ = ticks.tick() => {}
        }
        for client in &clients {
            let client = client.clone();
            requests.spawn(async move {
                let answer = timeout(ANSWER_TIMEOUT, client.answer(host)).await?;
                answer.map(drop)
            });
        }
    }
}

/// Waits until there are two interceptors, and returns their addresses.
pub(crate) async fn addresses(bed: &Bed) -> Result<BTreeSet<String>> {
    let pods = interceptors(bed).await?;
    pods.iter()
        .map(|pod| Ok(address(pod)?.to_string()))
        .collect()
}

/// Waits until both slices have exactly the interceptors.
async fn await_endpoints(bed: &Bed, ns: &str) -> Result<()> {
    let expected = addresses(bed).await?;
    let slices = bed.objects("discovery.k8s.io/v1", "EndpointSlice", ns)?;
    let of_neap = ListParams::default().labels("endpointslice.kubernetes.io/managed-by=neap.dev");
    until("the endpoints", ANSWER_TIMEOUT, || async {
        let mut found = Vec::<BTreeSet<String>>::new();
        for slice in slices.list(&of_neap).await? {
            let endpoints = slice.data["endpoints"].as_array().into_iter().flatten();
            let addresses = endpoints.filter_map(|one| one["addresses"][0].as_str());
            found.push(addresses.map(str::to_owned).collect());
        }
        ready_if(found, |found| {
            found.len() == 2 && found.iter().all(|one| *one == expected)
        })
    })
    .await
    .map(drop)
}

pub(crate) async fn begin_rollout() -> Result<()> {
    let arguments = format!("-n {NEAP} rollout restart deployment/{INTERCEPTOR}");
    kubectl(&arguments).await.map(drop)
}

/// Waits until the interceptors with the `old` addresses have ended.
pub(crate) async fn await_rollout(bed: &Bed, old: &BTreeSet<String>) -> Result<()> {
    let arguments = format!("-n {NEAP} rollout status --timeout=2m deployment/{INTERCEPTOR}");
    kubectl(&arguments).await?;
    let new = addresses(bed).await?;
    ensure!(new.is_disjoint(old), "{old:?} and {new:?}");
    Ok(())
}

/// Waits until so many interceptors are ready, run without being ready, and terminate.
async fn await_states(bed: &Bed, expected: [usize; 3]) -> Result<()> {
    until("the states of the interceptors", PATIENCE, || async {
        let mut found = [0; 3];
        for pod in bed.pods(NEAP, INTERCEPTOR_PODS).await? {
            match first_container(&pod).filter(|state| state.started == Some(true)) {
                Some(_) if pod.metadata.deletion_timestamp.is_some() => found[2] += 1,
                Some(state) => found[usize::from(!state.ready)] += 1,
                None => {}
            }
        }
        ready_if(found, |found| *found == expected)
    })
    .await
    .map(drop)
}

async fn set_min_ready(bed: &Bed, seconds: u32) -> Result<()> {
    let patch = json!({"spec": {"minReadySeconds": seconds}});
    bed.merge("apps/v1", "Deployment", NEAP, INTERCEPTOR, patch)
        .await
}

/// Three coordinators that cannot reach each other. All keep running, so they could fight.
pub(crate) struct NoMajority(Vec<Coordinator>);

impl NoMajority {
    pub(crate) async fn begin(bed: &Bed) -> Result<Self> {
        let all = bed.await_healthy(3, PATIENCE).await?;
        bed.partition(&all[0], &all[1..], Partition::Both)?;
        bed.partition(&all[1], &all[2..], Partition::Both)?;
        until("the end of the leadership", PATIENCE, || async {
            ready_if(have_no_leader(bed).await?, |none| *none)
        })
        .await?;
        Ok(Self(all))
    }

    pub(crate) async fn end(self, bed: &Bed) -> Result<()> {
        ensure!(have_no_leader(bed).await?, "a leader came back too early");
        self.0[..2].iter().try_for_each(|one| bed.heal(one))?;
        bed.await_healthy(3, PATIENCE).await.map(drop)
    }
}

async fn have_no_leader(bed: &Bed) -> Result<bool> {
    let all = bed.coordinators().await?;
    Ok(all.iter().all(Coordinator::has_no_leader))
}

/// Checks that neither a drain nor a user can remove the `interceptor`.
async fn ensure_it_stays(interceptor: &Pod) -> Result<()> {
    let (name, spec) = (interceptor.name_any(), interceptor.spec.as_ref());
    let node = spec.and_then(|spec| spec.node_name.as_ref());
    let node = node.context("the interceptor has no node")?;
    let drain = format!("drain {node} --pod-selector={INTERCEPTOR_PODS} --delete-emptydir-data");
    for command in [
        // A real drain would leave the only node cordoned.
        format!("{drain} --dry-run=server"),
        format!("-n {NEAP} delete pod {name}"),
    ] {
        ensure_failed(kubectl(&command).await, "no coordinator of Neap is ready")?;
    }
    let forced = format!("-n {NEAP} delete pod {name} --force --dry-run=server");
    kubectl(&forced).await.map(drop)
}

/// Does what the scheduler does to make room for another pod.
async fn preempt(bed: &Bed, pod: &Pod) -> Result<()> {
    let (pods, name) = (bed.objects("v1", "Pod", NEAP)?, pod.name_any());
    // Without lastTransitionTime, the disruption controller treats the condition as stale, and may reset it at once.
    let condition = json!({
        "type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler",
        "lastTransitionTime": k8s_openapi::jiff::Timestamp::now().to_string(),
    });
    let patch = Patch::Strategic(json!({"status": {"conditions": [condition]}}));
    pods.patch_status(&name, &Default::default(), &patch)
        .await?;
    pods.delete(&name, &Default::default()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --leaderless"]
async fn a_rollout_without_a_majority_loses_no_request() -> Result<()> {
    let bed = Bed::connect().await?;
    let traffic = Traffic::start(&bed, "no-majority").await?;
    let old = addresses(&bed).await?;
    let no_majority = NoMajority::begin(&bed).await?;
    begin_rollout().await?;
    traffic
        .finish(&bed, &old, "lost_in_rollout_without_majority")
        .await?;
    no_majority.end(&bed).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --leaderless"]
async fn a_rollout_without_coordinators_waits_for_them_and_loses_no_request() -> Result<()> {
    let bed = Bed::connect().await?;
    let traffic = Traffic::start(&bed, "no-coordinator").await?;
    let old = addresses(&bed).await?;
    let restart = kill_coordinators(&bed).await?;
    begin_rollout().await?;
    await_states(&bed, [2, 1, 0]).await?;
    sleep(OUTAGE / 3).await;
    await_states(&bed, [2, 1, 0]).await?;
    restart.run().await?;
    traffic
        .finish(&bed, &old, "lost_in_rollout_without_coordinator")
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --leaderless"]
async fn the_interceptors_stay_if_the_last_coordinator_dies_during_a_rollout() -> Result<()> {
    let bed = Bed::connect().await?;
    let restore = Undo::new(async || set_min_ready(&Bed::connect().await?, 0).await);
    let traffic = Traffic::start(&bed, "last-coordinator").await?;
    let (old, old_pods) = (addresses(&bed).await?, interceptors(&bed).await?);

    // This holds the rollout between the readiness of a new pod and the deletion of an old one.
    set_min_ready(&bed, 500).await?;
    begin_rollout().await?;
    await_states(&bed, [3, 0, 0]).await?;
    let restart = kill_coordinators(&bed).await?;
    restore.run().await?;
    await_states(&bed, [3, 1, 0]).await?;
    ensure_it_stays(&old_pods[0]).await?;
    sleep(OUTAGE / 3).await;
    await_states(&bed, [3, 1, 0]).await?;

    // Nothing refuses a preemption, so this pod has to keep serving while it terminates.
    preempt(&bed, &old_pods[0]).await?;
    await_states(&bed, [2, 1, 1]).await?;
    sleep(OUTAGE).await;
    restart.run().await?;
    traffic
        .finish(&bed, &old, "lost_in_rollout_after_last_coordinator")
        .await
}
