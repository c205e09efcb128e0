//! Queries that wait for a lock, and have to be cancelled.

use std::net::SocketAddr;
use std::time::Duration;

use neap_triggers::testing::{host, polled};
use neap_triggers::{PollCall, PollError};
use neap_units::clock::{Clock, SystemClock};
use tokio::net::{TcpListener, TcpStream};

use super::Trigger;

impl Trigger {
    /// Checks that a blocked query ends with its poll. `waiting` counts the blocked queries at the server.
    pub(crate) async fn leaves_no_query(&self, waiting: &Self) {
        // On a busy machine, only this poll is sure to reach the lock.
        tokio::select! {
            result = self.poll() => panic!("the query is not blocked: {result:?}"),
            () = waiting.comes_to(1.0) => {}
        }
        waiting.comes_to(0.0).await;
    }

    /// Lets more polls time out than a pool has connections.
    pub(crate) async fn collects_no_queries(&self, waiting: &Self) {
        self.leaves_no_query(waiting).await;
        let source = polled(&self.built.lock());
        for _ in 0..4 {
            let call = PollCall {
                wall: SystemClock.wall(),
                timeout: Duration::from_millis(500),
            };
            let error = source.poll(call).await.unwrap_err();
            assert!(matches!(error, PollError::Timeout { .. }), "{error}");
            assert!(waiting.value().await <= 2.0);
        }
        waiting.comes_to(0.0).await;
    }
}

/// Starts a load balancer that passes connections to these ports in turns, and returns its own.
pub(crate) async fn round_robin(ports: [u16; 2]) -> u16 {
    let servers = ports.map(|port| SocketAddr::from((host(), port)));
    let listener = TcpListener::bind(super::unused_address()).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        for server in servers.into_iter().cycle() {
            let (mut client, _) = listener.accept().await.unwrap();
            let mut server = TcpStream::connect(server).await.unwrap();
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut client, &mut server).await },
            );
        }
    });
    port
}
