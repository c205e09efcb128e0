//! Shared code of the load programs: percentiles, output, the CPU time and memory of processes, and a cluster of
//! coordinators that runs without a test bed.

pub mod comparison;
mod figure;
mod process;
pub mod replicas;
mod tls;
mod traces;

pub use figure::{figure, percentile};
pub use process::{Usage, usage};
pub use tls::install_tls_provider;
pub use traces::traces;
