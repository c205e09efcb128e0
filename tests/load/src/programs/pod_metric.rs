//! Measures the time from a step in a pod's own metric to the arrival of the scale write at the API server.
//!
//! `load pod-metric keda|neap [--tuned]` is run by tests/load/pod-metric. A few fake LLM servers have a gauge and a counter
//! for each object. The pods of the targets are never scheduled, so they cost nothing and do not change the metrics.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use neap_e2e::{Bed, Workload, ready_if, scaled_object, until};
use neap_load::comparison::{Autoscaler, LLM_PORT, SETUP_TIMEOUT, start_llm};
use neap_load::{figure, percentile};
use serde_json::json;
use tokio::time::{Instant, sleep_until};

/// Each has 16 queries, the most that an agent reads from one endpoint.
const SERVERS: usize = 4;
/// Objects that scale on a gauge, and as many that scale on a rate.
const OBJECTS: usize = 32;
/// With more of them, HPAs that sync every second would wait for the CPU of a small machine.
const TUNED_OBJECTS: usize = 8;
/// The longest interval of Prometheus' scrapes and of the HPA.
const PERIOD: Duration = Duration::from_secs(15);
/// What the first values need. Targets start with one replica, so the first write shows that the metric arrives.
const FIRST_REPLICAS: i64 = 2;
/// Steps of each gauge, by one replica. The last one, from 8 to 9, still exceeds the tolerance of 10 %.
const GAUGE_STEPS: usize = 7;
/// Its 75 s have no common factor with the 224 steps. So these fall evenly on the phases of [`PERIOD`] and of a second, also
/// those of each server.
const GAUGE_TIME: Duration = Duration::from_secs(75);
/// Requests per second before they double.
const RATE: i64 = 100;
/// With the tolerance, two replicas suffice for 149.6 requests per second. So the third is due at half of the step.
const RATE_THRESHOLD: u32 = 68;

/// A change of a metric, and the replicas that it needs.
struct Step {
    object: String,
    at: Timestamp,
    replicas: i64,
}

/// The word in the fake's path that sets a metric, and in the names of the objects that read it.
#[derive(Clone, Copy)]
enum Metric {
    Gauge,
    Rate,
}

impl Metric {
    fn name(self) -> &'static str {
        match self {
            Self::Gauge => "gauge",
            Self::Rate => "rate",
        }
    }

    fn object(self, index: usize) -> String {
        format!("{}-{index}", self.name())
    }
}

struct Run {
    bed: Bed,
    autoscaler: Autoscaler,
    /// Whether Prometheus scrapes and the HPA syncs every second.
    is_tuned: bool,
    namespace: &'static str,
    http: reqwest::Client,
    /// Addresses of the servers.
    servers: Vec<String>,
}

#[tokio::main]
pub(crate) async fn main() -> Result<()> {
    let name = crate::arguments().next().unwrap_or_default();
    let is_tuned = crate::arguments().any(|word| word == "--tuned");
    let run = Run::start(Autoscaler::named(&name)?, is_tuned).await?;
    for index in 0..run.objects() {
        run.set(Metric::Gauge, index, FIRST_REPLICAS).await?;
        run.set(Metric::Rate, index, RATE).await?;
    }
    run.autoscaler.await_scraped(SERVERS).await?;
    run.add_objects(Metric::Gauge).await?;
    run.add_objects(Metric::Rate).await?;

    run.await_first_replicas(Metric::Gauge).await?;
    let steps = run
        .make_steps(Metric::Gauge, GAUGE_STEPS, GAUGE_TIME)
        .await?;
    // By now even a window of a minute is full.
    run.await_first_replicas(Metric::Rate).await?;
    let doublings = run.make_steps(Metric::Rate, 1, PERIOD).await?;
    let rate = format!("{name}_rate_{}", run.window());
    let of_rate = run.report(&rate, &doublings).await;
    run.report(&format!("{name}_gauge"), &steps).await?;
    of_rate
}

impl Run {
    async fn start(autoscaler: Autoscaler, is_tuned: bool) -> Result<Self> {
        let (bed, namespace) = (Bed::connect().await?, autoscaler.name());
        bed.namespace(namespace).await?;
        let mut servers = Vec::new();
        for server in 0..SERVERS {
            let name = format!("server-{server}");
            start_llm(&bed, namespace, &name, 1, &[]).await?;
            let pod = bed.pods(namespace, &format!("app={name}")).await?.pop();
            let address = pod.and_then(|pod| pod.status?.pod_ip);
            servers.push(address.with_context(|| format!("{name} has no address"))?);
        }
        let http = reqwest::Client::builder().no_proxy().timeout(PERIOD);
        Ok(Self {
            bed,
            autoscaler,
            is_tuned,
            namespace,
            http: http.build()?,
            servers,
        })
    }

    fn objects(&self) -> usize {
        if self.is_tuned {
            TUNED_OBJECTS
        } else {
            OBJECTS
        }
    }

    /// Returns the window of the rate. Prometheus needs several scrapes in it.
    fn window(&self) -> &'static str {
        match self.autoscaler {
            Autoscaler::Keda(_) if !self.is_tuned => "1m",
            Autoscaler::Keda(_) | Autoscaler::Neap => "5s",
        }
    }

    async fn set(&self, metric: Metric, index: usize, value: i64) -> Result<()> {
        let server = &self.servers[index % SERVERS];
        let url = format!(
            "http://{server}:{LLM_PORT}/{}/{index}/{value}",
            metric.name()
        );
        self.http.get(url).send().await?.error_for_status()?;
        Ok(())
    }

    /// An HPA keeps the phase of its creation, so KEDA's objects are created evenly over one period.
    async fn add_objects(&self, metric: Metric) -> Result<()> {
        let began = Instant::now();
        for index in 0..self.objects() {
            if self.autoscaler != Autoscaler::Neap {
                sleep_until(began + PERIOD.mul_f64(index as f64 / self.objects() as f64)).await;
            }
            let name = metric.object(index);
            let mut target = Workload {
                name: &name,
                kind: "Deployment",
                args: &["wait"],
                replicas: 1,
                cpu_request: None,
            }
            .object();
            target["spec"]["template"]["spec"]["schedulingGates"] =
                json!([{"name": "example.com/never"}]);
            self.bed.apply(self.namespace, &target).await?;

            let (series, window) = (format!(r#"{{name="{index}"}}"#), self.window());
            let (query, threshold) = match metric {
                Metric::Gauge => (format!("sum(fake_gauge{series})"), 1),
                Metric::Rate => (
                    format!("sum(rate(fake_events_total{series}[{window}]))"),
                    RATE_THRESHOLD,
                ),
            };
            let selector = format!("app=server-{}", index % SERVERS);
            let trigger = self.autoscaler.trigger(&query, threshold, Some(&selector));
            let scale_up =
                json!({"policies": [{"type": "Pods", "value": 50, "periodSeconds": 15}]});
            let rest = json!({
                "minReplicaCount": 1, "maxReplicaCount": 20,
                "advanced": {"horizontalPodAutoscalerConfig": {"behavior": {"scaleUp": scale_up}}},
            });
            let object = scaled_object(&name, "Deployment", &name, json!([trigger]), rest);
            self.bed.apply(self.namespace, &object).await?;
        }
        Ok(())
    }

    async fn await_first_replicas(&self, metric: Metric) -> Result<()> {
        for index in 0..self.objects() {
            let name = metric.object(index);
            let is_first = |replicas| replicas == FIRST_REPLICAS;
            self.bed
                .await_replicas("Deployment", self.namespace, &name, SETUP_TIMEOUT, is_first)
                .await?;
        }
        Ok(())
    }

    /// Raises the metric of one object after the other, `rounds` times, evenly over `time`.
    async fn make_steps(&self, metric: Metric, rounds: usize, time: Duration) -> Result<Vec<Step>> {
        let count = rounds * self.objects();
        eprintln!(
            "{}: {count} steps of a {} in {time:?}",
            self.namespace,
            metric.name()
        );
        let began = Instant::now();
        let mut steps = Vec::new();
        for step in 0..count {
            sleep_until(began + time.mul_f64(step as f64 / count as f64)).await;
            let index = step % self.objects();
            let replicas = FIRST_REPLICAS + 1 + i64::try_from(step / self.objects())?;
            let value = match metric {
                Metric::Gauge => replicas,
                Metric::Rate => 2 * RATE,
            };
            steps.push(Step {
                object: metric.object(index),
                at: Timestamp::now(),
                replicas,
            });
            self.set(metric, index, value).await?;
        }
        Ok(steps)
    }

    /// Waits for the writes that follow `steps`, and prints their delays.
    async fn report(&self, name: &str, steps: &[Step]) -> Result<()> {
        // The audit log is large. Reading it while writes are due would delay them.
        for step in steps.iter().rev().take(self.objects()) {
            let is_enough = |replicas| replicas >= step.replicas;
            self.bed
                .await_replicas(
                    "Deployment",
                    self.namespace,
                    &step.object,
                    SETUP_TIMEOUT,
                    is_enough,
                )
                .await?;
        }
        let delays = until("the writes in the audit log", PERIOD, || async {
            ready_if(self.delays(steps)?, |_| true)
        })
        .await?;
        let early = delays.iter().filter(|delay| **delay <= 0.0).count();
        ensure!(early == 0, "{name}: {early} writes came before their step");
        let mean = delays.iter().sum::<f64>() / delays.len() as f64;
        figure(&format!("{name}_mean"), mean, "ms");
        for (suffix, share) in [("p50", 0.5), ("p99", 0.99), ("max", 1.0)] {
            let delay = percentile(&delays, share).context("there are no steps")?;
            figure(&format!("{name}_{suffix}"), delay, "ms");
        }
        Ok(())
    }

    /// Returns the milliseconds from each step to the first write that is enough for it. One write may serve several.
    fn delays(&self, steps: &[Step]) -> Result<Vec<f64>> {
        let audit = &self.bed.audit;
        let mut writes = audit.scale_requests_in(self.namespace, Timestamp::UNIX_EPOCH)?;
        writes.retain(|write| !write.rejected());
        let delay = |step: &Step| {
            let write = writes
                .iter()
                .find(|write| write.name == step.object && write.replicas >= step.replicas)
                .with_context(|| {
                    format!("no write of {} replicas to {}", step.replicas, step.object)
                })?;
            Ok(write.at.duration_since(step.at).as_secs_f64() * 1_000.0)
        };
        steps.iter().map(delay).collect()
    }
}
