//! Errors of requests to event sources and secret stores.

use std::time::Duration;

use crate::field_error::FieldError;
use crate::step::Step;

/// Why a poll failed. The message names the step and what to do. It has no secrets and no text of the server.
///
/// `source_name` is the kind of server, such as `prometheus` or `the OAuth token endpoint`.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
pub enum PollError {
    /// The configuration cannot work, although KEDA accepts it.
    #[error(transparent)]
    Config(#[from] FieldError),
    /// The server did not respond in time.
    #[error("{step}: {source_name} did not respond within {} ms; check {}", waited.as_millis(), cause_of_delay(*step))]
    Timeout {
        /// Kind of server.
        source_name: &'static str,
        /// The step that did not end.
        step: Step,
        /// The timeout.
        waited: Duration,
    },
    /// The host has no address.
    #[error(
        "DNS: the host of {source_name} cannot be resolved; check its name, and write a Service as NAME.NAMESPACE"
    )]
    Unresolved {
        /// Kind of server.
        source_name: &'static str,
    },
    /// The connection could not be opened, or broke.
    #[error(
        "connect: cannot reach {source_name}: {reason}; check the address, the protocol and that the server runs"
    )]
    Unreachable {
        /// Kind of server.
        source_name: &'static str,
        /// Error of the transport.
        reason: String,
    },
    /// The TLS handshake failed.
    #[error("TLS: no secure connection to {source_name}: {reason}")]
    Tls {
        /// Kind of server.
        source_name: &'static str,
        /// What failed, and what to do.
        reason: &'static str,
    },
    /// The server refused the credentials.
    #[error(
        "login: {source_name} refused the login: {reason}; check the credentials and their permissions"
    )]
    Login {
        /// Kind of server.
        source_name: &'static str,
        /// Status or error code.
        reason: String,
    },
    /// The server refused the query.
    #[error(
        "query: {source_name} refused the request: {reason}; check what is queried, and the log of the server"
    )]
    Refused {
        /// Kind of server.
        source_name: &'static str,
        /// Status or error code.
        reason: String,
    },
    /// The server gets too many requests.
    #[error(
        "query: the rate limit of {source_name} is reached; raise pollingInterval or the limit"
    )]
    RateLimited {
        /// Kind of server.
        source_name: &'static str,
    },
    /// The response does not contain the requested value.
    #[error(
        "parse: unusable response of {source_name}: {reason}; check the address and what is queried"
    )]
    InvalidResponse {
        /// Kind of server.
        source_name: &'static str,
        /// What is wrong with the response.
        reason: String,
    },
    /// The response exceeds the limit of a [`crate::ServerStream`]. The rest of it was not read.
    #[error(
        "parse: unusable response of {source_name}: it has at least {received} bytes, and at most {limit} are allowed; check the address and what is queried"
    )]
    TooLarge {
        /// Kind of server.
        source_name: &'static str,
        /// Number of bytes that were read or announced.
        received: usize,
        /// Maximum number of bytes.
        limit: usize,
    },
}

impl PollError {
    /// Creates the error for refused credentials.
    pub fn login(source_name: &'static str, reason: impl Into<String>) -> Self {
        let reason = reason.into();
        Self::Login {
            source_name,
            reason,
        }
    }

    /// Creates the error for a refused query.
    pub fn refused(source_name: &'static str, reason: impl Into<String>) -> Self {
        let reason = reason.into();
        Self::Refused {
            source_name,
            reason,
        }
    }

    /// Creates the error for an unusable response.
    pub fn invalid(source_name: &'static str, reason: impl Into<String>) -> Self {
        let reason = reason.into();
        Self::InvalidResponse {
            source_name,
            reason,
        }
    }

    /// Turns the refusal of a request that was part of a login into a refused login.
    #[must_use]
    pub fn at_login(self) -> Self {
        match self {
            Self::Refused {
                source_name,
                reason,
            } => Self::login(source_name, reason),
            other => other,
        }
    }

    /// Returns the step that failed, or `None` if the configuration allows no attempt.
    #[must_use]
    pub fn step(&self) -> Option<Step> {
        Some(match self {
            Self::Config(_) => return None,
            Self::Timeout { step, .. } => *step,
            Self::Unresolved { .. } => Step::Dns,
            Self::Unreachable { .. } => Step::Connect,
            Self::Tls { .. } => Step::Tls,
            Self::Login { .. } => Step::Login,
            Self::Refused { .. } | Self::RateLimited { .. } => Step::Query,
            Self::InvalidResponse { .. } | Self::TooLarge { .. } => Step::Parse,
        })
    }

    /// Returns whether a password, token or certificate that has been rotated would explain the error.
    #[must_use]
    pub fn suggests_rotation(&self) -> bool {
        matches!(self, Self::Login { .. } | Self::Tls { .. })
    }
}

fn cause_of_delay(step: Step) -> &'static str {
    match step {
        Step::Dns => "the DNS servers of the cluster",
        Step::Connect => "the address, firewalls and NetworkPolicies",
        Step::Tls | Step::Login => "the port, and whether it uses TLS",
        Step::Query | Step::Parse => "the load of the server, or raise the timeout",
    }
}
