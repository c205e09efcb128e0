//! Connections to event sources with a protocol of their own, such as databases.
//!
//! Whoever may write a ScaledObject chooses the server, which may be hostile. So these connections reserve no memory
//! that a server asks for before they have compared it with a limit.

mod decoder;
mod dial;
mod idle_queues;
mod pool;
mod server;
mod stream;

pub use decoder::Decoder;
pub(crate) use dial::dial;
pub use idle_queues::{IdleQueue, IdleQueues};
pub use pool::{ConnectionPool, Connector};
pub use server::Server;
pub use stream::{Duplex, MAX_RESPONSE, ServerStream};
