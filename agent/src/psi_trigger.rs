//! A PSI trigger for memory pressure of the node. The kernel wakes the agent when tasks stall, so
//! that pressure is reported before the next regular reading.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;

/// Fires after 50 ms of stall within 500 ms. Without CAP_SYS_RESOURCE the kernel allows only
/// windows of 2 s and multiples, which would be slower than the regular readings.
const TRIGGER: &[u8] = b"some 50000 500000\0";

/// An active trigger. poll(2) reports POLLPRI when it fires, at most once per window.
#[derive(Debug)]
pub struct PsiTrigger(File);

impl PsiTrigger {
    /// Creates a trigger on `<proc_root>/pressure/memory`.
    ///
    /// # Errors
    /// Returns an error if the kernel has no PSI, /proc is read-only, or CAP_SYS_RESOURCE is
    /// missing.
    pub fn new(proc_root: &Path) -> io::Result<Self> {
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(proc_root.join("pressure/memory"))?;
        file.write_all(TRIGGER)?;
        Ok(Self(file))
    }
}

impl AsFd for PsiTrigger {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

#[cfg(test)]
mod tests {
    use rustix::event::{PollFd, PollFlags, Timespec, poll};

    use super::*;

    #[test]
    fn without_psi_there_is_no_trigger() {
        let empty = tempfile::tempdir().unwrap();
        assert_eq!(
            PsiTrigger::new(empty.path()).unwrap_err().kind(),
            io::ErrorKind::NotFound
        );
    }

    #[test]
    #[ignore = "needs psi-triggers: tests/run unit"]
    fn the_kernel_accepts_the_trigger() {
        let trigger = PsiTrigger::new(Path::new("/proc")).unwrap();
        let mut fds = [PollFd::new(&trigger, PollFlags::PRI)];
        poll(&mut fds, Some(&Timespec::default())).unwrap();
        assert!(
            !fds[0].revents().contains(PollFlags::ERR),
            "the trigger is not active"
        );
    }
}
