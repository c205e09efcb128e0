//! A process that is killed during its writes keeps everything that it acknowledged.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use crate::common::cluster::DEADLINE;
use crate::common::list::{List, command};
use neap_consensus::{Config, Consensus};
use neap_units::clock::SystemClock;

const DIR: &str = "NEAP_CRASH_DIR";
const FIRST: &str = "NEAP_CRASH_FIRST";
const KILLS: u64 = 12;

async fn open_leader(dir: &Path) -> (Consensus, crate::common::ListView) {
    let (list, view) = List::new();
    let config = Config {
        snapshot_every: 50,
        ..Config::single(dir, 1)
    };
    let member = Consensus::open(config, list, Arc::new(SystemClock))
        .await
        .unwrap();
    let mut leadership = member.leadership();
    let leading = leadership.wait_for(|current| current.is_self);
    tokio::time::timeout(DEADLINE, leading)
        .await
        .unwrap()
        .unwrap();
    (member, view)
}

/// Keeps several proposals in progress and prints the committed values.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "not a test: the process that the next test kills"]
async fn killed_process() {
    let dir = std::env::var(DIR).unwrap();
    let first: u64 = std::env::var(FIRST).unwrap().parse().unwrap();
    let (member, _) = open_leader(Path::new(&dir)).await;
    let mut proposals = tokio::task::JoinSet::new();
    for value in first..u64::MAX {
        let member = member.clone();
        proposals.spawn(async move {
            member.propose(1, command(value)).await.unwrap();
            value
        });
        if proposals.len() == 8 {
            let done = proposals.join_next().await.unwrap().unwrap();
            let mut out = std::io::stdout().lock();
            writeln!(out, "\ncommitted {done}").unwrap();
            out.flush().unwrap();
        }
    }
}

fn start(dir: &Path, first: u64) -> Child {
    Command::new(std::env::current_exe().unwrap())
        .args([
            "--exact",
            "crash::killed_process",
            "--ignored",
            "--nocapture",
        ])
        .env(DIR, dir)
        .env(FIRST, first.to_string())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_commands_survive_a_sigkill() {
    let dir = tempfile::tempdir().unwrap();
    let mut acknowledged = Vec::new();
    for round in 0..KILLS {
        let first = round * 1_000_000;
        let mut child = start(dir.path(), first);
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        // Some rounds end within the first commits, others after snapshots have purged the log.
        let kill_after = 3 + (round as usize * 37) % 180;
        let mut count = 0;
        let reader = std::thread::spawn(move || {
            let mut values = Vec::new();
            let mut kill = true;
            for line in lines {
                let Ok(line) = line else { break };
                if let Some(value) = line.strip_prefix("committed ") {
                    values.push(value.parse::<u64>().unwrap());
                    count += 1;
                }
                if count == kill_after && kill {
                    child.kill().unwrap();
                    kill = false;
                }
            }
            child.wait().unwrap();
            values
        });
        let values = tokio::task::spawn_blocking(|| reader.join().unwrap())
            .await
            .unwrap();
        assert!(
            values.len() >= kill_after,
            "round {round}: only {} commits",
            values.len()
        );
        acknowledged.extend(values);

        let (member, view) = open_leader(dir.path()).await;
        let applied = view.values();
        for value in &acknowledged {
            assert!(
                applied.contains(value),
                "round {round}: acknowledged value {value} was lost"
            );
        }
        let status = member.status();
        assert!(status.last_index - status.snapshot_index.min(status.last_index) < 200);
        member.shutdown().await;
    }
    assert!(
        acknowledged.len() > 500,
        "{} acknowledged",
        acknowledged.len()
    );
}
