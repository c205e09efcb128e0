//! Connects to the first of a host's addresses that answers, as in RFC 8305.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

/// The head start of each attempt before the next one.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// Maximum number of addresses that are tried. Each takes a socket, and tenants choose the names.
const MAX_ADDRESSES: usize = 16;
/// Idle time before a probe, and between probes, as in Go. Otherwise a NAT may forget a pooled connection.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Returns the first connection that succeeds, or the first error. A slow attempt goes on beside the later ones.
pub(crate) async fn dial(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let mut waiting = alternate_families(addresses).take(MAX_ADDRESSES);
    let (mut attempts, mut first_error) = (FuturesUnordered::new(), None);
    let socket = loop {
        attempts.extend(waiting.next().map(TcpStream::connect));
        match tokio::time::timeout(ATTEMPT_DELAY, attempts.next()).await {
            Ok(Some(Ok(socket))) => break socket,
            Ok(Some(Err(error))) => first_error = first_error.or(Some(error)),
            Ok(None) => return Err(first_error.unwrap_or(io::ErrorKind::AddrNotAvailable.into())),
            Err(_still_connecting) => {}
        }
    };
    socket.set_nodelay(true)?;
    let keep_alive = TcpKeepalive::new()
        .with_time(KEEP_ALIVE)
        .with_interval(KEEP_ALIVE);
    SockRef::from(&socket).set_tcp_keepalive(&keep_alive)?;
    Ok(socket)
}

/// Takes IPv4 and IPv6 in turns, because often all addresses of one family are dead.
fn alternate_families(addresses: &[SocketAddr]) -> std::vec::IntoIter<SocketAddr> {
    let mut counts = [0_usize; 2];
    let mut ranked = Vec::with_capacity(addresses.len());
    for address in addresses {
        let count = &mut counts[usize::from(address.is_ipv6())];
        ranked.push((*count, *address));
        *count += 1;
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    let sorted: Vec<_> = ranked.into_iter().map(|(_, address)| address).collect();
    sorted.into_iter()
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    fn bound() -> (TcpSocket, SocketAddr) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = socket.local_addr().unwrap();
        (socket, address)
    }

    #[tokio::test]
    async fn addresses_that_drop_packets_or_refuse_do_not_hide_one_that_works() {
        // Linux drops the packets for a listener whose accept queue is full.
        let ((full, dead), (_not_listening, refusing)) = (bound(), bound());
        let _full = (
            full.listen(0).unwrap(),
            TcpStream::connect(dead).await.unwrap(),
        );
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [dead, refusing, server.local_addr().unwrap()];
        let socket = tokio::time::timeout(Duration::from_secs(30), dial(&addresses)).await;
        let socket = socket.unwrap().unwrap();
        assert_eq!(socket.peer_addr().unwrap(), addresses[2]);
        assert!(SockRef::from(&socket).keepalive().unwrap());
        let error = dial(&[refusing]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    }

    #[test]
    fn the_families_take_turns() {
        let addresses =
            ["[::1]:1", "[::1]:2", "[::1]:3", "127.0.0.1:4"].map(|text| text.parse().unwrap());
        let ports: Vec<_> = alternate_families(&addresses)
            .map(|address| address.port())
            .collect();
        assert_eq!(ports, [1, 4, 2, 3]);
    }
}
