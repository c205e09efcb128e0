//! Chooses the ports of replicas.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Below the kernel's ephemeral ports. Until a replica has started, and between its restarts, the kernel could give one
/// of those to any other program, and the replica could never listen.
const PORTS: Range<u16> = 20_000..32_768;
const ATTEMPTS: usize = 64;

/// A port that no `neap up` chooses while this exists, even if its replica does not listen yet.
pub(crate) struct PortClaim {
    pub(crate) port: u16,
    /// Like a port, an abstract name belongs to the network namespace, and is free again after a crash.
    _name: UnixDatagram,
}

/// Claims a port that no program listens on.
pub(crate) fn free_port() -> Option<PortClaim> {
    std::iter::repeat_with(|| fastrand::u16(PORTS))
        .take(ATTEMPTS)
        .find_map(claim)
}

fn claim(port: u16) -> Option<PortClaim> {
    let address = SocketAddr::from_abstract_name(format!("neap-up-port-{port}")).ok()?;
    let name = UnixDatagram::bind_addr(&address).ok()?;
    // This comes second, because it could keep the replica that has the claim from listening.
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
    Some(PortClaim { port, _name: name })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_neither_ephemeral_nor_assigned_nor_in_use() {
        // As if each `neap up` drew the same numbers.
        let choose = || {
            fastrand::seed(1);
            free_port()
        };
        let first = choose().unwrap();
        assert!(first.port < 32_768);
        assert_ne!(choose().unwrap().port, first.port);
        let other_program = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        assert!(claim(other_program.local_addr().unwrap().port()).is_none());
        let others = Vec::from_iter(std::iter::repeat_with(choose).take(ATTEMPTS));
        assert!(others.iter().any(Option::is_none));
    }
}
