//! Placeholders, and the responses of static routes.

use std::collections::HashMap;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};

/// A response that the interceptor sends itself.
#[derive(Debug)]
pub(crate) struct StaticResponse {
    status: StatusCode,
    headers: HeaderMap,
    body: Option<Page>,
    /// Bodies by the path of the request, without its first slash.
    pages: HashMap<String, Page>,
}

#[derive(Debug)]
struct Page {
    content: Bytes,
    content_type: &'static str,
}

impl StaticResponse {
    pub(crate) fn new(message: &neap_proto::http::StaticResponse) -> Self {
        let status = u16::try_from(message.status)
            .ok()
            .and_then(|code| code.try_into().ok());
        let headers = message
            .headers
            .iter()
            .filter_map(|header| Some((header.name.parse().ok()?, header.value().parse().ok()?)));
        let mut headers: HeaderMap = headers.collect();
        // An Ingress shares its connections between tenants. With a wrong length, one could forge the response to another.
        headers.remove(header::CONTENT_LENGTH);
        let page = |page: &neap_proto::http::Page| Page {
            content: page.content.clone().into(),
            content_type: content_type(&page.name, &page.content),
        };
        Self {
            status: status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
            headers,
            body: message.body.as_ref().map(page),
            pages: message
                .pages
                .iter()
                .map(|one| (one.name.clone(), page(one)))
                .collect(),
        }
    }

    /// Returns the response to a request for `path`. As in the add-on, a missing page has an empty body.
    pub(crate) fn for_path(&self, path: &str) -> Response<Bytes> {
        let name = path
            .strip_prefix('/')
            .filter(|name| !name.is_empty())
            .unwrap_or("index.html");
        let mut response = Response::default();
        *response.status_mut() = self.status;
        *response.headers_mut() = self.headers.clone();
        if let Some(page) = self.body.as_ref().or_else(|| self.pages.get(name)) {
            let content_type = HeaderValue::from_static(page.content_type);
            response
                .headers_mut()
                .entry(header::CONTENT_TYPE)
                .or_insert(content_type);
            *response.body_mut() = page.content.clone();
        }
        response
    }
}

/// Covers what a waiting page consists of. The headers of the response can name any other type.
fn content_type(name: &str, content: &[u8]) -> &'static str {
    const HTML: &str = "text/html; charset=utf-8";
    match name.rsplit_once('.').map_or("", |(_, extension)| extension) {
        "html" | "htm" => HTML,
        "" if content.trim_ascii_start().starts_with(b"<") => HTML,
        "css" => "text/css; charset=utf-8",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "json" => "application/json",
        "xml" => "text/xml; charset=utf-8",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "jpg" | "jpeg" => "image/jpeg",
        "gif" => "image/gif",
        "ico" => "image/x-icon",
        _ => "text/plain; charset=utf-8",
    }
}
