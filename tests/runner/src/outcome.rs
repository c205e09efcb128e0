//! Parses a suite's log: the result lines that `tests/README.md` describes, and the output of cargo-nextest.

use std::process::ExitStatus;
use std::time::Duration;

/// How `check` of `lib.sh` indents the output of a command that has failed.
const INDENT: &str = "      ";

/// How the processes of a suite have ended.
pub(crate) enum Ending {
    Exit(ExitStatus),
    Hang {
        after: Duration,
        processes: String,
    },
    /// Its bed has not started.
    WithoutBed,
    /// The machine lacks one of its needs.
    Unable,
}

#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// The arguments of `tests/run` that repeat it.
    pub(crate) name: String,
    pub(crate) passed: usize,
    pub(crate) failed: usize,
    pub(crate) skipped: usize,
    /// Each is "WHAT: REASON".
    pub(crate) skips: Vec<String>,
    pub(crate) failures: Vec<Failure>,
    pub(crate) elapsed: Duration,
    pub(crate) cpu_seconds: u64,
}

#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) name: String,
    output: Vec<String>,
}

impl Outcome {
    /// Returns a failed outcome for an error of the runner itself.
    pub(crate) fn of_error(name: String, error: &str) -> Self {
        let mut outcome = Self {
            name,
            ..Self::default()
        };
        outcome.fail(error.to_owned(), &[]);
        outcome
    }

    pub(crate) fn read(name: String, log: &str, ending: Ending) -> Self {
        let lines: Vec<&str> = log.lines().collect();
        let counts = lines.iter().rev().find_map(|line| closing_counts(line));
        let [passed, failed, skipped] = counts.unwrap_or_default();
        let skips = lines
            .iter()
            .filter_map(|line| line.strip_prefix("skipped: "));
        let failures = failures_in(&lines);
        let mut outcome = Self {
            name,
            passed,
            // A script may have printed a failure in a subshell, and not have counted it.
            failed: failed.max(failures.len()),
            skipped,
            skips: skips.map(str::to_owned).collect(),
            failures,
            ..Self::default()
        };
        match ending {
            Ending::Unable => outcome.skipped = 1,
            Ending::WithoutBed => outcome.fail("its bed has not started".to_owned(), &lines),
            Ending::Hang { after, processes } => {
                let mut shown = lines[lines.len().saturating_sub(5)..].to_vec();
                shown.extend(["It was running:"].into_iter().chain(processes.lines()));
                let seconds = after.as_secs();
                outcome.fail(
                    format!("it had not ended after {seconds} s, and was stopped"),
                    &shown,
                );
            }
            Ending::Exit(status) if counts.is_none() => {
                outcome.fail(
                    format!("it has ended without its closing line ({status})"),
                    &lines,
                );
            }
            Ending::Exit(status)
                if outcome.failures.is_empty() && (failed > 0 || !status.success()) =>
            {
                outcome.failed = failed.saturating_sub(1);
                outcome.fail(
                    format!("it has failed, and named no check ({status})"),
                    &lines,
                );
            }
            Ending::Exit(_) => {}
        }
        outcome
    }

    fn fail(&mut self, name: String, output: &[&str]) {
        self.failed += 1;
        self.failures.push(Failure::new(name, output));
    }

    pub(crate) fn skips_only(&self, allowed: &[String]) -> bool {
        self.skips.iter().all(|skip| is_among(skip, allowed))
    }

    pub(crate) fn fail_skips_except(&mut self, allowed: &[String]) {
        let refused = self.skips.extract_if(.., |skip| !is_among(skip, allowed));
        for skip in refused.collect::<Vec<_>>() {
            self.skipped = self.skipped.saturating_sub(1);
            self.fail(format!("CI may not skip {skip}"), &[]);
        }
    }

    /// A suite that has run nothing passes only if it says what it lacks, and was not asked for by name.
    pub(crate) fn fail_if_empty(&mut self, is_named: bool) {
        if self.passed + self.failed == 0 && (is_named || self.skipped == 0) {
            let skips = self.skips.clone();
            let skips: Vec<&str> = skips.iter().map(String::as_str).collect();
            self.fail("it has run no test".to_owned(), &skips);
        }
    }
}

impl Failure {
    fn new(name: String, output: &[&str]) -> Self {
        let output = output.iter().filter(|line| !is_noise(line));
        Self {
            name,
            output: output.map(|line| line.trim_end().to_owned()).collect(),
        }
    }

    /// Returns the lines that most likely have the cause: those around the first error of Rust, or else the last ones.
    pub(crate) fn excerpt(&self, most: usize) -> &[String] {
        let last = self.output.len().saturating_sub(most);
        let is_cause = |line: &String| {
            let line = line.trim_start();
            line.starts_with("Error: ")
                || line.starts_with("error")
                || line.contains(" panicked at ")
        };
        let cause = self.output.iter().position(is_cause);
        let first = cause.map_or(last, |cause| cause.saturating_sub(most / 4).min(last));
        &self.output[first..self.output.len().min(first + most)]
    }
}

fn is_among(skip: &str, allowed: &[String]) -> bool {
    let is_it = |what: &String| skip.starts_with(&format!("{what}: "));
    allowed.iter().any(is_it)
}

/// Reads "N passed, N failed", which may go on with ", N skipped".
fn closing_counts(line: &str) -> Option<[usize; 3]> {
    let (passed, rest) = line.split_once(" passed, ")?;
    let (failed, rest) = rest.split_once(" failed")?;
    let skipped = rest
        .strip_prefix(", ")
        .and_then(|rest| rest.strip_suffix(" skipped"));
    let skipped = skipped.and_then(|count| count.parse().ok()).unwrap_or(0);
    Some([passed.parse().ok()?, failed.parse().ok()?, skipped])
}

/// Reads a line such as "FAIL [ 0.1s] (1/2) program test" of cargo-nextest. Returns the status, and what follows the count.
fn nextest_status(line: &str) -> Option<(&str, &str)> {
    let (status, rest) = line.trim_start().split_once(" [")?;
    let (time, rest) = rest.split_once("s] ")?;
    time.trim_start_matches(['>', ' ']).parse::<f64>().ok()?;
    Some((status, rest.split_once(") ").map_or(rest, |(_, name)| name)))
}

fn failure_name(line: &str) -> Option<&str> {
    match nextest_status(line) {
        Some((status, name)) => {
            let has_failed = ["FAIL", "XFAIL", "TIMEOUT", "SIG", "ABORT"]
                .iter()
                .any(|word| status.starts_with(word));
            has_failed.then_some(name)
        }
        None => line.strip_prefix("FAIL ").map(str::trim),
    }
}

fn is_result(line: &str) -> bool {
    ["ok ", "FAIL ", "skipped: "]
        .iter()
        .any(|start| line.starts_with(start))
        || nextest_status(line).is_some()
        || closing_counts(line).is_some()
}

/// The frame that a test program and cargo-nextest put around a test's own output.
fn is_noise(line: &str) -> bool {
    let line = line.trim();
    ["", "running 1 test", "failures:"].contains(&line)
        || line.ends_with('─')
        || ["test result: ", "note: run with `RUST_BACKTRACE"]
            .iter()
            .any(|start| line.starts_with(start))
}

fn failures_in(lines: &[&str]) -> Vec<Failure> {
    let mut failures: Vec<Failure> = Vec::new();
    for (place, line) in lines.iter().enumerate() {
        let Some(name) = failure_name(line) else {
            continue;
        };
        // cargo-nextest repeats the names at its end.
        if failures.iter().any(|failure| failure.name == name) {
            continue;
        }
        let after = lines[place + 1..].split(|line| is_result(line)).next();
        let after = after.unwrap_or_default();
        let indented = after.iter().take_while(|line| line.starts_with(INDENT));
        let output = match indented.count() {
            // A suite that gives up has printed the cause before.
            _ if after.is_empty() => lines[..place]
                .rsplit(|line| is_result(line))
                .next()
                .unwrap_or_default(),
            0 => after,
            // What follows may be the logs of a whole bed.
            count => &after[..count],
        };
        failures.push(Failure::new(name.to_owned(), output));
    }
    failures
}
