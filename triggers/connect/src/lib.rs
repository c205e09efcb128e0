//! Connections to servers that tenants choose: event sources and secret stores.
//!
//! Such a server may be hostile, or an internal service that the tenant must not read. So addresses are checked, time
//! and size are limited, and errors never quote a response. [`Http`] and [`ServerStream`] do that for their users.
//! [`identity`] has the logins of cloud providers.

mod addresses;
mod allowed_hosts;
mod background;
mod connections;
mod credentials;
mod digest;
mod environment;
mod failover;
mod failure;
mod field_error;
mod host_rule;
mod http;
mod lookups;
mod metrics;
mod network;
#[cfg(test)]
mod network_test;
mod peer;
mod poll_error;
mod recipients;
mod scram;
mod settings;
mod shared;
mod shared_file;
mod step;
mod timed_table;
mod timeout;
mod tls;

#[cfg(feature = "dns")]
pub mod dns;
pub mod encoding;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
pub mod identity;
pub mod json;
pub mod traffic;
pub mod xml;

pub use addresses::{AddressError, AddressFilter, grpc_address, split_host_port};
pub use allowed_hosts::AllowedHosts;
pub use connections::{
    ConnectionPool, Connector, Decoder, Duplex, IdleQueue, IdleQueues, MAX_RESPONSE, Server,
    ServerStream,
};
pub use credentials::{Expiring, signing_time};
pub use digest::Digest;
pub use environment::Environment;
pub use failover::first_available;
pub use failure::connection_error;
pub use field_error::FieldError;
pub use host_rule::{HostRule, SharedHosts};
pub use http::{Authorizer, Http, NoProxy, Response, header_name, secret_header};
pub use lookups::{NamespaceId, set_own_names};
pub use metrics::NetworkMetrics;
pub use network::{Network, NetworkConfig};
pub use poll_error::PollError;
pub use recipients::Recipients;
pub use scram::{SaslExchange, Scram};
pub use settings::NetworkSettings;
pub use shared::SharedTable;
pub use shared_file::SharedFile;
pub use step::Step;
pub use timeout::within;
pub use tls::{TlsFiles, TlsOptions, TlsVersion, decrypt_key, unpack_pkcs12};
