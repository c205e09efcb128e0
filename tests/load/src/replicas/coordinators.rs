//! Coordinators, each in its own process of the released program.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result};
use neap_e2e::{Probe, until};
use serde_json::Value;
use tokio::process::{Child, Command};

use super::names::{HTTP_PORT, NAMESPACE, NODE_PORT, PEER_PORT, REPLICAS, address, coordinator};
use super::tokens;
use crate::{Usage, usage};

/// Time limit for every step that is not measured.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout of HTTP requests to a coordinator.
const HTTP_TIMEOUT: Duration = Duration::from_secs(5);

/// How each coordinator is started.
pub struct Launch {
    /// Further flags. In them, `{ip}` is the replica's address.
    pub flags: Vec<String>,
    /// A command such as `env` that replaces itself with the program, or nothing. In its arguments, `{name}` is the
    /// replica's name.
    pub wrapper: Vec<String>,
    /// Returns the address at which the replica with an ordinal listens for its peers.
    pub peer_listen: fn(u8) -> SocketAddr,
}

impl Launch {
    /// Starts the program directly, with these further flags.
    #[must_use]
    pub fn with_flags(flags: &[&str]) -> Self {
        Self {
            flags: flags.iter().map(ToString::to_string).collect(),
            wrapper: Vec::new(),
            peer_listen: |ordinal| address(ordinal, PEER_PORT),
        }
    }

    fn command(&self, program: &Path, name: &str) -> Command {
        let Some((wrapper, arguments)) = self.wrapper.split_first() else {
            return Command::new(program);
        };
        let mut command = Command::new(wrapper);
        command
            .args(
                arguments
                    .iter()
                    .map(|argument| argument.replace("{name}", name)),
            )
            .arg(program);
        command
    }
}

/// The processes by ordinal.
pub struct Coordinators {
    program: PathBuf,
    root: PathBuf,
    launch: Launch,
    running: Vec<Option<Child>>,
    http: reqwest::Client,
}

impl Coordinators {
    /// Starts [`REPLICAS`] coordinators. Their data, their logs and the kubeconfig are in `root`.
    ///
    /// # Errors
    /// A process cannot be started.
    pub fn start(program: PathBuf, root: PathBuf) -> Result<Self> {
        Self::start_replicas(program, root, REPLICAS)
    }

    /// Like [`start`](Self::start), with another number of coordinators, at most [`REPLICAS`]. The StatefulSet must have
    /// the same number.
    ///
    /// # Errors
    /// A process cannot be started.
    pub fn start_replicas(program: PathBuf, root: PathBuf, replicas: u8) -> Result<Self> {
        Self::start_with_flags(program, root, replicas, &[])
    }

    /// Like [`start_replicas`](Self::start_replicas), with further flags. In them, `{ip}` is the replica's address.
    ///
    /// # Errors
    /// A process cannot be started.
    pub fn start_with_flags(
        program: PathBuf,
        root: PathBuf,
        replicas: u8,
        flags: &[&str],
    ) -> Result<Self> {
        Self::launch(program, root, replicas, Launch::with_flags(flags))
    }

    /// Like [`start_replicas`](Self::start_replicas), in the way that `launch` describes.
    ///
    /// # Errors
    /// A process cannot be started.
    pub fn launch(program: PathBuf, root: PathBuf, replicas: u8, launch: Launch) -> Result<Self> {
        let mut started = Self {
            program,
            root,
            launch,
            running: (0..replicas).map(|_| None).collect(),
            http: reqwest::Client::builder().timeout(HTTP_TIMEOUT).build()?,
        };
        for ordinal in 0..replicas {
            started.restart(ordinal)?;
        }
        Ok(started)
    }

    /// Starts a coordinator whose process has ended.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn restart(&mut self, ordinal: u8) -> Result<()> {
        let name = coordinator(ordinal);
        let log = std::fs::File::options()
            .create(true)
            .append(true)
            .open(self.root.join(format!("{name}.log")))?;
        let ip = address(ordinal, 0).ip().to_string();
        let launch = &self.launch;
        let child = launch
            .command(&self.program, &name)
            .env("KUBECONFIG", self.root.join("kubeconfig"))
            .arg("--data-dir")
            .arg(self.root.join(&name))
            .args(["--namespace", NAMESPACE, "--pod-name", &name])
            .args(["--node-listen", &address(ordinal, NODE_PORT).to_string()])
            .args(["--peer-listen", &(launch.peer_listen)(ordinal).to_string()])
            .args(["--http-listen", &address(ordinal, HTTP_PORT).to_string()])
            .args(launch.flags.iter().map(|flag| flag.replace("{ip}", &ip)))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("cannot start {}", self.program.display()))?;
        self.replace_process(ordinal, Some(child));
        Ok(())
    }

    fn replace_process(&mut self, ordinal: u8, child: Option<Child>) -> Option<Child> {
        let place = self.running.get_mut(usize::from(ordinal))?;
        std::mem::replace(place, child)
    }

    /// Returns the ordinals of the running coordinators.
    fn running_ordinals(&self) -> impl Iterator<Item = u8> + '_ {
        (0..REPLICAS)
            .filter(|ordinal| matches!(self.running.get(usize::from(*ordinal)), Some(Some(_))))
    }

    /// Kills the coordinator `ordinal`, and returns its process.
    ///
    /// # Errors
    /// The coordinator is not running.
    pub fn kill(&mut self, ordinal: u8) -> Result<Child> {
        let mut child = self
            .replace_process(ordinal, None)
            .context("the coordinator is not running")?;
        child.start_kill()?;
        Ok(child)
    }

    /// Sends SIGTERM to the coordinator `ordinal`, and returns its process.
    ///
    /// # Errors
    /// The coordinator is not running.
    pub fn terminate(&mut self, ordinal: u8) -> Result<Child> {
        let child = self
            .replace_process(ordinal, None)
            .context("the coordinator is not running")?;
        let id = i32::try_from(child.id().context("the process has ended")?)?;
        let id = rustix::process::Pid::from_raw(id).context("no process")?;
        rustix::process::kill_process(id, rustix::process::Signal::TERM)?;
        Ok(child)
    }

    /// Returns the ordinal and the status of the leader, if one responds.
    async fn leader_status(&self) -> Option<(u8, Value)> {
        for ordinal in self.running_ordinals() {
            if let Ok(status) = self.status(ordinal).await
                && status["leads"] == true
            {
                return Some((ordinal, status));
            }
        }
        None
    }

    /// Returns the ordinal of the leader, if one responds.
    pub async fn leader(&self) -> Option<u8> {
        self.leader_status().await.map(|(ordinal, _)| ordinal)
    }

    /// Waits until there is a leader and all members are up to date. Returns the status of the leader.
    ///
    /// # Errors
    /// This takes longer than [`STEP_TIMEOUT`].
    pub async fn await_healthy(&self) -> Result<Value> {
        until("a healthy cluster", STEP_TIMEOUT, || async {
            Ok(match self.leader_status().await {
                Some((_, status)) if self.all_up_to_date(&status) => Probe::Ready(status),
                Some((_, status)) => Probe::Pending(status.to_string()),
                None => Probe::Pending("no leader".to_owned()),
            })
        })
        .await
    }

    /// Returns the term of the leader.
    ///
    /// # Errors
    /// Like [`Self::await_healthy`].
    pub async fn term(&self) -> Result<Option<u64>> {
        Ok(self.await_healthy().await?["term"].as_u64())
    }

    /// Returns the number of agent streams of each running coordinator.
    ///
    /// # Errors
    /// A coordinator does not respond.
    pub async fn streams(&self) -> Result<Vec<(u8, usize)>> {
        let mut streams = Vec::new();
        for ordinal in self.running_ordinals() {
            let metrics = self.get(ordinal, "/metrics").await?;
            let value = metrics
                .lines()
                .find_map(|line| line.strip_prefix("neap_agent_streams "))
                .context("no neap_agent_streams")?;
            streams.push((ordinal, value.trim().parse()?));
        }
        Ok(streams)
    }

    async fn status(&self, ordinal: u8) -> Result<Value> {
        Ok(serde_json::from_str(
            &self.get(ordinal, "/api/v1/status").await?,
        )?)
    }

    /// Sends a GET request for `path` to a coordinator, and returns the body.
    ///
    /// # Errors
    /// The coordinator does not respond with success.
    pub async fn get(&self, ordinal: u8, path: &str) -> Result<String> {
        let url = format!("http://{}{path}", address(ordinal, HTTP_PORT));
        let mut request = self.http.get(url);
        // The API server of the load programs permits everything to every token. Tests with a real one have no tokens, and
        // read only what is open.
        if let Ok(token) = std::fs::read_to_string(tokens::file(&self.root, 0)) {
            request = request.bearer_auth(token);
        }
        let answer = request.send().await?.error_for_status()?;
        Ok(answer.text().await?)
    }

    /// Returns the CPU time and memory of the coordinator `ordinal`.
    ///
    /// # Errors
    /// The coordinator is not running.
    pub fn usage(&self, ordinal: u8) -> Result<Usage> {
        usage(self.pid(ordinal)?)
    }

    /// Returns the process id of the coordinator `ordinal`.
    ///
    /// # Errors
    /// The coordinator is not running.
    pub fn pid(&self, ordinal: u8) -> Result<u32> {
        let child = self.running.get(usize::from(ordinal));
        let child = child.and_then(Option::as_ref).and_then(Child::id);
        child.context("the coordinator is not running")
    }

    /// Returns the total CPU time of the running coordinators.
    ///
    /// # Errors
    /// A process has ended.
    pub fn cpu(&self) -> Result<Duration> {
        let ids = self.running.iter().flatten().filter_map(Child::id);
        ids.map(|id| Ok(usage(id)?.cpu)).sum()
    }

    /// Whether the log of every member is almost up to date.
    fn all_up_to_date(&self, status: &Value) -> bool {
        let Some(members) = status["members"].as_array() else {
            return false;
        };
        let is_up_to_date = |member: &&Value| {
            member["name"] == status["name"] || member["lag"].as_u64().is_some_and(|lag| lag < 5)
        };
        members.iter().filter(is_up_to_date).count() == self.running.len()
    }
}
