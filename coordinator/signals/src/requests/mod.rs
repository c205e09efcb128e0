//! HTTP requests to the routes, as the interceptors report them to the leader.

mod activation;
mod arrivals;
mod drain;
mod reading;
mod store;
mod writer;

pub use activation::Activation;
pub use drain::Drain;
pub use reading::{Incompleteness, RequestReading};
pub use store::{InterceptorPod, RequestStore};
pub use writer::{InterceptorWriter, RequestError, RouteReport};
