//! Pairs of equal workloads get the same step of CPU load, from idle to about 1.5 times the target of one replica. The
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
/// 24 millicores. Each load from 27 to 48 then needs the same replicas. With a larger step that range is narrower than
/// the noise of a shared machine, and either side sometimes adds a replica.
const TARGET_PERCENT: u32 = 120;
const REPLICAS: i64 = 2;
/// Period of the controller and of metrics-server.
const PERIOD_MILLIS: u64 = 15_000;
/// Mean time between the steps of two pairs, so that few pods start at once.
const SPACING: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run hpa --speed"]
async fn zz_an_adopted_hpa_ends_with_the_same_replicas_as_a_plain_one() -> Result<()> {
    let mut pairs = try_join_all((0..PAIRS).map(start_pair)).await?;
    let steps = pairs
        .iter_mut()
        .zip(0..)
        .map(|((plain, adopted), index)| async move {
            let phase = RandomState::new().hash_one(index) % PERIOD_MILLIS;
            sleep(SPACING * index + Duration::from_millis(phase)).await;
            let (plain, adopted) =
                tokio::try_join!(step(plain, Writer::Controller), step(adopted, Writer::Neap))?;
            println!("observed: scale-up after {plain:.1} s, adopted after {adopted:.1} s");
            anyhow::Ok((plain, adopted))
        });
    let (plain, adopted): (Vec<_>, Vec<_>) = try_join_all(steps).await?.into_iter().unzip();
    let [plain, adopted] = [plain, adopted].map(|all| all.iter().sum::<f64>() / f64::from(PAIRS));
    println!("figure hpa_delay {plain:.1} s");
    println!("figure adopted_delay {adopted:.1} s");
    println!("figure adopted_vs_hpa {:.1} x", plain / adopted);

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
    let plain = start(&format!("speed-plain-{index}")).await?;
    let mut adopted = start(&format!("speed-adopted-{index}")).await?;
    adopted.adopt().await?;
    plain.await_condition("ValidMetricFound").await?;
    adopted.await_condition("ValidMetricFound").await?;
    Ok((plain, adopted))
}

async fn start(namespace: &str) -> Result<App> {
    let app = App::without_hpa(namespace, Metric::Cpu).await?;
    let mut hpa = app.hpa();
    hpa["spec"]["metrics"][0]["resource"]["target"]["averageUtilization"] = TARGET_PERCENT.into();
    app.apply(&hpa).await?;
    Ok(app)
}

/// Returns the seconds from the step to the scale-up.
async fn step(app: &mut App, writer: Writer) -> Result<f64> {
    app.ensure_writes(|_| false)?;
    app.set_load(MILLICORES).await?;
    let began = Timestamp::now();
    app.await_replicas(REPLICAS).await?;
    app.ensure_writes(|write| writer.sent(write))?;
    let write = app.writes()?.into_iter().find(|write| write.accepted());
    let at = write.context("no write")?.at;
    Ok(at.duration_since(began).as_secs_f64())
}
