//! Errors of `neap up`.

use std::io;
use std::path::PathBuf;

use neap_identity::IdentityError;
use neap_service::ServiceError;

use crate::cluster::LocalError;

/// Why the programs did not start, or stopped.
#[derive(Debug, thiserror::Error)]
pub enum UpError {
    /// The folder of manifests or the state folder cannot be used.
    #[error(transparent)]
    Local(#[from] LocalError),
    /// Certificates or a token cannot be created.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The agent cannot be notified of pods.
    #[error("cannot create a file descriptor: {0}")]
    Descriptor(#[source] io::Error),
    /// No port can be bound for the agent.
    #[error("cannot listen for the agent: {0}")]
    AgentPort(#[source] io::Error),
    /// No port can be bound for the interceptor.
    #[error("cannot listen for the interceptor: {0}")]
    InterceptorPort(#[source] io::Error),
    /// The agent's token or certificate authority cannot be written.
    #[error("{state}: {source}", state = state.display())]
    Credentials {
        /// The state folder.
        state: PathBuf,
        /// The error of the file system.
        #[source]
        source: io::Error,
    },
    /// The coordinator could not start, or failed.
    #[error(transparent)]
    Service(#[from] ServiceError),
    /// The agent ended before it was stopped.
    #[error("the agent ended: {0}")]
    AgentEnded(String),
}
