//! Takes the interceptors out of the path of a route while its pods are warm.
//!
//! Clients of such a route use the Service `NAME-bypass`, which has no selector. The leader writes its EndpointSlice: with the
//! pods while they have requests and room for them, and with the interceptors otherwise. Agents count the requests at the pods
//! all the time, because clients keep their connections when the endpoints change.

mod controller;
mod path;
mod pod_load;
mod slice;

pub use controller::BypassController;
