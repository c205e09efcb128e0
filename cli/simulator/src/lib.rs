//! `neap simulate`: runs the engine under a recorded or generated load, without a cluster.
//!
//! ```text
//! manifest ──▶ object ──┐          ┌─▶ engine ─┐
//!                       ├─▶ drive ─┤           ├─▶ summary, forecast ──▶ print, chart
//! load ──────▶ inputs ──┘          └─ workload ┘
//! ```
//!
//! All decisions are made by the code of the coordinator. Start reading at [`run()`].
#![forbid(unsafe_code)]

mod args;
pub mod chart;
mod drive;
mod forecast;
mod inputs;
pub mod load;
mod need;
mod object;
mod placeholder;
mod print;
mod run;
mod summary;
mod workload;

use neap_console::{clock, duration, error, reason, table};

pub use args::SimulateArgs;
pub use drive::{Change, Outcome, Pace, Scenario, Track, simulate};
pub use inputs::Input;
pub use run::run;
pub use summary::Summary;
pub use workload::PodModel;
