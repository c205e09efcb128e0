//! The errors that end the agent.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use neap_tasks::TaskEnded;

use crate::cgroup::hierarchy::NoHierarchy;

/// Why the agent could not start or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// `--cgroup-root` contains no cgroup hierarchy.
    #[error(transparent)]
    Cgroups(#[from] NoHierarchy),
    /// `--proc-root` is not a readable /proc.
    #[error("cannot read the node's /proc at {path} (--proc-root)")]
    Proc {
        /// The path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// `--http-listen` is in use or not permitted.
    #[error("cannot listen on {address} (--http-listen)")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// No file descriptor or thread is left.
    #[error("cannot start the sampler or the scraper")]
    Start(#[source] io::Error),
    /// The sampler's thread ended without a request.
    #[error("the sampler stopped unexpectedly: {0}")]
    Sampler(String),
    /// The HTTP server, the scraper or the streams to the coordinators ended without a request.
    #[error(transparent)]
    TaskEnded(#[from] TaskEnded),
}
