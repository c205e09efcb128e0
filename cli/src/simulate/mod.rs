//! `neap simulate`: runs the engine under a recorded or generated load, without a cluster.

mod args;
pub mod chart;
mod drive;
mod forecast;
mod inputs;
mod need;
mod object;
mod placeholder;
mod print;
mod run;
mod summary;
mod workload;

pub(crate) use args::SimulateArgs;
pub use drive::{Change, Outcome, Pace, Scenario, Track, simulate};
pub use inputs::Input;
pub(crate) use run::run;
pub use summary::Summary;
pub use workload::PodModel;
