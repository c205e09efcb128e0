//! Turns a subscription to the messages of a server into a [`PushSource`].
//!
//! After each message, the subscription is suspended for a moment. Reading all messages of a busy server would keep the
//! coordinator busy, and reading them slowly would fill the server's buffers.

use std::pin::Pin;
use std::time::Duration;

use neap_connect::{PollError, ServerStream, within};
use tokio::time::{Instant, sleep, timeout};

use crate::built::{OnChange, PushSource};

/// Time for which a subscription is suspended. It is less than the poller leaves between two polls.
const PAUSE: Duration = Duration::from_millis(400);
/// Silence after which the server is pinged.
const PING_INTERVAL: Duration = Duration::from_secs(15);
/// Time for connecting, and for each request.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Time after which a connection is replaced. Servers do not tell when a key has moved or a binding is gone.
const LIFETIME: Duration = Duration::from_secs(600);

/// What a [`Subscriber`] asks of its server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubscriptionRequest {
    /// Send messages from now on.
    Resume,
    /// Send no more messages. The subscriber discards those that are on their way.
    Suspend,
    /// Show that the connection is alive.
    Ping,
}

/// Speaks the protocol of a server that sends a message for each change.
pub trait Subscriber: Send + Sync {
    /// Kind of server, for errors.
    const SOURCE_NAME: &'static str;
    /// An open connection.
    type Connection: Send;

    /// Opens a connection, and checks that the server can report changes.
    fn open(&self) -> impl Future<Output = Result<Self::Connection, PollError>> + Send;

    /// Sends a request and reads its response. Returns whether a message came before that.
    fn request(
        &self,
        connection: &mut Self::Connection,
        request: SubscriptionRequest,
    ) -> impl Future<Output = Result<bool, PollError>> + Send;

    /// Returns the stream on which messages arrive.
    fn stream(connection: &mut Self::Connection) -> &mut ServerStream;
}

impl<S: Subscriber> PushSource for S {
    fn watch<'a>(
        &'a self,
        on_change: OnChange<'a>,
    ) -> Pin<Box<dyn Future<Output = Result<(), PollError>> + Send + 'a>> {
        Box::pin(async move {
            loop {
                let mut subscription = Subscription {
                    subscriber: self,
                    connection: within(S::SOURCE_NAME, TIMEOUT, self.open()).await?,
                    ends_at: Instant::now() + LIFETIME,
                };
                while !subscription.has_ended() {
                    subscription.await_message(on_change).await?;
                    // A large message or a burst exceeds the size limit, which is no fault of the server. If there is
                    // a fault, the next connection finds it.
                    if subscription
                        .request(SubscriptionRequest::Suspend)
                        .await
                        .is_err()
                    {
                        return Ok(());
                    }
                    sleep(PAUSE).await;
                }
            }
        })
    }
}

struct Subscription<'a, S: Subscriber> {
    subscriber: &'a S,
    connection: S::Connection,
    ends_at: Instant,
}

impl<S: Subscriber> Subscription<'_, S> {
    fn has_ended(&self) -> bool {
        Instant::now() >= self.ends_at
    }

    async fn await_message(&mut self, on_change: OnChange<'_>) -> Result<(), PollError> {
        let mut has_message = self.request(SubscriptionRequest::Resume).await?;
        // This poll finds what has changed in the pause, and what a broker had announced before it was stored.
        on_change();
        while !has_message && !self.has_ended() {
            let readable = S::stream(&mut self.connection).readable();
            has_message = match timeout(PING_INTERVAL, readable).await {
                Ok(result) => result.map(|()| true)?,
                Err(_) => self.request(SubscriptionRequest::Ping).await?,
            };
        }
        if has_message {
            on_change();
        }
        Ok(())
    }

    async fn request(&mut self, request: SubscriptionRequest) -> Result<bool, PollError> {
        S::stream(&mut self.connection).begin_response();
        within(
            S::SOURCE_NAME,
            TIMEOUT,
            self.subscriber.request(&mut self.connection, request),
        )
        .await
    }
}
