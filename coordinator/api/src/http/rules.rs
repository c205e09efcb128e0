//! Which requests belong to a route.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::route::Errors;

/// Maximum number of combinations of a host and a path in one list of rules. Each takes memory in all interceptors.
const MAX_COMBINATIONS: usize = 1_000;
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
}

/// Returns hosts as interceptors compare them, so that no other spelling gets around the owner of a host.
pub(super) fn host_names<'a>(hosts: impl Iterator<Item = &'a String>) -> Vec<String> {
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

/// Checks the hosts and the size of the rules in `field`.
pub(super) fn check_rules(field: &str, rules: &[RouteRule], errors: &mut Errors) {
    let combinations: usize = rules
        .iter()
        .map(|rule| rule.hosts.len() * rule.paths.len().max(1))
        .sum();
    if combinations > MAX_COMBINATIONS {
        let value = format!("{combinations} combinations of a host and a path");
        errors.add(
            field,
            value,
            format!("there may be at most {MAX_COMBINATIONS}"),
        );
    }
    let is_name =
        |host: &String| host.len() <= MAX_HOST_BYTES && neap_units::host_name(host) == **host;
    if let Some(host) = rules
        .iter()
        .flat_map(|rule| &rule.hosts)
        .find(|host| !is_name(host))
    {
        let allowed = format!("it must be a name or an address of at most {MAX_HOST_BYTES} bytes");
        errors.add(field, format!("the host \"{host:.64}\""), allowed);
    }
    let is_long = |path: &&String| {
        path.len() > MAX_PATH_BYTES || path.trim_matches('/').split('/').count() > MAX_PATH_SEGMENTS
    };
    if let Some(path) = rules.iter().flat_map(|rule| &rule.paths).find(is_long) {
        let allowed =
            format!("it may have at most {MAX_PATH_SEGMENTS} segments and {MAX_PATH_BYTES} bytes");
        errors.add(field, format!("the path \"{path:.64}\""), allowed);
    }
}
