//! The program behind `tests/run`. It runs the suites of `tests/suites.toml`, from the root of a checkout.

#![expect(
    clippy::disallowed_methods,
    reason = "deadlines of suites are in real time"
)]

mod job;
mod lists;
mod outcome;
mod passes;
mod request;
mod schedule;
mod session;
mod summary;
mod table;

use std::process::ExitCode;
use std::time::{Instant, UNIX_EPOCH};
use std::{env, fs};

use anyhow::{Context, Result};

use crate::job::Settings;
use crate::request::{Request, Run, Scope};
use crate::table::Table;

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    match answer(&arguments) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("tests/run: {error:#}");
            ExitCode::from(2)
        }
    }
}

/// Returns whether nothing has failed.
fn answer(arguments: &[String]) -> Result<bool> {
    let table = Table::read()?;
    match Request::parse(arguments, &table)? {
        Request::Print(list) => {
            print!("{}", list.text(&table)?);
            Ok(true)
        }
        Request::Run(run) => run_suites(&run, &table),
    }
}

fn run_suites(run: &Run<'_>, table: &Table) -> Result<bool> {
    // The logs of a failed run stay, and a later run may get its process id.
    let started = UNIX_EPOCH.elapsed()?.as_secs();
    let folder = env::temp_dir().join(format!("neap-run.{started}.{}", std::process::id()));
    fs::create_dir(&folder).with_context(|| format!("creating {}", folder.display()))?;
    let settings = Settings::new(run, &folder);
    let (began, busy_before) = (Instant::now(), summary::busy_seconds());
    let mut outcomes = schedule::run_all(run, &settings, began);

    summary::print_times(&outcomes, began, busy_before);
    summary::print_skips(&outcomes);
    match run.scope {
        Scope::Small => summary::print_larger_runs(),
        Scope::Gate | Scope::Changed | Scope::All => outcomes.extend(summary::print_stale(table)),
        Scope::Named => {}
    }
    let has_passed = summary::print_result(&outcomes, &folder);
    if has_passed {
        // The closing line is already printed, so a failed removal must not change the result.
        drop(fs::remove_dir_all(&folder));
    }
    Ok(has_passed)
}
