//! What a route consists of, whichever kind of object defines it.

use std::fmt::Display;
use std::time::Duration;

use neap_units::parse_go_duration;

use super::annotations::RouteAnnotations;
use super::cold_start::Overflow;
use super::metrics::RequestMetric;
use super::rules::RouteRule;
use super::static_response::{StaticResponse, StaticRoute};
use crate::validate::is_object_name;

/// Maximum number of characters of a value in an error.
const MAX_SHOWN: usize = 200;

/// Which requests belong to a workload, and how they are answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// A request belongs to the route if one of the rules matches. Without rules, none does.
    pub rules: Vec<RouteRule>,
    /// The Service that answers.
    pub service: RouteService,
    /// The metrics by which the workload is scaled. The largest result counts. At least one.
    pub metrics: Vec<RequestMetric>,
    /// Maximum time until a pod is ready. Zero for no limit; `None` for the interceptor's default.
    pub readiness_timeout: Option<Duration>,
    /// Maximum time for the whole request. Zero and `None` as above.
    pub request_timeout: Option<Duration>,
    /// Maximum time until the headers of the response arrive. Zero and `None` as above.
    pub response_header_timeout: Option<Duration>,
    /// Maximum number of requests that wait in one interceptor. `None` for the interceptor's default.
    pub max_held: Option<u32>,
    /// What answers further requests.
    pub overflow: Overflow,
    /// The Service that answers if no pod becomes ready in time.
    pub fallback: Option<RouteService>,
    /// Response that is sent instead of waiting.
    pub placeholder: Option<StaticResponse>,
    /// Requests that do not count for scaling.
    pub static_routes: Vec<StaticRoute>,
    /// Settings for which the add-on has no fields.
    pub annotations: RouteAnnotations,
}

impl Route {
    /// Returns the hosts of all rules.
    pub fn hosts(&self) -> impl Iterator<Item = &String> {
        self.rules.iter().flat_map(|rule| &rule.hosts)
    }

    /// Returns the responses that interceptors send themselves.
    pub fn responses(&self) -> impl Iterator<Item = &StaticResponse> {
        let responses = self.static_routes.iter().map(|route| &route.response);
        responses.chain(&self.placeholder)
    }

    /// Returns the names of the ConfigMaps with bodies of responses.
    pub fn config_maps(&self) -> impl Iterator<Item = &str> {
        self.responses()
            .filter_map(|response| Some(response.body_from_config_map.as_ref()?.name.as_str()))
    }
}

/// A Service in the namespace of the route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteService {
    /// Name.
    pub name: String,
    /// Port.
    pub port: ServicePort,
}

/// Returns the name of a Service, which is the value of `field`.
pub(super) fn service_name(field: &str, name: &str, errors: &mut Errors) -> String {
    if !is_object_name(name) {
        errors.add(
            field,
            format!("{name:?}"),
            "it must be the name of a Service",
        );
    }
    name.to_owned()
}

/// A port of a Service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServicePort {
    /// By number.
    Number(i32),
    /// By name.
    Name(String),
}

impl Display for ServicePort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Name(name) => name.fmt(f),
        }
    }
}

impl ServicePort {
    /// Returns the port of which either the number or the name is set. `path` is that of the two fields.
    pub(super) fn either(
        path: &str,
        number: Option<i32>,
        name: Option<&str>,
        errors: &mut Errors,
    ) -> Self {
        let name = name.filter(|name| !name.is_empty());
        // The add-on's Go types write 0 for a number that is not set.
        match (number.filter(|number| *number != 0), name) {
            (Some(number), None) if (1..=65_535).contains(&number) => Self::Number(number),
            (Some(number), None) => {
                errors.add(&format!("{path}.port"), number, "it must be 1 to 65535");
                Self::Number(number)
            }
            (None, Some(name)) => Self::Name(name.to_owned()),
            (None, None) => {
                errors.add(path, "no port", "either port or portName must be set");
                Self::Number(0)
            }
            (Some(number), Some(name)) => {
                let both = format!("port {number} and portName {name:?}");
                errors.add(path, both, "only one of them may be set");
                Self::Number(number)
            }
        }
    }
}

/// As much of a route as is valid, and the errors of its object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedRoute {
    /// The route. It lacks invalid hosts and paths, and has defaults for invalid settings.
    pub route: Route,
    /// One message per error, with the field, its value and what is allowed.
    pub errors: Vec<String>,
    /// No error concerns which requests belong to the route, or the Service that answers them.
    pub has_valid_routing: bool,
}

impl CheckedRoute {
    /// Returns the route if there are no errors.
    pub(super) fn valid(self) -> Result<Route, InvalidRoute> {
        let Self { route, errors, .. } = self;
        if errors.is_empty() {
            Ok(route)
        } else {
            Err(InvalidRoute { errors })
        }
    }
}

/// Why an object does not define a route.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", errors.join("; "))]
pub struct InvalidRoute {
    /// One message per error, with the field, its value and what is allowed.
    pub errors: Vec<String>,
}

/// Collects the errors of an object.
#[derive(Debug, Default)]
pub(super) struct Errors(pub(super) Vec<String>);

impl Errors {
    /// Adds an error. `allowed` is a sentence such as "it must be 1 or more".
    pub(super) fn add(&mut self, field: &str, value: impl Display, allowed: impl Display) {
        let value = value.to_string();
        let message = format!("{field}: {value:.MAX_SHOWN$} is not allowed: {allowed}");
        self.0.push(message);
    }
}

/// Parses a duration such as `1m30s`. Returns `None` if it is absent or invalid.
pub(super) fn duration(field: &str, text: Option<&str>, errors: &mut Errors) -> Option<Duration> {
    let text = text.filter(|text| !text.is_empty())?;
    match parse_go_duration(text) {
        Some((negative, nanos)) if !negative || nanos == 0 => Some(Duration::from_nanos(nanos)),
        _ => {
            let allowed = "it must be a duration such as 500ms, 20s or 1m30s";
            errors.add(field, format!("{text:?}"), allowed);
            None
        }
    }
}
