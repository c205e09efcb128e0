//! Log files with the output of the replicas' containers.

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

/// Size in bytes above which a log file is truncated.
const MAX_BYTES: u64 = 64 << 20;
/// Maximum number of log files of deleted pods that are kept.
const MAX_UNUSED: usize = 200;
/// Number of bytes at the end of a log file in which the last line is searched.
const TAIL_BYTES: u64 = 4_096;
/// Maximum number of characters of the last line.
const MAX_LINE_CHARS: usize = 200;

/// Returns the name of the log file of a container. It is unique, because the names of objects have no underscores.
pub(crate) fn file_name(namespace: &str, pod: &str, container: &str) -> String {
    format!("{namespace}_{pod}_{container}.log")
}

/// Opens a log file for appending.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}

/// Truncates the log files in `folder` that are too large, and removes the oldest ones that are not in `used`.
/// Containers append to their files, so they continue at the start of a truncated one.
pub(crate) fn clean_up(folder: &Path, used: &BTreeSet<String>) {
    let entries = std::fs::read_dir(folder).into_iter().flatten();
    let mut unused = Vec::new();
    for entry in entries.filter_map(Result::ok) {
        let Ok(metadata) = entry.metadata() else {
            continue;
        };
        if metadata.len() > MAX_BYTES {
            let file = OpenOptions::new().write(true).open(entry.path());
            let _ = file.and_then(|file| file.set_len(0));
        }
        let name = entry.file_name();
        if !name.to_str().is_some_and(|name| used.contains(name)) {
            unused.push((metadata.modified().ok(), entry.path()));
        }
    }
    unused.sort();
    let surplus = unused.len().saturating_sub(MAX_UNUSED);
    for (_, log) in unused.into_iter().take(surplus) {
        let _ = std::fs::remove_file(log);
    }
}

/// Returns the last line of a log file that is not blank.
pub(crate) fn last_line(path: &Path) -> Option<String> {
    let mut file = File::open(path).ok()?;
    let length = file.metadata().ok()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))
        .ok()?;
    let mut tail = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut tail).ok()?;
    let text = String::from_utf8_lossy(&tail).into_owned();
    let line = text.lines().rev().find(|line| !line.trim().is_empty())?;
    Some(line.trim().chars().take(MAX_LINE_CHARS).collect())
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use super::*;

    #[test]
    fn the_oldest_logs_are_removed_except_those_in_use() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, seconds: u64| {
            let file = File::create(dir.path().join(name)).unwrap();
            let time = SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
            file.set_modified(time).unwrap();
        };
        write("used", 0);
        write("oldest", 1);
        for index in 0..MAX_UNUSED {
            write(&index.to_string(), 2);
        }
        clean_up(dir.path(), &BTreeSet::from(["used".to_owned()]));
        let exists = |name: &str| dir.path().join(name).exists();
        assert!(exists("used") && exists("0") && !exists("oldest"));
    }
}
