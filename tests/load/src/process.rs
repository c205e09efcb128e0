//! CPU time and memory of a process, from /proc.

use std::time::Duration;

use anyhow::{Context, Result};

/// Resource usage of a process.
#[derive(Debug, Clone, Copy)]
pub struct Usage {
    /// User and system CPU time since it started.
    pub cpu: Duration,
    /// Resident memory in bytes.
    pub rss: u64,
    /// The part of it that maps files, such as the program. The kernel drops it before it kills a process.
    pub rss_of_files: u64,
    /// The highest resident memory since it started.
    pub peak_rss: u64,
}

/// Reads the resource usage of the process `id`.
///
/// # Errors
/// There is no such process.
pub fn usage(id: u32) -> Result<Usage> {
    let stat = std::fs::read_to_string(format!("/proc/{id}/stat"))
        .with_context(|| format!("process {id}"))?;
    // The second field is the name of the program in parentheses, which may contain spaces.
    let fields: Vec<&str> = stat
        .rsplit_once(')')
        .map(|(_, rest)| rest.split_whitespace().collect())
        .unwrap_or_default();
    let ticks = |at: usize| {
        fields
            .get(at)
            .and_then(|f| f.parse::<u64>().ok())
            .context("fields of /proc/ID/stat")
    };
    // utime and stime are fields 14 and 15 of the whole line, in ticks of 10 ms.
    let cpu = Duration::from_millis(10 * (ticks(11)? + ticks(12)?));
    let status = std::fs::read_to_string(format!("/proc/{id}/status"))?;
    let bytes = |field: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(field));
        let kibibytes = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
        kibibytes
            .map(|size| size * 1024)
            .with_context(|| format!("{field} of /proc/ID/status"))
    };
    Ok(Usage {
        cpu,
        rss: bytes("VmRSS:")?,
        rss_of_files: bytes("RssFile:")?,
        peak_rss: bytes("VmHWM:")?,
    })
}

#[cfg(test)]
mod tests {
    use super::usage;

    #[test]
    fn the_usage_of_this_process_can_be_read() {
        let own_usage = usage(std::process::id()).unwrap();
        assert!(own_usage.rss > 100_000, "{own_usage:?}");
    }
}
