//! Latency of the `node-accept-queue` trigger, from the connection that raises the windowed mean above its target to
//! the PATCH.
//!
//! The servers are suspended by SIGSTOP, so that connections stay in their accept queues. Each step opens enough
//! connections to exceed what the current replicas may have. The time at which the mean exceeds its target is
//! calculated from the times of the connections.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use jiff::Timestamp;
use neap_e2e::{Bed, Workload, ready_if, scaled_object, until};
use serde_json::json;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, sleep_until};

/// Number of targets, and of steps on each. The product is the number of measured changes.
const TARGETS: usize = 25;
const STEPS: usize = 8;
/// Number of targets that are measured at the same time.
const CONCURRENCY: usize = 5;
/// Target value of the trigger: connections in the queue per pod.
const VALUE: f64 = 3.0;
/// The trigger's default window.
const WINDOW: Duration = Duration::from_secs(2);
/// Scaling starts when the ratio exceeds the default tolerance of Kubernetes.
const TOLERANCE: f64 = 1.1;
const NAMESPACE: &str = "latency";

/// Measures all changes, in milliseconds.
pub(crate) async fn measure(bed: &Bed) -> Result<Vec<f64>> {
    bed.namespace(NAMESPACE).await?;
    println!("starting {TARGETS} servers");
    try_join_all((0..TARGETS).map(|i| start(bed, i))).await?;
    let mut latencies = Vec::new();
    for batch in (0..TARGETS).collect::<Vec<_>>().chunks(CONCURRENCY) {
        let measured = try_join_all(batch.iter().map(|i| step_through(bed, *i))).await?;
        latencies.extend(measured.into_iter().flatten());
        println!("{} changes measured", latencies.len());
    }
    bed.drop_namespace(NAMESPACE).await;
    ensure!(
        latencies.len() == TARGETS * STEPS,
        "{} changes measured, expected {}",
        latencies.len(),
        TARGETS * STEPS
    );
    Ok(latencies)
}

/// Creates one server with its ScaledObject.
async fn start(bed: &Bed, index: usize) -> Result<()> {
    let name = format!("queue-{index}");
    let mut app = Workload {
        name: &name,
        kind: "Deployment",
        args: &["serve"],
        replicas: 1,
        cpu_request: None,
    }
    .object();
    // Only one pod per node can use this host port. Further replicas stay Pending and do not change the signal.
    app["spec"]["template"]["spec"]["containers"][0]["ports"][0]["hostPort"] =
        json!(20_000 + index);
    bed.apply(NAMESPACE, &app).await?;
    bed.await_ready("Deployment", NAMESPACE, &name, Duration::from_secs(120))
        .await?;
    let trigger = json!([{"type": "node-accept-queue", "metadata": {"port": "8080", "value": format!("{VALUE}")}}]);
    let rest = json!({"minReplicaCount": 1, "maxReplicaCount": 50, "advanced": {"horizontalPodAutoscalerConfig":
        {"behavior": {"scaleUp": {"policies": [{"type": "Pods", "value": 50, "periodSeconds": 15}]}}}}});
    bed.apply(
        NAMESPACE,
        &scaled_object(&name, "Deployment", &name, trigger, rest),
    )
    .await?;
    bed.await_condition(NAMESPACE, &name, "Ready", "True")
        .await?;
    Ok(())
}

/// Increases the queue of one server step by step. Returns the latency of each change in milliseconds.
async fn step_through(bed: &Bed, index: usize) -> Result<Vec<f64>> {
    let name = format!("queue-{index}");
    let pods = bed.pods(NAMESPACE, &format!("app={name}")).await?;
    let pod = pods.first().context("no pod")?;
    let address: SocketAddr = format!(
        "{}:8080",
        pod.status
            .as_ref()
            .and_then(|s| s.pod_ip.clone())
            .context("no IP")?
    )
    .parse()?;
    bed.suspend(pod, "neap-workload").await?;
    let began = Timestamp::now();
    let mut connections = Vec::new();
    let mut connected_at = Vec::new();
    let mut exceeded_times = Vec::new();
    // Shifts the steps of targets that are measured at the same time.
    sleep(Duration::from_millis(700 * (index % CONCURRENCY) as u64)).await;
    for step in 1..=STEPS {
        let next = Instant::now() + Duration::from_millis(3500);
        while connections.len() < (VALUE as usize) * (step + 1) {
            connections.push(TcpStream::connect(address).await?);
            connected_at.push(Timestamp::now());
        }
        exceeded_times.push(
            time_exceeded(&connected_at, VALUE * TOLERANCE * step as f64)
                .context("the step does not exceed the target")?,
        );
        sleep_until(next).await;
    }
    let writes = until(
        "the PATCH for the last step",
        Duration::from_secs(20),
        || async {
            // The API server may apply a write although the coordinator has given up waiting for the response.
            let mut writes = bed.audit.scale_requests(NAMESPACE, &name, began)?;
            writes.retain(|write| !write.rejected());
            ready_if(writes, |writes| {
                writes.iter().any(|write| write.replicas > STEPS as i64)
            })
        },
    )
    .await;
    let writes = match writes {
        Ok(writes) => writes,
        Err(error) => {
            let why = bed.explain(NAMESPACE, &name).await?;
            return Err(error.context(format!("{why:#}")));
        }
    };
    bed.signal(pod, "neap-workload", "CONT")?;
    drop(connections);
    let mut latencies = Vec::new();
    for (step, exceeded_at) in (1..).zip(exceeded_times) {
        let wanted = step + 1;
        // After a delay, one PATCH may serve two steps.
        let write = writes
            .iter()
            .find(|write| write.replicas >= wanted)
            .with_context(|| format!("no PATCH to {wanted}"))?;
        latencies.push(write.at.duration_since(exceeded_at).as_secs_f64() * 1000.0);
    }
    println!("{name}: {latencies:.0?} ms");
    Ok(latencies)
}

/// Returns when the mean queue length over the window first exceeds `limit`, if it does.
///
/// Connections stay in the queue. The mean at a time `t` is therefore the sum of the times that each connection has
/// waited within the window, divided by the window.
fn time_exceeded(connected_at: &[Timestamp], limit: f64) -> Option<Timestamp> {
    let window = WINDOW.as_secs_f64();
    let mean = |at: Timestamp| -> f64 {
        connected_at
            .iter()
            .map(|c| at.duration_since(*c).as_secs_f64().clamp(0.0, window))
            .sum::<f64>()
            / window
    };
    let last = *connected_at.last()?;
    // The mean increases until one window after the last connection. Steps of 1 ms are finer than any measured latency.
    (0..=WINDOW.as_millis() as u64)
        .map(|ms| last + Duration::from_millis(ms))
        .find(|at| mean(*at) > limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_at_which_the_windowed_mean_exceeds_a_limit_is_exact() {
        let start = Timestamp::UNIX_EPOCH;
        // With six connections at once, the mean is 6 t / 2. It exceeds 3.3 after 1.1 s.
        let at = time_exceeded(&[start; 6], 3.3).unwrap();
        assert!((at.as_millisecond() - 1100).abs() <= 1, "{at}");
        assert_eq!(time_exceeded(&[start; 6], 6.5), None);
    }
}
