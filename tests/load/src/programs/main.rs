//! `load PROGRAM [ARGUMENT]...` runs one of the load programs. The scripts in tests/load prepare what each needs.
//!
//! They share one executable, so that their dependencies are linked once.

mod agent;
mod api_writes;
mod cgroups;
mod coordinator;
mod decisions;
mod failover_vs_hpa;
mod interceptor;
mod latency;
mod outcome;
mod pod_metric;
mod queue_traces;
mod size_traces;
mod size_vs_vpa;
mod twins;
mod wake_burst;

use anyhow::{Result, bail};

type Main = fn() -> Result<()>;

const PROGRAMS: &[(&str, Main)] = &[
    ("agent", agent::main),
    ("api-writes", api_writes::main),
    ("coordinator", coordinator::main),
    ("decisions", decisions::main),
    ("failover-vs-hpa", failover_vs_hpa::main),
    ("interceptor", interceptor::main),
    ("latency", latency::main),
    ("outcome", outcome::main),
    ("pod-metric", pod_metric::main),
    ("queue-traces", queue_traces::main),
    ("size-traces", size_traces::main),
    ("size-vs-vpa", size_vs_vpa::main),
    ("twins", twins::main),
    ("wake-burst", wake_burst::main),
];

fn main() -> Result<()> {
    let wanted = std::env::args().nth(1).unwrap_or_default();
    let Some((_, program)) = PROGRAMS.iter().find(|(name, _)| *name == wanted) else {
        let names: Vec<&str> = PROGRAMS.iter().map(|(name, _)| *name).collect();
        bail!(
            "the program is {wanted:?}; allowed are {}",
            names.join(", ")
        );
    };
    program()
}

/// The arguments that follow the program's name.
fn arguments() -> impl Iterator<Item = String> {
    std::env::args().skip(2)
}
