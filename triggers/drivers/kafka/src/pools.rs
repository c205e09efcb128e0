//! The open connections of a cluster. Each broker has its own pool, so a slow one loses only its own connections.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use neap_connect::{ConnectionPool, Digest, SharedTable};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::broker::{Address, Broker};

/// Of all clusters together.
pub(crate) const MAX_POOLS: usize = 16_000;
const MAX_POOLS_OF_CLUSTER: usize = 1_000;
/// Maximum number of connections to one broker.
const MAX_CONNECTIONS: usize = 2;
/// A pool that was not used for this time makes room for others. Its broker may have a new address.
const MAX_UNUSED: Duration = Duration::from_secs(300);

pub(crate) type Pool = ConnectionPool<Broker>;

pub(crate) struct Pools {
    /// Gives each namespace its share of [`MAX_POOLS`].
    all: Arc<SharedTable<Pool>>,
    namespace: String,
    /// Identifies the namespace, the servers and the login.
    cluster: Digest,
    /// With the time of their last use.
    own: Mutex<HashMap<Address, (Arc<Pool>, Instant)>>,
}

impl Pools {
    pub(crate) fn new(all: Arc<SharedTable<Pool>>, namespace: &str, cluster: Digest) -> Self {
        Self {
            all,
            namespace: namespace.to_owned(),
            cluster,
            own: Mutex::default(),
        }
    }

    /// Returns the pool of a broker. Beyond the limits, that is a new one, whose connection closes after the request.
    pub(crate) fn of(&self, address @ (host, port): &Address) -> Arc<Pool> {
        let (mut own, now) = (self.own.lock(), Instant::now());
        if let Some((pool, used_at)) = own.get_mut(address) {
            *used_at = now;
            return pool.clone();
        }
        own.retain(|_, (_, used_at)| now - *used_at < MAX_UNUSED);
        let key = Digest::of([&self.cluster.0.to_string(), host, &port.to_string()]);
        let create = || Ok(Pool::new(MAX_CONNECTIONS));
        if own.len() < MAX_POOLS_OF_CLUSTER
            && let Ok(pool) = self.all.get_or_create(&self.namespace, key, create)
        {
            own.insert(address.clone(), (pool.clone(), now));
            return pool;
        }
        Arc::new(Pool::new(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_namespace_keeps_only_its_share_and_unused_pools_make_room() {
        let all = Arc::new(SharedTable::new(4, "broker"));
        let [large, other] =
            ["large", "other"].map(|name| Pools::new(all.clone(), name, Digest::of([name])));
        let is_kept = |pools: &Pools, port| {
            let address = ("broker".to_owned(), port);
            Arc::ptr_eq(&pools.of(&address), &pools.of(&address))
        };
        assert_eq!(
            [1, 2, 3].map(|port| is_kept(&large, port)),
            [true, true, false]
        );
        assert!(is_kept(&other, 3));
        tokio::time::advance(MAX_UNUSED).await;
        assert!(is_kept(&large, 3));
    }
}
