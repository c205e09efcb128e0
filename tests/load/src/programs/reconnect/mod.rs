//! Measures how long thousands of agents need to connect to the next leader after the leader was killed or stopped.
//!
//! `load reconnect run ROOT COORDINATOR [AGENTS] [KILLS]` is run by tests/load/reconnect, in its own network namespace
//! and with its own hosts file, which `load reconnect hosts` prints.
//!
//! There are three real coordinators with their own certificates, which verify the agents' tokens, and a fake API
//! server with one pod on each node. The agents run in separate processes (`load reconnect agents`), so that their CPU
//! time is counted separately. The leader is killed several times, and finally asked to stop. An agent is connected
//! again when the next leader has verified its token and sent it directives. Times are measured from the moment at
//! which the next leader reports that it leads.

mod agents;
mod clients;
mod pods;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clients::Clients;
use neap_load::replicas::api_server::{self, ApiServer};
use neap_load::replicas::coordinators::{Coordinators, STEP_TIMEOUT};
use neap_load::replicas::names::{self, monotonic};
use neap_load::replicas::tokens::Tokens;
use neap_load::{figure, install_tls_provider, percentile};
use pods::pods;
use tokio::net::TcpListener;

/// Interval at which the coordinators are polled for the next leader.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Idle time before the next fault.
const IDLE_TIME: Duration = Duration::from_secs(3);

/// Measurements of one change of leader. Times are in milliseconds.
struct LeaderChange {
    /// From the fault until the next leader reports that it leads.
    until_leader: f64,
    /// From then until each agent is connected to it.
    reconnected: Vec<f64>,
    /// Number of failed connection attempts and streams of agents during the change.
    failed: u64,
    servers: Duration,
    agents: Duration,
}

/// Kind of fault.
#[derive(Clone, Copy, PartialEq)]
enum Fault {
    Kill,
    HandOver,
}

#[tokio::main]
pub(crate) async fn main() -> Result<()> {
    let arguments: Vec<String> = crate::arguments().collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    install_tls_provider()?;
    match arguments.as_slice() {
        ["hosts"] => {
            print!("{}", names::hosts());
            Ok(())
        }
        ["agents", first, count, root] => {
            let arguments = agents::Arguments {
                first: first.parse()?,
                count: parse_count(count)?,
                root: PathBuf::from(root),
            };
            // A real agent uses one thread for its streams.
            let runtime = std::thread::spawn(move || {
                tokio::runtime::Builder::new_current_thread()
                    .enable_all()
                    .build()?
                    .block_on(agents::run(arguments))
            });
            tokio::task::spawn_blocking(|| runtime.join())
                .await?
                .ok()
                .context("the thread of the agents panicked")?
        }
        ["run", root, program, rest @ ..] => {
            let agents = rest
                .first()
                .map_or(Ok(5_000), |argument| parse_count(argument))?;
            let kills = rest
                .get(1)
                .map_or(Ok(3), |argument| parse_count(argument))?;
            run(Path::new(root), Path::new(program), agents, kills).await
        }
        _ => bail!("usage: load reconnect run ROOT COORDINATOR [AGENTS] [KILLS]"),
    }
}

fn parse_count(argument: &str) -> Result<usize> {
    argument
        .parse()
        .ok()
        .filter(|n| *n > 0)
        .with_context(|| format!("{argument:?} is not a number above 0"))
}

async fn run(root: &Path, program: &Path, count: usize, kills: usize) -> Result<()> {
    let tokens = Tokens::new()?;
    tokens.write(root, count)?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    std::fs::write(
        root.join("kubeconfig"),
        api_server::kubeconfig(listener.local_addr()?)?,
    )?;
    let api = ApiServer::new(pods(count), &tokens)?;
    api.serve(listener);
    let mut coordinators = Coordinators::start(program.to_owned(), root.to_owned())?;
    coordinators.await_healthy().await?;
    let bundle = api
        .bundle()
        .context("the coordinators have published no CA")?;
    std::fs::write(root.join("ca.crt"), bundle)?;
    let mut clients = Clients::start(root, count)?;
    clients.all_active(0).await?;
    let mut changes = Vec::new();
    for round in 0..kills {
        await_idle(&coordinators, &mut clients, count).await?;
        let change = change_leader(&mut coordinators, &mut clients, Fault::Kill).await?;
        print_change(&format!("kill {}", round + 1), &change);
        changes.push(change);
    }
    await_idle(&coordinators, &mut clients, count).await?;
    let hand_over = change_leader(&mut coordinators, &mut clients, Fault::HandOver).await?;
    print_change("hand-over", &hand_over);
    print_figures(count, &changes, &hand_over);
    Ok(())
}

/// Waits until every agent has its two streams, and neither the leader nor any stream has changed for a while.
async fn await_idle(
    coordinators: &Coordinators,
    clients: &mut Clients,
    count: usize,
) -> Result<()> {
    let deadline = tokio::time::Instant::now() + STEP_TIMEOUT;
    loop {
        let term = coordinators.term().await?;
        clients.drain_events();
        tokio::time::sleep(IDLE_TIME).await;
        clients.check()?;
        let is_idle = clients.drain_events() && coordinators.term().await? == term;
        let streams = coordinators.streams().await?;
        // Each agent has one stream to the leader, and one to the replica that is most likely to lead next.
        let counts = streams.iter().map(|(_, streams)| *streams);
        let all_connected = counts.filter(|streams| *streams > 0).eq([count, count]);
        if is_idle && all_connected {
            println!(
                "term {}, streams by ordinal: {streams:?}",
                term.unwrap_or_default()
            );
            return Ok(());
        }
        if tokio::time::Instant::now() > deadline {
            bail!(
                "{count} agents did not have two stable streams each within {STEP_TIMEOUT:?}: {streams:?}"
            );
        }
    }
}

/// Kills or stops the leader, waits until all agents are connected to the next one, and restarts the coordinator.
async fn change_leader(
    coordinators: &mut Coordinators,
    clients: &mut Clients,
    fault: Fault,
) -> Result<LeaderChange> {
    let leader = coordinators.leader().await.context("no leader")?;
    let ended_before = clients.ended_streams().await?;
    let agents = clients.cpu()?;
    let since = monotonic();
    let mut old_process = match fault {
        Fault::Kill => coordinators.kill(leader)?,
        Fault::HandOver => coordinators.terminate(leader)?,
    };
    // Only the remaining coordinators count, because the CPU time of an ended process cannot be read.
    let servers = coordinators.cpu()?;
    let deadline = tokio::time::Instant::now() + STEP_TIMEOUT;
    while coordinators.leader().await.is_none() {
        if tokio::time::Instant::now() > deadline {
            bail!("no leader within {STEP_TIMEOUT:?}");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let observed_at = monotonic();
    let reconnected = clients.all_active(since).await?;
    // An agent may connect to the next leader before this process has polled it.
    let next_leader_at = reconnected
        .iter()
        .fold(observed_at, |earliest, at| earliest.min(*at));
    let (agents, servers) = (clients.cpu()? - agents, coordinators.cpu()? - servers);
    let ended_after: u64 = clients.ended_streams().await?.values().sum();
    let failed = (ended_after - ended_before.values().sum::<u64>())
        .saturating_sub(u64::try_from(reconnected.len())?);
    old_process.wait().await?;
    coordinators.restart(leader)?;
    let millis = |nanos: u64| nanos as f64 / 1e6;
    Ok(LeaderChange {
        until_leader: millis(next_leader_at - since),
        reconnected: reconnected
            .into_iter()
            .map(|at| millis(at - next_leader_at))
            .collect(),
        failed,
        servers,
        agents,
    })
}

fn last(times: &[f64]) -> f64 {
    percentile(times, 1.0).unwrap_or_default()
}

fn print_change(what: &str, change: &LeaderChange) {
    println!(
        "{what}: next leader after {:.0} ms, agents connected after p50 {:.0} ms, p99 {:.0} ms, last {:.0} ms; {} failed connections; CPU: servers {:.2} s, agents {:.2} s",
        change.until_leader,
        percentile(&change.reconnected, 0.5).unwrap_or_default(),
        percentile(&change.reconnected, 0.99).unwrap_or_default(),
        last(&change.reconnected),
        change.failed,
        change.servers.as_secs_f64(),
        change.agents.as_secs_f64(),
    );
}

fn print_figures(count: usize, changes: &[LeaderChange], hand_over: &LeaderChange) {
    let all: Vec<f64> = changes
        .iter()
        .flat_map(|change| change.reconnected.iter().copied())
        .collect();
    let from_kill: Vec<f64> = changes
        .iter()
        .map(|change| change.until_leader + last(&change.reconnected))
        .collect();
    let share = |sum: Duration| sum.as_secs_f64() / changes.len() as f64;
    figure("reconnect_agents", count as f64, "streams");
    figure(
        "reconnect_p50",
        percentile(&all, 0.5).unwrap_or_default(),
        "ms",
    );
    figure(
        "reconnect_p99",
        percentile(&all, 0.99).unwrap_or_default(),
        "ms",
    );
    figure("reconnect_last", last(&all), "ms");
    figure("reconnect_kill_last", last(&from_kill), "ms");
    figure(
        "reconnect_handover_p99",
        percentile(&hand_over.reconnected, 0.99).unwrap_or_default(),
        "ms",
    );
    figure(
        "reconnect_handover_last",
        last(&hand_over.reconnected),
        "ms",
    );
    let failed: u64 = changes.iter().map(|change| change.failed).sum();
    figure(
        "reconnect_failed_dials",
        failed as f64 / changes.len() as f64,
        "per change",
    );
    figure(
        "reconnect_servers_cpu",
        share(changes.iter().map(|change| change.servers).sum()),
        "s per change",
    );
    figure(
        "reconnect_agents_cpu",
        share(changes.iter().map(|change| change.agents).sum()),
        "s per change",
    );
}
