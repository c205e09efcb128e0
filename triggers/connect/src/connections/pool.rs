//! Pools of connections for polls.

use std::future::Future;
use std::mem;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::poll_error::PollError;
use crate::step::Step;

/// Maximum idle time of a connection. Servers and firewalls close idle connections.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// Connects to a server and queries it.
pub trait Connector {
    /// An open connection.
    type Connection: Send + 'static;
    /// Result of the query.
    type Value: Send;

    /// Opens a connection.
    fn connect(&self) -> impl Future<Output = Result<Self::Connection, PollError>> + Send;

    /// Runs the query.
    fn query(
        &self,
        connection: &mut Self::Connection,
    ) -> impl Future<Output = Result<Self::Value, PollError>> + Send;

    /// Returns whether the connection can be used for another query.
    fn is_reusable(connection: &Self::Connection) -> bool;
}

/// Connections to one server with one login.
pub struct ConnectionPool<C> {
    /// One for each connection that may be in use.
    permits: Semaphore,
    idle: Mutex<Idle<C>>,
}

/// Open connections that are not in use.
struct Idle<C> {
    /// The connections with the time of their last use.
    connections: Vec<(C, Instant)>,
    /// Whether a task closes them after [`IDLE_TIMEOUT`].
    is_watched: bool,
}

impl<C: Send + 'static> ConnectionPool<C> {
    /// Creates a pool that opens at most `limit` connections.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        Self {
            permits: Semaphore::new(limit),
            idle: Mutex::new(Idle {
                connections: Vec::new(),
                is_watched: false,
            }),
        }
    }

    /// Runs the query on an idle connection or a new one. If the server has closed an idle connection, the query is
    /// repeated on a new one. Cancelling the call closes its connection.
    ///
    /// # Errors
    /// If connecting or the query fails.
    pub async fn run_query<S>(self: &Arc<Self>, server: &S) -> Result<S::Value, PollError>
    where
        S: Connector<Connection = C>,
    {
        // Nothing closes the semaphore.
        let _permit = self.permits.acquire().await;
        if let Some(mut connection) = self.pop_idle() {
            let result = server.query(&mut connection).await;
            let was_closed = matches!(
                result,
                Err(PollError::Unreachable { .. } | PollError::Refused { .. })
            ) && !S::is_reusable(&connection);
            if !was_closed {
                self.release::<S>(connection);
                return result;
            }
        }
        let mut connection = server.connect().await.map_err(PollError::at_login)?;
        Step::Query.begin();
        let result = server.query(&mut connection).await;
        self.release::<S>(connection);
        result
    }

    fn pop_idle(&self) -> Option<C> {
        let mut idle = self.idle.lock();
        idle.close_old();
        idle.connections.pop().map(|(connection, _)| connection)
    }

    /// Makes the connection available to other polls, or closes it.
    fn release<S: Connector<Connection = C>>(self: &Arc<Self>, connection: C) {
        if !S::is_reusable(&connection) {
            return;
        }
        let mut idle = self.idle.lock();
        idle.connections.push((connection, Instant::now()));
        if !mem::replace(&mut idle.is_watched, true) {
            neap_tasks::spawn("connection pool", Self::close_idle(Arc::downgrade(self)));
        }
    }

    /// Closes connections that were idle for too long, until there are none.
    async fn close_idle(pool: Weak<Self>) {
        loop {
            tokio::time::sleep(IDLE_TIMEOUT).await;
            let Some(pool) = pool.upgrade() else {
                return;
            };
            let mut idle = pool.idle.lock();
            idle.close_old();
            if idle.connections.is_empty() {
                idle.is_watched = false;
                return;
            }
        }
    }
}

impl<C> Idle<C> {
    fn close_old(&mut self) {
        self.connections
            .retain(|(_, since)| since.elapsed() < IDLE_TIMEOUT);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Its connections are clones of the reference.
    struct Server(Arc<()>);

    impl Connector for Server {
        type Connection = Arc<()>;
        type Value = usize;

        async fn connect(&self) -> Result<Arc<()>, PollError> {
            Ok(Arc::clone(&self.0))
        }

        /// Returns the number of open connections.
        async fn query(&self, _connection: &mut Arc<()>) -> Result<usize, PollError> {
            Ok(Arc::strong_count(&self.0) - 1)
        }

        fn is_reusable(_connection: &Arc<()>) -> bool {
            true
        }
    }

    #[tokio::test(start_paused = true)]
    async fn connections_are_reused_and_closed_when_idle() {
        let server = Server(Arc::new(()));
        let pool = Arc::new(ConnectionPool::new(2));
        for _ in 0..2 {
            assert_eq!(pool.run_query(&server).await, Ok(1));
            tokio::time::sleep(IDLE_TIMEOUT / 2).await;
        }
        assert_eq!(Arc::strong_count(&server.0), 2, "one is open");
        tokio::time::sleep(IDLE_TIMEOUT * 2).await;
        assert_eq!(Arc::strong_count(&server.0), 1, "none is open");
        assert_eq!(pool.run_query(&server).await, Ok(1));
    }
}
