//! HTTP with shared connections, timeouts, size limits and checked addresses.

mod authorizer;
mod clients;
mod redirect;
mod requests;
mod response;

pub use authorizer::{Authorizer, header_name, secret_header};
pub(crate) use clients::HttpClient;
pub use requests::Http;
pub use response::Response;
