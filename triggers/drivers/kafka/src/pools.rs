//! The open connections of a cluster. Each broker has its own pool, so a slow one loses only its own connections.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use neap_connect::{ConnectionPool, Connector, Digest, PollError, SharedTable};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::broker::{Address, Broker};

/// Of all clusters together.
pub(crate) const MAX_POOLS: usize = 16_000;
/// Maximum number of connections to one broker.
const MAX_CONNECTIONS: usize = 2;
/// A pool that was not used for this time makes room for others. Its broker may have a new address.
const MAX_UNUSED: Duration = Duration::from_secs(300);
/// Time between searches for unused pools, and between attempts to add one to a full table. Both read a whole table.
const REVIEW_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) type Pool = ConnectionPool<Broker>;

pub(crate) struct Pools {
    /// Gives each namespace its share of [`MAX_POOLS`].
    all: Arc<SharedTable<Pool>>,
    namespace: String,
    /// Identifies the namespace, the servers and the login.
    cluster: Digest,
    own: Mutex<Own>,
    /// One permit for each connection to the brokers that have no pool.
    overflow: Semaphore,
}

struct Own {
    /// With the time of their last use.
    pools: HashMap<Address, (Arc<Pool>, Instant)>,
    reviewed_at: Instant,
    /// Whether a pool was refused since then.
    is_full: bool,
}

impl Pools {
    pub(crate) fn new(all: Arc<SharedTable<Pool>>, namespace: &str, cluster: Digest) -> Self {
        Self {
            all,
            namespace: namespace.to_owned(),
            cluster,
            own: Mutex::new(Own {
                pools: HashMap::new(),
                reviewed_at: Instant::now(),
                is_full: false,
            }),
            overflow: Semaphore::new(MAX_CONNECTIONS),
        }
    }

    /// Runs a request to a broker. Beyond the namespace's share of pools, its connection closes afterwards.
    pub(crate) async fn run<C: Connector<Connection = Broker>>(
        &self,
        address: &Address,
        call: &C,
    ) -> Result<C::Value, PollError> {
        let (pool, _permit) = match self.of(address) {
            Some(pool) => (pool, None),
            None => (Arc::new(Pool::new(1)), self.overflow.acquire().await.ok()),
        };
        pool.run_query(call).await
    }

    fn of(&self, address @ (host, port): &Address) -> Option<Arc<Pool>> {
        let (mut own, now) = (self.own.lock(), Instant::now());
        if now - own.reviewed_at >= REVIEW_INTERVAL {
            own.pools
                .retain(|_, (_, used_at)| now - *used_at < MAX_UNUSED);
            (own.reviewed_at, own.is_full) = (now, false);
        }
        if let Some((pool, used_at)) = own.pools.get_mut(address) {
            *used_at = now;
            return Some(pool.clone());
        }
        if own.is_full {
            return None;
        }
        let key = Digest::of([&self.cluster.0.to_string(), host, &port.to_string()]);
        let create = || Ok(Pool::new(MAX_CONNECTIONS));
        let Ok(pool) = self.all.get_or_create(&self.namespace, key, create) else {
            own.is_full = true;
            return None;
        };
        own.pools.insert(address.clone(), (pool.clone(), now));
        Some(pool)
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
            let both = pools.of(&address).zip(pools.of(&address));
            both.is_some_and(|(first, second)| Arc::ptr_eq(&first, &second))
        };
        assert_eq!(
            [1, 2, 3].map(|port| is_kept(&large, port)),
            [true, true, false]
        );
        assert!(is_kept(&other, 3));
        for _ in 0..2 {
            tokio::time::advance(MAX_UNUSED / 2).await;
            assert!(!is_kept(&other, 4) && is_kept(&other, 3));
            assert!(is_kept(&large, 1));
        }
        assert!(!is_kept(&other, 4), "the refusal is remembered");
        tokio::time::advance(REVIEW_INTERVAL).await;
        assert!(is_kept(&other, 4));
    }

    /// Counts attempts to connect, which never end.
    struct Silent(Mutex<usize>);

    impl Connector for Silent {
        type Connection = Broker;
        type Value = ();

        async fn connect(&self) -> Result<Broker, PollError> {
            *self.0.lock() += 1;
            std::future::pending().await
        }

        async fn query(&self, _: &mut Broker) -> Result<(), PollError> {
            Ok(())
        }

        fn is_reusable(_: &Broker) -> bool {
            false
        }
    }

    #[tokio::test(start_paused = true)]
    async fn brokers_without_a_pool_share_two_connections() {
        let all = Arc::new(SharedTable::new(0, "broker"));
        let pools = Pools::new(all, "shop", Digest::of(["shop"]));
        let (address, silent) = (("broker".to_owned(), 1), Silent(Mutex::new(0)));
        let calls = futures::future::join_all((0..5).map(|_| pools.run(&address, &silent)));
        tokio::time::timeout(MAX_UNUSED, calls).await.unwrap_err();
        assert_eq!(*silent.0.lock(), 2);
    }
}
