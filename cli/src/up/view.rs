//! What the three outputs of `neap up` have in common: the screen, plain lines and JSON.

use std::time::Duration;

use neap_local::Report;

use super::rows::TargetRow;
use crate::error::CliError;

/// What `neap up` knows once everything has been started.
#[derive(Debug, Clone)]
pub(super) struct Startup {
    /// Folder of manifests.
    pub(super) folder: String,
    /// State folder.
    pub(super) state: String,
    /// URL of the HTTP API.
    pub(super) http: String,
    /// Link to the web page.
    pub(super) ui: String,
    /// Number of processes that an earlier, killed run had left behind, and that were stopped.
    pub(super) stopped_orphans: usize,
}

/// An output of `neap up`. `elapsed` is the time since the start.
pub(super) trait View {
    /// Everything has been started.
    fn started(&mut self, startup: &Startup) -> Result<(), CliError>;

    /// The first scaling decision was made.
    fn first_decision(&mut self, elapsed: Duration) -> Result<(), CliError>;

    /// A report was received.
    fn report(&mut self, elapsed: Duration, report: &Report) -> Result<(), CliError>;

    /// Shows the current state of all targets.
    fn targets(&mut self, elapsed: Duration, rows: &[TargetRow]) -> Result<(), CliError>;

    /// Everything is being stopped.
    fn stopping(&mut self, elapsed: Duration) -> Result<(), CliError>;

    /// Everything has been stopped.
    fn stopped(&mut self, elapsed: Duration) -> Result<(), CliError>;

    /// Returns whether the user has pressed a key to stop since the last call.
    fn stop_requested(&mut self) -> bool {
        false
    }
}
