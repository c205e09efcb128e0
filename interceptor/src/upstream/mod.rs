//! Connections to the endpoints of routes.

mod connection;
mod dialer;
mod endpoint;
mod readiness;
mod request_body;

pub(crate) use connection::{InUse, Protocol, SendError, Sent};
pub(crate) use dialer::{ConnectError, Dialer, Transport};
pub(crate) use endpoint::Endpoint;
pub(crate) use readiness::run_probes;
pub(crate) use request_body::RequestBody;
