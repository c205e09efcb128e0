//! Pools of connections for polls.

use std::future::Future;
use std::mem;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::poll_error::PollError;
use crate::step::Step;

/// Maximum idle time of a connection. Servers and firewalls close idle connections.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// Time for which the cancellation of a query may keep its place in the pool.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(10);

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

    /// Returns the work that ends an abandoned query at the server. By default, closing its connection is enough.
    fn cancel(&self, _connection: Self::Connection) -> Option<BoxFuture<'static, ()>> {
        None
    }
}

/// Connections to one server with one login.
pub struct ConnectionPool<C> {
    /// One for each connection that may be in use.
    permits: Arc<Semaphore>,
    idle: Mutex<Idle<C>>,
}

/// Open connections that are not in use.
struct Idle<C> {
    /// The connections with the time of their last use.
    connections: Vec<(C, Instant)>,
    /// Whether a task closes them after [`IDLE_TIMEOUT`].
    is_watched: bool,
}

/// A place in the pool. If it is dropped during a query, it stays taken until that has been cancelled. So the pool's
/// limit also holds for the queries that a server runs.
struct Slot<'a, S: Connector> {
    server: &'a S,
    permit: Option<OwnedSemaphorePermit>,
    busy: Option<S::Connection>,
}

impl<S: Connector> Slot<'_, S> {
    /// Also returns the connection, if it can be used again.
    async fn query(
        &mut self,
        connection: S::Connection,
    ) -> (Result<S::Value, PollError>, Option<S::Connection>) {
        let result = self.server.query(self.busy.insert(connection)).await;
        let may_still_run = matches!(result, Err(PollError::Timeout { .. }));
        let done = self
            .busy
            .take_if(|busy| !may_still_run || S::is_reusable(busy));
        (result, done.filter(S::is_reusable))
    }
}

impl<S: Connector> Drop for Slot<'_, S> {
    fn drop(&mut self) {
        if let Some(cancelling) = self.busy.take().and_then(|busy| self.server.cancel(busy))
            && tokio::runtime::Handle::try_current().is_ok()
        {
            let permit = self.permit.take();
            neap_tasks::spawn("cancellation of a query", async move {
                let _ = tokio::time::timeout(CANCEL_TIMEOUT, cancelling).await;
                drop(permit);
            });
        }
    }
}

impl<C: Send + 'static> ConnectionPool<C> {
    /// Creates a pool that opens at most `limit` connections.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(limit)),
            idle: Mutex::new(Idle {
                connections: Vec::new(),
                is_watched: false,
            }),
        }
    }

    /// Runs the query on an idle connection or a new one. If the server has closed an idle connection, the query is
    /// repeated on a new one. Cancelling the call cancels the query, and closes its connection.
    ///
    /// # Errors
    /// If connecting or the query fails.
    pub async fn run_query<S>(self: &Arc<Self>, server: &S) -> Result<S::Value, PollError>
    where
        S: Connector<Connection = C>,
    {
        // Nothing closes the semaphore.
        let permit = self.permits.clone().acquire_owned().await.ok();
        let mut slot = Slot {
            server,
            permit,
            busy: None,
        };
        if let Some(connection) = self.pop_idle() {
            let (result, reusable) = slot.query(connection).await;
            let was_closed = matches!(
                result,
                Err(PollError::Unreachable { .. } | PollError::Refused { .. })
            ) && reusable.is_none();
            if !was_closed {
                self.release(reusable);
                return result;
            }
        }
        let connection = server.connect().await.map_err(PollError::at_login)?;
        Step::Query.begin();
        let (result, reusable) = slot.query(connection).await;
        self.release(reusable);
        result
    }

    fn pop_idle(&self) -> Option<C> {
        let mut idle = self.idle.lock();
        idle.close_old();
        idle.connections.pop().map(|(connection, _)| connection)
    }

    /// Makes the connection available to other polls.
    fn release(self: &Arc<Self>, reusable: Option<C>) {
        let Some(connection) = reusable else {
            return;
        };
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

    /// Answers neither queries nor their cancellations.
    struct Blocked(Arc<()>);

    impl Connector for Blocked {
        type Connection = Arc<()>;
        type Value = ();

        async fn connect(&self) -> Result<Arc<()>, PollError> {
            Ok(Arc::clone(&self.0))
        }

        async fn query(&self, _connection: &mut Arc<()>) -> Result<(), PollError> {
            std::future::pending().await
        }

        fn is_reusable(_connection: &Arc<()>) -> bool {
            false
        }

        fn cancel(&self, connection: Arc<()>) -> Option<BoxFuture<'static, ()>> {
            Some(Box::pin(async move {
                let _open = connection;
                std::future::pending().await
            }))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_abandoned_query_keeps_its_place_while_it_is_cancelled() {
        let server = Blocked(Arc::new(()));
        let pool = Arc::new(ConnectionPool::new(2));
        for _ in 0..5 {
            let poll = tokio::time::timeout(Duration::from_secs(1), pool.run_query(&server));
            poll.await.unwrap_err();
        }
        assert_eq!(Arc::strong_count(&server.0), 3, "two are open");
        tokio::time::sleep(CANCEL_TIMEOUT).await;
        assert_eq!(Arc::strong_count(&server.0), 1, "none is open");
        assert_eq!(pool.permits.available_permits(), 2);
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
