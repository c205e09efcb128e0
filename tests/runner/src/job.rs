//! One run of one suite: its needs, its bed, its command and its deadline.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, thread};

use anyhow::{Context, Result, ensure};

use crate::outcome::{Ending, Outcome};
use crate::passes;
use crate::request::{Run, Scope};
use crate::session::{Log, Session, text_of};
use crate::table::{Suite, Tier};

const POLL: Duration = Duration::from_millis(50);
/// Maximum time for the builds and installs of one suite, which its deadline leaves out.
const BUILD_LIMIT: Duration = Duration::from_mins(90);
/// Maximum time for the start of a bed, without its builds.
const BED_DEADLINE: Duration = Duration::from_mins(10);

pub(crate) struct Job<'a> {
    pub(crate) suite: &'a Suite,
    /// The user's extra arguments, which are appended to the suite's command.
    pub(crate) arguments: Vec<String>,
    /// The user has asked for this very suite, so it is a failure if it cannot run.
    pub(crate) is_named: bool,
}

/// What all jobs of a run have in common.
pub(crate) struct Settings<'a> {
    folder: &'a Path,
    variables: Vec<(&'static str, String)>,
    /// A skip is a failure, unless the table allows it.
    is_strict: bool,
    is_filtered: bool,
}

impl<'a> Settings<'a> {
    pub(crate) fn new(run: &Run<'_>, folder: &'a Path) -> Self {
        let mut variables = vec![("NEAP_RUN", folder.display().to_string())];
        if run.is_ci || matches!(run.scope, Scope::Small | Scope::Changed) {
            // A change is judged by the same inputs as the one before it. The search for new ones is for runs without a seed.
            let seed = env::var("NEAP_SEED").unwrap_or_else(|_| "1".to_owned());
            variables.extend([("NEAP_SEED", seed), ("NEAP_SHORT", "1".to_owned())]);
        }
        variables.extend(run.test.map(|test| ("NEAP_TEST", test.to_owned())));
        Self {
            folder,
            variables,
            is_strict: run.is_ci || env::var_os("CI").is_some_and(|value| !value.is_empty()),
            is_filtered: run.test.is_some(),
        }
    }

    /// Returns the path of a job's log. `place` is the job's index in the run.
    pub(crate) fn log(&self, place: usize, job: &Job<'_>) -> PathBuf {
        let name = job.suite.name.replace(" --", "-");
        self.folder.join(format!("{place}-{name}.log"))
    }
}

/// A job that has begun.
struct Attempt<'a> {
    job: &'a Job<'a>,
    settings: &'a Settings<'a>,
    log: Log,
    is_live: bool,
    /// The time without builds and installs.
    spent: Duration,
    cpu_seconds: u64,
}

impl Job<'_> {
    pub(crate) fn name(&self) -> String {
        let words = [&self.suite.name].into_iter().chain(&self.arguments);
        words.map(String::as_str).collect::<Vec<_>>().join(" ")
    }

    /// Runs the suite on `bed`. If that is `None`, it starts a bed and stores it there. `is_live` streams the output.
    pub(crate) fn run(
        &self,
        settings: &Settings<'_>,
        log: PathBuf,
        is_live: bool,
        bed: &mut Option<Session>,
    ) -> Result<Outcome> {
        let began = Instant::now();
        let is_complete = self.arguments.is_empty() && !settings.is_filtered;
        let is_recorded = self.suite.tier == Tier::Changed && is_complete && passes::has_checkout();
        let hash = is_recorded.then(|| passes::hash(self.suite)).transpose()?;
        let mut attempt = Attempt {
            job: self,
            settings,
            log: Log::create(log)?,
            is_live,
            spent: Duration::ZERO,
            cpu_seconds: 0,
        };
        let ending = attempt.run(bed)?;
        if is_live {
            attempt.log.show()?;
        }

        let mut outcome = Outcome::read(self.name(), &text_of(&attempt.log.path), ending);
        (outcome.elapsed, outcome.cpu_seconds) = (began.elapsed(), attempt.cpu_seconds);
        let is_whole = outcome.skips_only(&self.suite.may_skip);
        if settings.is_strict {
            outcome.fail_skips_except(&self.suite.may_skip);
        }
        // Even a named suite may be skipped if the table allows it.
        outcome.fail_if_empty(self.is_named && !is_whole);
        match hash {
            Some(hash) if outcome.failed == 0 && outcome.passed > 0 && is_whole => {
                passes::record(self.suite, hash, attempt.spent)?;
            }
            Some(_) if outcome.failed > 0 && is_whole => passes::forget(self.suite)?,
            _ => {}
        }
        Ok(outcome)
    }
}

impl Attempt<'_> {
    fn run(&mut self, bed: &mut Option<Session>) -> Result<Ending> {
        let suite = self.job.suite;
        if let Some(reason) = missing_need(suite)? {
            self.log.add(&format!("skipped: the suite: {reason}"))?;
            return Ok(Ending::Unable);
        }
        if let Some(arguments) = &suite.bed
            && bed.is_none()
        {
            let ready = self.log.path.with_extension("ready");
            let mut command = self.command("tests/runner/bed");
            command.arg(&ready).args(arguments.split_whitespace());
            let times = self.log.path.with_extension("bed-times");
            let session = bed.insert(Session::start(&command, &self.log, times, false)?);
            if self
                .wait(session, BED_DEADLINE, || ready.exists())?
                .is_some()
            {
                return Ok(Ending::WithoutBed);
            }
        }

        let words = suite.command();
        let (program, words) = words.split_first().context("the command is empty")?;
        let mut command = self.command(program);
        command.args(words).args(&self.job.arguments);
        let times = self.log.path.with_extension("times");
        let mut session = Session::start(&command, &self.log, times, suite.idle)?;
        // Arguments such as --seeds can make a suite as long as its user likes.
        let deadline = match self.job.arguments.is_empty() {
            true => suite.deadline(),
            false => Duration::MAX,
        };
        let ending = self.wait(&mut session, deadline, || false)?;
        self.cpu_seconds = session.cpu_seconds();
        ending.context("the suite has not ended")
    }

    fn command(&self, program: &str) -> Command {
        let bed = self.job.suite.bed.as_deref().unwrap_or_default();
        let mut command = Command::new(program);
        command
            .envs(self.settings.variables.clone())
            .env("NEAP_SUITE", &self.job.suite.name)
            .env("NEAP_BED", bed.split(' ').next().unwrap_or_default())
            .env("NEAP_CLOCK", self.clock());
        command
    }

    /// Returns the file that `off_the_clock` of `tools.sh` locks during builds and installs.
    fn clock(&self) -> PathBuf {
        self.log.path.with_extension("clock")
    }

    /// Returns how the session has ended, or `None` if it `is_ready` before that.
    fn wait(
        &mut self,
        session: &mut Session,
        deadline: Duration,
        is_ready: impl Fn() -> bool,
    ) -> Result<Option<Ending>> {
        let clock = File::create(self.clock())?;
        let (mut spent, mut building) = (Duration::ZERO, Duration::ZERO);
        let ending = loop {
            let before = Instant::now();
            if let Some(status) = session.status()? {
                break Some(Ending::Exit(status));
            }
            if is_ready() {
                break None;
            }
            if spent > deadline || building > BUILD_LIMIT {
                let after = if spent > deadline { spent } else { building };
                let processes = session.processes();
                break Some(Ending::Hang { after, processes });
            }
            if self.is_live {
                self.log.show()?;
            }
            thread::sleep(POLL);
            if clock.try_lock().is_ok() {
                clock.unlock()?;
                spent += before.elapsed();
            } else {
                building += before.elapsed();
            }
        };
        self.spent += spent;
        Ok(ending)
    }
}

/// Returns why this machine cannot run the suite.
fn missing_need(suite: &Suite) -> Result<Option<String>> {
    let answer = Command::new("tests/runner/needs")
        .args(suite.needs())
        .stderr(Stdio::inherit())
        .output()
        .context("starting tests/runner/needs")?;
    ensure!(answer.status.success(), "tests/runner/needs has failed");
    let reason = String::from_utf8(answer.stdout)?.trim().to_owned();
    Ok((!reason.is_empty()).then_some(reason))
}
