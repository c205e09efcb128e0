//! Metrics, with the names of KEDA's HTTP add-on where it has the same ones.

mod process;
mod routes;

pub(crate) use process::Metrics;
pub(crate) use routes::RouteMetrics;
