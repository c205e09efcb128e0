//! What must not grow.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use neap_load::figure;
use neap_load::replicas::names;

use super::world::World;
use crate::coordinator::growth_in_percent;
use crate::coordinator::size::sum;

/// Each with the percentage by which it may grow in the second half. Counts vary with the requests in flight, while a
/// leak of one for each namespace would add more in a full run.
const QUANTITIES: [(&str, f64); 5] = [
    ("rss", 2.0),
    ("tasks", 5.0),
    ("files", 5.0),
    ("series", 5.0),
    ("disk", 5.0),
];

/// The [`QUANTITIES`] of one coordinator. Sizes are in KiB.
type Reading = [u64; QUANTITIES.len()];

/// For each time, the readings of all coordinators.
#[derive(Default)]
pub(super) struct Readings(Vec<Vec<Reading>>);

impl Readings {
    pub(super) async fn take(
        &mut self,
        world: &World,
        pods: usize,
        elapsed: Duration,
    ) -> Result<()> {
        if self.0.is_empty() {
            println!(
                "seconds, pods so far, stored objects, and {:?} of each coordinator",
                QUANTITIES.map(|(name, _)| name)
            );
        }
        let mut all = Vec::new();
        for ordinal in 0..world.replicas {
            all.push(read(world, ordinal).await?);
        }
        let objects = world.api.store().object_count();
        println!("{} {pods} {objects} {all:?}", elapsed.as_secs());
        self.0.push(all);
        Ok(())
    }

    /// Judges both the highest reading, which is the leader's, and the sum of all replicas.
    pub(super) fn check(&self) -> Result<()> {
        let mut growing = Vec::new();
        for (index, (name, allowed)) in QUANTITIES.into_iter().enumerate() {
            let growth = |combine: fn(u64, u64) -> u64| {
                let second_half = self.0[self.0.len() / 2..].iter();
                let values =
                    second_half.map(|all| all.iter().map(|one| one[index]).fold(0, combine) as f64);
                growth_in_percent(&Vec::from_iter(values))
            };
            let growth = growth(u64::max).max(growth(u64::saturating_add));
            figure(&format!("churn_{name}_growth"), growth, "%");
            growing.extend((growth > allowed).then_some(name));
        }
        ensure!(growing.is_empty(), "not flat: {}", growing.join(", "));
        Ok(())
    }
}

async fn read(world: &World, ordinal: u8) -> Result<Reading> {
    let (coordinators, name) = (&world.coordinators, names::coordinator(ordinal));
    let (metrics, usage) = (
        coordinators.get(ordinal, "/metrics").await?,
        coordinators.usage(ordinal)?,
    );
    // A shortage would free memory, and hide a leak.
    for metric in ["neap_memory_pressure", "neap_panics_total"] {
        ensure!(sum(&metrics, metric) == 0.0, "{metric} of {name} is not 0");
    }
    let reading = [
        (usage.rss - usage.rss_of_files) >> 10,
        sum(&metrics, "neap_runtime_tasks") as u64,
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
