//! Which bootstrap server is asked.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use neap_connect::PollError;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::broker::Address;

/// Minimum time between moves away from a server that responds. The next one may be down, and a group that always fails
/// must not keep sending the others there.
const DOUBT_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) struct Bootstrap {
    pub(crate) servers: Vec<(Address, LastTimeout)>,
    first: AtomicUsize,
    doubted_at: Mutex<Option<Instant>>,
}

/// The end of the latest attempt to connect that has timed out.
pub(crate) type LastTimeout = Mutex<Option<(Instant, PollError)>>;

impl Bootstrap {
    /// `servers` is not empty.
    pub(crate) fn new(servers: Vec<Address>) -> Self {
        let servers = servers.into_iter().map(|server| (server, Mutex::default()));
        Self {
            servers: servers.collect(),
            first: AtomicUsize::new(0),
            doubted_at: Mutex::default(),
        }
    }

    /// Returns the position of the server that is asked first.
    pub(crate) fn first(&self) -> usize {
        self.first.load(Ordering::Relaxed)
    }

    pub(crate) fn after(&self, server: usize) -> usize {
        (server + 1) % self.servers.len()
    }

    /// Begins a request to a server.
    pub(crate) fn request(&self, server: usize) -> Turn<'_> {
        Turn {
            bootstrap: self,
            server,
            verdict: Verdict::Leave,
        }
    }

    /// Begins a poll. It may fail because of the first server: one that is cut off from its controller names former leaders.
    pub(crate) fn poll(&self) -> Turn<'_> {
        Turn {
            bootstrap: self,
            server: self.first(),
            verdict: Verdict::Doubt,
        }
    }

    /// Returns false if another poll has moved on already.
    fn leave(&self, server: usize) -> bool {
        let (next, order) = (self.after(server), Ordering::Relaxed);
        self.first
            .compare_exchange(server, next, order, order)
            .is_ok()
    }
}

/// Moves on to the next server when it is dropped, which a timeout does too. So servers that hang cannot use up every poll.
pub(crate) struct Turn<'a> {
    bootstrap: &'a Bootstrap,
    server: usize,
    verdict: Verdict,
}

enum Verdict {
    Keep,
    Doubt,
    Leave,
}

impl Turn<'_> {
    pub(crate) fn keep(mut self) {
        self.verdict = Verdict::Keep;
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        match self.verdict {
            Verdict::Keep => {}
            Verdict::Doubt => {
                let mut doubted_at = self.bootstrap.doubted_at.lock();
                if doubted_at.is_none_or(|at| at.elapsed() >= DOUBT_INTERVAL)
                    && self.bootstrap.leave(self.server)
                {
                    *doubted_at = Some(Instant::now());
                }
            }
            Verdict::Leave => {
                self.bootstrap.leave(self.server);
            }
        }
    }
}

/// Whether another server would not help. More logins could lock the account, and all have metadata of the same size.
pub(crate) fn is_final<T>(result: &Result<T, PollError>) -> bool {
    matches!(
        result,
        Ok(_) | Err(PollError::Login { .. } | PollError::TooLarge { .. })
    )
}
