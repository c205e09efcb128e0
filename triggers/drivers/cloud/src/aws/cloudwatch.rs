//! The `aws-cloudwatch` trigger: the latest value of a metric or expression.

use jiff::Timestamp;
use neap_connect::identity::aws::{AwsApi, AwsService};
use neap_connect::xml::text_of;
use neap_connect::{FieldError, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Settings};

pub(crate) const NAME: &str = "aws-cloudwatch";
const SERVICE: AwsService = AwsService {
    name: "monitoring",
    host_prefixes: &["monitoring"],
};

const FIELDS: &[Field] = &[
    Field::text("namespace"),
    Field::text("metricName"),
    Field::list("dimensionName").separated_by(';'),
    Field::list("dimensionValue").separated_by(';'),
    Field::text("expression"),
    Field::float("targetMetricValue").required(),
    Field::float("activationTargetMetricValue"),
    Field::float("minMetricValue").required(),
    Field::boolean("ignoreNullValues").or_default("true"),
    Field::at_least("metricCollectionTime", 0).or_default("300"),
    Field::text("metricStat").or_default("Average"),
    Field::text("metricUnit"),
    Field::at_least("metricStatPeriod", 1).or_default("300"),
    Field::integer("metricEndTimeOffset"),
    Field::text("awsAccountId"),
];

const UNITS: &[&str] = &["Seconds", "Microseconds", "Milliseconds", "Percent", "None"];
/// Units that may be followed by `/Second`.
const AMOUNTS: &[&str] = &[
    "Count",
    "Bytes",
    "Kilobytes",
    "Megabytes",
    "Gigabytes",
    "Terabytes",
    "Bits",
    "Kilobits",
    "Megabits",
    "Gigabits",
    "Terabits",
];
/// The limit of CloudWatch.
const MAX_DIMENSIONS: usize = 30;

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = super::builder(NAME, config, FIELDS);
    if !trigger.has("expression") {
        check_metric(&mut trigger);
    }
    let window = Window {
        period: trigger.settings.integer("metricStatPeriod").max(1),
        length: trigger.settings.integer("metricCollectionTime"),
        offset: trigger.settings.integer("metricEndTimeOffset"),
    };
    let is_period = matches!(window.period, 1 | 5 | 10 | 30) || window.period % 60 == 0;
    trigger.check(
        "metricStatPeriod",
        is_period,
        "it must be 1, 5, 10, 30 or a multiple of 60",
    );
    trigger.check(
        "metricCollectionTime",
        window.length % window.period == 0,
        "it must be a multiple of metricStatPeriod",
    );
    let metric = Metric {
        name: config.metric_name(NAME),
        target: "targetMetricValue",
        activation: Some("activationTargetMetricValue"),
    };
    trigger.polled(metric, |settings| {
        Ok(MetricData {
            api: super::api(NAME, &SERVICE, config, settings)?,
            query: query_parameters(settings),
            window,
            if_empty: settings
                .boolean("ignoreNullValues")
                .then(|| settings.float("minMetricValue")),
        })
    })
}

fn check_metric(trigger: &mut TriggerBuilder<'_>) {
    trigger.require(
        &["namespace", "metricName", "dimensionName", "dimensionValue"],
        "it is required without expression",
    );
    let [names, values] =
        ["dimensionName", "dimensionValue"].map(|field| trigger.settings.list(field).len());
    let allowed =
        format!("it must have one value for each dimensionName, at most {MAX_DIMENSIONS}");
    trigger.check(
        "dimensionValue",
        names == values && values <= MAX_DIMENSIONS,
        &allowed,
    );
    let unit = trigger.settings.text("metricUnit");
    let amount = unit.strip_suffix("/Second").unwrap_or(unit);
    let is_unit = unit.is_empty() || UNITS.contains(&unit) || AMOUNTS.contains(&amount);
    trigger.check(
        "metricUnit",
        is_unit,
        "it must be a unit of CloudWatch, such as Count, Percent or Bytes/Second",
    );
}

fn query_parameters(settings: &Settings) -> Vec<(String, String)> {
    let mut parameters = Vec::new();
    let mut add = |name: &str, value: &str| {
        parameters.push((
            format!("MetricDataQueries.member.1.{name}"),
            value.to_owned(),
        ))
    };
    let period = settings.integer("metricStatPeriod").to_string();
    add("Id", "q1");
    add("AccountId", settings.text("awsAccountId"));
    if settings.has("expression") {
        add("Expression", settings.text("expression"));
        add("Period", &period);
        return parameters;
    }
    add("MetricStat.Period", &period);
    add("MetricStat.Stat", settings.text("metricStat"));
    add("MetricStat.Unit", settings.text("metricUnit"));
    add("MetricStat.Metric.Namespace", settings.text("namespace"));
    add("MetricStat.Metric.MetricName", settings.text("metricName"));
    for (part, field) in [("Name", "dimensionName"), ("Value", "dimensionValue")] {
        for (number, text) in (1..).zip(settings.list(field)) {
            add(
                &format!("MetricStat.Metric.Dimensions.member.{number}.{part}"),
                text,
            );
        }
    }
    parameters
}

/// The time that a query covers, in seconds.
struct Window {
    period: i64,
    length: i64,
    offset: i64,
}

impl Window {
    /// Returns start and end. It ends with a whole period, because the statistics of the current one still change.
    fn at(&self, now: Timestamp) -> Option<[String; 2]> {
        let end = now.as_second().checked_sub(self.offset)? / self.period * self.period;
        let time = |second| Some(Timestamp::from_second(second).ok()?.to_string());
        Some([time(end.checked_sub(self.length)?)?, time(end)?])
    }
}

struct MetricData {
    api: AwsApi,
    query: Vec<(String, String)>,
    window: Window,
    if_empty: Option<f64>,
}

impl Query for MetricData {
    async fn read(&self, now: Timestamp) -> Result<Measured, PollError> {
        let [start, end] = self.window.at(now).ok_or_else(|| {
            let values = format!("{}, {}", self.window.length, self.window.offset);
            FieldError::invalid(
                "metricCollectionTime and metricEndTimeOffset",
                values,
                "they must give a valid date",
            )
        })?;
        let mut parameters = vec![
            ("Action", "GetMetricData"),
            ("Version", "2010-08-01"),
            ("ScanBy", "TimestampDescending"),
            ("StartTime", &start),
            ("EndTime", &end),
        ];
        parameters.extend(self.query.iter().map(|(name, value)| (&**name, &**value)));
        let response = self.api.call_query(&parameters).await?;
        let elements = response.xml()?;
        text_of(&elements, "GetMetricDataResult")
            .ok_or_else(|| response.invalid("it has no GetMetricDataResult"))?;
        let status = text_of(&elements, "StatusCode");
        if let Some(code @ ("Forbidden" | "InternalError")) = status {
            return Err(PollError::refused(NAME, code));
        }
        let latest = elements.iter().find(|element| element.parent == "Values");
        let measured = match latest.map(|element| element.text.parse()) {
            Some(Ok(value)) => Measured::value(value),
            Some(Err(_)) => return Err(response.invalid("its value is not a number")),
            None => Measured::empty_as(NAME, self.if_empty, "ignoreNullValues is false")?,
        };
        // The latest value comes first, so further pages matter only if this one has none.
        let has_more = text_of(&elements, "NextToken").is_some_and(|token| !token.is_empty());
        let is_partial = status == Some("PartialData") || (has_more && latest.is_none());
        Ok(measured.incomplete_if(is_partial, "CloudWatch has returned a part of the data"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_ends_with_a_whole_period_before_the_offset() {
        let now = "2026-01-02T03:05:30Z".parse().unwrap();
        let window = |offset| {
            Window {
                period: 300,
                length: 600,
                offset,
            }
            .at(now)
        };
        assert_eq!(
            window(0).unwrap(),
            ["2026-01-02T02:55:00Z", "2026-01-02T03:05:00Z"]
        );
        assert_eq!(window(60).unwrap()[1], "2026-01-02T03:00:00Z");
        assert_eq!([window(i64::MIN), window(i64::MAX)], [None, None]);
    }
}
