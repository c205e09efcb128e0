//! Why streams end.

use std::time::Duration;

use crate::credentials::CredentialsError;

/// Why a stream ended or could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum EndReason {
    /// The token or the CA file cannot be used.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// No connection, or the server's certificate is not valid.
    #[error("cannot connect")]
    Connect(#[source] tonic::transport::Error),
    /// The coordinator accepted the connection, but sent nothing for the given time.
    #[error("no answer within {0:?}")]
    NoAnswer(Duration),
    /// The coordinator ended the stream with an error.
    #[error("the coordinator ended the stream: {} ({})", .0.message(), code_label(.0.code()))]
    Status(#[source] Box<tonic::Status>),
    /// The coordinator ended the stream without an error.
    #[error("the coordinator closed the stream")]
    Closed,
    /// The leader did not acknowledge samples for the given time.
    #[error("samples not acknowledged for {0:?}")]
    Silent(Duration),
    /// The task of the stream panicked.
    #[error(transparent)]
    Panic(#[from] neap_tasks::Panic),
}

impl EndReason {
    /// Returns the value of the metric label `reason`.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Credentials(_) => "credentials",
            Self::Connect(_) | Self::NoAnswer(_) => "connect",
            Self::Status(status) => code_label(status.code()),
            Self::Closed => "closed",
            Self::Silent(_) => "silent",
            Self::Panic(_) => "panic",
        }
    }
}

fn code_label(code: tonic::Code) -> &'static str {
    match code {
        tonic::Code::Unauthenticated => "unauthenticated",
        tonic::Code::PermissionDenied => "permission_denied",
        tonic::Code::FailedPrecondition => "failed_precondition",
        tonic::Code::ResourceExhausted => "resource_exhausted",
        tonic::Code::Unavailable => "unavailable",
        _ => "other",
    }
}
