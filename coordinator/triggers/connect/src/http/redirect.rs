//! Redirects that do not pass credentials on.

use reqwest::header::LOCATION;
use reqwest::{Method, Request, Response, StatusCode, Url};

/// Returns the request that `response` redirects to. Headers are kept only on the same server, because they may contain
/// credentials. Only a GET goes to another server, for the same reason.
pub(super) fn redirected(mut request: Request, response: &Response) -> Option<Request> {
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
        request.headers_mut().clear();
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
