//! The times for which servers have asked to get no requests.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::digest::Digest;
use crate::lookups::NamespaceId;
use crate::poll_error::PollError;

/// Maximum time without requests that a server can ask for.
const MAX_PAUSE: Duration = Duration::from_secs(300);
/// Maximum number of pauses. A namespace can add one only while it has fewer than are free. Its further queries go on
/// at their intervals.
const MAX_PAUSES: usize = 10_000;

/// Who pauses at which server.
pub(super) type PauseKey = (NamespaceId, Digest);

/// The end of each pause, and the error of requests until then.
#[derive(Default)]
pub(crate) struct Pauses(Mutex<HashMap<PauseKey, (Instant, PollError)>>);

impl Pauses {
    /// Begins a pause, unless a longer one is in force.
    pub(super) fn begin(&self, key: PauseKey, duration: Duration, error: PollError) {
        let now = Instant::now();
        let end = now + duration.min(MAX_PAUSE);
        let mut pauses = self.0.lock();
        let is_kept = if let Some((former_end, _)) = pauses.get(&key) {
            *former_end < end
        } else {
            pauses.retain(|_, (end, _)| *end > now);
            let own = pauses.keys().filter(|(namespace, _)| *namespace == key.0);
            own.count() < MAX_PAUSES - pauses.len()
        };
        if is_kept {
            pauses.insert(key, (end, error));
        }
    }

    /// Returns the rest of the longest of these pauses.
    pub(super) fn remaining(&self, keys: &[PauseKey]) -> Option<(Duration, PollError)> {
        let pauses = self.0.lock();
        let (end, error) = keys
            .iter()
            .filter_map(|key| pauses.get(key))
            .max_by_key(|(end, _)| *end)?;
        let rest = end.saturating_duration_since(Instant::now());
        (!rest.is_zero()).then(|| (rest, error.clone()))
    }
}
