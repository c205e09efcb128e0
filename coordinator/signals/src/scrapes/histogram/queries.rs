//! The usual histograms of requests, and the series that agents select from them.

use std::sync::Arc;
use std::time::Duration;

use neap_promql::{Query, QueryError};
use neap_proto::http::GRPC_FAILURES;

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

/// The routes of probes and scrapes. They are fast, and would hide late requests.
const PROBES: &str = "/?(?:healthz?|livez?|readyz?|ping|metrics)/?|/health/.*|.*/actuator/.*";
/// The status of a WebSocket, whose duration is that of the connection.
const UPGRADED: &str = "101";
/// Envoy's 0 and Micrometer's `UNKNOWN` mean that the client has left. Such a request counts by its time.
const FAILED: &str = "5..|429";

/// What the labels of a histogram mean.
#[derive(Clone, Copy, Debug)]
struct Labels {
    routes: &'static [&'static str],
    statuses: &'static [&'static str],
    grpc_codes: &'static [&'static str],
    /// Further matchers for the requests that count, each after a comma.
    counted: &'static str,
    /// The same for those that have succeeded, as alternatives.
    succeeded: &'static [&'static str],
}

const NONE: Labels = Labels {
    routes: &[],
    statuses: &[],
    grpc_codes: &[],
    counted: "",
    succeeded: &[""],
};
const ISTIO: Labels = Labels {
    routes: &[],
    statuses: &["response_code"],
    grpc_codes: &["grpc_response_status"],
    // With `source`, a sidecar counts the pod's own calls.
    counted: r#",reporter="destination""#,
    // A response that breaks keeps its status, and gets a flag.
    succeeded: &[r#",reporter="destination",response_flags!~".*U(?:[CRT]|PE).*""#],
};
const OTEL: Labels = Labels {
    // Prometheus's client for Ruby has the same name, with `path`.
    routes: &["http_route", "path"],
    // Histograms that are written by hand have this name too.
    statuses: &["code", "http_response_status_code", "status", "status_code"],
    grpc_codes: &[],
    counted: "",
    // ASP.NET Core also names an exception that a handler has turned into a client error.
    succeeded: &[
        r#",error_type="""#,
        r#",error_type!="",http_response_status_code=~"4..""#,
    ],
};
const OLD_OTEL: Labels = Labels {
    routes: &["http_route", "http_target"],
    statuses: &["http_status_code"],
    ..NONE
};
const MICROMETER: Labels = Labels {
    routes: &["uri"],
    statuses: &["status"],
    // A response that breaks keeps its status. The listed exceptions mean that the client has left.
    succeeded: &[
        r#",status=~"2..",exception=~"(?:[Nn]one|(?:IO|EOF|Eof|Aborted|ClientAbort|AsyncRequestNotUsable)Exception)?""#,
        r#",status!~"2..""#,
    ],
    ..NONE
};
const OTHER: Labels = Labels {
    routes: &["handler", "http_route", "path", "route", "uri"],
    statuses: &[
        "code",
        "http_response_status_code",
        "http_status_code",
        "response_code",
        "status",
        "status_code",
    ],
    ..OTEL
};

/// The first that a pod has is used. For vLLM, the others would measure whole streams. A sidecar also measures the
/// time before the server accepts a request. Some exporters of OpenTelemetry leave the unit out of the name.
const USUAL: [(&str, Duration, Labels); 7] = [
    ("vllm:time_to_first_token_seconds", SECOND, NONE),
    ("istio_request_duration_milliseconds", MILLISECOND, ISTIO),
    ("http_server_request_duration_seconds", SECOND, OTEL),
    ("http_server_request_duration", SECOND, OTEL),
    ("http_server_requests_seconds", SECOND, MICROMETER),
    ("http_server_duration_milliseconds", MILLISECOND, OLD_OTEL),
    ("http_server_duration", MILLISECOND, OLD_OTEL),
];

/// What is counted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistogramGoal {
    /// A request that takes longer is late.
    pub max_latency: Duration,
    /// The name of the histogram; `None` for the usual ones.
    pub metric: Option<String>,
}

#[derive(Debug)]
pub(super) struct Histogram {
    pub(super) name: Arc<str>,
    pub(super) unit: Duration,
    labels: Labels,
}

impl Histogram {
    fn named(name: &str) -> Self {
        let name = name.strip_suffix("_bucket").unwrap_or(name);
        let (unit, labels) = match USUAL.into_iter().find(|(usual, ..)| *usual == name) {
            Some((_, unit, labels)) => (unit, labels),
            None if name.ends_with("_milliseconds") || name.ends_with("_ms") => {
                (MILLISECOND, OTHER)
            }
            None => (SECOND, OTHER),
        };
        let name = name.into();
        Self { name, unit, labels }
    }

    /// Selects the totals of the requests that count.
    fn finished(&self) -> String {
        let (name, counted) = (&self.name, self.labels.counted);
        let routes = matchers(self.labels.routes, "!~", PROBES);
        let statuses = matchers(self.labels.statuses, "!=", UPGRADED);
        format!(r#"{{__name__="{name}_bucket",le="+Inf"{counted}{routes}{statuses}}}"#)
    }

    /// Selects the buckets of successful requests whose bounds match a pattern.
    fn succeeded(&self, bounds: &str) -> String {
        let name = &self.name;
        let statuses = matchers(self.labels.statuses, "!~", FAILED);
        let codes = matchers(self.labels.grpc_codes, "!~", &GRPC_FAILURES.join("|"));
        let selectors = self.labels.succeeded.iter().map(|succeeded| {
            format!(r#"{{__name__="{name}_bucket",le=~"{bounds}"{succeeded}{codes}{statuses}}}"#)
        });
        selectors.collect::<Vec<_>>().join(" or ")
    }
}

fn matchers(labels: &[&str], operator: &str, value: &str) -> String {
    let matcher = |label: &&str| format!(",{label}{operator}\"{value}\"");
    labels.iter().map(matcher).collect::<Vec<_>>().concat()
}

/// Why a page is read. A number is an index into [`HistogramGoal::histograms`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    /// Has one selector for each histogram.
    Search,
    /// The first selector has the finished requests, and the others the buckets of successful ones near the goal.
    Count(usize),
    /// Has all buckets, to name the nearest ones.
    Bounds(usize),
}

impl HistogramGoal {
    /// Returns the histograms to search for, the best first.
    pub(super) fn histograms(&self) -> Vec<Histogram> {
        match &self.metric {
            Some(name) => vec![Histogram::named(name)],
            None => USUAL.map(|(name, ..)| Histogram::named(name)).into(),
        }
    }

    /// Returns a query that only selects series. It is never evaluated.
    pub(super) fn query(&self, purpose: Purpose) -> Result<Query, QueryError> {
        let all = self.histograms();
        let selectors: Vec<String> = match purpose {
            Purpose::Search => all.iter().map(Histogram::finished).collect(),
            Purpose::Count(index) => {
                let bounds = self.near_bounds(all[index].unit);
                vec![all[index].finished(), all[index].succeeded(&bounds)]
            }
            Purpose::Bounds(index) => vec![all[index].succeeded(".+")],
        };
        Query::parse(&format!("sum by (le) ({})", selectors.join(" or ")))
    }

    /// Whether a bucket can stand for the goal. A lower one would add pods for a goal that nobody has set.
    pub(super) fn accepts(&self, bound: Duration) -> bool {
        bound > self.max_latency / 2 && bound <= self.max_latency
    }

    /// Returns a pattern for `+Inf`, and for the bounds whose magnitude and first digit may be accepted. All of
    /// Micrometer's 69 buckets would exceed the limit of series with 15 routes.
    fn near_bounds(&self, unit: Duration) -> String {
        let (mut patterns, mut step) = (vec!["[+]Inf".to_owned()], unit / 10_000);
        for place in 0..10_usize {
            let digits = (1..=9_u32).filter(|&digit| {
                step * digit <= self.max_latency && step * (digit + 1) > self.max_latency / 2
            });
            let digits: String = digits.map(|digit| digit.to_string()).collect();
            if !digits.is_empty() {
                patterns.push(match place.checked_sub(4) {
                    Some(more) => format!("[{digits}]{}[.].*", ".".repeat(more)),
                    None => format!("0[.]{}[{digits}].*", "0".repeat(3 - place)),
                });
            }
            step *= 10;
        }
        patterns.join("|")
    }
}
