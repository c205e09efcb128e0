//! Responses that the interceptor sends itself.

use std::collections::BTreeMap;

use http::{HeaderName, HeaderValue};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::errors::Errors;
use super::rules::{MAX_COMBINATIONS, RoutingRule, check_rules, valid_part};
use crate::open_enum::open_enum;

/// Maximum length of a body in the object, in characters.
const MAX_BODY: usize = 32_768;
const MAX_HEADERS: usize = 64;
/// Each request of a route is compared with all of its static routes.
const MAX_STATIC_ROUTES: usize = 32;

/// A response that the interceptor sends itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StaticResponse {
    /// Status. Defaults to 503 for a placeholder, and to 200 for a static route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status_code: Option<i32>,
    /// The body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// Takes the body from a ConfigMap with the label http.keda.sh/response-body=true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body_from_config_map: Option<ConfigMapKeyRef>,
    /// Headers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
}

/// A value of a ConfigMap in the same namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConfigMapKeyRef {
    /// Name of the ConfigMap.
    pub name: String,
    /// Key of the value. Defaults to the path of the request, and to index.html for /.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// Requests that neither wait for a pod nor count for scaling, such as health checks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StaticRoute {
    /// One of the rules has to match.
    pub rules: Vec<RoutingRule>,
    /// The response.
    pub response: StaticResponse,
    /// When the response is sent: WhenUnavailable (while no pod is ready, the default) or Always.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response_mode: Option<ResponseMode>,
}

open_enum! {
    /// When the response of a static route is sent.
    ResponseMode {
        /// Also while a pod is ready.
        Always = "Always",
        /// While no pod is ready.
        WhenUnavailable = "WhenUnavailable",
    }
}

impl StaticResponse {
    /// Returns the response, which is the field `path`, or the default one if it is invalid.
    pub(super) fn or_default(&self, path: &str, errors: &mut Errors) -> Self {
        let known = errors.0.len();
        self.check(path, errors);
        if errors.0.len() == known {
            self.clone()
        } else {
            Self::default()
        }
    }

    fn check(&self, path: &str, errors: &mut Errors) {
        let field = |name: &str| format!("{path}.{name}");
        if let Some(status) = self.status_code.filter(|code| !(200..=599).contains(code)) {
            errors.add(&field("statusCode"), status, "it must be 200 to 599");
        }
        let length = self.body.as_ref().map_or(0, |body| body.chars().count());
        if length > MAX_BODY {
            errors.add(
                &field("body"),
                format!("a length of {length}"),
                format!("it may have at most {MAX_BODY} characters"),
            );
        }
        if let Some(ConfigMapKeyRef { name, .. }) = &self.body_from_config_map {
            if self.body.is_some() {
                errors.add(
                    path,
                    "body and bodyFromConfigMap",
                    "only one of them may be set",
                );
            }
            // The name becomes part of a URL.
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '.';
            if !name.starts_with(char::is_alphanumeric) || !name.chars().all(is_allowed) {
                errors.add(
                    &field("bodyFromConfigMap.name"),
                    format!("{name:?}"),
                    "it must be the name of a ConfigMap",
                );
            }
        }
        if self.headers.len() > MAX_HEADERS {
            errors.add(
                &field("headers"),
                format!("a number of {}", self.headers.len()),
                format!("there may be at most {MAX_HEADERS}"),
            );
        }
        let is_invalid = |(name, value): &(&String, &String)| {
            name.parse::<HeaderName>().is_err() || value.parse::<HeaderValue>().is_err()
        };
        if let Some((name, value)) = self.headers.iter().find(is_invalid) {
            errors.add(
                &field("headers"),
                format!("{name:?}: {value:?}"),
                "it must be a valid HTTP header",
            );
        }
    }
}

/// Checks `spec.staticRoutes`, and returns their valid part.
pub(super) fn valid_static_routes(routes: &[StaticRoute], errors: &mut Errors) -> Vec<StaticRoute> {
    let path = "spec.staticRoutes";
    if routes.len() > MAX_STATIC_ROUTES {
        let allowed = format!("there may be at most {MAX_STATIC_ROUTES}");
        errors.add(path, format!("a number of {}", routes.len()), allowed);
    }
    let routes = routes.iter().take(MAX_STATIC_ROUTES);
    check_rules(path, routes.clone().flat_map(|route| &route.rules), errors);
    let mut combinations_left = MAX_COMBINATIONS;
    let valid = routes.enumerate().map(|(index, route)| {
        let field = format!("{path}[{index}].response");
        let response = route.response.or_default(&field, errors);
        if let Some(ResponseMode::Other(mode)) = &route.response_mode {
            errors.add(
                &format!("{path}[{index}].responseMode"),
                mode,
                "it must be Always or WhenUnavailable",
            );
        }
        let rules = route.rules.iter();
        StaticRoute {
            rules: rules
                .filter_map(|rule| valid_part(rule, &mut combinations_left))
                .collect(),
            response,
            response_mode: route.response_mode.clone().filter(ResponseMode::is_known),
        }
    });
    valid.collect()
}
