//! Times the last steps of a cold start. The leader observes the others.

use neap_proto::http;
use tokio::time::Instant;

/// How far the cold start of a route has come.
#[derive(Clone, Copy, Debug)]
pub(super) enum ColdStart {
    /// There is none, or it has been reported.
    None,
    Held,
    Listening(Instant),
    Answered {
        listening: Instant,
        first_byte: Instant,
    },
}

impl ColdStart {
    /// A request that waited has got an endpoint.
    pub(super) fn on_release(&mut self) {
        if let Self::Held = self {
            *self = Self::Listening(Instant::now());
        }
    }

    /// A request that waited has got its response.
    pub(super) fn on_response(&mut self) {
        if let Self::Listening(listening) = *self {
            *self = Self::Answered {
                listening,
                first_byte: Instant::now(),
            };
        }
    }

    /// Returns the report of a finished cold start, once.
    pub(super) fn take_report(&mut self) -> Option<http::ColdStart> {
        let Self::Answered {
            listening,
            first_byte,
        } = *self
        else {
            return None;
        };
        *self = Self::None;
        let age = |at: Instant| u64::try_from(at.elapsed().as_micros()).unwrap_or(u64::MAX);
        Some(http::ColdStart {
            listening_age_us: age(listening),
            first_byte_age_us: age(first_byte),
        })
    }
}
