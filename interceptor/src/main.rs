//! The `neap-interceptor` program.

use clap::Parser;
use neap_interceptor::Config;

/// hyper allocates several times for each request. With this allocator, a core serves about a tenth more of them.
#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> anyhow::Result<()> {
    neap_units::build_info::init(option_env!("NEAP_VERSION"), option_env!("NEAP_COMMIT"));
    let config = Config::parse();
    let runtime = neap_interceptor::runtime_builder().build()?;
    runtime.block_on(async {
        let shutdown = neap_process::init(config.log_format)?;
        neap_interceptor::run(config, shutdown).await?;
        Ok(())
    })
}
