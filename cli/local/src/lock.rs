//! Lock of a state folder, so that only one `neap up` uses it.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::Path;

use rustix::fs::{FlockOperation, flock};

/// Holds the lock until dropped. The kernel releases it when the process dies.
#[derive(Debug)]
pub(crate) struct StateLock(File);

impl Drop for StateLock {
    /// Unlocks explicitly: a child process that is just being started still has the file open, and would keep the lock.
    fn drop(&mut self) {
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}

impl StateLock {
    /// Locks `state_dir`. If another process holds the lock, the inner error is the id of that process.
    pub(crate) fn acquire(state_dir: &Path) -> io::Result<Result<Self, String>> {
        let mut file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .open(state_dir.join("lock"))?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {}
            Err(rustix::io::Errno::WOULDBLOCK) => {
                let mut holder = String::new();
                file.read_to_string(&mut holder)?;
                return Ok(Err(holder.trim().to_owned()));
            }
            Err(errno) => return Err(errno.into()),
        }
        file.set_len(0)?;
        writeln!(file, "{}", std::process::id())?;
        Ok(Ok(Self(file)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_lock_fails_with_the_process_id_of_the_holder() {
        let dir = tempfile::tempdir().unwrap();
        let first = StateLock::acquire(dir.path()).unwrap().unwrap();
        let holder = StateLock::acquire(dir.path()).unwrap().unwrap_err();
        assert_eq!(holder, std::process::id().to_string());
        // Stands for a child process that was just started and has not closed the file yet.
        let _inherited = first.0.try_clone().unwrap();
        drop(first);
        StateLock::acquire(dir.path()).unwrap().unwrap();
    }
}
