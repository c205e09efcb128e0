//! Processes that write to a suite's log, and that end when they are dropped or the runner is killed.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::{Context, Result};

/// The output of one suite and of the start of its bed.
pub(crate) struct Log {
    pub(crate) path: PathBuf,
    writer: File,
    /// Its offset is the end of the output that has been printed.
    reader: File,
}

impl Log {
    pub(crate) fn create(path: PathBuf) -> Result<Self> {
        let writer = File::options().create_new(true).append(true).open(&path)?;
        let reader = File::open(&path)?;
        Ok(Self {
            path,
            writer,
            reader,
        })
    }

    pub(crate) fn add(&mut self, text: &str) -> Result<()> {
        Ok(writeln!(self.writer, "{text}")?)
    }

    /// Prints what has not been shown yet.
    pub(crate) fn show(&mut self) -> Result<()> {
        let mut out = io::stdout().lock();
        io::copy(&mut self.reader, &mut out)?;
        Ok(out.flush()?)
    }
}

pub(crate) fn text_of(log: &Path) -> String {
    String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).into_owned()
}

/// A command in a session of its own, because Linux shares processors between sessions first.
///
/// `tests/runner/session` stops the command when its input is closed. So the runner needs no signal handler.
pub(crate) struct Session {
    child: Child,
    times: PathBuf,
}

impl Session {
    /// `times` is a file for the command's CPU time.
    pub(crate) fn start(
        command: &Command,
        log: &Log,
        times: PathBuf,
        is_idle: bool,
    ) -> Result<Self> {
        let variables = command.get_envs();
        let child = Command::new("setsid")
            // A shell makes background processes ignore SIGINT, which tests of Ctrl-C would inherit.
            .args(["env", "--default-signal=INT,QUIT"])
            .args(["nice", "-n", if is_idle { "19" } else { "0" }])
            .arg("tests/runner/session")
            .arg(&times)
            .arg(command.get_program())
            .args(command.get_args())
            .envs(variables.filter_map(|(name, value)| Some((name, value?))))
            .stdin(Stdio::piped())
            .stdout(log.writer.try_clone()?)
            .stderr(log.writer.try_clone()?)
            .spawn()
            .context("starting setsid")?;
        Ok(Self { child, times })
    }

    pub(crate) fn status(&mut self) -> Result<Option<ExitStatus>> {
        Ok(self.child.try_wait()?)
    }

    /// Returns the user and system time of a command that has ended.
    pub(crate) fn cpu_seconds(&self) -> u64 {
        let times = fs::read_to_string(&self.times).unwrap_or_default();
        let times = times.split_whitespace();
        times.filter_map(|time| time.parse::<u64>().ok()).sum()
    }

    /// Describes the processes, for the report of a hang.
    pub(crate) fn processes(&self) -> String {
        let session = self.child.id().to_string();
        let listed = Command::new("ps")
            .args(["--sid", &session, "--forest", "-ww", "-o", "etime=,args="])
            .output();
        let listed = listed.map(|listed| String::from_utf8_lossy(&listed.stdout).into_owned());
        let listed = listed.unwrap_or_else(|error| format!("ps does not start: {error}"));
        let own = listed.lines();
        let own = own.filter(|line| !line.contains("tests/runner/session"));
        own.collect::<Vec<_>>().join("\n")
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // `wait` first closes the child's stdin, which makes `tests/runner/session` stop the command.
        drop(self.child.wait());
    }
}
