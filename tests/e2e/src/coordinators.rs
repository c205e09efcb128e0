//! The coordinators on the test bed: their status, and network partitions between them.

use std::io::Write as _;
use std::net::IpAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::Value;

use crate::bed::NEAP;
use crate::{Bed, Probe, Undo, until};

/// Name of the coordinator's program.
pub const COORDINATOR: &str = "neap-coordinator";
/// Label selector of the coordinator pods.
pub const COORDINATOR_PODS: &str = "app.kubernetes.io/name=neap-coordinator";
/// The program that holds the network namespace of a pod, also while its container restarts.
const SANDBOX: &str = "pause";
/// Adding the table first makes this succeed if there is none.
const REMOVE_RULES: &str = "add table inet neap_test\ndelete table inet neap_test\n";
/// A member that has not answered its leader for this long is considered unreachable.
const MAX_SILENCE_MILLIS: u64 = 1_000;

/// Direction in which packets between one coordinator and the others are dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Partition {
    /// Packets to and from the coordinator.
    Both,
    /// Only packets to the coordinator: the others receive its messages, but it receives none.
    Inbound,
    /// Only packets from the coordinator: it receives messages, but the others receive none from it.
    Outbound,
}

/// A coordinator with its last status.
#[derive(Debug, Clone)]
pub struct Coordinator {
    /// The pod in which it runs.
    pub pod: Pod,
    /// Response of `/api/v1/status`.
    pub status: Value,
}

impl Coordinator {
    /// Returns the name of the pod.
    #[must_use]
    pub fn name(&self) -> String {
        self.pod.name_any()
    }

    /// Whether it reports no leader. A leader that is cut off from the other members loses its lease and reports none
    /// either.
    #[must_use]
    pub fn has_no_leader(&self) -> bool {
        self.status["leader"].is_null()
    }

    /// Returns the IP of the pod.
    ///
    /// # Errors
    /// It has none.
    pub fn address(&self) -> Result<IpAddr> {
        let ip = self.pod.status.as_ref().and_then(|s| s.pod_ip.as_deref());
        Ok(ip.context("no IP")?.parse()?)
    }
}

impl Bed {
    /// Returns all coordinators with their status.
    ///
    /// # Errors
    /// The API server or one of the coordinators does not respond.
    pub async fn coordinators(&self) -> Result<Vec<Coordinator>> {
        let mut found = Vec::new();
        for pod in self.pods(NEAP, COORDINATOR_PODS).await? {
            found.push(self.coordinator(pod).await?);
        }
        Ok(found)
    }

    /// Returns the coordinator in `pod` with its status.
    ///
    /// # Errors
    /// The coordinator does not respond.
    pub async fn coordinator(&self, pod: Pod) -> Result<Coordinator> {
        let ip = pod.status.as_ref().and_then(|s| s.pod_ip.clone());
        let ip = ip.with_context(|| format!("{} has no IP", pod.name_any()))?;
        let answer = self.get_from(&ip, "/api/v1/status").await;
        let answer = answer.with_context(|| pod.name_any())?;
        let status = serde_json::from_str(&answer)?;
        Ok(Coordinator { pod, status })
    }

    /// Waits until there are `count` coordinators and all of them are ready, follow the same leader and have an
    /// up-to-date log. Returns them with the leader first.
    ///
    /// # Errors
    /// The limit is exceeded. The error describes the last state.
    pub async fn await_healthy(&self, count: usize, limit: Duration) -> Result<Vec<Coordinator>> {
        until("healthy coordinators", limit, || async {
            let mut all = self.coordinators().await?;
            Ok(match find_problem(&all, count) {
                Some(why) => Probe::Pending(why),
                None => {
                    all.sort_by_key(|coordinator| coordinator.status["leads"] != true);
                    Probe::Ready(all)
                }
            })
        })
        .await
    }

    /// Drops packets between `coordinator` and `others`, in the network namespace of its pod.
    ///
    /// # Errors
    /// `nft` fails.
    pub fn partition(
        &self,
        coordinator: &Coordinator,
        others: &[Coordinator],
        direction: Partition,
    ) -> Result<()> {
        let addresses: Result<Vec<String>> = others
            .iter()
            .map(|other| Ok(other.address()?.to_string()))
            .collect();
        let set = addresses?.join(", ");
        let mut rules = String::from("table inet neap_test {\n");
        if direction != Partition::Outbound {
            rules += &format!(
                "chain in {{ type filter hook input priority 0; ip saddr {{ {set} }} drop; }}\n"
            );
        }
        if direction != Partition::Inbound {
            rules += &format!(
                "chain out {{ type filter hook output priority 0; ip daddr {{ {set} }} drop; }}\n"
            );
        }
        self.nft(&coordinator.pod, COORDINATOR, &(rules + "}\n"))
    }

    /// Drops packets from `coordinator` to the API server, in the network namespace of its pod.
    ///
    /// # Errors
    /// `nft` fails, or the API server's address cannot be read.
    pub async fn partition_from_api_server(&self, coordinator: &Coordinator) -> Result<()> {
        let server = self.cluster_address("default", "kubernetes").await?.ip();
        let rule = format!("ip daddr {server} drop;");
        let chain = format!("chain out {{ type filter hook output priority 0; {rule} }}");
        self.nft(
            &coordinator.pod,
            COORDINATOR,
            &format!("table inet neap_test {{\n{chain}\n}}\n"),
        )
    }

    /// Removes the rules of [`partition`](Self::partition) and
    /// [`partition_from_api_server`](Self::partition_from_api_server).
    ///
    /// # Errors
    /// `nft` fails.
    pub fn heal(&self, coordinator: &Coordinator) -> Result<()> {
        self.run_nft(&coordinator.pod, COORDINATOR, REMOVE_RULES)
    }

    /// Applies nftables rules in the network namespace of the pod in which `program` runs. They belong in the table
    /// `inet neap_test`, which is removed at the end of the test.
    ///
    /// # Errors
    /// There is no such process, or `nft` fails.
    pub fn nft(&self, pod: &Pod, program: &str, rules: &str) -> Result<()> {
        let affected = pod.clone();
        let remove = async move || {
            let bed = Self::connect().await?;
            // The rules of a deleted pod have gone with it.
            if bed.process(&affected, SANDBOX).is_ok() {
                bed.run_nft(&affected, SANDBOX, REMOVE_RULES)?;
            }
            Ok(())
        };
        self.changes
            .add(format!("rules of {:?}", pod.uid()), Undo::new(remove));
        self.run_nft(pod, program, rules)
    }

    fn run_nft(&self, pod: &Pod, program: &str, rules: &str) -> Result<()> {
        let process = self.process(pod, program)?;
        let mut nft = Command::new("nsenter")
            .arg(format!("--net=/proc/{process}/ns/net"))
            .args(["nft", "-f", "-"])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let mut input = nft.stdin.take().context("no stdin")?;
        input.write_all(rules.as_bytes())?;
        drop(input);
        let output = nft.wait_with_output()?;
        if !output.status.success() {
            bail!("nft: {}\n{rules}", String::from_utf8_lossy(&output.stderr));
        }
        Ok(())
    }
}

/// Returns why the cluster is not healthy yet, or `None` if it is.
fn find_problem(all: &[Coordinator], count: usize) -> Option<String> {
    let check = || -> Result<()> {
        ensure!(all.len() == count, "{} coordinators", all.len());
        let mut leaders = all
            .iter()
            .filter(|coordinator| coordinator.status["leads"] == true);
        let leader = leaders.next().context("no leader")?;
        ensure!(leaders.next().is_none(), "two leaders");
        for coordinator in all {
            ensure!(
                is_ready(&coordinator.pod),
                "{} is not ready",
                coordinator.name()
            );
            let known = &coordinator.status["leader"]["name"];
            ensure!(
                *known == leader.name(),
                "{} follows {known}",
                coordinator.name()
            );
        }
        let members = leader.status["members"].as_array().context("no members")?;
        ensure!(members.len() == count, "members: {members:?}");
        for member in members {
            let name = member["name"].as_str().unwrap_or_default();
            let responsive = is_responsive(member);
            let up_to_date = member["lag"].as_u64().is_some_and(|lag| lag <= 2);
            let healthy = name == leader.name() || (responsive && up_to_date);
            ensure!(member["voter"] == true && healthy, "members: {members:?}");
        }
        Ok(())
    };
    check().err().map(|error| format!("{error:#}"))
}

fn is_responsive(member: &Value) -> bool {
    member["silentMillis"]
        .as_u64()
        .is_some_and(|ago| ago < MAX_SILENCE_MILLIS)
}

fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|s| s.conditions.as_ref());
    conditions
        .into_iter()
        .flatten()
        .any(|c| c.type_ == "Ready" && c.status == "True")
}
