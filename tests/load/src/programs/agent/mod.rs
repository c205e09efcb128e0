//! Measures the CPU time and memory of the agent on a full node: 110 pods with 2 containers each, with their own
//! cgroups and network namespaces, which are read once a second. At first all pods are idle, then 20 of them are busy
//! and have an accept-queue trigger.
//!
//! Prints `agent_cpu_idle` and `agent_cpu_moving` (percent of one core) and `agent_rss` (MiB). Needs root. All cgroups
//! are created below one parent, which is removed at the end.
//!
//! Then another agent reads the metrics of 30 pods, for `scrape_cpu` and `scrape_memory` ([`scrapes`]).

mod coordinator;
mod pod;
mod scrapes;

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use neap_load::{Usage, figure, usage};

use self::coordinator::Coordinator;
use self::pod::Pod;
use crate::cgroups::Cgroups;

const PODS: usize = 110;
const BUSY: usize = 20;
const PORT: u16 = 8080;
/// Time after which all series have their first values, all buffers are full and all streams are open.
const SETTLE_TIME: Duration = Duration::from_secs(5);

/// Budgets, in the units of the results.
const IDLE_BUDGET: f64 = 0.5;
const BUSY_BUDGET: f64 = 1.2;
const RSS_BUDGET: f64 = 20.0;

pub(crate) fn main() -> Result<()> {
    let args: Vec<String> = crate::arguments().collect();
    match args
        .iter()
        .map(String::as_str)
        .collect::<Vec<_>>()
        .as_slice()
    {
        ["pod"] => pod::run_sandbox(PORT),
        ["exporter"] => scrapes::run_exporter(),
        ["container"] => pod::run_container(),
        [agent] => measure(PathBuf::from(agent), Duration::from_secs(30)),
        [agent, seconds] => {
            let seconds = seconds
                .parse()
                .with_context(|| format!("seconds = {seconds:?}: expected a number"))?;
            measure(PathBuf::from(agent), Duration::from_secs(seconds))
        }
        _ => bail!("usage: load agent PATH-OF-NEAP-AGENT [SECONDS-PER-PHASE]"),
    }
}

#[tokio::main(flavor = "current_thread")]
async fn measure(agent: PathBuf, phase: Duration) -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        bail!("only root can create cgroups and network namespaces");
    }
    neap_load::install_tls_provider()?;
    let mut stop = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
    tokio::select! {
        result = async {
            run_phases(&agent, phase).await?;
            scrapes::measure(&agent, phase).await
        } => result,
        _ = tokio::signal::ctrl_c() => bail!("interrupted"),
        _ = stop.recv() => bail!("terminated"),
    }
}

async fn run_phases(agent: &Path, phase: Duration) -> Result<()> {
    let cgroups = Cgroups::create()?;
    println!("creating {PODS} pods below {cgroups}");
    let mut pods = Vec::with_capacity(PODS);
    for number in 0..PODS {
        pods.push(
            Pod::start(&cgroups, number, "pod")
                .await
                .with_context(|| format!("pod {number}"))?,
        );
    }
    let busy: Vec<String> = pods.iter().take(BUSY).map(|pod| pod.uid.clone()).collect();
    let all: Vec<String> = pods.iter().map(|pod| pod.uid.clone()).collect();
    let mut coordinator = Coordinator::start(&all, &busy, PORT).await?;
    let agent = Agent::start(agent, &cgroups, &coordinator)?;
    coordinator
        .wait_for_pods(PODS, Duration::from_secs(60))
        .await?;
    coordinator
        .wait_for_backlogs(BUSY, Duration::from_secs(60))
        .await?;

    tokio::time::sleep(SETTLE_TIME).await;
    let before = coordinator.received();
    let idle = agent.measure(phase).await?;
    let between = coordinator.received();
    for pod in pods.iter_mut().take(BUSY) {
        pod.start_load()?;
    }
    tokio::time::sleep(SETTLE_TIME).await;
    let start = coordinator.received();
    let busy = agent.measure(phase).await?;
    let end = coordinator.received();
    if end.backlog_points - start.backlog_points < BUSY as u64 * phase.as_secs() {
        bail!(
            "only {} values of backlogs received: the pods were not as busy as expected",
            end.backlog_points - start.backlog_points
        );
    }

    println!("idle: {}", between.rates_since(&before, phase));
    println!("busy: {}", end.rates_since(&start, phase));
    figure("agent_cpu_idle", idle.cpu_percent, "percent");
    figure("agent_cpu_moving", busy.cpu_percent, "percent");
    figure("agent_rss", idle.rss_mib.max(busy.rss_mib), "MiB");
    for (name, value, budget) in [
        ("agent_cpu_idle", idle.cpu_percent, IDLE_BUDGET),
        ("agent_cpu_moving", busy.cpu_percent, BUSY_BUDGET),
        ("agent_rss", idle.rss_mib.max(busy.rss_mib), RSS_BUDGET),
    ] {
        if value > budget {
            println!("over budget: {name} {value:.2}, allowed {budget}");
        }
    }
    Ok(())
}

/// The agent in its own process.
struct Agent(Child);

struct Measurement {
    cpu_percent: f64,
    rss_mib: f64,
}

impl Agent {
    fn start(program: &Path, cgroups: &Cgroups, coordinator: &Coordinator) -> Result<Self> {
        let child = Command::new(program)
            .args(["--node-name", "load", "--http-listen", "127.0.0.1:0"])
            .arg("--coordinator")
            .arg(&coordinator.address)
            .arg("--token-file")
            .arg(&coordinator.token_file)
            .arg("--ca-file")
            .arg(&coordinator.ca_file)
            .arg("--kubelet-cgroup-root")
            .arg(cgroups.name())
            .env(
                "NEAP_LOG",
                std::env::var("NEAP_LOG").unwrap_or_else(|_| "warn".into()),
            )
            .stdin(Stdio::null())
            .spawn()
            .with_context(|| format!("cannot start {}", program.display()))?;
        Ok(Self(child))
    }

    async fn measure(&self, phase: Duration) -> Result<Measurement> {
        let Usage { cpu: before, .. } = usage(self.0.id())?;
        tokio::time::sleep(phase).await;
        let after = usage(self.0.id())?;
        let used = after.cpu.saturating_sub(before);
        Ok(Measurement {
            cpu_percent: 100.0 * used.as_secs_f64() / phase.as_secs_f64(),
            rss_mib: after.rss as f64 / 1024.0 / 1024.0,
        })
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        // Fails if the process has already ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
