//! The agent of a node. It measures the node's pods and streams the results to the coordinator.
//!
//! ```text
//! cgroup::tree ──pods──▶ sampler ──samples──▶ session ══gRPC══▶ coordinator
//!                          ▲  ▲                  │
//!  cgroup::file, node ─────┘  └────directives────┘
//!  net::accept_queue, spool
//! ```
//!
//! The sampler is a thread that reads the node and never waits for the network. The sessions are
//! asynchronous tasks that never read the node. Samples pass through a bounded queue. Directives
//! say what to read and how often; they pass through a mailbox that keeps only the latest.
//! The [scraper](scrape) is another thread. It reads the metrics that pods expose, and uses the same queue.

pub mod cgroup;
pub mod config;
pub mod directives;
mod error;
mod hello;
pub mod http;
pub mod local;
pub mod machine;
pub mod metrics;
pub mod net;
pub mod node;
pub mod process;
pub mod psi_trigger;
mod run;
pub mod sampler;
pub mod scrape;
pub mod series;
pub mod session;
pub mod spool;

pub use config::Config;
pub use error::Error;
pub use run::{Local, run, run_local};
