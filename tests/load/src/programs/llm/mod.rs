//! Sends the arrivals of a trace to fake LLM servers that an autoscaler scales, through their Service.
//!
//! `load llm keda|neap|check TRACE FROM SECONDS` is run by tests/load/llm; `check` only reads the trace. Neap scales three
//! Deployments side by side, one for each way to scale in. All get the same requests.

mod requests;

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::future::try_join_all;
use jiff::Timestamp;
use neap_e2e::{Bed, scaled_object, service};
use neap_load::comparison::{Autoscaler, LLM_PORT, start_llm};
use neap_load::{figure, percentile};
use requests::{Outcome, Request};
use serde_json::json;
use tokio::time::{Instant, sleep_until};

const QUERY: &str = "sum(vllm:num_requests_running) + sum(vllm:num_requests_waiting)";
/// Requests per pod, which has six slots.
const THRESHOLD: u32 = 4;
const SERVER: [&str; 3] = ["--slots=6", "--token-ms=20", "--start-ms=5000"];
const FIRST_REPLICAS: i32 = 7;
const MAX_REPLICAS: i32 = 16;
/// Seconds. The default of five minutes would allow no scale-in within a run.
const SCALE_DOWN_WINDOW: u32 = 30;
/// The part of the trace before the measured one. It fills the servers and the window, and does not count.
const WARM_UP: Duration = Duration::from_secs(30);

/// A Deployment, and its value of `neap.dev/scale-in`.
type Variant = (&'static str, Option<&'static str>);
const OF_KEDA: [Variant; 1] = [("keda", None)];
const OF_NEAP: [Variant; 3] = [
    ("neap", None),
    ("neap-least-busy", Some("least-busy")),
    ("neap-idle-only", Some("idle-only")),
];

#[tokio::main]
pub(crate) async fn main() -> Result<()> {
    let arguments: Vec<String> = crate::arguments().collect();
    let [name, trace, from, seconds] = arguments.as_slice() else {
        bail!("usage: load llm keda|neap|check TRACE FROM SECONDS");
    };
    let warm_up = WARM_UP.as_secs() as usize;
    let first = from
        .parse()
        .ok()
        .and_then(|from: usize| from.checked_sub(warm_up));
    let first =
        first.with_context(|| format!("FROM is {from:?}; it must be at least {warm_up}"))?;
    let length = seconds.parse().ok().filter(|length| *length > 0);
    let length: u16 =
        length.with_context(|| format!("SECONDS is {seconds:?}; allowed are 1 to 65535"))?;
    let end = WARM_UP + Duration::from_secs(length.into());
    let requests = requests::read(trace, first..first.saturating_add(end.as_secs() as usize))?;
    if name == "check" {
        return Ok(());
    }

    let autoscaler = Autoscaler::named(name)?;
    let variants: &[Variant] = match autoscaler {
        Autoscaler::Keda(_) => &OF_KEDA,
        Autoscaler::Neap => &OF_NEAP,
    };
    let (bed, namespace) = (Bed::connect().await?, autoscaler.name());
    bed.namespace(namespace).await?;
    let starts = variants
        .iter()
        .map(|(name, _)| start(&bed, namespace, name));
    let services = try_join_all(starts).await?;
    autoscaler.await_scraped(FIRST_REPLICAS as usize).await?;

    eprintln!("{namespace}: {} requests in {end:?}", requests.len());
    let (began, began_at) = (Instant::now(), Timestamp::now());
    let loads = services.iter().map(|to| send_all(*to, began, &requests));
    let scaling = async {
        // Empty servers would be scaled to the minimum.
        sleep_until(began + WARM_UP / 2).await;
        try_join_all(variants.iter().map(|one| scale(&bed, &autoscaler, *one))).await
    };
    let (outcomes, _) = tokio::try_join!(try_join_all(loads), scaling)?;
    sleep_until(began + end).await;
    for ((name, _), outcomes) in variants.iter().zip(outcomes) {
        let prefix = format!("llm_{}", name.replace('-', "_"));
        report_requests(&prefix, &requests, &outcomes, end)?;
        let writes = bed.audit.scale_writes(namespace, name, began_at)?;
        let changes: Vec<(f64, i64)> = writes
            .iter()
            .map(|write| {
                (
                    write.at.duration_since(began_at).as_secs_f64(),
                    write.replicas,
                )
            })
            .collect();
        eprintln!("{name}: seconds and replicas of the writes: {changes:.0?}");
        let (replica_seconds, removed) = cost(&changes, WARM_UP.as_secs_f64(), end.as_secs_f64());
        figure(&format!("{prefix}_replica_seconds"), replica_seconds, "s");
        figure(&format!("{prefix}_pods_removed"), removed as f64, "pods");
    }
    for (name, _) in variants {
        // Without the right to set costs, the annotation would have no effect.
        let events = bed.events(namespace, name).await?;
        for (reason, message) in events
            .iter()
            .filter(|(reason, _)| reason.contains("DeletionCost"))
        {
            eprintln!("{name}: {reason}: {message}");
        }
    }
    Ok(())
}

/// Starts the servers of a variant. Returns the address of their Service.
async fn start(bed: &Bed, namespace: &str, name: &str) -> Result<SocketAddr> {
    let mut service = service(name);
    service["spec"]["ports"][0]["targetPort"] = json!(LLM_PORT);
    bed.apply(namespace, &service).await?;
    start_llm(bed, namespace, name, FIRST_REPLICAS, &SERVER).await?;
    let address = bed.cluster_address(namespace, name).await?;
    requests::connect(address).await?;
    Ok(address)
}

async fn scale(bed: &Bed, autoscaler: &Autoscaler, (name, scale_in): Variant) -> Result<()> {
    let behavior = json!({"scaleDown": {"stabilizationWindowSeconds": SCALE_DOWN_WINDOW}});
    let rest = json!({
        "minReplicaCount": 1, "maxReplicaCount": MAX_REPLICAS,
        "advanced": {"horizontalPodAutoscalerConfig": {"behavior": behavior}},
    });
    let triggers = json!([autoscaler.trigger(QUERY, THRESHOLD, None)]);
    let mut object = scaled_object(name, "Deployment", name, triggers, rest);
    if let Some(scale_in) = scale_in {
        object["metadata"]["annotations"] = json!({"neap.dev/scale-in": scale_in});
    }
    bed.apply(autoscaler.name(), &object).await?;
    bed.await_condition(autoscaler.name(), name, "Ready", "True")
        .await?;
    Ok(())
}

async fn send_all(to: SocketAddr, began: Instant, requests: &[Request]) -> Result<Vec<Outcome>> {
    let tasks = requests
        .iter()
        .map(|request| tokio::spawn(requests::send(to, began, *request)));
    try_join_all(tasks).await?.into_iter().collect()
}

fn report_requests(
    prefix: &str,
    requests: &[Request],
    outcomes: &[Outcome],
    end: Duration,
) -> Result<()> {
    let sent = requests
        .iter()
        .zip(outcomes)
        .filter(|(request, _)| request.at >= WARM_UP);
    let waits = sent.clone().filter_map(|(_, outcome)| outcome.wait);
    let waits: Vec<f64> = waits.map(|wait| wait.as_secs_f64()).collect();
    let p99 =
        percentile(&waits, 0.99).with_context(|| format!("{prefix}: no request was answered"))?;
    // When the load has ended, scaling in would cut off requests that the trace does not explain.
    let cut_off = outcomes.iter().filter_map(|outcome| outcome.cut_off_at);
    let cut_off = cut_off.filter(|at| (WARM_UP..end).contains(at)).count();
    figure(
        &format!("{prefix}_requests"),
        sent.count() as f64,
        "requests",
    );
    figure(&format!("{prefix}_wait_p99"), p99, "s");
    let mean = waits.iter().sum::<f64>() / waits.len() as f64;
    figure(&format!("{prefix}_wait_mean"), mean, "s");
    figure(&format!("{prefix}_cut_off"), cut_off as f64, "requests");
    Ok(())
}

/// Returns the replica-seconds and the removed pods between two times, from the times and replicas of all writes.
fn cost(changes: &[(f64, i64)], from: f64, to: f64) -> (f64, i64) {
    let (mut since, mut replicas) = (from, i64::from(FIRST_REPLICAS));
    let (mut replica_seconds, mut removed) = (0.0, 0);
    for &(at, next) in changes.iter().filter(|(at, _)| *at < to) {
        if at >= from {
            replica_seconds += (at - since) * replicas as f64;
            removed += (replicas - next).max(0);
            since = at;
        }
        replicas = next;
    }
    (replica_seconds + (to - since) * replicas as f64, removed)
}

#[cfg(test)]
mod tests {
    use super::cost;

    #[test]
    fn only_the_measured_time_costs() {
        let changes = [(5.0, 4), (20.0, 6), (30.0, 3), (45.0, 1)];
        assert_eq!(cost(&changes, 10.0, 40.0), (130.0, 3));
    }
}
