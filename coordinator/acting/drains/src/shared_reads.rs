//! The evictions of one drain come together, and need the same objects. Reading them once spares the API server.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use neap_cluster::ApiError;
use neap_control::{ApiClient, Permit};
use neap_units::clock::BootTime;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::objects::{Object, node_path};

/// For how long a read of a node is shared.
const NODE_LIFETIME: Duration = Duration::from_secs(1);

/// When a read began, and its result.
type Read<T> = (BootTime, Arc<OnceCell<Arc<T>>>);

/// Recent reads, by name.
pub(crate) struct SharedReads<T>(Mutex<HashMap<String, Read<T>>>);

impl<T> Default for SharedReads<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> SharedReads<T> {
    /// Returns the result of a read that began less than `lifetime` ago, or else that of `read`.
    pub(crate) async fn get(
        &self,
        name: &str,
        now: BootTime,
        lifetime: Duration,
        read: impl Future<Output = Result<T, ApiError>>,
    ) -> Result<Arc<T>, ApiError> {
        let cell = {
            let mut reads = self.0.lock();
            reads.retain(|_, (began, _)| now.since(*began) < lifetime);
            reads
                .entry(name.to_owned())
                .or_insert_with(|| (now, Arc::default()))
                .1
                .clone()
        };
        cell.get_or_try_init(async || read.await.map(Arc::new))
            .await
            .cloned()
    }

    fn forget(&self, name: &str) {
        self.0.lock().remove(name);
    }
}

/// Recent reads of nodes. `None` if a node does not exist.
#[derive(Default)]
pub struct Nodes(SharedReads<Option<Object>>);

impl Nodes {
    /// A shared read may be from before the cordon. So it counts only if it shows that the node `is_drained`.
    pub(crate) async fn read(
        &self,
        name: &str,
        api: &ApiClient<impl Permit>,
        now: BootTime,
        is_drained: impl Fn(&Object) -> bool,
    ) -> Result<Arc<Option<Object>>, ApiError> {
        let (path, mut is_own) = (node_path(name), false);
        let reading = async {
            is_own = true;
            Object::read(api, &path).await
        };
        let shared = self.0.get(name, now, NODE_LIFETIME, reading).await?;
        if is_own || Option::as_ref(&shared).is_some_and(is_drained) {
            return Ok(shared);
        }
        self.0.forget(name);
        Object::read(api, &path).await.map(Arc::new)
    }
}
