//! The `neap-agent` program.

use std::process::ExitCode;

use clap::Parser;
use neap_agent::Config;

fn main() -> anyhow::Result<ExitCode> {
    neap_units::build_info::init(option_env!("NEAP_VERSION"), option_env!("NEAP_COMMIT"));
    match neap_agent::scrape::parser::run_if_requested() {
        Some(code) => Ok(code),
        None => run_agent().map(|()| ExitCode::SUCCESS),
    }
}

// One thread is enough for two streams and /metrics. The sampler and the scraper have their own.
#[tokio::main(flavor = "current_thread")]
async fn run_agent() -> anyhow::Result<()> {
    let config = Config::parse();
    let shutdown = neap_process::init(config.log_format)?;
    neap_agent::run(config, shutdown).await?;
    Ok(())
}
