//! Measures a coordinator whose ScaledObjects share queries of real PostgreSQL, Redis and Kafka. It has no agents.
//!
//! Every query asks for two replicas, and one of its targets starts with one. The measurement begins when these are scaled,
//! so all queries work. Memory is that of the whole process, with the Deployment and the pods of each ScaledObject.

mod queries;
mod relay;
mod servers;

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use neap_load::replicas::coordinators::Coordinators;
use tokio::time::{Instant, sleep};

use self::queries::{JOBS, Source, polled_trigger, query_of};
use self::relay::Relay;
use self::servers::Servers;
use crate::coordinator::cluster::{Cluster, TARGETS_PER_NODE};
use crate::coordinator::{Figure, poll, start_api};

/// The default for a target that has replicas.
const INTERVAL: Duration = Duration::from_secs(15);
/// Memory grows during the first two minutes.
const MEASURED_INTERVALS: u32 = 16;

pub(crate) async fn measure(root: &Path, program: &Path, targets: usize) -> Result<Vec<Figure>> {
    ensure!(
        targets.is_multiple_of(100),
        "{targets} is not a multiple of 100"
    );
    let queries = query_of(targets);
    println!("{targets} ScaledObjects, {queries} distinct queries");
    let relay = Relay::default();
    for source in Source::ALL {
        relay.forward(source).await?;
    }
    let _servers = Servers::start(root, queries).await?;
    let mut cluster = Cluster::new(targets / TARGETS_PER_NODE);
    cluster.polled_trigger = Some(polled_trigger);
    let mut seen = HashSet::new();
    for target in 0..targets {
        let is_first = seen.insert(query_of(target));
        cluster.scale(target, if is_first { 1 } else { JOBS });
    }
    let cluster = Arc::new(cluster);
    start_api(root, &cluster, 0).await?;

    let started = Instant::now();
    let coordinators = Coordinators::start_replicas(program.to_owned(), root.to_owned(), 1)?;
    let all_scaled = || (0..targets).all(|target| cluster.replicas(target) == JOBS);
    poll("two replicas for all targets", || {
        all_scaled().then_some(())
    })
    .await?;
    let time_to_scaled = started.elapsed();
    // The first interval of a query is shorter than the others.
    sleep(INTERVAL).await;

    let (before, counted_before) = (coordinators.usage(0)?, relay.counts());
    let measured_from = Instant::now();
    sleep(INTERVAL * MEASURED_INTERVALS).await;
    let (after, counted) = (coordinators.usage(0)?, relay.counts());
    let duration = measured_from.elapsed();
    ensure!(all_scaled(), "a target was scaled under steady load");
    // A poll at the edge of the measurement may be counted or not.
    let per_interval =
        |count: u32| (f64::from(count) / duration.div_duration_f64(INTERVAL)).round();
    Ok(vec![
        (
            "queries_per_interval",
            per_interval(counted.queries - counted_before.queries),
            "queries",
        ),
        (
            "requests_per_interval",
            per_interval(counted.requests - counted_before.requests),
            "requests",
        ),
        (
            "rss_per_object",
            after.rss as f64 / 1_024.0 / targets as f64,
            "KiB",
        ),
        (
            "connections",
            f64::from(counted.opened - counted.closed),
            "connections",
        ),
        (
            "new_connections",
            f64::from(counted.opened - counted_before.opened),
            "connections",
        ),
        (
            "triggers_cpu",
            (after.cpu - before.cpu).div_duration_f64(duration) * 100.0,
            "percent",
        ),
        ("time_to_scaled", time_to_scaled.as_secs_f64(), "s"),
    ])
}
