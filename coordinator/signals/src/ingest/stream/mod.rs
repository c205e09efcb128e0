//! The stream of one agent: handshake, leadership, samples.

mod active_stream;
mod agent_info;
mod connection;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
mod session;
#[cfg(test)]
mod test_server;
#[cfg(test)]
mod tests;

pub(super) use connection::Connection;
