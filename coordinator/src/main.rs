//! Runs the coordinator with the clocks of this machine.

use std::process::ExitCode;
use std::sync::Arc;

use neap_coordinator::process;
use neap_units::clock::SystemClock;

fn main() -> ExitCode {
    neap_units::build_info::init(option_env!("NEAP_VERSION"), option_env!("NEAP_COMMIT"));
    match process::run(Arc::new(SystemClock)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let error = anyhow::Error::from(error);
            tracing::error!(error = format!("{error:#}"), "coordinator failed");
            ExitCode::FAILURE
        }
    }
}
