//! What must not grow.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use neap_load::figure;
use neap_load::replicas::names;

use super::cycles::{COMPARED_CYCLES, Cycles};
use super::world::World;
use crate::coordinator::size::sum;

/// Each with the percentage by which it may grow over the compared cycles. Counts vary with the requests in flight.
const QUANTITIES: [(&str, f64); 5] = [
    ("rss", 1.0),
    ("tasks", 5.0),
    ("files", 5.0),
    ("series", 5.0),
    ("disk", 5.0),
];

/// The [`QUANTITIES`] of one coordinator. Sizes are in KiB.
type Reading = [u64; QUANTITIES.len()];

/// Each list has one item for each time.
#[derive(Default)]
pub(super) struct Readings {
    of_coordinators: Vec<Vec<Reading>>,
    /// The index of the first coordinator's latest snapshot. The others have the same log, so their cycles are as long.
    snapshots: Vec<u64>,
    times: Vec<Duration>,
}

impl Readings {
    pub(super) async fn take(
        &mut self,
        world: &World,
        pods: usize,
        elapsed: Duration,
    ) -> Result<()> {
        if self.times.is_empty() {
            println!(
                "seconds, pods so far, stored objects, index of the snapshot, and {:?} of each coordinator",
                QUANTITIES.map(|(name, _)| name)
            );
        }
        let (mut all, mut snapshot) = (Vec::new(), 0);
        for ordinal in 0..world.replicas {
            let metrics = world.coordinators.get(ordinal, "/metrics").await?;
            if ordinal == 0 {
                snapshot = sum(&metrics, "neap_raft_snapshot_index") as u64;
            }
            all.push(read(world, ordinal, &metrics)?);
        }
        let objects = world.api.store().object_count();
        println!("{} {pods} {objects} {snapshot} {all:?}", elapsed.as_secs());
        self.of_coordinators.push(all);
        self.snapshots.push(snapshot);
        self.times.push(elapsed);
        Ok(())
    }

    /// Judges both the highest reading, which is the leader's, and the sum of all replicas.
    pub(super) fn check(&self) -> Result<()> {
        let cycles = Cycles::find(&self.snapshots)?;
        let span = cycles.span();
        println!(
            "the last {COMPARED_CYCLES} whole cycles of the Raft log lasted from {:.0?} to {:.0?}",
            self.times[span.start], self.times[span.end]
        );
        let mut growing = Vec::new();
        for (index, (name, allowed)) in QUANTITIES.into_iter().enumerate() {
            let combined = |combine: fn(u64, u64) -> u64| {
                let readings = self.of_coordinators.iter();
                Vec::from_iter(
                    readings.map(|all| all.iter().map(|one| one[index]).fold(0, combine) as f64),
                )
            };
            let (highest, total) = (combined(u64::max), combined(u64::saturating_add));
            println!(
                "the leader's mean {name} in each: {:.0?}",
                cycles.means(&highest)
            );
            let growth = cycles
                .growth_in_percent(&highest)
                .max(cycles.growth_in_percent(&total));
            figure(&format!("churn_{name}_growth"), growth, "%");
            growing.extend((growth > allowed).then_some(name));
        }
        ensure!(growing.is_empty(), "not flat: {}", growing.join(", "));
        Ok(())
    }
}

fn read(world: &World, ordinal: u8, metrics: &str) -> Result<Reading> {
    let (coordinators, name) = (&world.coordinators, names::coordinator(ordinal));
    let usage = coordinators.usage(ordinal)?;
    // A shortage would free memory, and hide a leak.
    for metric in ["neap_memory_pressure", "neap_panics_total"] {
        ensure!(sum(metrics, metric) == 0.0, "{metric} of {name} is not 0");
    }
    let reading = [
        (usage.rss - usage.rss_of_files) >> 10,
        sum(metrics, "neap_runtime_tasks") as u64,
        std::fs::read_dir(format!("/proc/{}/fd", coordinators.pid(ordinal)?))?.count() as u64,
        metrics
            .lines()
            .filter(|line| !line.starts_with('#'))
            .count() as u64,
        disk_usage(&world.root.join(&name))? >> 10,
    ];
    ensure!(!reading.contains(&0), "{name} lacks a reading: {reading:?}");
    Ok(reading)
}

fn disk_usage(root: &Path) -> Result<u64> {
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
