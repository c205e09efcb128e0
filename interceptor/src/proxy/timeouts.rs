//! Time limits of a request.

use std::time::Duration;

use neap_proto::http::Route;
use tokio::time::Instant;

/// Maximum time that a request waits if its route sets no limit.
const MAX_WAIT: Duration = Duration::from_secs(3600);
/// The same for a route with a fallback, as in the add-on.
const FALLBACK_WAIT: Duration = Duration::from_secs(30);

/// Time limits. `None` for no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timeouts {
    /// Until an endpoint is ready.
    pub(crate) readiness: Option<Duration>,
    /// Of the whole request.
    pub(crate) request: Option<Duration>,
    /// From the end of the request to the response's headers.
    pub(crate) response_header: Option<Duration>,
}

impl Timeouts {
    /// Returns the limits of a route. `self` has the defaults.
    pub(super) fn of(self, route: &Route) -> Self {
        let timeouts = route.timeouts.unwrap_or_default();
        let or = |millis: Option<u64>, default| match millis {
            Some(0) => None,
            Some(millis) => Some(Duration::from_millis(millis)),
            None => default,
        };
        Self {
            readiness: or(timeouts.readiness_ms, self.readiness)
                .or(route.fallback.as_ref().map(|_| FALLBACK_WAIT)),
            request: or(timeouts.request_ms, self.request),
            response_header: or(timeouts.response_header_ms, self.response_header),
        }
    }

    /// Returns when a request that arrived at `arrival` has to be complete.
    pub(super) fn request_deadline(&self, arrival: Instant) -> Option<Instant> {
        arrival.checked_add(self.request?)
    }

    /// Returns until when a request that arrived at `arrival` may wait for an endpoint.
    pub(super) fn wait_deadline(&self, arrival: Instant) -> Instant {
        let limits = [self.readiness, self.request].into_iter().flatten();
        let limit = limits.min().unwrap_or(MAX_WAIT);
        arrival.checked_add(limit).unwrap_or(arrival + MAX_WAIT)
    }
}

#[cfg(test)]
mod tests {
    use neap_proto::http::Timeouts as RouteTimeouts;

    use super::*;

    #[tokio::test]
    async fn a_route_overrides_the_defaults_and_zero_means_no_limit() {
        let second = Duration::from_secs(1);
        let defaults = Timeouts {
            readiness: Some(second),
            request: None,
            response_header: Some(second),
        };
        assert_eq!(defaults.of(&Route::default()), defaults);
        let route = Route {
            timeouts: Some(RouteTimeouts {
                readiness_ms: Some(0),
                request_ms: Some(500),
                response_header_ms: None,
            }),
            ..Default::default()
        };
        let timeouts = defaults.of(&route);
        let expected = Timeouts {
            readiness: None,
            request: Some(second / 2),
            response_header: Some(second),
        };
        assert_eq!(timeouts, expected);
        let now = Instant::now();
        assert_eq!(timeouts.wait_deadline(now), now + second / 2);
        assert_eq!(defaults.wait_deadline(now), now + second);
        assert_eq!(defaults.request_deadline(now), None);
    }
}
