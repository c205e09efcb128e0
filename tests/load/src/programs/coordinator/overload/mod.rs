//! Three coordinators must scale thousands of workloads at once, while each suffers a [`Fault`] from its start.
//!
//! Each workload has one pod, and all poll the same fake event source, which then asks for two. There are no agents.

mod distance;
mod fault;
mod leaders;
mod slow_disk;
mod source;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use fault::Fault;
use neap_load::figure;
use neap_load::replicas::coordinators::{Coordinators, Launch};
use neap_load::replicas::names::REPLICAS;
use source::Source;
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, TARGETS_PER_NAMESPACE, TARGETS_PER_NODE};
use super::{CHART_FEATURES, memory_limit, start_api_for};

pub(super) const DEFAULT_WORKLOADS: &str = "5000";
const REPLICAS_BEFORE: usize = 1;
const REPLICAS_AFTER: usize = 2;
const MAX_NEW_LEADERS: usize = 1;
/// The default of 15 s would spread the rise over that time.
const POLLING: &str = "--polling-always-running=5";
const FIRST_POLLS_TIMEOUT: Duration = Duration::from_secs(60);
const SCALING_TIMEOUT: Duration = Duration::from_secs(180);
/// Time before the rise and after the last scale write, in which the leader writes statuses and Events.
const SETTLE_TIME: Duration = Duration::from_secs(10);
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn run(root: &Path, program: &Path, case: &str, workloads: usize) -> Result<()> {
    ensure!(
        workloads.is_multiple_of(TARGETS_PER_NAMESPACE),
        "WORKLOADS is {workloads}; allowed are multiples of {TARGETS_PER_NAMESPACE}"
    );
    let mut cluster = Cluster::new(workloads / TARGETS_PER_NODE);
    cluster.polled_trigger = Some(source::trigger);
    (0..workloads).for_each(|target| cluster.scale(target, REPLICAS_BEFORE));
    let cluster = Arc::new(cluster);
    let limit = format!("--memory-limit={}", memory_limit(cluster.nodes));
    let flags = ["--allow-local-addresses", POLLING, &limit];
    let mut launch = Launch::with_flags(&[&flags[..], &CHART_FEATURES[..]].concat());
    let fault = Fault::prepare(case, root, &mut launch)?;
    let source = Source::start(REPLICAS_BEFORE).await?;
    start_api_for(REPLICAS, root, &cluster, 1).await?;
    let coordinators = Coordinators::launch(program.to_owned(), root.to_owned(), REPLICAS, launch)?;

    // The load rises even if the coordinators never get ready, so that such a run has figures too.
    let namespaces = workloads / TARGETS_PER_NAMESPACE;
    let (polled, time) = await_count(namespaces, FIRST_POLLS_TIMEOUT, || {
        source.polled_namespaces()
    })
    .await;
    println!("the triggers of {polled} of {namespaces} namespaces were polled within {time:.1?}");
    sleep(SETTLE_TIME).await;
    let count_scaled = || {
        (0..workloads)
            .filter(|target| cluster.replicas(*target) == REPLICAS_AFTER)
            .count()
    };
    ensure!(
        count_scaled() == 0,
        "workloads were scaled before the load rose"
    );
    let (leaders_before, cpu_before) = (leaders::count(root)?, coordinators.cpu()?);
    source.ask_for(REPLICAS_AFTER);
    let (scaled, time) = await_count(workloads, SCALING_TIMEOUT, count_scaled).await;
    let cpu = coordinators.cpu()?.saturating_sub(cpu_before);
    sleep(SETTLE_TIME).await;

    let all_leaders = leaders::count(root)?;
    let new_leaders = all_leaders.saturating_sub(1);
    println!(
        "leaders, including the first: {leaders_before} before the rise, {all_leaders} in all"
    );
    let evidence = fault.verify(&coordinators).await?;
    println!("{evidence}");
    figure("overload_scaled", scaled as f64, "workloads");
    figure("overload_time", time.as_secs_f64(), "s");
    figure("overload_new_leaders", new_leaders as f64, "leaders");
    figure("overload_cpu", cpu.as_secs_f64(), "s");
    ensure!(all_leaders > 0, "the logs name no leader");
    ensure!(
        scaled == workloads,
        "only {scaled} of {workloads} workloads were scaled within {SCALING_TIMEOUT:?}"
    );
    ensure!(
        new_leaders <= MAX_NEW_LEADERS,
        "there were {new_leaders} new leaders; allowed is {MAX_NEW_LEADERS}"
    );
    Ok(())
}

/// Waits until `count` reaches `wanted`, or for `timeout`. Returns the last count and the time.
async fn await_count(
    wanted: usize,
    timeout: Duration,
    count: impl Fn() -> usize,
) -> (usize, Duration) {
    let started = Instant::now();
    loop {
        let (reached, elapsed) = (count(), started.elapsed());
        if reached >= wanted || elapsed >= timeout {
            return (reached, elapsed);
        }
        sleep(CHECK_INTERVAL).await;
    }
}
