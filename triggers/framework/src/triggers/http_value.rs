//! Extraction of one number from a response in JSON, YAML, XML or the Prometheus text format.

use neap_connect::json::{MAX_VALUES, parse_json};
use neap_exposition::{Fault, NAME_LABEL, ParsedSample};
use neap_units::Quantity;
use serde_json::Value;

use crate::gjson::{Path, Selection, TooManySteps};

/// Format of a response, with the syntax of `valueLocation`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// `valueLocation` is a GJSON path.
    Json,
    /// `valueLocation` is a list of keys and positions, separated by dots.
    Yaml,
    /// `valueLocation` is the name of a sample, optionally with labels.
    Prometheus,
    /// `valueLocation` is a list of elements from the root, separated by dots. A position may follow each.
    Xml,
}

/// Returns the number at `location`, or why there is none. Text is parsed as a Kubernetes quantity.
pub(crate) fn value_at(format: Format, body: &[u8], location: &str) -> Result<f64, String> {
    let text = || std::str::from_utf8(body).map_err(|_| "it is not UTF-8".to_owned());
    match format {
        Format::Json => json(body, location),
        Format::Yaml => yaml(text()?, location),
        Format::Prometheus => prometheus(text()?, location),
        Format::Xml => xml(body, location),
    }
}

/// Maximum length of a location in bytes.
const MAX_LOCATION: usize = 1_000;

/// Checks the syntax and size of `valueLocation`. The error describes what is allowed.
pub(super) fn check_location(format: Format, location: &str) -> Result<(), String> {
    if format == Format::Json {
        return Path::parse(location).map(drop);
    }
    if location.len() > MAX_LOCATION {
        return Err(format!("it must have at most {MAX_LOCATION} bytes"));
    }
    Ok(())
}

/// Returns the number at a GJSON path, or `None` if there is nothing or null.
///
/// # Errors
/// Returns what is wrong with the path or the document.
pub fn json_value_at(body: &[u8], location: &str) -> Result<Option<f64>, String> {
    select_json(body, location, |selected| match selected {
        None | Some(Selection::Value(Value::Null)) => Ok(None),
        selected => selected_number(selected, location).map(Some),
    })
}

fn json(body: &[u8], location: &str) -> Result<f64, String> {
    select_json(body, location, |selected| {
        selected_number(selected, location)
    })
}

fn select_json<T>(
    body: &[u8],
    location: &str,
    read: impl FnOnce(Option<Selection<'_>>) -> Result<T, String>,
) -> Result<T, String> {
    let path = Path::parse(location).map_err(|allowed| format!("valueLocation: {allowed}"))?;
    let document = parse_json(body).or_else(|_| parse_json(&with_null_for_nan(body)))?;
    let selected = path
        .select(&document)
        .map_err(|TooManySteps| "valueLocation takes too long to evaluate".to_owned())?;
    read(selected)
}

/// Replaces `NaN` and `Infinity` outside of strings. They are not JSON, but Python writes them, and KEDA skips them.
fn with_null_for_nan(mut rest: &[u8]) -> Vec<u8> {
    let (mut json, mut is_in_string) = (Vec::with_capacity(rest.len()), false);
    while let [first, ..] = rest {
        let mut words = ["NaN", "Infinity", "-Infinity"].into_iter();
        if let Some(after) = words.find_map(|word| rest.strip_prefix(word.as_bytes()))
            && !is_in_string
        {
            json.extend(b"null");
            rest = after;
            continue;
        }
        is_in_string ^= *first == b'"';
        let length = if *first == b'\\' {
            rest.len().min(2)
        } else {
            1
        };
        json.extend(&rest[..length]);
        rest = &rest[length..];
    }
    json
}

fn selected_number(selected: Option<Selection<'_>>, location: &str) -> Result<f64, String> {
    match selected {
        None => Err(wrong_type(location, "nothing")),
        Some(Selection::Value(value)) => number(value, location),
        Some(Selection::Key(text)) => quantity(text, location),
        Some(Selection::Length(length)) => Ok(length as f64),
        Some(Selection::List(_)) => Err(wrong_type(location, "a list")),
    }
}

fn yaml(text: &str, location: &str) -> Result<f64, String> {
    // An alias repeats a value of any size.
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! { max_nodes: MAX_VALUES, max_aliases: 0 },
    };
    let root: Value = serde_saphyr::from_str_with_options(text, options).map_err(|_| {
        format!("it is not YAML, or it has aliases or more than {MAX_VALUES} values")
    })?;
    let mut value = &root;
    for key in location.split('.') {
        let next = match value {
            Value::Object(map) => map.get(key),
            Value::Array(list) => key
                .parse::<usize>()
                .ok()
                .and_then(|position| list.get(position)),
            // As in KEDA, the rest of the path is ignored.
            _ => break,
        };
        value = next.ok_or_else(|| {
            format!("it has no {key:?}, which is part of valueLocation {location:?}")
        })?;
    }
    number(value, location)
}

fn xml(body: &[u8], location: &str) -> Result<f64, String> {
    let elements = neap_connect::xml::parse(body)
        .ok_or_else(|| format!("it is not XML, or it has more than {MAX_VALUES} elements"))?;
    let (mut rest, mut depth, mut text) = (elements.iter(), 0, "");
    let mut keys = location.split('.').peekable();
    while let Some(name) = keys.next() {
        let position = keys.next_if_map(|key| key.parse().map_err(|_| key));
        let element = rest
            .by_ref()
            .take_while(|element| element.depth >= depth)
            .filter(|element| element.depth == depth && element.name == name)
            .nth(position.unwrap_or(0));
        text = element.ok_or_else(|| wrong_type(location, "nothing"))?.text;
        depth += 1;
    }
    quantity(text, location)
}

fn number(value: &Value, location: &str) -> Result<f64, String> {
    match value {
        Value::Number(number) => number
            .as_f64()
            .ok_or_else(|| wrong_type(location, "a number that is too large")),
        Value::String(text) => quantity(text, location),
        Value::Bool(_) => Err(wrong_type(location, "a boolean")),
        Value::Null => Err(wrong_type(location, "null")),
        Value::Array(_) => Err(wrong_type(location, "a list")),
        Value::Object(_) => Err(wrong_type(location, "a map")),
    }
}

fn quantity(text: &str, location: &str) -> Result<f64, String> {
    let quantity = parse_quantity(text).map(|quantity| quantity.approximate_f64());
    quantity.ok_or_else(|| wrong_type(location, "text that is not a quantity"))
}

/// Requires a digit. For Kubernetes, text such as `-` is a quantity of 0, but services write it for a missing value.
pub(super) fn parse_quantity(text: &str) -> Option<Quantity> {
    text.parse()
        .ok()
        .filter(|_| text.contains(|sign: char| sign.is_ascii_digit()))
}

fn wrong_type(location: &str, found: &str) -> String {
    format!(
        "valueLocation {location:?} must be the location of a number or a quantity, found {found}"
    )
}

/// Returns the value of the first sample with the name and labels in `location`.
fn prometheus(text: &str, location: &str) -> Result<f64, String> {
    let invalid = || {
        format!(
            "valueLocation {location:?} must be the name of a sample, or name{{label=\"value\"}}"
        )
    };
    // As in PromQL, a selector may span lines.
    let one_line = location.replace(['\n', '\r'], " ");
    let selector = ParsedSample::of_selector(one_line.trim()).ok_or_else(invalid)?;
    let (names, wanted): (Vec<_>, Vec<_>) = selector
        .labels()
        .partition(|(label, _)| *label == NAME_LABEL);
    let name = names.last().map_or(selector.name(), |(_, name)| name);
    if name.is_empty() {
        return Err(invalid());
    }
    let mut sample = ParsedSample::default();
    for line in text.lines() {
        let parsed = sample.parse_as_written(line.trim());
        // A comment has no name. A fault in another metric does not hide this one, even if its name begins alike.
        if sample.name() != name || matches!(parsed, Err(Fault::Name)) {
            continue;
        }
        parsed.map_err(|fault| format!("a line of {name:?} {fault}"))?;
        if wanted
            .iter()
            .all(|label| sample.labels().any(|own| own == *label))
        {
            return Ok(sample.value);
        }
    }
    Err(format!("it has no sample {location:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gjson_path_locates_a_value_in_json() {
        let body = br#"{"components":[{"id":"a","tasks":32},{"id":"b","str":"64","mem":"1Ki"}],"count":2.43,"f":false}"#;
        for (location, value) in [
            ("count", 2.43),
            ("components.0.tasks", 32.0),
            ("components.1.str", 64.0),
            ("components.1.mem", 1024.0),
            ("components.#", 2.0),
            (r#"components.#(id=="a").tasks"#, 32.0),
        ] {
            assert_eq!(
                value_at(Format::Json, body, location),
                Ok(value),
                "{location}"
            );
        }
        for location in ["f", "nothing", "components", "components.0.id"] {
            assert!(
                value_at(Format::Json, body, location)
                    .is_err_and(|error| error.contains("must be the location of")),
                "{location}"
            );
        }
        assert_eq!(
            value_at(Format::Json, b"{\"count\": 5", "count"),
            Err("it is not JSON".to_owned())
        );
        assert_eq!(
            value_at(Format::Json, b"\xff", "count"),
            Err("it is not JSON".to_owned())
        );
    }

    #[test]
    fn text_without_a_digit_is_not_zero() {
        for text in ["", "-", ".", "n", "E"] {
            let body = format!(r#"{{"a": "{text}"}}"#);
            assert!(
                value_at(Format::Json, body.as_bytes(), "a").is_err(),
                "{text}"
            );
        }
    }

    #[test]
    fn nan_in_one_field_does_not_hide_the_others() {
        let body = br#"{"a\"": NaN, "b": [-Infinity, Infinity], "NaN": 7}"#;
        assert_eq!(value_at(Format::Json, body, "NaN"), Ok(7.0));
        assert!(value_at(Format::Json, body, "b.0").is_err());
    }

    /// The evaluation of these took the process's whole stack or memory, or did not end.
    #[test]
    fn no_response_and_location_can_exhaust_the_process() {
        let nested = |depth: usize| format!("{}7{}", "[".repeat(depth), "]".repeat(depth));
        let aliases = format!("a: &a {}\nb: [{}]", "x".repeat(1_000_000), "*a,".repeat(90));
        for (format, body, location) in [
            (Format::Json, "{}".to_owned(), "@this|".repeat(11_000)),
            (
                Format::Json,
                nested(1_000_000),
                r#"@flatten:{"deep":true}|0"#.to_owned(),
            ),
            (
                Format::Json,
                format!("[{}0]", "{\"a\":0},".repeat(400_000)),
                "#".to_owned(),
            ),
            (
                Format::Json,
                format!("{{\"{}\":1}}", "a".repeat(4_000_000)),
                format!("{}b", "*a".repeat(400)),
            ),
            (Format::Yaml, aliases, "b.0".to_owned()),
        ] {
            let start: String = location.chars().take(10).collect();
            assert!(
                value_at(format, body.as_bytes(), &location).is_err(),
                "{format:?} {start}"
            );
        }
    }

    #[test]
    fn keys_and_positions_locate_a_value_in_yaml() {
        let body =
            b"components:\n- id: a\n  tasks: 32\n- id: b\n  mem: 500m\ncount: 2.43\nyes: true\n";
        for (location, value) in [
            ("count", 2.43),
            ("components.0.tasks", 32.0),
            ("components.1.mem", 0.5),
            ("count.more", 2.43),
        ] {
            assert_eq!(
                value_at(Format::Yaml, body, location),
                Ok(value),
                "{location}"
            );
        }
        for location in [
            "nothing",
            "components.7.tasks",
            "components",
            "components.0",
            "yes",
            "components.0.id",
        ] {
            assert!(
                value_at(Format::Yaml, body, location).is_err(),
                "{location}"
            );
        }
    }

    #[test]
    fn a_name_and_labels_locate_a_prometheus_sample() {
        let body = b"# HELP backlog Waiting.\n# TYPE backlog gauge\nbacklog{queue=\"a\",kind=\"x, \\\"y\\\" }\"} 7 1700000000000\r\n\
                     backlog{queue=\"b\"} 1.5e1\nup.time 9\nup 1\nbare NaN\nnot.valid 1\n\
                     jobs{pod=\"it's\",le=\"1\",x=\"\"} 3\n{\"a.b\"} 4\nbad many\nbad 1\n";
        for (location, value) in [
            ("up", 1.0),
            ("backlog", 7.0),
            ("backlog{\n  queue=\"b\"\n}\n", 15.0),
            (r#"jobs{x="", pod='it\'s', le="1"}"#, 3.0),
            (r#"{"a.b"}"#, 4.0),
            ("{__name__='backlog', queue='b'}", 15.0),
            ("backlog{queue=\"b\"}", 15.0),
            ("backlog{kind=\"x, \\\"y\\\" }\", queue=\"a\"}", 7.0),
        ] {
            assert_eq!(
                value_at(Format::Prometheus, body, location),
                Ok(value),
                "{location}"
            );
        }
        assert!(value_at(Format::Prometheus, body, "bare").is_ok_and(f64::is_nan));
        for location in [
            "down",
            "bad",
            "backlog{queue=\"c\"}",
            "backlog{queue=~\"a.*\"}",
            "backlog{queue=\"b\"",
            "{queue=\"b\"}",
            "up 1",
        ] {
            assert!(
                value_at(Format::Prometheus, body, location).is_err(),
                "{location}"
            );
        }
    }

    proptest::proptest! {
        #![proptest_config(proptest::prelude::ProptestConfig { failure_persistence: None, cases: 4_000, ..Default::default() })]

        #[test]
        fn any_response_gives_a_number_or_a_reason(
            body in "\\PC{0,40}|[\\[\\]{}\",:0-9a-c. \\n-]{0,60}",
            location in "\\PC{0,12}|[a-c0-9.#*?|@(){}\\[\\]\"=<>!%~:,\\\\-]{0,24}",
        ) {
            let fixed = r#"{"a":[{"b":1,"c":"x"},{"b":[1,2,{"a":3}],"c":null}],"b":"2k"}"#;
            for format in [Format::Json, Format::Yaml, Format::Prometheus, Format::Xml] {
                for text in [body.as_str(), fixed] {
                    if let Err(reason) = value_at(format, text.as_bytes(), &location) {
                        proptest::prop_assert!(!reason.is_empty());
                    }
                }
            }
        }
    }
}
