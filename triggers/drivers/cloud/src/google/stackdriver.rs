//! The `gcp-stackdriver` trigger: the latest value of a metric in Cloud Monitoring.

use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Metric, TriggerBuilder};
use neap_triggers::metadata::Field;

use super::monitoring::{LatestPoint, Monitoring};

pub(crate) const NAME: &str = "gcp-stackdriver";

const FIELDS: &[Field] = &[
    Field::text("projectId").required(),
    Field::text("filter").required(),
    Field::float("targetValue").or_default("5"),
    Field::float("activationTargetValue"),
    Field::float("valueIfNull").without_zero_value(),
    Field::integer("filterDuration"),
    Field::integer("alignmentPeriodSeconds"),
    Field::text("alignmentAligner"),
    Field::text("alignmentReducer"),
];

const REDUCERS: &[&str] = &[
    "none",
    "mean",
    "min",
    "max",
    "sum",
    "stddev",
    "count",
    "count_true",
    "count_false",
    "fraction_true",
    "percentile_99",
    "percentile_95",
    "percentile_50",
    "percentile_05",
];

/// Each reducer is an aligner too.
const OTHER_ALIGNERS: &[&str] = &[
    "delta",
    "rate",
    "interpolate",
    "next_older",
    "percent_change",
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = super::builder(NAME, config, FIELDS);
    let aggregation = aggregation(&mut trigger);
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("projectId"))),
        target: "targetValue",
        activation: Some("activationTargetValue"),
    };
    trigger.polled(metric, |settings| {
        Ok(LatestPoint::new(
            Monitoring::new(NAME, config, settings)?,
            settings,
            settings.text("projectId"),
            settings.text("filter"),
            aggregation,
        ))
    })
}

/// Checks the fields about alignment, and returns their parameters.
fn aggregation(trigger: &mut TriggerBuilder<'_>) -> Vec<(&'static str, String)> {
    let period = trigger.settings.integer("alignmentPeriodSeconds");
    if period == 0 {
        return Vec::new();
    }
    trigger.check(
        "alignmentPeriodSeconds",
        period >= 60,
        "it must be at least 60",
    );
    let mut function = |field, known: &[&str]| {
        let name = trigger.settings.text_or(field, "none").to_lowercase();
        trigger.check(
            field,
            known.contains(&name.as_str()),
            &format!("it must be one of {}", known.join(", ")),
        );
        name.to_uppercase()
    };
    let aligner = function("alignmentAligner", &[REDUCERS, OTHER_ALIGNERS].concat());
    let reducer = function("alignmentReducer", REDUCERS);
    vec![
        ("aggregation.alignmentPeriod", format!("{period}s")),
        ("aggregation.perSeriesAligner", format!("ALIGN_{aligner}")),
        (
            "aggregation.crossSeriesReducer",
            format!("REDUCE_{reducer}"),
        ),
    ]
}
