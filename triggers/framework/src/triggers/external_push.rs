//! The `external-push` trigger of KEDA's HTTP add-on: the requests of an HTTPScaledObject or InterceptorRoute.
//!
//! Neap's interceptors report them, so no external scaler is called. Other scalers are the subject of a driver crate.

use neap_api::http::{RequestMetric, RouteId, RouteKind};
use neap_connect::FieldError;
use neap_units::MilliValue;

use crate::built::{Activation, BuiltTrigger, MetricSpec, Requests, Source, TargetValue};
use crate::config::TriggerConfig;
use crate::external_metric::external_kind;
use crate::metadata;
use crate::name::metric_name;
use crate::registry::BuildResult;

crate::fields! { FIELDS:
    HTTP_SCALED_OBJECT = Text("httpScaledObject"),
    INTERCEPTOR_ROUTE = Text("interceptorRoute"),
    SCALER_ADDRESS = Text("scalerAddress"),
}

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    http_requests_trigger(config).unwrap_or_else(|| {
        let allowed = "name an httpScaledObject or interceptorRoute";
        Err(vec![FieldError::missing(HTTP_SCALED_OBJECT, allowed)])
    })
}

/// Builds an `external-push` trigger if it names an HTTPScaledObject or InterceptorRoute.
#[must_use]
pub fn http_requests_trigger(config: &TriggerConfig) -> Option<BuildResult> {
    let route = RouteId::of_trigger(
        &config.trigger_type,
        &config.metadata,
        config.object.namespace.as_str(),
    )?;
    Some(build_for_route(config, route))
}

fn build_for_route(config: &TriggerConfig, route: RouteId) -> BuildResult {
    let (settings, mut errors) = metadata::read(&[FIELDS], config);
    let kind = external_kind(config, &mut errors);
    let Some(metrics) = &config.request_metrics else {
        errors.push(FieldError::invalid(
            route.kind.metadata_field(),
            &*route.object.name,
            format!(
                "the namespace must have a valid {} with this name, and Neap's interceptors must be enabled",
                route.kind.as_str()
            ),
        ));
        return Err(errors);
    };
    if !errors.is_empty() {
        return Err(errors);
    }
    let specs = metrics.iter().map(|metric| MetricSpec {
        name: metric_name(config.index, &base_name(&route, metric)),
        target: TargetValue::External {
            kind,
            value: MilliValue::from_units(metric.target().into()),
        },
    });
    let source = Source::Requests(Requests {
        route: route.clone(),
        metrics: metrics.clone(),
    });
    Ok(BuiltTrigger::new(
        "external-push",
        config,
        specs.collect(),
        Activation::Reported,
        source,
        settings,
    ))
}

/// Returns the name of a metric as in the add-on.
fn base_name(route: &RouteId, metric: &RequestMetric) -> String {
    let name = &route.object.name;
    match (route.kind, metric) {
        (RouteKind::HttpScaledObject, _) => format!("http-{}", escape(&route.object.to_string())),
        (RouteKind::InterceptorRoute, RequestMetric::Concurrency { .. }) => {
            format!("http_{name}_concurrency")
        }
        (RouteKind::InterceptorRoute, RequestMetric::Rate { .. }) => format!("http_{name}_rate"),
    }
}

/// Replaces the characters that a metric name may not have with their codes.
fn escape(text: &str) -> String {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.');
    let mut escaped = String::with_capacity(text.len() + 4);
    for character in text.chars() {
        if is_allowed(character) {
            escaped.push(character);
        } else {
            escaped.push_str(&format!("_{:04X}", u32::from(character)));
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{TriggerContext, build};

    fn config(field: &str, metrics: Option<Vec<RequestMetric>>) -> TriggerConfig {
        let mut config = TriggerConfig::new("external-push", TriggerContext::default());
        config.object.namespace = "shop".to_owned();
        config.metadata.insert(field.to_owned(), "web".to_owned());
        config.request_metrics = metrics.map(Into::into);
        config
    }

    #[test]
    fn metrics_are_named_as_in_the_add_on() {
        let concurrency = RequestMetric::Concurrency { target: 10 };
        let rate = RequestMetric::Rate {
            target: 5,
            window: Duration::from_secs(60),
            granularity: Duration::from_secs(1),
        };
        let built = build(&config("httpScaledObject", Some(vec![concurrency]))).unwrap();
        assert_eq!(built.metrics[0].name, "s0-http-shop_002Fweb");
        let both = Some(vec![concurrency, rate]);
        let built = build(&config("interceptorRoute", both)).unwrap();
        let names: Vec<_> = built.metrics.iter().map(|m| m.name.as_str()).collect();
        assert_eq!(names, ["s0-http_web_concurrency", "s0-http_web_rate"]);
        let Source::Requests(requests) = &built.source else {
            panic!("{built:?}")
        };
        assert_eq!(requests.route.to_string(), "interceptorroute/shop/web");
    }

    #[test]
    fn other_external_scalers_and_missing_routes_are_refused() {
        let other = build(&config("scalerAddress", None))
            .unwrap_err()
            .to_string();
        assert!(other.contains("httpScaledObject is missing"), "{other}");
        let missing = build(&config("httpScaledObject", None))
            .unwrap_err()
            .to_string();
        assert!(
            missing.contains("httpScaledObject: \"web\"") && missing.contains("HTTPScaledObject"),
            "{missing}"
        );
    }
}
