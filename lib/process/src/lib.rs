//! What agents, coordinators and interceptors set up when they start: the log, TLS and signals.
#![forbid(unsafe_code)]

use std::io;

use clap::ValueEnum;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing_subscriber::EnvFilter;

/// Filter of log lines unless `NEAP_LOG` has one.
const DEFAULT_FILTER: &str = "info,openraft=warn";

/// Format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Plain text.
    Text,
    /// One JSON object per line.
    Json,
}

/// Why the process cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    /// The TLS provider of the process is already set.
    #[error("a TLS provider was installed before main")]
    TlsProvider,
    /// A signal handler cannot be installed.
    #[error("cannot wait for signals")]
    Signals(#[from] io::Error),
}

/// Sets up the process. Returns a token that SIGTERM and SIGINT cancel. Must be called once, inside a runtime.
///
/// # Errors
/// [`InitError`].
pub fn init(format: LogFormat) -> Result<CancellationToken, InitError> {
    init_log(format);
    // Dependencies enable more than one provider, so rustls cannot choose a default.
    rustls::crypto::aws_lc_rs::default_provider()
        .install_default()
        .map_err(|_| InitError::TlsProvider)?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let shutdown = CancellationToken::new();
    let cancel = shutdown.clone();
    neap_tasks::spawn("signals", async move {
        let signal = tokio::select! {
            _ = terminate.recv() => "SIGTERM",
            _ = interrupt.recv() => "SIGINT",
        };
        tracing::info!(signal, "shutting down");
        cancel.cancel();
    });
    Ok(shutdown)
}

fn init_log(format: LogFormat) {
    let filter =
        EnvFilter::try_from_env("NEAP_LOG").unwrap_or_else(|_| EnvFilter::new(DEFAULT_FILTER));
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(io::stderr);
    match format {
        LogFormat::Text => log.with_ansi(false).init(),
        LogFormat::Json => log.json().init(),
    }
}
