//! Sockets in the network namespaces of pods.

pub mod accept_queue;
pub mod connections;
pub mod diag;
pub mod namespace;
pub mod wire;
