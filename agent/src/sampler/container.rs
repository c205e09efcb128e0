//! CPU time and working set of one container.
//!
//! gVisor creates a cgroup for each container, and runs its processes elsewhere. So a cgroup that
//! has never used CPU time has no values: with 0, a busy workload would be scaled down.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use neap_proto::node::SeriesKind;
use neap_units::clock::BootTime;

use super::context::ReadContext;
use super::usage::{CpuFile, MemoryFile};
use crate::cgroup::file::CgroupFile;
use crate::cgroup::parse;
use crate::process;
use crate::series::slot::Slot;
use crate::series::table::{Definition, Table};

/// One container.
#[derive(Debug)]
pub(super) struct Container {
    pub(super) id: Arc<str>,
    /// Its cgroup, relative to the root of each hierarchy.
    pub(super) cgroup: PathBuf,
    /// Set only for a container without a cgroup.
    process: Option<Process>,
    /// Whether its cgroup is known to have used CPU time.
    has_run: bool,
    cpu_file: CpuFile,
    memory_file: MemoryFile,
    memory_stat: CgroupFile,
    cpu: Slot,
    working_set: Slot,
}

/// First process of a container that is read from /proc.
#[derive(Debug)]
struct Process {
    pid: u32,
    /// Largest CPU time so far. The sum over the processes can fall: the time of a descendant is lost
    /// if its parent ignores SIGCHLD, or ended before it.
    cpu_us: u64,
}

impl Container {
    /// `pid` is the first process of a container without a cgroup.
    pub(super) fn new(id: Arc<str>, cgroup: PathBuf, pid: Option<u32>) -> Self {
        Self {
            id,
            cgroup,
            process: pid.map(|pid| Process { pid, cpu_us: 0 }),
            has_run: false,
            cpu_file: CpuFile::default(),
            memory_file: MemoryFile::default(),
            memory_stat: CgroupFile::default(),
            cpu: Slot::default(),
            working_set: Slot::default(),
        }
    }

    /// First process, if the container has no cgroup.
    pub(super) fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(|process| process.pid)
    }

    /// Reads the CPU time.
    pub(super) fn read_cpu(
        &mut self,
        pod: &Arc<str>,
        interval: Duration,
        at: BootTime,
        context: &mut ReadContext<'_>,
    ) {
        let used = match &mut self.process {
            Some(process) => process::usage(context.proc_root, process.pid).map(|used| {
                process.cpu_us = process.cpu_us.max(used.cpu_us);
                process.cpu_us
            }),
            None => self.cgroup_cpu(keep_open(interval), context),
        };
        self.cpu.record(context.table, used, at, || {
            Definition::of_container(SeriesKind::CpuUsage, pod, &self.id, interval)
        });
    }

    fn cgroup_cpu(&mut self, keep_open: bool, context: &mut ReadContext<'_>) -> Option<u64> {
        let used = self.cpu_file.read(&self.cgroup, keep_open, context)?;
        self.has_run |= used > 0;
        self.has_run.then_some(used)
    }

    /// Records that the CPU time has not changed.
    pub(super) fn record_unchanged_cpu(&self, at: BootTime, table: &mut Table) {
        self.cpu.record_unchanged(table, at);
    }

    /// Reads the working set.
    pub(super) fn read_memory(
        &mut self,
        pod: &Arc<str>,
        interval: Duration,
        at: BootTime,
        context: &mut ReadContext<'_>,
    ) {
        let working_set = match &self.process {
            Some(process) => {
                process::usage(context.proc_root, process.pid).map(|used| used.resident)
            }
            None => self.cgroup_working_set(keep_open(interval), context),
        };
        self.working_set.record(context.table, working_set, at, || {
            Definition::of_container(SeriesKind::MemoryWorkingSet, pod, &self.id, interval)
        });
    }

    fn cgroup_working_set(
        &mut self,
        keep_open: bool,
        context: &mut ReadContext<'_>,
    ) -> Option<u64> {
        if !self.has_run {
            self.cgroup_cpu(keep_open, context)?;
        }
        let usage = self.memory_file.read(&self.cgroup, keep_open, context)?;
        let hierarchies = context.hierarchies;
        let root = hierarchies
            .memory
            .as_ref()
            .or(hierarchies.unified.as_ref())?;
        let stat = self.memory_stat.read(
            root,
            &self.cgroup,
            "memory.stat",
            keep_open,
            context.scratch,
        )?;
        Some(usage.saturating_sub(parse::inactive_file(stat)?))
    }

    /// Records that the working set has not changed.
    pub(super) fn record_unchanged_memory(&self, at: BootTime, table: &mut Table) {
        self.working_set.record_unchanged(table, at);
    }

    pub(super) fn set_intervals(&self, cpu: Duration, memory: Duration, table: &mut Table) {
        self.cpu.set_interval(table, cpu);
        self.working_set.set_interval(table, memory);
    }

    pub(super) fn remove_series(&mut self, table: &mut Table) {
        self.cpu.remove(table);
        self.working_set.remove(table);
    }
}

/// Whether a file that is read at this interval stays open; see [`CgroupFile`].
pub(super) fn keep_open(interval: Duration) -> bool {
    interval <= Duration::from_secs(2)
}

#[cfg(test)]
#[path = "container_test.rs"]
mod tests;
