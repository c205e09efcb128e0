//! The sock_diag messages for TCP sockets (linux/netlink.h, linux/inet_diag.h).
//!
//! Not taken from a library, because look-ups happen at 10 Hz per port and must not allocate. The
//! parsers accept any bytes without panicking.

use std::net::{IpAddr, SocketAddr};

/// Length of a netlink message header, bytes.
const HEADER: usize = 16;
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const NLM_F_DUMP: u16 = 0x300;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const IPPROTO_TCP: u8 = 6;
const INET_DIAG_INFO: u16 = 2;
const TCP_ESTABLISHED: u8 = 1;
const TCP_LISTEN: u8 = 10;

/// Matches any socket (INET_DIAG_NOCOOKIE).
pub const ANY_COOKIE: [u8; 8] = [0xff; 8];

/// Length of a request, bytes.
pub const REQUEST_LENGTH: usize = HEADER + 56;

/// Address family of a look-up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// AF_INET. Also finds dual-stack listeners.
    V4,
    /// AF_INET6.
    V6,
}

impl Family {
    /// Returns the family of an address.
    pub fn of(address: IpAddr) -> Self {
        match address {
            IpAddr::V4(_) => Self::V4,
            IpAddr::V6(_) => Self::V6,
        }
    }
}

/// Creates a request for one listener.
pub fn listener_request(
    sequence: u32,
    local: IpAddr,
    port: u16,
    cookie: [u8; 8],
) -> [u8; REQUEST_LENGTH] {
    inet_request(
        sequence,
        NLM_F_REQUEST,
        Family::of(local),
        Some(local),
        port,
        cookie,
    )
}

/// Creates a request for all listeners of a port in one address family.
pub fn listeners_request(sequence: u32, family: Family, port: u16) -> [u8; REQUEST_LENGTH] {
    inet_request(
        sequence,
        NLM_F_REQUEST | NLM_F_DUMP,
        family,
        None,
        port,
        ANY_COOKIE,
    )
}

/// Creates a request for all established connections to a port in one address family, with their struct tcp_info.
pub fn connections_request(sequence: u32, family: Family, port: u16) -> [u8; REQUEST_LENGTH] {
    let mut request = listeners_request(sequence, family, port);
    put(&mut request, 18, &[1 << (INET_DIAG_INFO - 1)]);
    put(&mut request, 20, &(1u32 << TCP_ESTABLISHED).to_ne_bytes());
    request
}

fn inet_request(
    sequence: u32,
    flags: u16,
    family: Family,
    local: Option<IpAddr>,
    port: u16,
    cookie: [u8; 8],
) -> [u8; REQUEST_LENGTH] {
    let mut request = [0u8; REQUEST_LENGTH];
    header(&mut request, flags, sequence);
    // struct inet_diag_req_v2
    put(
        &mut request,
        16,
        &[
            if family == Family::V4 {
                AF_INET
            } else {
                AF_INET6
            },
            IPPROTO_TCP,
        ],
    );
    put(&mut request, 20, &(1u32 << TCP_LISTEN).to_ne_bytes());
    // struct inet_diag_sockid, with the offsets: ports 24, source 28, destination 44, interface 60, cookie 64
    put(&mut request, 24, &port.to_be_bytes());
    match local {
        Some(IpAddr::V4(address)) => put(&mut request, 28, &address.octets()),
        Some(IpAddr::V6(address)) => put(&mut request, 28, &address.octets()),
        None => {}
    }
    put(&mut request, 64, &cookie);
    request
}

fn header(request: &mut [u8], flags: u16, sequence: u32) {
    let length = u32::try_from(request.len()).unwrap_or(0);
    put(request, 0, &length.to_ne_bytes());
    put(request, 4, &SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    put(request, 6, &flags.to_ne_bytes());
    put(request, 8, &sequence.to_ne_bytes());
}

fn put(request: &mut [u8], offset: usize, bytes: &[u8]) {
    if let Some(room) = request.get_mut(offset..offset + bytes.len()) {
        room.copy_from_slice(bytes);
    }
}

/// A netlink message from the kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer<'a> {
    /// A socket; see [`tcp_listener`].
    Socket(&'a [u8]),
    /// A positive errno, or 0 for an acknowledgement.
    Error(i32),
    /// The dump is complete.
    Done,
}

/// Returns the messages in `bytes` that answer the request `sequence`. Stops at an incomplete
/// message.
pub fn answers(bytes: &[u8], sequence: u32) -> impl Iterator<Item = Answer<'_>> {
    let mut rest = bytes;
    std::iter::from_fn(move || {
        loop {
            let length = usize::try_from(u32_at(rest, 0)?).ok()?;
            let kind = u16_at(rest, 4)?;
            let answered = u32_at(rest, 8)?;
            let body = rest.get(HEADER..length)?;
            rest = rest.get(align(length)..).unwrap_or_default();
            if answered != sequence {
                continue;
            }
            return match kind {
                NLMSG_DONE => Some(Answer::Done),
                NLMSG_ERROR => Some(Answer::Error(i32_at(body, 0)?.wrapping_neg())),
                SOCK_DIAG_BY_FAMILY => Some(Answer::Socket(body)),
                _ => continue,
            };
        }
    })
}

/// One listening TCP socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TcpListener {
    /// Family of the socket. A dual-stack listener is V6 even if it was found by an IPv4 address.
    pub family: Family,
    /// Local address.
    pub local: IpAddr,
    /// Local port.
    pub port: u16,
    /// Identifies this socket. The kernel does not reuse cookies.
    pub cookie: [u8; 8],
    /// Connections that are established and not accepted.
    pub backlog: u32,
    /// Maximum backlog.
    pub limit: u32,
}

/// Parses struct inet_diag_msg. Returns `None` if the socket does not listen.
pub fn tcp_listener(body: &[u8]) -> Option<TcpListener> {
    if *body.get(1)? != TCP_LISTEN {
        return None;
    }
    let (family, local) = match *body.first()? {
        AF_INET => (Family::V4, IpAddr::from(array::<4>(body, 8)?)),
        AF_INET6 => (Family::V6, IpAddr::from(array::<16>(body, 8)?)),
        _ => return None,
    };
    Some(TcpListener {
        family,
        local,
        port: u16::from_be_bytes(array(body, 4)?),
        cookie: array(body, 44)?,
        backlog: u32_at(body, 56)?,
        limit: u32_at(body, 60)?,
    })
}

/// What struct tcp_info shows of one connection. Times are in milliseconds, in steps of the kernel's tick.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TcpConnection {
    /// Time since data was last received. `None` if there was none.
    pub received_ago: Option<u32>,
    /// Time since data was last sent. `None` if there was none.
    pub sent_ago: Option<u32>,
    /// Time since the peer acknowledged all sent data. `None` if it has not.
    pub acknowledged_ago: Option<u32>,
    /// The other end. An IPv4 peer of a dual-stack listener has its IPv4 address.
    pub peer: Option<SocketAddr>,
}

/// Parses struct inet_diag_msg and the attributes after it. Returns `None` if they have no struct tcp_info.
pub fn tcp_connection(body: &[u8]) -> Option<TcpConnection> {
    let mut attribute = body.get(72..)?;
    while u16_at(attribute, 2)? != INET_DIAG_INFO {
        let length = usize::from(u16_at(attribute, 0)?);
        attribute = attribute.get(align(length.max(1))..)?;
    }
    let info = attribute.get(4..)?;
    let (unacknowledged, segments_in, segments_out) =
        (u32_at(info, 24)?, u32_at(info, 152)?, u32_at(info, 156)?);
    let address = match *body.first()? {
        AF_INET => array::<4>(body, 24).map(IpAddr::from),
        _ => array::<16>(body, 24).map(|octets| IpAddr::from(octets).to_canonical()),
    };
    let port = array(body, 6).map(u16::from_be_bytes);
    Some(TcpConnection {
        peer: address.zip(port).map(SocketAddr::from),
        received_ago: u32_at(info, 52).filter(|_| segments_in > 0),
        sent_ago: u32_at(info, 44).filter(|_| segments_out > 0),
        acknowledged_ago: u32_at(info, 56).filter(|_| unacknowledged == 0),
    })
}

/// Rounds a length up to a multiple of 4, at which the next netlink message starts.
const fn align(length: usize) -> usize {
    (length + 3) & !3
}

fn array<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..offset + N)?.try_into().ok()
}

fn u16_at(bytes: &[u8], offset: usize) -> Option<u16> {
    array(bytes, offset).map(u16::from_ne_bytes)
}

fn u32_at(bytes: &[u8], offset: usize) -> Option<u32> {
    array(bytes, offset).map(u32::from_ne_bytes)
}

fn i32_at(bytes: &[u8], offset: usize) -> Option<i32> {
    array(bytes, offset).map(i32::from_ne_bytes)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn message(kind: u16, sequence: u32, body: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        bytes.extend(u32::try_from(HEADER + body.len()).unwrap().to_ne_bytes());
        bytes.extend(kind.to_ne_bytes());
        bytes.extend(0u16.to_ne_bytes());
        bytes.extend(sequence.to_ne_bytes());
        bytes.extend(0u32.to_ne_bytes());
        bytes.extend(body);
        bytes.resize(align(bytes.len()), 0);
        bytes
    }

    fn listener_body() -> Vec<u8> {
        let mut body = vec![0u8; 72];
        body[0] = AF_INET;
        body[1] = TCP_LISTEN;
        body[4..6].copy_from_slice(&8080u16.to_be_bytes());
        body[8..12].copy_from_slice(&[10, 0, 0, 7]);
        body[44..52].copy_from_slice(&[1, 2, 3, 4, 5, 6, 7, 8]);
        body[56..60].copy_from_slice(&51u32.to_ne_bytes());
        body[60..64].copy_from_slice(&50u32.to_ne_bytes());
        // An attribute, which is ignored.
        body.extend([6, 0, 9, 0, 1, 1, 0, 0]);
        body
    }

    #[test]
    fn a_listener_is_parsed_with_backlog_and_limit() {
        let bytes = message(SOCK_DIAG_BY_FAMILY, 7, &listener_body());
        let Some(Answer::Socket(body)) = answers(&bytes, 7).next() else {
            panic!("no socket")
        };
        let listener = tcp_listener(body).unwrap();
        assert_eq!(listener.local, "10.0.0.7".parse::<IpAddr>().unwrap());
        assert_eq!(
            (listener.port, listener.backlog, listener.limit),
            (8080, 51, 50)
        );
        assert_eq!(listener.cookie, [1, 2, 3, 4, 5, 6, 7, 8]);
    }

    #[test]
    fn answers_to_other_requests_are_skipped() {
        let mut bytes = message(SOCK_DIAG_BY_FAMILY, 6, &listener_body());
        bytes.extend(message(NLMSG_ERROR, 7, &(-2i32).to_ne_bytes()));
        bytes.extend(message(NLMSG_DONE, 7, &[0; 4]));
        assert_eq!(
            answers(&bytes, 7).collect::<Vec<_>>(),
            [Answer::Error(2), Answer::Done]
        );
    }

    #[test]
    fn requests_contain_address_port_and_cookie() {
        let request = listener_request(3, "10.1.2.3".parse().unwrap(), 443, [9; 8]);
        assert_eq!(&request[..4], &72u32.to_ne_bytes());
        assert_eq!(&request[24..26], &[1, 187]);
        assert_eq!(&request[28..32], &[10, 1, 2, 3]);
        assert_eq!(&request[64..], &[9; 8]);
        let request = listener_request(3, "fd00::1".parse().unwrap(), 443, ANY_COOKIE);
        assert_eq!((request[16], request[28], request[43]), (AF_INET6, 0xfd, 1));
    }

    proptest! {
        #[test]
        fn parsers_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            for answer in answers(&bytes, 0).take(100) {
                if let Answer::Socket(body) = answer {
                    tcp_listener(body);
                }
            }
            tcp_listener(&bytes);
        }

        #[test]
        fn damaged_answers_end(cut in 0usize..150, byte in 0usize..150, value in any::<u8>()) {
            let mut bytes = message(SOCK_DIAG_BY_FAMILY, 7, &listener_body());
            bytes.extend(message(NLMSG_DONE, 7, &[0; 4]));
            if let Some(broken) = bytes.get_mut(byte) { *broken = value; }
            bytes.truncate(bytes.len().saturating_sub(cut));
            prop_assert!(answers(&bytes, 7).count() <= 40);
        }
    }
}
