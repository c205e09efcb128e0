//! Replaces the network of one thread, so that a fuzzer can play the servers of all drivers.

use std::cell::RefCell;

use tokio::io::DuplexStream;

type Connect = Box<dyn FnMut(&str, u16) -> DuplexStream>;

thread_local! {
    static CONNECT: RefCell<Option<Connect>> = const { RefCell::new(None) };
}

/// Runs `work`, in which each [`ServerStream`](crate::ServerStream) comes from `connect`, and no name is looked up.
pub fn with_servers<T>(
    connect: impl FnMut(&str, u16) -> DuplexStream + 'static,
    work: impl FnOnce() -> T,
) -> T {
    CONNECT.set(Some(Box::new(connect)));
    let result = work();
    CONNECT.set(None);
    result
}

pub(crate) fn is_active() -> bool {
    CONNECT.with_borrow(Option::is_some)
}

pub(crate) fn connect(host: &str, port: u16) -> Option<DuplexStream> {
    CONNECT.with_borrow_mut(|connect| Some(connect.as_mut()?(host, port)))
}
