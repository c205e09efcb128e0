//! Compares a request with rules among which there is no precedence.

use http::HeaderMap;
use neap_proto::http::Rule;
use neap_units::host_name;

use super::entry::Headers;
use super::{host, path};

/// Rules of which one has to match.
#[derive(Debug)]
pub(crate) struct Matcher(Vec<(Rule, Headers)>);

impl Matcher {
    pub(crate) fn new(rules: &[Rule]) -> Self {
        Self(
            rules
                .iter()
                .filter_map(|rule| Some((rule.clone(), Headers::new(rule)?)))
                .collect(),
        )
    }

    /// `host` may have a port, and `path` is escaped.
    pub(crate) fn matches(&self, host: &str, path: &str, headers: &HeaderMap) -> bool {
        let (name, path) = (host_name(host), path::unescape(path));
        let is_host = |host: &String| {
            let host = host_name(host);
            match host.strip_prefix('*') {
                Some(expected) => host::suffixes(&name).any(|suffix| suffix == expected),
                None => host.is_empty() || host == name,
            }
        };
        let is_prefix = |prefix: &String| {
            let mut segments = path::segments(&path);
            path::segments(prefix.as_bytes()).all(|expected| segments.next() == Some(expected))
        };
        self.0.iter().any(|(rule, conditions)| {
            (rule.hosts.is_empty() || rule.hosts.iter().any(is_host))
                && (rule.paths.is_empty() || rule.paths.iter().any(is_prefix))
                && conditions.matches(headers)
        })
    }
}
