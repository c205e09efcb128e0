//! Limits on the connections of clients.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The limits of all ports together.
#[derive(Debug)]
pub(crate) struct ConnectionLimits {
    permits: Arc<Semaphore>,
    max_per_address: usize,
    by_address: Mutex<HashMap<IpAddr, usize>>,
}

/// Counts a connection until it is dropped.
#[derive(Debug)]
pub(super) struct ConnectionPermit {
    limits: Arc<ConnectionLimits>,
    pub(super) address: IpAddr,
    _permit: OwnedSemaphorePermit,
}

impl ConnectionLimits {
    pub(crate) fn new(max: usize, max_per_address: usize) -> Arc<Self> {
        let permits = Arc::new(Semaphore::new(max.min(Semaphore::MAX_PERMITS)));
        Arc::new(Self {
            permits,
            max_per_address,
            by_address: Mutex::default(),
        })
    }

    /// Waits until the process has room for a connection. Returns `None` if the address has too many.
    pub(super) async fn admit(self: &Arc<Self>, address: IpAddr) -> Option<ConnectionPermit> {
        // Never closed.
        let permit = self.permits.clone().acquire_owned().await.ok()?;
        let mut by_address = self.by_address.lock();
        let count = by_address.entry(address).or_default();
        (*count < self.max_per_address).then(|| {
            *count += 1;
            ConnectionPermit {
                limits: self.clone(),
                address,
                _permit: permit,
            }
        })
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut by_address = self.limits.by_address.lock();
        match by_address.get_mut(&self.address) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(by_address.remove(&self.address)),
        }
    }
}
