//! What the arguments of `tests/run` ask for.

use std::process::Command;

use anyhow::{Context, Result, bail, ensure};

use crate::job::Job;
use crate::lists::List;
use crate::passes;
use crate::table::{Suite, Table, Tier};

pub(crate) enum Request<'a> {
    Print(List),
    Run(Run<'a>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Small,
    Gate,
    Changed,
    All,
    Named,
}

pub(crate) struct Run<'a> {
    pub(crate) scope: Scope,
    pub(crate) is_ci: bool,
    /// Only the Rust tests whose names contain this word run.
    pub(crate) test: Option<&'a str>,
    pub(crate) jobs: Vec<Job<'a>>,
}

impl<'a> Request<'a> {
    pub(crate) fn parse(arguments: &'a [String], table: &'a Table) -> Result<Self> {
        let mut words: Vec<&str> = arguments.iter().map(String::as_str).collect();
        let is_ci = words.first() == Some(&"--ci");
        if is_ci {
            words.remove(0);
        }
        if let [word] = words[..]
            && let Some(list) = List::named(word)
        {
            return Ok(Self::Print(list));
        }
        let test = take_test(&mut words)?;
        let (scope, jobs) = match (&words[..], test) {
            ([], Some(test)) => (Scope::Named, jobs_with_test(test, table)?),
            ([], None) if is_ci => (Scope::Gate, whole(table.of_tier(Tier::Gate))),
            ([], None) => (Scope::Small, whole(table.of_tier(Tier::Small))),
            (["changed"], None) => (Scope::Changed, whole(passes::stale(table)?)),
            (["--all"], None) => {
                let all = table
                    .of_tier(Tier::Gate)
                    .chain(table.of_tier(Tier::Changed));
                (Scope::All, whole(all))
            }
            _ => (Scope::Named, named_jobs(&words, table)?),
        };
        Ok(Self::Run(Run {
            scope,
            is_ci,
            test,
            jobs,
        }))
    }
}

fn whole<'a>(suites: impl IntoIterator<Item = &'a Suite>) -> Vec<Job<'a>> {
    let job = |suite| Job {
        suite,
        arguments: Vec::new(),
        is_named: false,
    };
    suites.into_iter().map(job).collect()
}

/// Removes `--test WORD`, and returns that word.
fn take_test<'a>(words: &mut Vec<&'a str>) -> Result<Option<&'a str>> {
    let Some(place) = words.iter().position(|word| *word == "--test") else {
        return Ok(None);
    };
    let test = *words
        .get(place + 1)
        .context("--test needs a part of a test's name")?;
    words.drain(place..=place + 1);
    Ok(Some(test))
}

/// Finds the suites in the attributes `ignore` of the tests.
fn jobs_with_test<'a>(test: &str, table: &'a Table) -> Result<Vec<Job<'a>>> {
    let listed = Command::new("tests/runner/ignored-tests").output()?;
    let listed = String::from_utf8(listed.stdout)?;
    let mut commands: Vec<&str> = listed
        .lines()
        .filter_map(|line| line.split_once(' '))
        .filter(|(name, _)| name.contains(test))
        .filter_map(|(_, reason)| Some(reason.split_once(": tests/run ")?.1))
        .collect();
    ensure!(
        !commands.is_empty(),
        "no test that needs a suite has '{test}' in its name; cargo test runs the other tests"
    );
    commands.sort_unstable();
    commands.dedup();
    let mut jobs = Vec::new();
    for command in commands {
        jobs.extend(named_jobs(&command.split(' ').collect::<Vec<_>>(), table)?);
    }
    Ok(jobs)
}

/// The words after a suite's name belong to that suite, up to the next name.
fn named_jobs<'a>(words: &[&str], table: &'a Table) -> Result<Vec<Job<'a>>> {
    let is_family = |word: &str| table.suites.iter().any(|suite| suite.family() == word);
    let mut jobs = Vec::new();
    for group in words.chunk_by(|_, next| !is_family(next)) {
        let family = table.suites.iter().filter(|one| one.family() == group[0]);
        let family: Vec<&Suite> = family.collect();
        ensure!(
            !family.is_empty(),
            "unknown argument '{}': tests/run --list names the suites, and tests/run --help the options",
            group[0]
        );
        jobs.extend(jobs_of_family(&family, &group[1..])?);
    }
    Ok(jobs)
}

/// Words that are in the names of `family` select among its suites. The other words are passed on.
fn jobs_of_family<'a>(family: &[&'a Suite], words: &[&str]) -> Result<Vec<Job<'a>>> {
    let options = || family.iter().flat_map(|suite| suite.options());
    let (selectors, arguments): (Vec<&str>, Vec<&str>) = words
        .iter()
        .partition(|word| options().any(|option| option == **word));
    let plain = family.iter().find(|suite| suite.options().next().is_none());
    let parts = family.iter().copied();
    let selected: Vec<&Suite> = match plain {
        _ if !selectors.is_empty() => parts.filter(|one| is_selected(one, &selectors)).collect(),
        Some(plain) if plain.tier != Tier::Named || family.len() == 1 || !arguments.is_empty() => {
            vec![plain]
        }
        _ => parts.filter(|suite| suite.tier != Tier::Named).collect(),
    };
    let is_refused = !arguments.is_empty() && selected.iter().any(|one| !one.takes_arguments);
    if selected.is_empty() || is_refused {
        let names: Vec<&str> = family.iter().map(|suite| suite.name.as_str()).collect();
        let unknown = if is_refused { arguments } else { selectors };
        bail!(
            "unknown argument '{}': it is no suite, and none of these: {}",
            unknown.join(" "),
            names.join(", ")
        );
    }
    let is_named = selected.len() == 1 || !selectors.is_empty();
    let job = |suite| Job {
        suite,
        arguments: arguments.iter().map(|&word| word.to_owned()).collect(),
        is_named,
    };
    Ok(selected.into_iter().map(job).collect())
}

/// The first option of a name selects a part. A further one, such as `--volume=emptyDir`, excludes its other values.
fn is_selected(suite: &Suite, selectors: &[&str]) -> bool {
    let is_excluded = |option: &str| {
        let key = option.split_inclusive('=').next().unwrap_or_default();
        !selectors.contains(&option) && selectors.iter().any(|word| word.starts_with(key))
    };
    let mut options = suite.options();
    options.next().is_some_and(|part| selectors.contains(&part)) && !options.any(is_excluded)
}
