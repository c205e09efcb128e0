//! Estimates the requests in flight of an HTTP/1.1 server from its connections. It works with keep-alive and TLS, because it
//! only compares when each connection last received and sent data.

use std::io;
use std::net::SocketAddr;

use super::diag::DiagSocket;
use super::wire::TcpConnection;

/// A connection with data within this time is active, milliseconds.
const ACTIVE_FOR: u32 = 2_000;

/// Time for which a connection counts as busy if it is unclear whether a request or a response came last, milliseconds.
const UNCLEAR_FOR: u32 = 10_000;

/// The established connections to one port.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Connections {
    /// All of them.
    pub total: u32,
    /// Those on which a request waits for its response.
    pub busy: u32,
    /// Those that are busy or have recently carried data.
    pub active: u32,
}

impl Connections {
    /// Counts the connections to `port`, except those from the peers that are `ignored`.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub fn count(
        diag: &mut DiagSocket,
        port: u16,
        ignored: impl Fn(SocketAddr) -> bool,
    ) -> io::Result<Self> {
        let mut counts = Self::default();
        diag.connections(port, |connection| {
            if connection.peer.is_some_and(&ignored) {
                return;
            }
            let mut ages = [connection.received_ago, connection.sent_ago]
                .into_iter()
                .flatten();
            counts.total += 1;
            counts.busy += u32::from(is_busy(connection));
            counts.active += u32::from(is_busy(connection) || ages.any(|age| age < ACTIVE_FOR));
        })?;
        Ok(counts)
    }
}

fn is_busy(connection: TcpConnection) -> bool {
    match (connection.received_ago, connection.sent_ago) {
        (None, _) => false,
        (Some(_), None) => true,
        // Both happened within one tick. If the request came last, it has acknowledged the previous response.
        (Some(received), Some(sent)) if received == sent => {
            connection.acknowledged_ago == Some(received) && received < UNCLEAR_FOR
        }
        (Some(received), Some(sent)) => received < sent,
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_kept_connection_is_busy_between_each_request_and_its_response() {
        // On all addresses, no other test can have the same port.
        let listener = TcpListener::bind("0.0.0.0:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let client = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let (server, _) = listener.accept().unwrap();
        let mut diag = DiagSocket::open().unwrap();
        let mut count = || Connections::count(&mut diag, port, |_| false).unwrap();
        let send = |mut from: &TcpStream, mut to: &TcpStream| {
            // Longer than a tick of the kernel.
            std::thread::sleep(Duration::from_millis(25));
            from.write_all(b"x").unwrap();
            to.read_exact(&mut [0]).unwrap();
        };
        assert_eq!((count().total, count().active), (1, 0));
        for _ in 0..2 {
            send(&client, &server);
            assert_eq!((count().busy, count().active), (1, 1));
            send(&server, &client);
            assert_eq!(count().busy, 0);
        }
        let is_client = |peer| peer == client.local_addr().unwrap();
        let others = Connections::count(&mut diag, port, is_client).unwrap();
        assert_eq!(others, Connections::default());
    }

    #[test]
    fn within_one_tick_the_acknowledgement_shows_what_came_last() {
        let is_busy = |ago, acknowledged_ago| {
            is_busy(TcpConnection {
                received_ago: Some(ago),
                sent_ago: Some(ago),
                acknowledged_ago,
                peer: None,
            })
        };
        assert!(is_busy(500, Some(500)));
        assert!(!is_busy(500, Some(460)));
        assert!(!is_busy(8, None));
        assert!(!is_busy(UNCLEAR_FOR, Some(UNCLEAR_FOR)));
    }
}
