//! Which requests belong to a route.

use http::{HeaderName, HeaderValue};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::errors::Errors;

/// Maximum number of combinations of a host and a path in one list of rules. Each takes memory in all interceptors.
pub const MAX_COMBINATIONS: usize = 1_000;
const MAX_HOST_BYTES: usize = 253;
const MAX_PATH_BYTES: usize = 512;
const MAX_PATH_SEGMENTS: usize = 16;

/// Conditions that must all hold. An empty list always holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RouteRule {
    /// Host names in lower case and without a port, at least one. `*` for all, `*.example.com` for all below example.com.
    pub hosts: Vec<String>,
    /// Prefixes of the path, in whole segments.
    pub paths: Vec<String>,
    /// Headers of the request.
    pub headers: Vec<HeaderMatch>,
}

impl RouteRule {
    /// Returns the number of combinations of a host and a path.
    pub fn combinations(&self) -> usize {
        self.hosts.len() * self.paths.len().max(1)
    }
}

/// A condition on a header of the request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HeaderMatch {
    /// Name of the header.
    #[schemars(length(min = 1))]
    pub name: String,
    /// Exact value. Without it, the header only has to be present.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
}

/// Conditions that must all hold. An empty list always holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoutingRule {
    /// Host names, such as example.com or *.example.com. One of them must match.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    /// Paths, one of which must match.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<PathPrefix>,
    /// Headers, which must all match.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<HeaderMatch>,
}

/// A condition on the path of the request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PathPrefix {
    /// Prefix of the path, in whole segments.
    pub value: String,
}

impl RoutingRule {
    /// Returns the rule in the form that both kinds of objects share.
    pub fn rule(&self) -> RouteRule {
        RouteRule {
            hosts: host_names(self.hosts.iter()),
            paths: self.paths.iter().map(|path| path.value.clone()).collect(),
            headers: self.headers.clone(),
        }
    }

    fn combinations(&self) -> usize {
        self.hosts.len().max(1) * self.paths.len().max(1)
    }
}

/// Returns hosts as interceptors compare them, so that no other spelling gets around the owner of a host.
fn host_names<'a>(hosts: impl Iterator<Item = &'a String>) -> Vec<String> {
    let name = |host: &String| match &*neap_units::host_name(host) {
        "" => "*".to_owned(),
        name => name.to_owned(),
    };
    let names: Vec<_> = hosts.map(name).collect();
    if names.is_empty() {
        vec!["*".to_owned()]
    } else {
        names
    }
}

/// Checks the rules in `field`, and returns their valid part.
pub(super) fn valid_rules(
    field: &str,
    rules: &[RoutingRule],
    errors: &mut Errors,
) -> Vec<RouteRule> {
    check_rules(field, rules.iter(), errors);
    let mut combinations_left = MAX_COMBINATIONS;
    let valid = rules
        .iter()
        .filter_map(|rule| valid_part(rule, &mut combinations_left));
    valid.map(|rule| rule.rule()).collect()
}

/// Checks the conditions and the size of the rules in `field`.
pub(super) fn check_rules<'a>(
    field: &str,
    rules: impl Iterator<Item = &'a RoutingRule> + Clone,
    errors: &mut Errors,
) {
    let combinations: usize = rules.clone().map(RoutingRule::combinations).sum();
    if combinations > MAX_COMBINATIONS {
        let value = format!("{combinations} combinations of a host and a path");
        errors.add(
            field,
            value,
            format!("there may be at most {MAX_COMBINATIONS}"),
        );
    }
    let mut hosts = rules.clone().flat_map(|rule| &rule.hosts);
    if let Some(host) = hosts.find(|host| !is_host(host)) {
        let allowed = format!("it must be a name or an address of at most {MAX_HOST_BYTES} bytes");
        errors.add(field, format!("the host \"{host:.64}\""), allowed);
    }
    let mut paths = rules.clone().flat_map(|rule| &rule.paths);
    if let Some(PathPrefix { value }) = paths.find(|path| !is_path(path)) {
        let allowed =
            format!("it may have at most {MAX_PATH_SEGMENTS} segments and {MAX_PATH_BYTES} bytes");
        errors.add(field, format!("the path \"{value:.64}\""), allowed);
    }
    let mut headers = rules.flat_map(|rule| &rule.headers);
    if let Some(HeaderMatch { name, value }) = headers.find(|header| !is_header(header)) {
        let value = value.as_deref().unwrap_or_default();
        let header = format!("the header {name:?}: {value:?}");
        errors.add(field, header, "it must be a valid HTTP header");
    }
}

/// Returns a rule without its invalid hosts and paths, and without those beyond `combinations_left`. It matches no request
/// that the whole rule does not match.
pub(super) fn valid_part(rule: &RoutingRule, combinations_left: &mut usize) -> Option<RoutingRule> {
    let mut valid = rule.clone();
    valid.hosts.retain(|host| is_host(host));
    valid.paths.retain(is_path);
    // An empty list would match all requests.
    let has_lost_all = valid.hosts.is_empty() != rule.hosts.is_empty()
        || valid.paths.is_empty() != rule.paths.is_empty();
    if has_lost_all || !rule.headers.iter().all(is_header) || *combinations_left == 0 {
        return None;
    }
    valid.paths.truncate(*combinations_left);
    valid
        .hosts
        .truncate(*combinations_left / valid.paths.len().max(1));
    *combinations_left -= valid.combinations();
    Some(valid)
}

fn is_host(host: &str) -> bool {
    let name = neap_units::host_name(host);
    // Of a URL, the name would be its scheme.
    let is_url_or_list = host.contains(['/', ',', ' ']);
    !is_url_or_list && name.len() <= MAX_HOST_BYTES && neap_units::host_name(&name) == name
}

fn is_path(PathPrefix { value }: &PathPrefix) -> bool {
    value.len() <= MAX_PATH_BYTES && value.trim_matches('/').split('/').count() <= MAX_PATH_SEGMENTS
}

fn is_header(HeaderMatch { name, value }: &HeaderMatch) -> bool {
    let is_value = |value: &str| value.parse::<HeaderValue>().is_ok();
    name.parse::<HeaderName>().is_ok() && value.as_deref().is_none_or(is_value)
}
