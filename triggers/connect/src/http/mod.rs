//! HTTP with shared connections, timeouts, size limits and checked addresses.

mod authorizer;
mod clients;
mod pauses;
mod proxies;
mod redirect;
mod requests;
mod response;
mod retries;

pub use authorizer::{Authorizer, header_name, secret_header};
pub(crate) use clients::HttpClient;
pub(crate) use pauses::Pauses;
pub use proxies::NoProxy;
pub use requests::Http;
pub use response::Response;
