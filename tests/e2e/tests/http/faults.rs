//! Faults under load. Each one has its own cycle from zero to several pods and back.

use std::time::Duration;

use anyhow::{Result, ensure};
use kube::ResourceExt;
use neap_e2e::{Bed, COORDINATOR, NEAP, ready_if, until};

use crate::app::{PATIENCE, await_zero, deploy, route};
use crate::ingress::{Failure, INTERCEPTOR, Ingress, address, causes, interceptors};

const NS: &str = "http-faults";
const APP: &str = "busy";
const WORKLOAD: &str = "neap-workload";
const HEAL: &str = "delete table inet neap_test\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// The faults of the leader begin just before the first request.
    LeaderKilled,
    LeaderCutOff,
    AllPodsKilled,
    PodCutOff,
    /// From the coordinators.
    InterceptorCutOff,
    InterceptorDeleted,
    InterceptorKilled,
}

/// Rules that drop the packets that a pod sends, if they match `condition`.
fn drop_rules(condition: &str) -> String {
    format!(
        "table inet neap_test {{\nchain out {{ type filter hook output priority 0; {condition} drop; }}\n}}\n"
    )
}

/// Returns the requests that were lost.
async fn cycle(bed: &Bed, fault: Fault) -> Result<Vec<Failure>> {
    let leader = bed.await_healthy(3, PATIENCE).await?.remove(0);
    let interceptors = interceptors(bed).await?;
    let interceptor = &interceptors[0];
    match fault {
        Fault::LeaderKilled => bed.kill(&leader.pod, COORDINATOR)?,
        // Its liveness probe still succeeds.
        Fault::LeaderCutOff => {
            bed.nft(&leader.pod, COORDINATOR, &drop_rules("tcp sport != 9702"))?
        }
        _ => {}
    }
    let ingress = Ingress::start(&interceptors, "GET", APP, 1_000)?;
    let pods = until("three running pods", PATIENCE, || async {
        let mut pods = bed.pods(NS, "").await?;
        pods.retain(|pod| address(pod).is_ok() && bed.process(pod, WORKLOAD).is_ok());
        ready_if(pods, |pods| pods.len() == 3)
    })
    .await?;
    ingress.carry_on(Duration::from_secs(2)).await?;
    match fault {
        Fault::AllPodsKilled => pods.iter().try_for_each(|pod| bed.kill(pod, WORKLOAD))?,
        Fault::PodCutOff => bed.nft(&pods[0], WORKLOAD, &drop_rules(""))?,
        Fault::InterceptorCutOff => {
            bed.nft(interceptor, INTERCEPTOR, &drop_rules("tcp dport 9700"))?
        }
        Fault::InterceptorDeleted => {
            bed.objects("v1", "Pod", NEAP)?
                .delete(&interceptor.name_any(), &Default::default())
                .await?;
        }
        Fault::InterceptorKilled => bed.kill(interceptor, INTERCEPTOR)?,
        Fault::LeaderKilled | Fault::LeaderCutOff => {}
    }
    ingress.carry_on(Duration::from_secs(8)).await?;
    let mut failures = ingress.stop().await;
    match fault {
        Fault::LeaderCutOff => bed.heal(&leader)?,
        Fault::InterceptorCutOff => bed.nft(interceptor, INTERCEPTOR, HEAL)?,
        Fault::InterceptorKilled => {
            let killed = address(interceptor)?;
            let in_flight = failures.extract_if(.., |failure| {
                failure.interceptor == killed && failure.error.is::<std::io::Error>()
            });
            println!("figure in_flight_at_kill {} requests", in_flight.count());
        }
        _ => {}
    }
    await_zero(bed, NS, APP).await?;
    Ok(failures)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --outages"]
async fn no_idempotent_request_is_lost() -> Result<()> {
    let bed = Bed::connect().await?;
    bed.namespace(NS).await?;
    deploy(&bed, NS, APP, 0, "--service-ms=20").await?;
    bed.apply(NS, &route(APP, 40, 3)).await?;
    await_zero(&bed, NS, APP).await?;
    let mut lost = 0;
    for fault in [
        Fault::LeaderKilled,
        Fault::LeaderCutOff,
        Fault::AllPodsKilled,
        Fault::PodCutOff,
        Fault::InterceptorCutOff,
        Fault::InterceptorDeleted,
        Fault::InterceptorKilled,
    ] {
        let failures = cycle(&bed, fault).await?;
        let causes = causes(&failures);
        println!("observed: {fault:?}: {} lost {causes:?}", failures.len());
        lost += failures.len();
    }
    println!("figure lost {lost} requests");
    ensure!(lost == 0);
    bed.drop_namespace(NS).await;
    Ok(())
}
