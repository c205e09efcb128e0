//! The processes that run the agents.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use neap_load::replicas::coordinators::STEP_TIMEOUT;
use neap_load::usage;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::mpsc;

/// Agents per process. An agent uses three file descriptors and two for its streams, and more while it reconnects, so
/// that a process needs fewer than 20,000.
const AGENTS_PER_PROCESS: usize = 2_500;

enum Event {
    Active { index: usize, at: u64 },
    Ended { reason: String, count: u64 },
    Counted,
}

/// All agents, in several processes.
pub(crate) struct Clients {
    running: Vec<(Child, ChildStdin)>,
    events: mpsc::UnboundedReceiver<Event>,
    count: usize,
    /// Time at which each agent last became active.
    active: HashMap<usize, u64>,
}

fn parse(line: &str) -> Option<Event> {
    let mut words = line.split(' ');
    Some(match words.next()? {
        "active" => Event::Active {
            index: words.next()?.parse().ok()?,
            at: words.next()?.parse().ok()?,
        },
        "ended" => Event::Ended {
            reason: words.next()?.to_owned(),
            count: words.next()?.parse().ok()?,
        },
        "counted" => Event::Counted,
        _ => return None,
    })
}

impl Clients {
    /// Starts `count` agents. Their tokens are in `root`.
    pub(crate) fn start(root: &Path, count: usize) -> Result<Self> {
        // Unbounded, because all agents may report at once, and their lines are read only while this process waits for
        // them.
        let (sender, events) = mpsc::unbounded_channel();
        let mut running = Vec::new();
        for first in (0..count).step_by(AGENTS_PER_PROCESS) {
            let mut child = Command::new(std::env::current_exe()?)
                .args(["reconnect", "agents", &first.to_string()])
                .arg(AGENTS_PER_PROCESS.min(count - first).to_string())
                .arg(root)
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .kill_on_drop(true)
                .spawn()?;
            let input = child.stdin.take().context("no standard input")?;
            let output = child.stdout.take().context("no standard output")?;
            let sender = sender.clone();
            tokio::spawn(async move {
                let mut lines = BufReader::new(output).lines();
                while let Ok(Some(line)) = lines.next_line().await {
                    if parse(&line).is_some_and(|event| sender.send(event).is_err()) {
                        return;
                    }
                }
            });
            running.push((child, input));
        }
        Ok(Self {
            running,
            events,
            count,
            active: HashMap::new(),
        })
    }

    async fn next(&mut self) -> Result<Event> {
        let event = tokio::time::timeout(STEP_TIMEOUT, self.events.recv()).await;
        let event = event
            .context("no report from the agents in time")?
            .context("the agents have ended")?;
        if let Event::Active { index, at } = &event {
            self.active.insert(*index, *at);
        }
        Ok(event)
    }

    /// Waits until all agents have become active after `since`, and returns when each of them did.
    pub(crate) async fn all_active(&mut self, since: u64) -> Result<Vec<u64>> {
        while self.count_active(since) < self.count {
            if let Err(error) = self.next().await {
                return Err(error.context(format!(
                    "only {} of {} agents are active again",
                    self.count_active(since),
                    self.count
                )));
            }
            self.drain_events();
        }
        Ok(self.active.values().copied().collect())
    }

    /// Processes all pending events. Returns whether no agent has become active since the last call.
    pub(crate) fn drain_events(&mut self) -> bool {
        let mut is_idle = true;
        while let Ok(event) = self.events.try_recv() {
            if let Event::Active { index, at } = event {
                self.active.insert(index, at);
                is_idle = false;
            }
        }
        is_idle
    }

    /// Returns the number of agents that have become active after `since`.
    fn count_active(&self, since: u64) -> usize {
        self.active.values().filter(|at| **at > since).count()
    }

    /// Returns the number of streams that have ended since the start, by reason.
    pub(crate) async fn ended_streams(&mut self) -> Result<BTreeMap<String, u64>> {
        let mut ended = BTreeMap::new();
        for at in 0..self.running.len() {
            let (_, input) = self.running.get_mut(at).context("no such process")?;
            input.write_all(b"counts\n").await?;
            input.flush().await?;
            loop {
                match self.next().await? {
                    Event::Ended { reason, count } => *ended.entry(reason).or_default() += count,
                    Event::Counted => break,
                    Event::Active { .. } => {}
                }
            }
        }
        Ok(ended)
    }

    /// Returns the total CPU time of all agents.
    pub(crate) fn cpu(&self) -> Result<Duration> {
        let ids = self.running.iter().filter_map(|(child, _)| child.id());
        ids.map(|id| Ok(usage(id)?.cpu)).sum()
    }

    /// Returns an error if one of the processes has ended.
    pub(crate) fn check(&mut self) -> Result<()> {
        for (child, _) in &mut self.running {
            if let Some(status) = child.try_wait()? {
                bail!("a process of agents has ended: {status}");
            }
        }
        ensure!(
            self.active.len() <= self.count,
            "more active agents than were started"
        );
        Ok(())
    }
}
