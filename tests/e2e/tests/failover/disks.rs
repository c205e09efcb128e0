//! Disks that stall or are full. Each coordinator keeps its log on its own file system (`tests/bed/disks`).

use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use neap_e2e::{Bed, COORDINATOR, Coordinator, Undo};

use crate::targets::{COORDINATORS, MINUTE, SECOND, TARGETS, Targets};

/// Returns the path at which this machine sees the data directory of a coordinator.
fn data_dir(bed: &Bed, of: &Coordinator) -> Result<PathBuf> {
    let process = bed.process(&of.pod, COORDINATOR)?;
    Ok(format!("/proc/{process}/root/var/lib/neap").into())
}

/// A frozen file system, which accepts no writes until this is dropped. Holds an open directory, because the path
/// through `/proc` disappears when the process ends.
struct Frozen(File);

impl Frozen {
    fn freeze(dir: &Path) -> Result<Self> {
        let this = Self(File::open(dir).with_context(|| dir.display().to_string())?);
        this.fsfreeze("--freeze")?;
        Ok(this)
    }

    fn fsfreeze(&self, action: &str) -> Result<()> {
        use std::os::fd::AsRawFd;
        let path = format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd());
        let output = Command::new("fsfreeze").args([action, &path]).output()?;
        ensure!(
            output.status.success(),
            "fsfreeze {action}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(())
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        if let Err(error) = self.fsfreeze("--unfreeze") {
            println!("{error:#}");
        }
    }
}

/// Fills the file system of `dir`, and returns the file that takes the space.
fn fill(dir: &Path) -> Result<File> {
    let path = dir.join("filler");
    let mut file = OpenOptions::new()
        .create(true)
        .write(true)
        .truncate(true)
        .open(&path)?;
    // Large blocks first, then smaller ones for the rest.
    for size in [1 << 20, 4096, 1] {
        let block = vec![0; size];
        loop {
            match file.write_all(&block) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::StorageFull => break,
                Err(error) => return Err(error).context(path.display().to_string()),
            }
        }
    }
    Ok(file)
}

/// Increases the load while the disk of the coordinator at `index` stalls for two seconds. The leader has index 0.
async fn stall(targets: &mut Targets, index: usize) -> Result<()> {
    targets.await_end_of_collecting().await;
    let all = targets.bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
    let frozen = Frozen::freeze(&data_dir(&targets.bed, &all[index])?)?;
    let fault_at = Timestamp::now();
    targets.increase_load().await?;
    let scaled = targets.await_scaled().await;
    let remaining = (2 * SECOND).saturating_sub(Duration::try_from(
        Timestamp::now().duration_since(fault_at),
    )?);
    tokio::time::sleep(remaining).await;
    let resumed = Timestamp::now();
    drop(frozen);
    scaled.with_context(|| format!("the disk of {} stalled", all[index].name()))?;
    let mut last = fault_at;
    for write in targets.first_requests(fault_at).await? {
        ensure!(
            write.at < resumed,
            "written only after the disk had resumed: {write:?}"
        );
        last = last.max(write.at);
    }
    println!(
        "figure bed_stalled_disk_{} {:.0} ms",
        if index == 0 { "leader" } else { "follower" },
        last.duration_since(fault_at).as_secs_f64() * 1e3
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --bed"]
async fn scaling_continues_while_one_disk_stalls() -> Result<()> {
    let mut targets = Targets::start("disk-stalls").await?;
    for index in [1, 0] {
        stall(&mut targets, index).await?;
    }
    targets.bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
    targets.check().await?;
    targets.bed.drop_namespace(targets.ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --bed"]
async fn scaling_continues_while_the_leaders_disk_is_full() -> Result<()> {
    let mut targets = Targets::start("disk-full").await?;
    let all = targets.bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
    let dir = data_dir(&targets.bed, &all[0])?;
    // The file stays open, because its path disappears if the process ends.
    let filler = fill(&dir)?;
    // The path may be gone, so the file is truncated and not deleted.
    let free_space = Undo::new(async move || Ok(filler.set_len(0)?));
    let fault_at = Timestamp::now();
    targets.increase_load().await?;
    let scaled = targets.await_scaled().await;
    free_space.run().await?;
    scaled.with_context(|| format!("the disk of {} was full", all[0].name()))?;
    let writes = targets.first_requests(fault_at).await?;
    ensure!(writes.len() == TARGETS);
    let last = writes
        .iter()
        .map(|write| write.at)
        .max()
        .unwrap_or(fault_at);
    println!(
        "figure bed_full_disk {:.0} ms",
        last.duration_since(fault_at).as_secs_f64() * 1e3
    );
    // Once there is space, it recovers by itself and remains the same member.
    let after = targets.bed.await_healthy(COORDINATORS, 3 * MINUTE).await?;
    let cluster = |all: &[Coordinator]| all[0].status["cluster"].clone();
    ensure!(cluster(&after) == cluster(&all));
    targets.check().await?;
    targets.bed.drop_namespace(targets.ns).await;
    Ok(())
}
