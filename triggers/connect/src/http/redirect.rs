//! Redirects that do not pass credentials on.

use reqwest::header::LOCATION;
use reqwest::{Method, Request, Response, StatusCode, Url};

/// Returns the request that `response` redirects to. Only a GET goes to another server, and without its headers, because
/// they may contain credentials. It keeps them for a subdomain that `may_log_in_at` accepts, as in Go: Pulsar redirects
/// from its Service to one of its pods.
pub(super) fn redirected(
    mut request: Request,
    response: &Response,
    may_log_in_at: impl Fn(&Url) -> bool,
) -> Option<Request> {
    let is_get = request.method() == Method::GET;
    match response.status() {
        StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND | StatusCode::SEE_OTHER if is_get => {}
        StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT => {}
        _ => return None,
    }
    let location = response.headers().get(LOCATION)?.to_str().ok()?;
    let url = request.url().join(location).ok()?;
    if !matches!(url.scheme(), "http" | "https") {
        return None;
    }
    if !is_same_server(request.url(), &url) {
        if !is_get {
            return None;
        }
        if !(is_subdomain(request.url(), &url) && may_log_in_at(&url)) {
            request.headers_mut().clear();
        }
    }
    *request.url_mut() = url;
    Some(request)
}

/// Returns whether two URLs have the same host and port, or differ only in that the second one uses HTTPS.
fn is_same_server(from: &Url, to: &Url) -> bool {
    let is_upgrade = from.scheme() == "http"
        && to.scheme() == "https"
        && (from.port(), to.port()) == (None, None);
    from.host() == to.host() && (from.origin() == to.origin() || is_upgrade)
}

/// Returns whether the host of `to` is below that of `from`, with the same scheme.
fn is_subdomain(from: &Url, to: &Url) -> bool {
    let prefix = || to.domain()?.strip_suffix(from.domain()?);
    from.scheme() == to.scheme() && prefix().is_some_and(|prefix| prefix.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use reqwest::header::AUTHORIZATION;

    use super::*;

    #[test]
    fn a_login_follows_a_redirect_only_to_an_allowed_subdomain() {
        for (location, is_allowed, keeps_login) in [
            ("https://broker-0.broker.shop:8443/", true, true),
            ("https://broker-0.broker.shop/", false, false),
            ("http://broker-0.broker.shop/", true, false),
            ("https://otherbroker.shop/", true, false),
            ("https://broker.shop:8443/", true, false),
        ] {
            let mut request = Request::new(Method::GET, "https://broker.shop/".parse().unwrap());
            request
                .headers_mut()
                .insert(AUTHORIZATION, "a".parse().unwrap());
            let response = http::Response::builder()
                .status(307)
                .header(LOCATION, location);
            let response = response.body("").unwrap().into();
            let next = redirected(request, &response, |_| is_allowed).unwrap();
            assert_eq!(
                next.headers().contains_key(AUTHORIZATION),
                keeps_login,
                "{location}"
            );
        }
    }
}
