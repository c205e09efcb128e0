//! Pairs of equal workloads get the same step of CPU load, from idle to about 3.7 times the target of one replica. The
//! controller scales one, with metrics-server, and Neap the other. Times run from the step to the write in the audit log.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::try_join_all;
use jiff::Timestamp;
use tokio::time::sleep;

use super::app::{App, Metric, ONE_SYNC, Writer};

const PAIRS: u32 = 8;
const MILLICORES: u32 = 37;
const REPLICAS: i64 = 4;
/// Period of the controller and of metrics-server.
const PERIOD_MILLIS: u64 = 15_000;
/// Mean time between the steps of two pairs, so that few pods start at once.
const SPACING: Duration = Duration::from_secs(5);

/// Seconds from the step to the first scale-up, and to the last.
type Delays = [f64; 2];

#[tokio::test]
#[ignore = "needs a bed: tests/run hpa"]
async fn zz_an_adopted_hpa_ends_with_the_same_replicas_as_a_plain_one() -> Result<()> {
    let mut pairs = try_join_all((0..PAIRS).map(start_pair)).await?;
    let steps = pairs.iter_mut().zip(0..).map(|((plain, adopted), index)| async move {
        let phase = RandomState::new().hash_one(index) % PERIOD_MILLIS;
        sleep(SPACING * index + Duration::from_millis(phase)).await;
        let (plain, adopted) = tokio::try_join!(step(plain, Writer::Controller), step(adopted, Writer::Neap))?;
        println!("observed: first and last scale-up after {plain:.1?} s, adopted after {adopted:.1?} s");
        anyhow::Ok((plain, adopted))
    });
    let (plain, adopted): (Vec<_>, Vec<_>) = try_join_all(steps).await?.into_iter().unzip();
    for (index, suffix) in ["", "_final"].into_iter().enumerate() {
        let mean =
            |all: &[Delays]| all.iter().map(|delays| delays[index]).sum::<f64>() / f64::from(PAIRS);
        let (plain, adopted) = (mean(&plain), mean(&adopted));
        println!("figure hpa_delay{suffix} {plain:.1} s");
        println!("figure adopted_delay{suffix} {adopted:.1} s");
        println!("figure adopted_vs_hpa{suffix} {:.1} x", plain / adopted);
    }

    // Neither goes further. Their stabilisation windows keep them from going back.
    sleep(ONE_SYNC).await;
    for app in pairs.into_iter().flat_map(<[App; 2]>::from) {
        app.ensure_writes(|write| write.replicas <= REPLICAS)?;
        app.remove().await?;
    }
    Ok(())
}

/// Returns once the controller and Neap have values, so that neither is measured while it warms up.
async fn start_pair(index: u32) -> Result<(App, App)> {
    let plain = App::start(&format!("speed-plain-{index}"), Metric::Cpu).await?;
    let mut adopted = App::start(&format!("speed-adopted-{index}"), Metric::Cpu).await?;
    adopted.adopt().await?;
    plain.await_condition("ValidMetricFound").await?;
    adopted.await_condition("ValidMetricFound").await?;
    Ok((plain, adopted))
}

async fn step(app: &mut App, writer: Writer) -> Result<Delays> {
    app.ensure_writes(|_| false)?;
    app.set_load(MILLICORES).await?;
    let began = Timestamp::now();
    app.await_replicas(REPLICAS).await?;
    app.ensure_writes(|write| writer.sent(write))?;
    let mut writes = app.writes()?;
    writes.retain(|write| write.accepted());
    let (first, last) = writes.first().zip(writes.last()).context("no write")?;
    Ok([first, last].map(|write| write.at.duration_since(began).as_secs_f64()))
}
