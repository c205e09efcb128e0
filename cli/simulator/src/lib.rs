//! `neap simulate` and `neap tune`: run the engine under a recorded or generated load, without a cluster.
//!
//! ```text
//! manifest ──▶ object ──┐                        ┌─▶ engine ─┐
//!                       ├─▶ experiment ─▶ drive ─┤  workload ├─▶ summary, forecast, size ──▶ print, chart
//! gather ────▶ load ────┘                        └── queue ──┘
//! ```
//!
//! All decisions are made by the code of the coordinator. Start reading at [`run()`]. [`tune()`] repeats the simulation
//! with changed manifests.
#![forbid(unsafe_code)]

mod args;
pub mod chart;
mod drive;
mod experiment;
mod forecast;
mod gather;
mod inputs;
pub mod load;
mod need;
mod object;
mod parallel;
mod period;
mod placeholder;
mod print;
mod query_words;
pub mod queue;
mod replay;
mod run;
pub mod size;
mod summary;
mod tune;
mod workload;

use neap_console::{clock, duration, error, reason, table};

pub use args::SimulateArgs;
pub use drive::{Change, Outcome, Pace, Scenario, Track, simulate};
pub use inputs::Input;
pub use parallel::summarize_all;
pub use period::Period;
pub use run::run;
pub use summary::Summary;
pub use tune::{TuneArgs, tune};
pub use workload::PodModel;
