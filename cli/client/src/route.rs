//! Chooses between the proxy of the API server and a port-forward.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use neap_console::error::CliError;
use tokio::time::{Instant, sleep_until};

use crate::pod_request::{PodPort, ProxyError, Response};

/// Time after which a port-forward is tried beside the proxy. If a firewall drops its packets, the API server itself
/// gives up only after 30 s.
const HEAD_START: Duration = Duration::from_secs(2);

/// Why neither way gave a response.
pub(crate) enum RouteError {
    /// The API server did not respond.
    ApiServer(CliError),
    /// Both ways to the pod failed, for these reasons.
    Pod { proxy: String, port_forward: String },
}

/// The way to the pods that has worked last.
#[derive(Debug, Default)]
pub struct Route {
    prefers_port_forward: AtomicBool,
}

impl Route {
    /// Like [`Self::race`], for a coordinator. The error has the remedies.
    pub(crate) async fn fetch(
        &self,
        pod: &PodPort,
        proxied: impl Future<Output = Result<Response, ProxyError>> + Unpin,
        forwarded: impl Future<Output = Result<Response, String>> + Unpin,
        timeout: Duration,
    ) -> Result<Response, CliError> {
        let response = self.race(proxied, forwarded, timeout).await;
        response.map_err(|error| match error {
            RouteError::ApiServer(error) => error,
            RouteError::Pod { proxy, port_forward } => CliError::Unreachable(format!(
                "the API server cannot reach {pod} ({proxy}), and a port-forward failed too ({port_forward}). If the \
                 pod and its node are running, a firewall or a NetworkPolicy blocks the port. Open it for the control \
                 plane, set coordinator.ports.http to an open port (neap doctor finds one), or ask for the permissions get and \
                 create on pods/portforward"
            )),
        })
    }

    /// Returns the first response of two requests to a pod. The preferred one starts at once, the other when that has
    /// failed or is slow.
    ///
    /// # Errors
    /// Both have failed or taken longer than `timeout`, or the API server does not respond.
    pub(crate) async fn race(
        &self,
        mut proxied: impl Future<Output = Result<Response, ProxyError>> + Unpin,
        mut forwarded: impl Future<Output = Result<Response, String>> + Unpin,
        timeout: Duration,
    ) -> Result<Response, RouteError> {
        let started = Instant::now();
        let mut forwards = self.prefers_port_forward.load(Ordering::Relaxed);
        let mut proxies = !forwards;
        let (mut proxy_error, mut forward_error) = (None, None);
        while proxy_error.is_none() || forward_error.is_none() {
            tokio::select! {
                answer = &mut proxied, if proxies && proxy_error.is_none() => match answer {
                    Ok(response) => {
                        self.prefers_port_forward.store(false, Ordering::Relaxed);
                        return Ok(response);
                    }
                    Err(ProxyError::ApiServer(error)) => return Err(RouteError::ApiServer(error)),
                    Err(ProxyError::Pod(reason)) => proxy_error = Some(reason),
                },
                answer = &mut forwarded, if forwards && forward_error.is_none() => match answer {
                    Ok(response) => {
                        self.prefers_port_forward.store(true, Ordering::Relaxed);
                        return Ok(response);
                    }
                    Err(reason) => forward_error = Some(reason),
                },
                () = sleep_until(started + HEAD_START), if !(proxies && forwards) => {}
                () = sleep_until(started + timeout) => break,
            }
            (proxies, forwards) = (true, true);
        }
        let silence = || format!("no answer within {} s", timeout.as_secs());
        Err(RouteError::Pod {
            proxy: proxy_error.unwrap_or_else(silence),
            port_forward: forward_error.unwrap_or_else(silence),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// Seconds until a fake request ends, and whether it has a response then.
    type Fake = (u64, bool);
    const FAST: Fake = (0, true);
    const REFUSED: Fake = (0, false);
    const DROPPED: Fake = (30, false);

    /// Returns the way that has answered or the error, and the ways that were tried.
    async fn fetch(route: &Route, proxy: Fake, forward: Fake) -> (String, Vec<&'static str>) {
        let tried = RefCell::new(Vec::new());
        let request = async |way: &'static str, (seconds, responds): Fake| {
            tried.borrow_mut().push(way);
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            let response = (http::StatusCode::OK, way.as_bytes().to_vec());
            responds.then_some(response).ok_or("refused".to_owned())
        };
        let pod = PodPort {
            namespace: "neap".to_owned(),
            name: "c-0".to_owned(),
            port: 9702,
        };
        let proxied = Box::pin(async { request("proxy", proxy).await.map_err(ProxyError::Pod) });
        let forwarded = Box::pin(request("forward", forward));
        let timeout = Duration::from_secs(15);
        let answer = match route.fetch(&pod, proxied, forwarded, timeout).await {
            Ok((_, body)) => String::from_utf8(body).unwrap(),
            Err(error) => error.to_string(),
        };
        (answer, tried.take())
    }

    #[tokio::test(start_paused = true)]
    async fn a_proxy_that_works_needs_no_port_forward() {
        let route = Route::default();
        let answer = fetch(&route, FAST, FAST).await;
        assert_eq!(answer, ("proxy".to_owned(), vec!["proxy"]));
        assert_eq!(fetch(&route, (10, true), REFUSED).await.0, "proxy");
    }

    #[tokio::test(start_paused = true)]
    async fn a_blocked_port_is_tried_only_once() {
        for blocked in [DROPPED, REFUSED] {
            let route = Route::default();
            let first = fetch(&route, blocked, FAST).await;
            assert_eq!(first, ("forward".to_owned(), vec!["proxy", "forward"]));
            let second = fetch(&route, blocked, FAST).await;
            assert_eq!(second, ("forward".to_owned(), vec!["forward"]));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_error_has_both_reasons() {
        let (error, _) = fetch(&Route::default(), DROPPED, REFUSED).await;
        let expected = "port 9702 of pod neap/c-0 (no answer within 15 s), and a port-forward failed too (refused)";
        assert!(error.contains(expected), "{error}");
    }
}
