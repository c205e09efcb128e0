//! Queries whose result does not suit the way in which it is used.

use std::time::Duration;

use neap_api::ScaleTrigger;

use super::expression::{self, Quantity};
use super::{Warning, value};

/// `rate` needs two samples, and few servers scrape more often than every 15 s.
const TWO_SCRAPES: Duration = Duration::from_secs(30);

/// Warns of a ratio or an average that is divided by the number of replicas.
pub(super) fn average(path: &str, trigger: &ScaleTrigger) -> Option<Warning> {
    if !matches!(trigger.metric_type(), None | Some("AverageValue")) {
        return None;
    }
    let (field, what) = average_field(trigger)?;
    Some(Warning::new(
        "average-of-average",
        format!("{path}.metadata.{field}"),
        format!(
            "it gives {what}, but AverageValue takes it for a total: the replicas are the result divided by the target, however many are running"
        ),
        "set metricType: Value, or query a sum",
    ))
}

/// Returns the field that makes the trigger's value something else than a total, and what it is.
fn average_field(trigger: &ScaleTrigger) -> Option<(&'static str, &'static str)> {
    let query = |field, target| match expression::read(value(trigger, field)).quantity {
        Quantity::Average(what) => Some((field, what)),
        // With a target of 1 the query is meant to compute the replicas, as work divided by the work of one pod.
        Quantity::Quotient if value(trigger, target).parse() != Ok(1.0) => Some((field, "a ratio")),
        _ => None,
    };
    let named = |field| Some((field, expression::average_in_name(value(trigger, field))?));
    match trigger.type_.as_str() {
        "loki" | "pod-metric" | "predictkube" | "prometheus" => query("query", "threshold"),
        "new-relic" => query("nrql", "threshold"),
        "cassandra" | "clickhouse" | "postgresql" => query("query", "targetQueryValue"),
        "datadog" | "mysql" => query("query", "queryValue"),
        "mssql" => query("query", "targetValue"),
        // The statistic Average is one over time, and the usual choice for the length of a queue.
        "aws-cloudwatch" if value(trigger, "expression").is_empty() => {
            named("metricName").or_else(|| named("metricStat"))
        }
        "azure-monitor" => named("metricName"),
        "gcp-stackdriver" => match value(trigger, "alignmentReducer") {
            "mean" => Some(("alignmentReducer", "an average")),
            _ => named("alignmentReducer"),
        },
        _ => None,
    }
}

/// Warns of a rate whose window often holds too few samples. The empty result counts as 0 by default.
pub(super) fn short_window(path: &str, trigger: &ScaleTrigger) -> Option<Warning> {
    if trigger.type_ != "prometheus" {
        return None;
    }
    let window = expression::read(value(trigger, "query")).shortest_rate_window?;
    (window < TWO_SCRAPES).then(|| {
        Warning::new(
            "short-rate-window",
            format!("{path}.metadata.query"),
            format!("a rate needs two samples, so one over {window:?} is often empty with a scrape every 15s"),
            "use a window of four scrapes, such as [1m]",
        )
    })
}
