//! The arguments with which `neap get` and `neap diff` select objects.

use clap::Args;
use neap_client::{Scope, ScopeFlags};

use crate::error::CliError;

/// Each command sets its own help for `--hpas` and `--jobs`.
#[derive(Debug, Args)]
pub(crate) struct SelectionArgs {
    /// Names of ScaledObjects, or scaledjob/NAME or hpa/NAME; all if absent
    #[arg(value_name = "NAME")]
    names: Vec<String>,

    #[arg(long)]
    hpas: bool,

    #[arg(long)]
    pub(crate) jobs: bool,

    #[command(flatten)]
    flags: ScopeFlags,
}

impl SelectionArgs {
    pub(crate) fn scope(&self, namespace: String) -> Result<Scope, CliError> {
        Scope::with_jobs(
            &self.names,
            self.hpas,
            self.jobs,
            Some(namespace),
            &self.flags,
        )
    }
}
