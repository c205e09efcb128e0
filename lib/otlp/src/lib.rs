//! Pushes the metrics of a process to an OpenTelemetry collector. They are converted from the text that `/metrics` serves, so
//! each metric is defined only once.

mod convert;
mod exporter;
mod messages;

pub use exporter::{OtlpConfig, Protocol};
