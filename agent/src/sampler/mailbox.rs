//! Passes requests from the streams to the sampler's thread. A new request replaces the previous
//! one of its kind, so requests do not accumulate.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use neap_proto::node;
use parking_lot::Mutex;
use rustix::event::EventfdFlags;
use tokio::sync::mpsc;

use super::pod_index::PodIndex;

/// Queue of the stream to the leader.
#[derive(Clone, Debug)]
pub struct SampleQueue {
    /// Messages to send. While it is full, the sampler collects changes for a later batch.
    pub messages: mpsc::Sender<node::AgentMessage>,
    /// Sequence number of the last Samples that were queued.
    pub last_sequence: Arc<AtomicU64>,
}

/// Requests since the previous [`Mailbox::take_requests`].
#[derive(Debug, Default)]
pub struct Requests {
    /// The queue of a new stream to the leader, or `Some(None)` if there is no such stream any more. `None`
    /// if nothing has changed.
    pub queue: Option<Option<SampleQueue>>,
    /// New directives.
    pub directives: Option<node::Directives>,
    /// The sampler has to stop.
    pub stop: bool,
}

/// Shared by the sampler's thread and the streams. Readable (poll(2)) while there are requests.
#[derive(Debug)]
pub struct Mailbox {
    requests: Mutex<Requests>,
    /// CLOCK_BOOTTIME of the sampler's last step, nanoseconds.
    last_step: AtomicU64,
    /// eventfd that is readable after a request or [`Mailbox::wake`].
    event: OwnedFd,
    /// Shared with the scraper.
    pub(crate) pods: Arc<PodIndex>,
}

impl Mailbox {
    /// Creates an empty mailbox.
    ///
    /// # Errors
    /// Returns an error if no file descriptor is left.
    pub fn new() -> io::Result<Self> {
        let event = rustix::event::eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        Ok(Self {
            requests: Mutex::default(),
            last_step: AtomicU64::new(0),
            event,
            pods: Arc::default(),
        })
    }

    /// Sends samples to `queue` from now on, or to nobody.
    pub fn set_queue(&self, queue: Option<SampleQueue>) {
        self.request(|requests| requests.queue = Some(queue));
    }

    /// Replaces the directives.
    pub fn set_directives(&self, directives: node::Directives) {
        self.request(|requests| requests.directives = Some(directives));
    }

    /// Stops the sampler.
    pub fn stop(&self) {
        self.request(|requests| requests.stop = true);
    }

    /// Wakes the sampler, because one of its sources has changed.
    pub fn wake(&self) {
        // Fails only if 2^64 - 1 wake-ups are pending.
        let _ = rustix::io::write(&self.event, &1u64.to_ne_bytes());
    }

    /// CLOCK_BOOTTIME of the sampler's last step, nanoseconds. 0 before the first step.
    pub fn last_step_nanos(&self) -> u64 {
        self.last_step.load(Ordering::Relaxed)
    }

    pub(super) fn set_last_step(&self, nanos: u64) {
        self.last_step.store(nanos, Ordering::Relaxed);
    }

    /// Returns the requests since the last call.
    pub fn take_requests(&self) -> Requests {
        // Fails if nothing was written. Then there are no requests either.
        let _ = rustix::io::read(&self.event, &mut [0u8; 8]);
        std::mem::take(&mut *self.requests.lock())
    }

    fn request(&self, change: impl FnOnce(&mut Requests)) {
        change(&mut self.requests.lock());
        self.wake();
    }
}

impl AsFd for Mailbox {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.event.as_fd()
    }
}
