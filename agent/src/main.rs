//! The `neap-agent` program.

use clap::Parser;
use neap_agent::Config;

// One thread is enough for two streams and /metrics. The sampler has its own thread.
#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let config = Config::parse();
    let shutdown = neap_process::init(config.log_format)?;
    neap_agent::run(config, shutdown).await?;
    Ok(())
}
