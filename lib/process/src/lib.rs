//! What agents, coordinators and interceptors set up when they start: the log, TLS and signals.
#![forbid(unsafe_code)]

use std::fs::File;
use std::io;
use std::sync::Mutex;

use clap::ValueEnum;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing::Dispatch;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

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
    new_log(format, env_filter(), io::stderr).init();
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

/// Writes the log to `file` as text, unless the process already has a log.
pub fn log_to(file: File) {
    let _ = new_log(LogFormat::Text, env_filter(), Mutex::new(file)).try_init();
}

fn env_filter() -> EnvFilter {
    EnvFilter::try_from_env("NEAP_LOG").unwrap_or_else(|_| EnvFilter::new(DEFAULT_FILTER))
}

fn new_log<W>(format: LogFormat, filter: EnvFilter, writer: W) -> Dispatch
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    // sspi logs the messages of NTLM, with which a password can be guessed. No filter may turn that on.
    let no_secrets = filter_fn(|line| !line.target().starts_with("sspi"));
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(writer);
    match format {
        LogFormat::Text => log.with_ansi(false).finish().with(no_secrets).into(),
        LogFormat::Json => log.json().finish().with(no_secrets).into(),
    }
}

#[cfg(test)]
mod tests {
    use tracing::{Level, enabled};

    use super::*;

    #[test]
    fn no_filter_shows_the_messages_of_ntlm() {
        for format in [LogFormat::Text, LogFormat::Json] {
            let log = new_log(
                format,
                EnvFilter::new("trace,sspi::ntlm=trace,quiet=info"),
                io::sink,
            );
            tracing::dispatcher::with_default(&log, || {
                assert!(enabled!(target: "neap", Level::TRACE));
                assert!(!enabled!(target: "quiet", Level::TRACE));
                assert!(!enabled!(target: "sspi::ntlm", Level::TRACE));
            });
        }
    }
}
