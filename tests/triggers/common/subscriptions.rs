//! What all subscriptions have in common, against a fake that has no protocol. The tests own the clock.

use std::time::Duration;

use neap_connect::{NetworkConfig, PollError, ServerStream};
use neap_triggers::PushSource;
use neap_triggers::driver::SubscriptionRequest::{Ping, Resume, Suspend};
use neap_triggers::driver::{Subscriber, SubscriptionRequest};
use parking_lot::Mutex;
use tokio::io::{AsyncWriteExt, DuplexStream};
use tokio::net::TcpListener;
use tokio::time::timeout;

/// Accepts one connection.
struct Fake {
    client: Mutex<Option<ServerStream>>,
    server: DuplexStream,
    requests: Mutex<Vec<SubscriptionRequest>>,
    ignored: Option<SubscriptionRequest>,
}

impl Fake {
    async fn start(ignored: Option<SubscriptionRequest>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let stream =
            ServerStream::connect("fake", NetworkConfig::local().settings, "127.0.0.1", port)
                .await
                .unwrap();
        // A paused clock does not wait for sockets.
        let (client, server) = tokio::io::duplex(64);
        Self {
            client: Some(stream.with_layer(|_| client)).into(),
            server,
            requests: Mutex::default(),
            ignored,
        }
    }
}

impl Subscriber for Fake {
    const SOURCE_NAME: &'static str = "fake";
    type Connection = ServerStream;

    async fn open(&self) -> Result<ServerStream, PollError> {
        self.client
            .lock()
            .take()
            .ok_or_else(|| PollError::refused("fake", "second connection"))
    }

    async fn request(
        &self,
        _: &mut ServerStream,
        request: SubscriptionRequest,
    ) -> Result<bool, PollError> {
        self.requests.lock().push(request);
        if self.ignored == Some(request) {
            std::future::pending::<()>().await;
        }
        Ok(false)
    }

    fn stream(stream: &mut ServerStream) -> &mut ServerStream {
        stream
    }
}

#[tokio::test(start_paused = true)]
async fn a_ping_finds_a_dead_connection() {
    let fake = Fake::start(Some(Ping)).await;
    let result = timeout(Duration::from_secs(31), fake.watch(&|| ())).await;
    assert!(matches!(result, Ok(Err(PollError::Timeout { .. }))));
    assert_eq!(*fake.requests.lock(), [Resume, Ping]);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_always_has_a_message_is_suspended() {
    let mut fake = Fake::start(None).await;
    fake.server.write_all(b"never read").await.unwrap();
    timeout(Duration::from_secs(1), fake.watch(&|| ()))
        .await
        .unwrap_err();
    assert_eq!(*fake.requests.lock(), [Resume, Suspend].repeat(3));
}

#[tokio::test(start_paused = true)]
async fn a_quiet_connection_causes_one_poll_until_it_is_replaced() {
    let (fake, polls) = (Fake::start(None).await, Mutex::new(0));
    let error = fake.watch(&|| *polls.lock() += 1).await.unwrap_err();
    assert!(error.to_string().contains("second connection"), "{error}");
    assert_eq!(*polls.lock(), 1);
}
