//! Commits decision records through three members on real disks for minutes, and measures whether memory or disk usage
//! grows.
//!
//! `load soak [MINUTES] [CHANGES PER SECOND]`
//!
//! The records of all targets are replaced once per second; there are as many targets as changes per second, a thousand
//! by default. As on a busy leader, each log entry has all changes since the previous entry, and at least fifty. Memory
//! and disk usage are sampled all the time. The results compare the second quarter of the run with the last.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use neap_consensus::Consensus;
use neap_decider::{Command, DecisionTable, FORMAT, TargetRecord};
use neap_load::{figure, percentile, usage};
use neap_units::clock::{Clock, SystemClock};
use neap_units::{ObjectKey, Timestamp};

mod members;

/// Minimum number of changes in a log entry.
const MIN_CHANGES: usize = 50;
/// Size of the state of one target in bytes, as for some dozens of recommendations.
const STATE_SIZE: usize = 400;
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
const MINUTE: Duration = Duration::from_secs(60);

/// Memory and disk usage at one time, in bytes.
struct Sample {
    memory: f64,
    disk: f64,
}

pub(crate) fn disk_usage(root: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(root)? {
        let entry = entry?;
        // Files such as replaced snapshots may disappear in the meantime.
        let Ok(metadata) = entry.metadata() else {
            continue;
        };
        bytes += if metadata.is_dir() {
            disk_usage(&entry.path())?
        } else {
            metadata.len()
        };
    }
    Ok(bytes)
}

fn take_sample(root: &Path) -> Result<Sample> {
    Ok(Sample {
        memory: usage(std::process::id())?.rss as f64,
        disk: disk_usage(root)? as f64,
    })
}

async fn leader(members: &[Consensus]) -> Result<&Consensus> {
    let deadline = tokio::time::Instant::now() + MINUTE;
    loop {
        let leads =
            |member: &&Consensus| member.leadership().borrow().is_self && member.lease().is_some();
        if let Some(leader) = members.iter().find(leads) {
            return Ok(leader);
        }
        if tokio::time::Instant::now() > deadline {
            bail!("no leader within {MINUTE:?}");
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Returns the next log entry, with the records of the `count` targets that start at `first`.
fn entry(first: usize, count: usize, targets: usize, clock: &dyn Clock) -> Command {
    let changes = (first..first + count).map(|n| {
        let key = ObjectKey::new("soak", format!("target-{}", n % targets).as_str());
        let mut state = vec![u8::try_from(n % 251).unwrap_or_default(); STATE_SIZE];
        // The table checks only this byte, the version.
        state[0] = 1;
        let record = TargetRecord {
            replicas: i32::try_from(n % 100).unwrap_or_default(),
            state,
        };
        (key, Some(record))
    });
    Command {
        at: Timestamp::from_millis(i64::try_from(first).unwrap_or_default()),
        wall_micros: clock.wall().as_microsecond(),
        changes: changes.collect(),
    }
}

#[tokio::main]
pub(crate) async fn main() -> Result<()> {
    let mut arguments = crate::arguments();
    let mut number = |default: u64| -> Result<u64> {
        let given = arguments.next().map(|argument| {
            argument
                .parse()
                .with_context(|| format!("{argument:?} is not a number"))
        });
        given.unwrap_or(Ok(default))
    };
    let (minutes, rate) = (number(5)?, number(1_000)?);
    ensure!(
        minutes > 0 && rate >= MIN_CHANGES as u64,
        "at least 1 minute and {MIN_CHANGES} changes a second"
    );
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let root = tempfile::tempdir()?;
    let mut tables = Vec::new();
    let mut members = Vec::new();
    for config in members::configs(root.path(), 3)? {
        let table = DecisionTable::new(clock.clone());
        members.push(Consensus::open(config, table.state_machine(), Arc::new(SystemClock)).await?);
        tables.push(table);
    }
    let targets = usize::try_from(rate)?;
    let every = Duration::from_secs(1) * u32::try_from(MIN_CHANGES)? / u32::try_from(rate)?;
    let began = tokio::time::Instant::now();
    let end = began + MINUTE * u32::try_from(minutes)?;
    let mut due = tokio::time::interval(every);
    due.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut sample_tick = tokio::time::interval(SAMPLE_INTERVAL);
    let (mut samples, mut times, mut sent, mut failed) = (Vec::new(), Vec::new(), 0, 0u64);
    while tokio::time::Instant::now() < end {
        tokio::select! {
            _ = sample_tick.tick() => samples.push(take_sample(root.path())?),
            _ = due.tick() => {
                let due = (began.elapsed().as_secs_f64() * rate as f64) as usize;
                let count = due.saturating_sub(sent).clamp(MIN_CHANGES, targets);
                let command = entry(sent, count, targets, clock.as_ref());
                let started = tokio::time::Instant::now();
                // An entry may be lost, because the next round writes complete records again.
                match leader(&members).await?.propose(FORMAT, command.encode()).await {
                    Ok(_) => times.push(started.elapsed().as_secs_f64() * 1e3),
                    Err(_) => failed += 1,
                }
                sent += count;
            }
        }
    }
    let last = leader(&members).await?.status();
    let keys: Vec<usize> = tables.iter().map(|table| table.keys().len()).collect();
    for member in &members {
        member.shutdown().await;
    }
    ensure!(
        keys.iter().all(|count| *count == targets),
        "members have {keys:?} targets, expected {targets}"
    );

    let quarter = samples.len() / 4;
    ensure!(quarter > 0, "the run is too short for a comparison");
    let mean = |samples: &[Sample], of: fn(&Sample) -> f64| {
        samples.iter().map(of).sum::<f64>() / samples.len() as f64 / f64::from(1 << 20)
    };
    let (early, late) = (
        &samples[quarter..2 * quarter],
        &samples[samples.len() - quarter..],
    );
    let elapsed = began.elapsed().as_secs_f64();
    figure("soak_changes", sent as f64 / elapsed, "per s");
    figure("soak_failed", failed as f64, "entries");
    figure(
        "soak_commit_p50",
        percentile(&times, 0.5).unwrap_or_default(),
        "ms",
    );
    figure(
        "soak_commit_p99",
        percentile(&times, 0.99).unwrap_or_default(),
        "ms",
    );
    figure(
        "soak_memory_early",
        mean(early, |sample| sample.memory),
        "MiB",
    );
    figure(
        "soak_memory_late",
        mean(late, |sample| sample.memory),
        "MiB",
    );
    figure("soak_disk_early", mean(early, |sample| sample.disk), "MiB");
    figure("soak_disk_late", mean(late, |sample| sample.disk), "MiB");
    figure("soak_entries", last.last_index as f64, "entries");
    figure(
        "soak_entries_kept",
        (last.last_index - last.purged_index) as f64,
        "entries",
    );
    Ok(())
}
