//! CPU time and memory of one cgroup, from the hierarchy that provides them.

use std::path::Path;

use super::context::ReadContext;
use crate::cgroup::file::CgroupFile;
use crate::cgroup::parse::{self, MemoryStat};

/// CPU time: `cpu.stat` of cgroup v2, otherwise `cpuacct.usage` of v1.
#[derive(Debug, Default)]
pub(super) struct CpuFile {
    v2: CgroupFile,
    v1: CgroupFile,
}

impl CpuFile {
    /// Returns the CPU time used, microseconds.
    pub(super) fn read(
        &mut self,
        cgroup: &Path,
        keep_open: bool,
        context: &mut ReadContext<'_>,
    ) -> Option<u64> {
        let ReadContext {
            hierarchies,
            scratch,
            ..
        } = context;
        if let Some(root) = &hierarchies.unified
            && let Some(bytes) = self.v2.read(root, cgroup, "cpu.stat", keep_open, scratch)
        {
            return parse::cpu_usage_us(bytes);
        }
        let root = hierarchies.cpuacct.as_ref()?;
        let bytes = self
            .v1
            .read(root, cgroup, "cpuacct.usage", keep_open, scratch)?;
        parse::number(bytes).map(|nanos| nanos / 1000)
    }
}

/// A file of the memory controller: of cgroup v1 where that is mounted, otherwise of v2.
#[derive(Debug)]
pub(super) struct MemoryFile<T = u64> {
    file: CgroupFile,
    /// In v1 and in v2.
    names: &'static [&'static str; 2],
    parse: fn(&[u8]) -> Option<T>,
}

impl MemoryFile {
    /// The memory charged to the cgroup, bytes.
    pub(super) fn usage() -> Self {
        Self::new(&["memory.usage_in_bytes", "memory.current"], parse::number)
    }

    /// The highest usage ever. cgroup v2 has it since Linux 5.19.
    pub(super) fn high_water() -> Self {
        Self::new(&["memory.max_usage_in_bytes", "memory.peak"], parse::number)
    }
}

impl MemoryFile<MemoryStat> {
    /// The statistics. They are expensive, because the kernel collects them from all CPUs.
    pub(super) fn stat() -> Self {
        Self::new(&["memory.stat"; 2], parse::memory_stat)
    }
}

impl<T> MemoryFile<T> {
    fn new(names: &'static [&'static str; 2], parse: fn(&[u8]) -> Option<T>) -> Self {
        let file = CgroupFile::default();
        Self { file, names, parse }
    }

    pub(super) fn read(
        &mut self,
        cgroup: &Path,
        keep_open: bool,
        context: &mut ReadContext<'_>,
    ) -> Option<T> {
        let hierarchies = context.hierarchies;
        let (root, name) = match (&hierarchies.memory, &hierarchies.unified) {
            (Some(root), _) => (root, self.names[0]),
            (None, Some(root)) => (root, self.names[1]),
            (None, None) => return None,
        };
        let bytes = self
            .file
            .read(root, cgroup, name, keep_open, context.scratch)?;
        (self.parse)(bytes)
    }
}
