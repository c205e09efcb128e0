//! The end of a run. The failures come last, because some services keep only the end of a log.

use std::fs;
use std::path::Path;
use std::time::Instant;

use crate::outcome::Outcome;
use crate::passes;
use crate::table::Table;

/// The lines of output that all failures share, so that they fit into the last 50 lines of a run.
const FAILURE_LINES: usize = 44;
/// With many failures, each still gets these lines.
const MIN_LINES: usize = 4;

/// Returns the CPU time of the whole machine, which includes the beds.
pub(crate) fn busy_seconds() -> u64 {
    const TICKS_PER_SECOND: u64 = 100;
    // The user, nice and system time, and that of interrupts.
    const BUSY_COLUMNS: [usize; 5] = [1, 2, 3, 6, 7];
    let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
    let columns: Vec<&str> = stat.split_whitespace().take(8).collect();
    let ticks = BUSY_COLUMNS.map(|column| columns.get(column)?.parse::<u64>().ok());
    ticks.into_iter().flatten().sum::<u64>() / TICKS_PER_SECOND
}

pub(crate) fn print_times(outcomes: &[Outcome], began: Instant, busy_before: u64) {
    println!("\n=== time by suite: elapsed, and CPU without the beds");
    let width = outcomes.iter().map(|one| one.name.len()).max().unwrap_or(0);
    for one in outcomes {
        let (name, elapsed, cpu) = (&one.name, one.elapsed.as_secs(), one.cpu_seconds);
        let counts = closing_line(one.passed, one.failed, one.skipped);
        println!("{name:width$} {elapsed:5} s {cpu:5} s  {counts}");
    }
    let (total, busy) = (began.elapsed().as_secs(), busy_seconds() - busy_before);
    println!("total {total} s; this machine was busy for {busy} CPU-seconds");
}

pub(crate) fn print_skips(outcomes: &[Outcome]) {
    if outcomes.iter().any(|outcome| !outcome.skips.is_empty()) {
        println!("\n=== skipped");
    }
    for outcome in outcomes {
        for skip in &outcome.skips {
            println!("{}: {skip}", outcome.name);
        }
    }
}

pub(crate) fn print_larger_runs() {
    println!(
        "\n=== left out
tests/run --ci adds the Rust tests that need a server or root, the linters, and the tests on a real cluster.
tests/run --all also adds the long suites. tests/run --list describes each."
    );
}

/// Prints the stale suites. Returns a failure if they cannot be determined, for example because a path matches no file.
pub(crate) fn print_stale(table: &Table) -> Option<Outcome> {
    println!("\n=== stale");
    if !passes::has_checkout() {
        println!("That is unknown without a checkout of git.");
        return None;
    }
    match passes::stale(table) {
        Ok(stale) if stale.is_empty() => {
            println!("Each long suite has passed since its paths changed.")
        }
        Ok(stale) => {
            println!(
                "These have not passed since their paths changed. tests/run changed runs them:"
            );
            let names: Vec<&str> = stale.iter().map(|suite| suite.name.as_str()).collect();
            for line in names.chunks(5) {
                println!("  {}", line.join(", "));
            }
        }
        Err(error) => {
            return Some(Outcome::of_error(
                "--stale".to_owned(),
                &format!("{error:#}"),
            ));
        }
    }
    None
}

/// Prints each failure with its output, and the closing line. Returns whether there is none.
pub(crate) fn print_result(outcomes: &[Outcome], logs: &Path) -> bool {
    let count: usize = outcomes.iter().map(|one| one.failures.len()).sum();
    if let Some(share) = FAILURE_LINES.checked_div(count) {
        println!("\n=== failures; the whole output is in {}", logs.display());
        let lines = share.saturating_sub(1).max(MIN_LINES);
        for outcome in outcomes {
            for failure in &outcome.failures {
                println!("--- tests/run {}: {}", outcome.name, failure.name);
                for line in failure.excerpt(lines) {
                    println!("{line:.300}");
                }
            }
        }
    }
    let sum = |count: fn(&Outcome) -> usize| outcomes.iter().map(count).sum();
    let failed = sum(|one| one.failed);
    println!(
        "\n{}",
        closing_line(sum(|one| one.passed), failed, sum(|one| one.skipped))
    );
    failed == 0
}

fn closing_line(passed: usize, failed: usize, skipped: usize) -> String {
    format!("{passed} passed, {failed} failed, {skipped} skipped")
}
