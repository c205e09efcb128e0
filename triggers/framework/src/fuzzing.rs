//! Parsers of responses, for fuzzing.

use neap_connect::json::parse_json;

use crate::triggers::http_value::{Format, value_at};
use crate::triggers::prometheus_result::only_sample;

/// Returns the number that a trigger reads from `body`, or the reason for the user.
///
/// `parser` is the `format` of a `metrics-api` trigger, or anything else for the API of Prometheus.
///
/// # Errors
/// If the response or the location is invalid.
pub fn read_response(parser: &str, location: &str, body: &[u8]) -> Result<Option<f64>, String> {
    let format = match parser {
        "json" => Format::Json,
        "xml" => Format::Xml,
        "yaml" => Format::Yaml,
        "prometheus" => Format::Prometheus,
        _ => return only_sample(&parse_json(body)?),
    };
    value_at(format, body, location).map(Some)
}
