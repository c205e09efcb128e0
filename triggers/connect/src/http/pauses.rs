//! The times for which servers get no requests, or no repeated ones.

use std::time::Duration;

use crate::poll_error::PollError;
use crate::timed_table::{Key, TimedTable};

/// Maximum time without requests that a server can ask for.
const MAX_PAUSE: Duration = Duration::from_secs(300);
/// Maximum number of pauses of each kind. Further queries go on at their intervals.
const MAX_PAUSES: usize = 10_000;

/// Who pauses at which server.
pub(super) type PauseKey = Key;

pub(crate) struct Pauses {
    /// The error of requests until the end of each pause.
    requests: TimedTable<PollError>,
    /// Where retries have not helped. A server in trouble should not get three times the load.
    retries: TimedTable<()>,
}

impl Default for Pauses {
    fn default() -> Self {
        Self {
            requests: TimedTable::new(MAX_PAUSES, "pause of requests"),
            retries: TimedTable::new(MAX_PAUSES, "pause of retries"),
        }
    }
}

impl Pauses {
    /// Begins a pause for each key, unless a longer one is in force.
    pub(super) fn begin(&self, keys: &[PauseKey], duration: Duration, error: &PollError) {
        for key in keys {
            self.requests
                .insert(*key, duration.min(MAX_PAUSE), error.clone());
        }
    }

    /// Returns the rest of the longest of these pauses.
    pub(super) fn remaining(&self, keys: &[PauseKey]) -> Option<(Duration, PollError)> {
        let pauses = keys.iter().filter_map(|key| self.requests.get(*key));
        pauses.max_by_key(|(rest, _)| *rest)
    }

    pub(super) fn stop_retries(&self, key: PauseKey) {
        self.retries.insert(key, MAX_PAUSE, ());
    }

    pub(super) fn resume_retries(&self, key: PauseKey) {
        self.retries.remove(key);
    }

    pub(super) fn allows_retries(&self, key: PauseKey) -> bool {
        self.retries.get(key).is_none()
    }
}
