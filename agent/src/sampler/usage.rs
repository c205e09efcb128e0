//! CPU time and memory of one cgroup, from the hierarchy that provides them.

use std::path::Path;

use super::context::ReadContext;
use crate::cgroup::file::CgroupFile;
use crate::cgroup::parse;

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

/// Memory: `memory.usage_in_bytes` of cgroup v1 where it is mounted, otherwise `memory.current`.
#[derive(Debug, Default)]
pub(super) struct MemoryFile(CgroupFile);

impl MemoryFile {
    /// Returns the memory charged to the cgroup, bytes.
    pub(super) fn read(
        &mut self,
        cgroup: &Path,
        keep_open: bool,
        context: &mut ReadContext<'_>,
    ) -> Option<u64> {
        let hierarchies = context.hierarchies;
        let (root, name) = match (&hierarchies.memory, &hierarchies.unified) {
            (Some(root), _) => (root, "memory.usage_in_bytes"),
            (None, Some(root)) => (root, "memory.current"),
            (None, None) => return None,
        };
        let bytes = self
            .0
            .read(root, cgroup, name, keep_open, context.scratch)?;
        parse::number(bytes)
    }
}
