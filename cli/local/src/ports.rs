//! Chooses the ports of replicas.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;

/// Below the kernel's ephemeral ports. Until a replica has started, and between its restarts, the kernel could give one
/// of those to any other program, and the replica could never listen.
const PORTS: Range<u16> = 20_000..32_768;
const ATTEMPTS: usize = 64;

/// Returns a port that is not assigned, and that no program listens on. It is random, so that several `neap up` can
/// start at once.
pub(crate) fn free_port(is_assigned: impl Fn(u16) -> bool) -> Option<u16> {
    std::iter::repeat_with(|| fastrand::u16(PORTS))
        .take(ATTEMPTS)
        .find(|port| !is_assigned(*port) && TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_neither_ephemeral_nor_assigned_nor_in_use() {
        let choose = |assigned: Option<u16>| {
            fastrand::seed(1);
            free_port(|port| Some(port) == assigned).unwrap()
        };
        let first = choose(None);
        assert!(first < 32_768);
        assert_ne!(choose(Some(first)), first);
        let _other_program = TcpListener::bind((Ipv4Addr::LOCALHOST, first)).unwrap();
        assert_ne!(choose(None), first);
        assert_eq!(free_port(|_| true), None);
    }
}
