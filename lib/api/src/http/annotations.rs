//! Settings of a route for which the add-on has no fields. As annotations, they also work with the add-on's definitions.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;

use super::errors::Errors;
use crate::keys;

/// Neap's annotations of an HTTPScaledObject or InterceptorRoute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteAnnotations {
    /// [`keys::MAX_REQUESTS_PER_POD`].
    pub max_requests_per_pod: Option<NonZeroU32>,
    /// [`keys::PROBE_PODS`].
    pub probes_pods: bool,
    /// [`keys::BYPASS_WHEN_WARM`].
    pub bypasses_when_warm: bool,
    /// [`keys::SHARE_HOSTS_WITH`].
    shares_hosts_with: BTreeSet<String>,
}

impl RouteAnnotations {
    pub(super) fn parse(annotations: &BTreeMap<String, String>, errors: &mut Errors) -> Self {
        let max = read(
            annotations,
            keys::MAX_REQUESTS_PER_POD,
            |text| text.parse().ok(),
            "it must be a whole number, 1 or more",
            errors,
        );
        let probes = read(
            annotations,
            keys::PROBE_PODS,
            keys::parse_bool,
            "it must be true or false",
            errors,
        );
        let bypasses = read(
            annotations,
            keys::BYPASS_WHEN_WARM,
            keys::parse_bool,
            "it must be true or false",
            errors,
        );
        let shared = annotations.get(keys::SHARE_HOSTS_WITH).into_iter();
        Self {
            max_requests_per_pod: max,
            // These are rarely set to their defaults, so a misspelt value stands for the opposite.
            probes_pods: probes.unwrap_or_else(|| !annotations.contains_key(keys::PROBE_PODS)),
            bypasses_when_warm: bypasses
                .unwrap_or_else(|| annotations.contains_key(keys::BYPASS_WHEN_WARM)),
            shares_hosts_with: shared
                .flat_map(|list| list.split(','))
                .map(|name| name.trim().to_owned())
                .collect(),
        }
    }

    /// Whether the routes of `namespace` may use the hosts of this one.
    pub fn shares_hosts_with(&self, namespace: &str) -> bool {
        self.shares_hosts_with.contains("*") || self.shares_hosts_with.contains(namespace)
    }
}

fn read<T>(
    annotations: &BTreeMap<String, String>,
    key: &str,
    parse: fn(&str) -> Option<T>,
    allowed: &str,
    errors: &mut Errors,
) -> Option<T> {
    let text = annotations.get(key)?;
    let value = parse(text);
    if value.is_none() {
        errors.add(
            &format!("metadata.annotations[{key}]"),
            format!("{text:?}"),
            allowed,
        );
    }
    value
}
