//! Measures the time from the change of a signal to the arrival of the scale PATCH at the API server, as recorded in
//! its audit log. tests/load/latency runs it on a test bed.

mod cpu;
mod queue;

use anyhow::{Context, Result};
use neap_e2e::Bed;
use neap_load::{figure, percentile};

#[tokio::main]
pub(crate) async fn main() -> Result<()> {
    let bed = Bed::connect().await?;
    let mut queue = queue::measure(&bed).await?;
    let (changes, median) = (queue.len(), percentile(&queue, 0.5).context("no changes")?);
    // A sync applies the tolerance to the HPA's count, so it may write before the clock starts.
    queue.retain(|millis| *millis >= 0.0);
    let early = changes - queue.len();
    println!(
        "left out: {early} writes before the crossing; with them, the median is {median:.0} ms"
    );
    for (name, share) in [
        ("latency_p50", 0.5),
        ("latency_p99", 0.99),
        ("latency_max", 1.0),
    ] {
        figure(name, percentile(&queue, share).context("no changes")?, "ms");
    }
    let cpu = cpu::measure(&bed).await?;
    for (name, share) in [("cpu_latency_p50", 0.5), ("cpu_latency_p99", 0.99)] {
        figure(name, percentile(&cpu, share).context("no changes")?, "ms");
    }
    Ok(())
}
