//! Limits the work that outlives its poll, and so escapes the limits on polls.

use parking_lot::Mutex;
use tokio::task::JoinHandle;

use crate::lookups::NamespaceId;
use crate::metrics::count_limit_reached;

/// Maximum number of tasks. A namespace can start one only while it has fewer than are free.
pub(crate) const MAX_TASKS: usize = 256;

static RUNNING: Mutex<Vec<NamespaceId>> = Mutex::new(Vec::new());

/// The right to run one task.
pub(crate) struct BackgroundSlot {
    namespace: NamespaceId,
    task: &'static str,
}

impl BackgroundSlot {
    /// Returns `None` if the namespace has used its share.
    pub(crate) fn take(namespace: NamespaceId, task: &'static str) -> Option<Self> {
        let mut running = RUNNING.lock();
        let own = running.iter().filter(|other| **other == namespace);
        if own.count() >= MAX_TASKS - running.len() {
            count_limit_reached(task);
            return None;
        }
        running.push(namespace);
        Some(Self { namespace, task })
    }

    /// Runs `work`, which must have a timeout.
    pub(crate) fn spawn<T: Send + 'static>(
        self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        neap_tasks::spawn(self.task, async move {
            let _slot = self;
            work.await
        })
    }
}

impl Drop for BackgroundSlot {
    fn drop(&mut self) {
        let mut running = RUNNING.lock();
        if let Some(index) = running.iter().position(|other| *other == self.namespace) {
            running.swap_remove(index);
        }
    }
}
