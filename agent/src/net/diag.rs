//! Queries the TCP sockets of one network namespace through sock_diag.

use std::io;
use std::net::IpAddr;
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};

use super::wire::{self, Answer, Family, TcpListener};

/// Maximum number of listeners of one port. Further ones are ignored.
const MAX_LISTENERS: usize = 1024;

/// Maximum number of reads per dump, of [`BUFFER`] bytes each.
const MAX_READS: usize = 4096;
const BUFFER: usize = 16 * 1024;

/// A sock_diag socket.
///
/// It stays in the network namespace in which it was opened, and keeps that namespace alive. So it
/// has to be closed when the pod ends.
#[derive(Debug)]
pub struct DiagSocket {
    fd: OwnedFd,
    sequence: u32,
}

impl DiagSocket {
    /// Opens a socket in the namespace of the calling thread.
    ///
    /// # Errors
    /// Returns the kernel's error: EPROTONOSUPPORT if it has no sock_diag.
    pub fn open() -> io::Result<Self> {
        let fd = rustix::net::socket_with(
            AddressFamily::NETLINK,
            SocketType::RAW,
            SocketFlags::CLOEXEC | SocketFlags::NONBLOCK,
            Some(netlink::SOCK_DIAG),
        )?;
        Ok(Self { fd, sequence: 0 })
    }

    /// Looks up one listener, which takes about 4 us.
    ///
    /// A wildcard listener is found by any local address of its family, and a dual-stack listener
    /// by IPv4 addresses too.
    ///
    /// # Errors
    /// Returns the kernel's error. A missing listener is `None` and not an error.
    pub fn listener(
        &mut self,
        local: IpAddr,
        port: u16,
        cookie: [u8; 8],
    ) -> io::Result<Option<TcpListener>> {
        self.sequence = self.sequence.wrapping_add(1);
        self.send(&wire::listener_request(self.sequence, local, port, cookie))?;
        let mut buffer = [0u8; 512];
        loop {
            let length = self.receive(&mut buffer)?;
            let bytes = buffer.get(..length).unwrap_or_default();
            if let Some(answer) = wire::answers(bytes, self.sequence).next() {
                match answer {
                    Answer::Socket(body) => return Ok(wire::tcp_listener(body)),
                    Answer::Error(errno) => return none_or_error(errno),
                    Answer::Done => return Ok(None),
                }
            }
        }
    }

    /// Lists all listeners of a port, for both address families.
    ///
    /// The kernel searches its whole table, which takes tens of microseconds. Use
    /// [`Self::listener`] for known listeners.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub fn listeners(&mut self, port: u16) -> io::Result<Vec<TcpListener>> {
        let mut found: Vec<TcpListener> = Vec::new();
        for family in [Family::V4, Family::V6] {
            self.sequence = self.sequence.wrapping_add(1);
            let request = wire::listeners_request(self.sequence, family, port);
            self.dump(&request, |body| {
                if let Some(listener) = wire::tcp_listener(body)
                    && listener.port == port
                    && found.len() < MAX_LISTENERS
                    && !found.iter().any(|known| known.cookie == listener.cookie)
                {
                    found.push(listener);
                }
            })?;
        }
        Ok(found)
    }

    /// Calls `handle` for each established connection to a port. The kernel searches the connections of the whole node.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub fn connections(
        &mut self,
        port: u16,
        mut handle: impl FnMut(wire::TcpConnection),
    ) -> io::Result<()> {
        for family in [Family::V4, Family::V6] {
            self.sequence = self.sequence.wrapping_add(1);
            let request = wire::connections_request(self.sequence, family, port);
            self.dump(&request, |body| {
                wire::tcp_connection(body).into_iter().for_each(&mut handle)
            })?;
        }
        Ok(())
    }

    /// Sends a dump request and calls `handle` for each socket in the answer.
    fn dump(&mut self, request: &[u8], mut handle: impl FnMut(&[u8])) -> io::Result<()> {
        self.send(request)?;
        let mut buffer = [0u8; BUFFER];
        for _ in 0..MAX_READS {
            let length = self.receive(&mut buffer)?;
            for answer in wire::answers(buffer.get(..length).unwrap_or_default(), self.sequence) {
                match answer {
                    Answer::Socket(body) => handle(body),
                    Answer::Done => return Ok(()),
                    Answer::Error(errno) => return none_or_error::<()>(errno).map(|_| ()),
                }
            }
        }
        Err(io::Error::other("sock_diag dump has no end"))
    }

    fn send(&self, request: &[u8]) -> io::Result<()> {
        rustix::io::retry_on_intr(|| rustix::net::send(&self.fd, request, SendFlags::empty()))?;
        Ok(())
    }

    /// Does not block: the kernel answers within the call that sends the request.
    fn receive(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let (length, _) = rustix::io::retry_on_intr(|| {
            rustix::net::recv(&self.fd, &mut *buffer, RecvFlags::empty())
        })?;
        if length == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(length)
    }
}

/// Converts an errno. ENOENT and ESTALE mean that the socket does not exist.
fn none_or_error<T>(errno: i32) -> io::Result<Option<T>> {
    let absent = [Errno::NOENT, Errno::STALE]
        .iter()
        .any(|absent| absent.raw_os_error() == errno);
    if absent || errno == 0 {
        Ok(None)
    } else {
        Err(io::Error::from_raw_os_error(errno))
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr, TcpListener, TcpStream};

    use super::wire::ANY_COOKIE;
    use super::*;

    const LOCAL: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    #[test]
    fn a_listener_is_found_by_address_and_cookie() {
        let server = TcpListener::bind((LOCAL, 0)).unwrap();
        let port = server.local_addr().unwrap().port();
        let mut diag = DiagSocket::open().unwrap();
        let idle = diag.listener(LOCAL, port, ANY_COOKIE).unwrap().unwrap();
        assert_eq!((idle.backlog, idle.port), (0, port));
        assert!(idle.limit > 0);
        let _waiting: Vec<TcpStream> = (0..3)
            .map(|_| TcpStream::connect((LOCAL, port)).unwrap())
            .collect();
        let full = diag.listener(LOCAL, port, idle.cookie).unwrap().unwrap();
        assert_eq!(full.backlog, 3);
        server.accept().unwrap();
        assert_eq!(
            diag.listener(LOCAL, port, idle.cookie)
                .unwrap()
                .unwrap()
                .backlog,
            2
        );
        drop(server);
        assert_eq!(diag.listener(LOCAL, port, idle.cookie).unwrap(), None);
    }

    #[test]
    fn a_wildcard_listener_is_found_by_an_ipv4_address() {
        let mut diag = DiagSocket::open().unwrap();
        let v4 = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
        let port = v4.local_addr().unwrap().port();
        assert!(diag.listener(LOCAL, port, ANY_COOKIE).unwrap().is_some());
    }

    #[test]
    #[ignore = "needs ipv6: tests/run unit"]
    fn a_dual_stack_listener_is_found_by_an_ipv4_address() {
        let mut diag = DiagSocket::open().unwrap();
        let v6 = TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0)).unwrap();
        let port = v6.local_addr().unwrap().port();
        let found = diag.listener(LOCAL, port, ANY_COOKIE).unwrap().unwrap();
        assert_eq!(found.family, Family::V6);
        assert_eq!(diag.listeners(port).unwrap().len(), 1);
    }
}
