//! Records which suites have passed, each with a hash of its paths at that time.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use crate::table::{self, Suite, Table};

const FILE: &str = "tests/passes.toml";
const HEAD: &str = "\
# Written by tests/run: the hash of each suite's paths when it last passed, and its time without builds.
# After a conflict, keep either line. A wrong hash only makes its suite stale.
";

#[derive(Debug, Deserialize)]
struct Pass {
    hash: String,
    seconds: u64,
}

/// Returns whether this is a Git checkout. Without one, as in an unpacked archive, no hash can be computed.
pub(crate) fn has_checkout() -> bool {
    Path::new(".git").exists()
}

fn read() -> Result<BTreeMap<String, Pass>> {
    match fs::read_to_string(FILE) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(BTreeMap::new()),
        text => toml::from_str(&text.context(FILE)?).context(FILE),
    }
}

/// Returns the suites that have not passed with the present content of their paths.
pub(crate) fn stale(table: &Table) -> Result<Vec<&Suite>> {
    let passes = read()?;
    let mut stale = Vec::new();
    for suite in table.recorded() {
        let hash = hash(suite)?;
        if passes.get(&suite.name).is_none_or(|pass| pass.hash != hash) {
            stale.push(suite);
        }
    }
    Ok(stale)
}

/// Records a pass with the hash from before its run, so that an edit during the run leaves the suite stale.
pub(crate) fn record(suite: &Suite, hash: String, time: Duration) -> Result<()> {
    let mut passes = read()?;
    let seconds = time.as_secs();
    passes.insert(suite.name.clone(), Pass { hash, seconds });
    write(passes)
}

/// Removes the recorded pass of a suite that has failed, so that it is stale again.
pub(crate) fn forget(suite: &Suite) -> Result<()> {
    let mut passes = read()?;
    match passes.remove(&suite.name) {
        Some(_) => write(passes),
        None => Ok(()),
    }
}

fn write(mut passes: BTreeMap<String, Pass>) -> Result<()> {
    let table = Table::read()?;
    passes.retain(|name, _| table.suites.iter().any(|suite| suite.name == *name));
    let lines = passes.iter().map(|(name, Pass { hash, seconds })| {
        format!("{name:?} = {{ hash = {hash:?}, seconds = {seconds} }}\n")
    });
    fs::write(FILE, HEAD.to_owned() + &lines.collect::<String>()).context(FILE)
}

/// Hashes a suite's command, bed, script and paths, as they are in the working tree.
pub(crate) fn hash(suite: &Suite) -> Result<String> {
    let command = suite.command();
    let scripts = command.iter().filter(|word| word.starts_with("tests/"));
    let list = "ls-files -z --cached --others --exclude-standard --deduplicate --error-unmatch --";
    let paths = suite.paths.iter().chain(scripts).map(String::as_str);
    let listed = git(list.split(' ').chain(paths), "")
        .with_context(|| format!("{}: the paths of '{}'", table::FILE, suite.name))?;
    // Git lists new files first, and also those that were deleted since the last commit.
    let mut files: Vec<&str> = listed.split('\0').collect();
    files.retain(|file| Path::new(file).is_file());
    files.sort_unstable();
    let files = files.join("\n");
    let contents = git(["hash-object", "--stdin-paths"], &files)?;
    let all = format!("{command:?}\n{:?}\n{files}\n{contents}", suite.bed);
    let hash = git(["hash-object", "--stdin"], &all)?;
    Ok(hash.chars().take(16).collect())
}

fn git<'a>(arguments: impl IntoIterator<Item = &'a str>, input: &str) -> Result<String> {
    let mut git = Command::new("git")
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context("starting git")?;
    let mut stdin = git.stdin.take().context("git has no input")?;
    // Git answers each line at once, so both pipes could fill up. If it ends early, its status says why.
    let output = thread::scope(|scope| {
        scope.spawn(move || stdin.write_all(input.as_bytes()));
        git.wait_with_output()
    })?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{}", errors.trim());
    Ok(String::from_utf8(output.stdout)?)
}
