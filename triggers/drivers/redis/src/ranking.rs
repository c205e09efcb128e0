//! The order in which the addresses of a deployment are tried. It outlives connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The number of failures in a row, by position of the address. Clones share them.
#[derive(Clone)]
pub(crate) struct Ranking(Arc<[AtomicU64]>);

impl Ranking {
    pub(crate) fn new(addresses: usize) -> Self {
        Self((0..addresses).map(|_| AtomicU64::new(0)).collect())
    }

    /// Returns the positions, those with the fewest failures first.
    pub(crate) fn order(&self) -> Vec<usize> {
        let mut positions = Vec::from_iter(0..self.0.len());
        // Other polls may change the numbers meanwhile.
        positions.sort_by_cached_key(|position| self.0[*position].load(Ordering::Relaxed));
        positions
    }

    pub(crate) fn attempt(&self, position: usize) -> Attempt<'_> {
        Attempt(Some(&self.0[position]))
    }
}

/// Counts as a failure when it is dropped, which a timeout does too.
pub(crate) struct Attempt<'a>(Option<&'a AtomicU64>);

impl Attempt<'_> {
    pub(crate) fn succeed(mut self) {
        if let Some(failures) = self.0.take() {
            failures.store(0, Ordering::Relaxed);
        }
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        if let Some(failures) = self.0 {
            failures.fetch_add(1, Ordering::Relaxed);
        }
    }
}
