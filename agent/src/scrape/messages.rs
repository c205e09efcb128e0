//! The messages between the agent and its parser. Both are the same program, so the format may change freely.
//!
//! The parser's standard input is a packet socket. Each packet is a [`Request`] with a socket attached. On its standard
//! output, each [`Answer`] follows its length, as four bytes in little-endian order.

use std::time::Duration;

use neap_proto::node::ScrapedSeries;

/// Time for connecting and for the whole answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum size of a [`Request`], bytes. It fits the default buffer of a socket.
pub(super) const MAX_REQUEST: usize = 160 * 1024;
/// Maximum size of an [`Answer`], bytes.
pub(super) const MAX_ANSWER: usize = 1024 * 1024;
/// Maximum size of a [`Selected`], bytes.
pub(super) const MAX_SELECTED: usize = 256 * 1024;

/// Asks the parser to read one HTTP response from a socket.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Request {
    /// Repeated in the answer. Never 0.
    #[prost(uint64, tag = "1")]
    pub(super) token: u64,
    #[prost(string, tag = "2")]
    pub(super) namespace: String,
    /// CLOCK_BOOTTIME at which the parser gives up.
    #[prost(uint64, tag = "3")]
    pub(super) deadline_ns: u64,
    /// Encoded ScrapeDirectives that have only selectors, labels and max_series.
    #[prost(bytes = "vec", repeated, tag = "4")]
    pub(super) selections: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Answer {
    /// 0 if the parser cannot work at all. `problem` has the reason.
    #[prost(uint64, tag = "1")]
    pub(super) token: u64,
    /// CLOCK_BOOTTIME of the first byte; 0 if there was none.
    #[prost(uint64, tag = "2")]
    pub(super) began_ns: u64,
    #[prost(uint64, tag = "3")]
    pub(super) bytes: u64,
    #[prost(uint64, tag = "4")]
    pub(super) cpu_us: u64,
    /// The connection can carry another request.
    #[prost(bool, tag = "5")]
    pub(super) keep_alive: bool,
    #[prost(message, optional, tag = "6")]
    pub(super) problem: Option<Problem>,
    /// Without a problem: an encoded [`Selected`] for each selection.
    #[prost(bytes = "vec", repeated, tag = "7")]
    pub(super) results: Vec<Vec<u8>>,
}

/// The result for one selection.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Selected {
    #[prost(message, optional, tag = "1")]
    pub(super) problem: Option<Problem>,
    #[prost(message, repeated, tag = "2")]
    pub(super) series: Vec<ScrapedSeries>,
    #[prost(double, repeated, tag = "3")]
    pub(super) values: Vec<f64>,
}

/// Why a scrape has no result.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Problem {
    #[prost(enumeration = "Reason", tag = "1")]
    pub(super) reason: i32,
    /// For users. It contains no text of the pod's answer.
    #[prost(string, tag = "2")]
    pub(super) text: String,
}

impl Problem {
    pub(super) fn timeout() -> Self {
        Reason::Timeout.because(format!("no complete answer within {TIMEOUT:?}"))
    }
}

/// The kind of a [`Problem`], for metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(super) enum Reason {
    Parser = 0,
    Directive = 1,
    Connection = 2,
    Timeout = 3,
    Answer = 4,
    Limit = 5,
}

impl Reason {
    pub(super) fn because(self, text: impl Into<String>) -> Problem {
        Problem {
            reason: self.into(),
            text: text.into(),
        }
    }

    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Parser => "parser",
            Self::Directive => "directive",
            Self::Connection => "connection",
            Self::Timeout => "timeout",
            Self::Answer => "answer",
            Self::Limit => "limit",
        }
    }
}
