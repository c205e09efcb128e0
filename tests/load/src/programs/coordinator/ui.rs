//! Runs a coordinator with 10,000 targets for tests/ui/load.js, which measures `neap ui` in a browser.
//!
//! The script changes a target with `POST $QUEUES/TARGET`. That fills its queue, and is answered when the API server has
//! the scale write.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, ensure};
use axum::{Router, extract, routing};
use neap_load::replicas::coordinators::Coordinators;
use neap_load::replicas::names::{HTTP_PORT, address};
use neap_load::replicas::tokens;
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio::time::sleep;

use crate::coordinator::cluster::{Cluster, MAX_REPLICAS};
use crate::coordinator::{Agents, POLL_INTERVAL, poll, start_api, wake_agent};

const NODES: usize = 5_000;
/// Enough for the pods of all targets on the overview's first page.
const MIN_AGENTS: usize = 50;

pub(crate) async fn measure(root: &Path, program: &Path, agents: usize) -> Result<()> {
    ensure!(
        (MIN_AGENTS..=NODES).contains(&agents),
        "AGENTS is {agents}; allowed: {MIN_AGENTS} to {NODES}"
    );
    let mut cluster = Cluster::new(NODES);
    cluster.agents = agents;
    let cluster = Arc::new(cluster);
    println!("{} ScaledObjects, {agents} agents", cluster.targets());
    let api = start_api(root, &cluster, agents).await?;
    let agents = Agents::start(&cluster)?;
    let coordinators = Coordinators::start_replicas(program.to_owned(), root.to_owned(), 1)?;
    let bundle = poll("the CA of the coordinator", || api.bundle()).await?;
    std::fs::write(root.join("ca.crt"), bundle)?;
    agents.connect(root).await;

    let status = Command::new("node")
        .arg("tests/ui/load.js")
        .env("NEAP", program.with_file_name("neap"))
        .env("NEAP_SERVER", format!("http://{}", address(0, HTTP_PORT)))
        .env(
            "NEAP_TOKEN",
            std::fs::read_to_string(tokens::file(root, 0))?,
        )
        .env("LEADER_PID", coordinators.pid(0)?.to_string())
        .env("TARGETS", cluster.targets().to_string())
        .env("QUEUES", serve_queues(cluster, &agents).await?)
        .status()
        .await?;
    agents.stop()?;
    ensure!(status.success(), "the script ended with {status}");
    Ok(())
}

/// Starts the server that fills queues, and returns its URL.
async fn serve_queues(cluster: Arc<Cluster>, agents: &Agents) -> Result<String> {
    let mailboxes = agents.mailboxes.clone();
    let fill = |extract::Path(target): extract::Path<usize>| async move {
        cluster.fill_queue(target);
        wake_agent(&cluster, &mailboxes, target);
        while cluster.replicas(target) < MAX_REPLICAS {
            sleep(POLL_INTERVAL).await;
        }
    };
    let router = Router::new().route("/{target}", routing::post(fill));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    tokio::spawn(async move { axum::serve(listener, router).await });
    Ok(url)
}
