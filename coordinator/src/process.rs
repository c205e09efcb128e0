//! The process of the coordinator: flags, logs, runtime and signals.

use std::io;
use std::sync::Arc;

use clap::Parser;
use neap_units::clock::Clock;

use crate::config::Config;
use crate::kubernetes;
use crate::kubernetes::RunError;

/// Why the process failed.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// The log, TLS or signals cannot be set up.
    #[error(transparent)]
    Init(#[from] neap_process::InitError),
    /// Threads cannot be created.
    #[error("cannot start the runtime")]
    Runtime(#[from] io::Error),
    /// The coordinator failed.
    #[error(transparent)]
    Run(#[from] RunError),
}

/// Parses the flags and runs the coordinator until the process receives SIGTERM or SIGINT.
///
/// # Errors
/// [`ProcessError`].
pub fn run(clock: Arc<dyn Clock>) -> Result<(), ProcessError> {
    let config = Config::parse();
    // Heartbeats and votes must not wait behind other work.
    let raft = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("raft")
        .enable_all()
        .build()?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let shutdown = neap_process::init(config.log_format)?;
        // Each stream of an agent needs a file descriptor, and the soft limit is often 1,024.
        if let Err(error) = rlimit::increase_nofile_limit(u64::MAX) {
            tracing::warn!(%error, "cannot raise the limit of open files");
        }
        tracing::info!(
            version = neap_units::build_info::version(),
            commit = neap_units::build_info::commit(),
            pod = config.pod_name,
            "starting the coordinator"
        );
        let running = kubernetes::run(config, clock, raft.handle().clone(), shutdown);
        Ok(Box::pin(running).await?)
    })
}
