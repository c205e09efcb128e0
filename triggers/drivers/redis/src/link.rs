//! Shared connections to Redis.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use neap_connect::{ConnectionPool, Connector, Digest, SharedTable, within};
use neap_triggers::{FieldError, PollError};

use crate::client::{RedisClient, SOURCE_NAME};
use crate::settings::RedisSettings;

/// Maximum number of pools.
const MAX_LINKS: usize = 1_000;
/// Maximum number of clients in a pool.
const MAX_CLIENTS: usize = 2;

/// The pools in use. Each namespace has its own, one per deployment, database and login.
pub(crate) struct RedisLinks(SharedTable<RedisLink>);

impl Default for RedisLinks {
    fn default() -> Self {
        Self(SharedTable::new(MAX_LINKS, "Redis connection"))
    }
}

impl RedisLinks {
    /// Returns the connections for `settings` to a trigger in `namespace`, and their identity. Does not connect yet.
    pub(crate) fn link(
        &self,
        namespace: &str,
        settings: RedisSettings,
    ) -> Result<(Arc<RedisLink>, Digest), FieldError> {
        let identity = settings.digest(namespace);
        let link = self.0.get_or_create(namespace, identity, || {
            Ok(RedisLink {
                settings: Arc::new(settings),
                pool: Arc::new(ConnectionPool::new(MAX_CLIENTS)),
            })
        })?;
        Ok((link, identity))
    }
}

/// The connections to one deployment.
pub(crate) struct RedisLink {
    pub(crate) settings: Arc<RedisSettings>,
    pool: Arc<ConnectionPool<RedisClient>>,
}

/// Commands that return a count.
pub(crate) trait Count {
    /// Sends the commands.
    fn count(
        &self,
        client: &mut RedisClient,
    ) -> impl Future<Output = Result<i64, PollError>> + Send;
}

impl RedisLink {
    /// Returns the count of `query`, if it is known within `timeout`.
    pub(crate) async fn count_within(
        &self,
        timeout: Duration,
        query: &(impl Count + Sync),
    ) -> Result<i64, PollError> {
        let settings = &self.settings;
        let poll = Poll { settings, query };
        within(SOURCE_NAME, timeout, self.pool.run_query(&poll)).await
    }
}

/// One poll.
struct Poll<'a, Q> {
    settings: &'a Arc<RedisSettings>,
    query: &'a Q,
}

impl<Q: Count + Sync> Connector for Poll<'_, Q> {
    type Connection = RedisClient;
    type Value = i64;

    async fn connect(&self) -> Result<RedisClient, PollError> {
        RedisClient::connect(self.settings).await
    }

    async fn query(&self, client: &mut RedisClient) -> Result<i64, PollError> {
        self.query.count(client).await
    }

    fn is_reusable(client: &RedisClient) -> bool {
        client.is_reusable()
    }
}
