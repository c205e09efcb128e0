//! The `neap-interceptor` program.

use clap::Parser;
use neap_interceptor::Config;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let config = Config::parse();
    let shutdown = neap_process::init(config.log_format)?;
    neap_interceptor::run(config, shutdown).await?;
    Ok(())
}
