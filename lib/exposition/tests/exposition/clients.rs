//! Reads what the official client libraries write. The programs in `tests/clients` record the same values.

use std::process::Command;

use neap_exposition::{Entry, entries};

use crate::{filter, read, selector};

type Expected = (&'static str, &'static [(&'static str, &'static str)], f64);

const OF_ALL: &[Expected] = &[
    (
        "requests_total",
        &[
            ("path", "/a/{id},\"b\" \\n\n# é😀"),
            ("exported_pod", "other"),
            ("empty", ""),
        ],
        3.0,
    ),
    ("llm:waiting", &[("kind", "large")], 1.5e300),
    ("llm:waiting", &[("kind", "small")], -2.5e-7),
    ("llm:waiting", &[("kind", "nan")], f64::NAN),
    ("llm:waiting", &[("kind", "up")], f64::INFINITY),
    ("llm:waiting", &[("kind", "down")], f64::NEG_INFINITY),
    ("latency_seconds_bucket", &[("le", "0.00001")], 0.0),
    ("latency_seconds_bucket", &[("le", "1")], 1.0),
    ("latency_seconds_bucket", &[("le", "2.5")], 2.0),
    ("latency_seconds_bucket", &[("le", "10000000")], 3.0),
    ("latency_seconds_bucket", &[("le", "+Inf")], 3.0),
    ("latency_seconds_count", &[], 3.0),
    ("latency_seconds_sum", &[], 6.5),
    ("size_bytes_count", &[], 3.0),
    ("size_bytes_sum", &[], 21.0),
];

/// Python's library has no quantiles, and Debian's version of it no quoted names.
const OF_GO_AND_JAVA: &[Expected] = &[
    ("size_bytes", &[("quantile", "0.50")], 7.0),
    ("queue.depth", &[("queue.name", "a")], 9.0),
];

fn check(program: &mut Command, more: &[Expected]) {
    let output = program.current_dir("tests/clients").output().unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let output = String::from_utf8(output.stdout).unwrap();
    let (text, open_metrics) = output.split_once('\x0c').unwrap();
    assert!(
        !text.contains("# EOF") && open_metrics.ends_with("# EOF\n"),
        "{output}"
    );
    assert!(open_metrics.contains(" # {trace_id="), "{open_metrics}");
    for answer in [text, open_metrics] {
        for (name, labels, value) in OF_ALL.iter().chain(more) {
            let selected = read(&filter(vec![selector(name, labels)], &[]), answer).unwrap();
            assert_eq!(
                format!("{:?}", selected.values),
                format!("[{value:?}]"),
                "{name} {labels:?} in\n{answer}"
            );
        }
        // This includes the metrics that a library adds by itself.
        let all: Vec<_> = entries(answer.as_bytes()).map(Result::unwrap).collect();
        let samples = all.iter().filter(|entry| matches!(entry, Entry::Sample(_)));
        assert_eq!(
            samples.count(),
            answer.lines().filter(|line| !line.starts_with('#')).count()
        );
        let (name, kind) = ("latency_seconds".to_owned(), "histogram".to_owned());
        assert!(all.contains(&Entry::Type { name, kind }));
    }
}

#[test]
#[ignore = "needs go: tests/run unit"]
fn the_output_of_the_client_for_go_is_read() {
    check(
        Command::new("go")
            .args(["run", "."])
            .env("CGO_ENABLED", "0"),
        OF_GO_AND_JAVA,
    );
}

#[test]
#[ignore = "needs python3-prometheus-client: tests/run unit"]
fn the_output_of_the_client_for_python_is_read() {
    check(Command::new("/usr/bin/python3").arg("client.py"), &[]);
}

#[test]
#[ignore = "needs javac, NEAP_CLIENT_JAVA: tests/run unit"]
fn the_output_of_the_client_for_java_is_read() {
    let libraries = format!("{}/*", std::env::var("NEAP_CLIENT_JAVA").unwrap());
    check(
        Command::new("java").args(["-cp", &libraries, "Client.java"]),
        OF_GO_AND_JAVA,
    );
}
