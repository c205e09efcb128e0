//! Converts the OpenMetrics text of prometheus-client.

use neap_exposition::ParsedSample;

use crate::messages::{
    CUMULATIVE, Gauge, Histogram, HistogramDataPoint, KeyValue, Metric, NumberDataPoint, Sum,
};

/// Start of the process and the current time, nanoseconds since 1970.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Times {
    pub(crate) start: u64,
    pub(crate) now: u64,
}

/// Maximum number of points of one metric. Larger ones are split, because collectors accept 4 MiB per request.
const MAX_POINTS: usize = 2_000;

/// One line with a value.
struct Sample {
    is_sum: bool,
    attributes: Vec<KeyValue>,
    /// The label `le` of a bucket.
    bound: Option<f64>,
    value: f64,
}

/// Returns the metrics that have points.
pub(crate) fn metrics(text: &str, times: Times) -> impl Iterator<Item = Metric> {
    text.split("# HELP ")
        .filter_map(move |family| convert_family(family, times))
        .flatten()
}

fn convert_family(family: &str, times: Times) -> Option<Vec<Metric>> {
    let mut lines = family.lines();
    let (name, help) = lines.next()?.split_once(' ')?;
    let kind = lines.next()?.rsplit(' ').next()?;
    let mut parsed = ParsedSample::default();
    let samples = lines.filter_map(|line| parse_sample(line, &mut parsed));
    let empty = || Metric {
        name: otel_name(name),
        description: help.into(),
        ..Metric::default()
    };
    if kind == "histogram" {
        let metric = |points: &[_]| Metric {
            histogram: Some(Histogram {
                data_points: points.to_vec(),
                aggregation_temporality: CUMULATIVE,
            }),
            ..empty()
        };
        return Some(
            histogram_points(samples, times)
                .chunks(MAX_POINTS)
                .map(metric)
                .collect(),
        );
    }
    let points = samples.map(|sample| NumberDataPoint {
        start_time_unix_nano: times.start,
        time_unix_nano: times.now,
        as_double: Some(sample.value),
        attributes: sample.attributes,
    });
    let metric = |points: &[_]| match (kind, points.to_vec()) {
        ("counter", data_points) => Metric {
            sum: Some(Sum {
                data_points,
                aggregation_temporality: CUMULATIVE,
                is_monotonic: true,
            }),
            ..empty()
        },
        (_, data_points) => Metric {
            gauge: Some(Gauge { data_points }),
            ..empty()
        },
    };
    Some(
        points
            .collect::<Vec<_>>()
            .chunks(MAX_POINTS)
            .map(metric)
            .collect(),
    )
}

/// Each series begins with its sum. Its buckets include the lower ones, which those of OpenTelemetry do not.
fn histogram_points(
    samples: impl Iterator<Item = Sample>,
    times: Times,
) -> Vec<HistogramDataPoint> {
    let mut points = Vec::new();
    for sample in samples {
        if sample.is_sum {
            points.push(HistogramDataPoint {
                start_time_unix_nano: times.start,
                time_unix_nano: times.now,
                sum: Some(sample.value),
                attributes: sample.attributes,
                ..HistogramDataPoint::default()
            });
        } else if let (Some(point), Some(bound)) = (points.last_mut(), sample.bound) {
            let lower = std::mem::replace(&mut point.count, sample.value as u64);
            point.bucket_counts.push(point.count.saturating_sub(lower));
            point
                .explicit_bounds
                .extend(bound.is_finite().then_some(bound));
        }
    }
    points
}

/// Returns `None` for a comment.
fn parse_sample(line: &str, parsed: &mut ParsedSample) -> Option<Sample> {
    parsed.parse_as_written(line).ok()?;
    let mut sample = Sample {
        is_sum: parsed.name().ends_with("_sum"),
        attributes: Vec::new(),
        bound: None,
        value: parsed.value,
    };
    for (key, value) in parsed.labels() {
        match key {
            "le" => sample.bound = value.parse().ok(),
            key => sample.attributes.push(KeyValue::new(key, value)),
        }
    }
    Some(sample)
}

/// Returns the name that KEDA has for the metric in OpenTelemetry. Other metrics keep theirs.
fn otel_name(name: &str) -> String {
    match name {
        "keda_scaler_detail_errors" => "keda.scaler.errors".into(),
        "keda_scaler_http_requests" => "keda.scaler.http.requests.count".into(),
        "keda_scaled_object_errors" => "keda.scaledobject.errors".into(),
        "keda_scaled_job_errors" => "keda.scaledjob.errors".into(),
        _ if name.starts_with("keda_") => name.replace("_total", "_count").replace('_', "."),
        _ => name.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gauges_counters_and_histograms_are_converted() {
        let text = r#"# HELP keda_trigger_registered_total Triggers.
# TYPE keda_trigger_registered_total gauge
keda_trigger_registered_total{type="a \"b\"",x="",namespace="c"} 2
# HELP neap_unused Nothing.
# TYPE neap_unused counter
# HELP neap_polls Polls.
# TYPE neap_polls counter
neap_polls_total 0
# HELP neap_poll_seconds Time.
# TYPE neap_poll_seconds histogram
neap_poll_seconds_sum 7.5
neap_poll_seconds_count 5
neap_poll_seconds_bucket{le="0.5"} 2
neap_poll_seconds_bucket{le="+Inf"} 5
# EOF
"#;
        let converted: Vec<_> = metrics(text, Times::default()).collect();
        let [gauge, counter, histogram] = converted.try_into().unwrap();
        assert_eq!(gauge.name, "keda.trigger.registered.count");
        let labels = [
            KeyValue::new("type", "a \"b\""),
            KeyValue::new("x", ""),
            KeyValue::new("namespace", "c"),
        ];
        assert_eq!(gauge.gauge.unwrap().data_points[0].attributes, labels);
        assert_eq!(counter.sum.unwrap().data_points[0].as_double, Some(0.0));
        let point = &histogram.histogram.unwrap().data_points[0];
        assert_eq!((point.count, point.sum), (5, Some(7.5)));
        assert_eq!(
            (&*point.bucket_counts, &*point.explicit_bounds),
            (&[2, 3][..], &[0.5][..])
        );
    }
}
