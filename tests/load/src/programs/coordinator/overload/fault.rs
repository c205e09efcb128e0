//! What slows the coordinators down. It comes from outside the program, so a release can be measured too.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use neap_load::replicas::coordinators::{Coordinators, Launch};
use neap_load::replicas::names::{PEER_PORT, REPLICAS, address, coordinator};

use super::distance::Relay;
use super::slow_disk;
use crate::cgroups::Cgroups;
use crate::coordinator::size::sum;

const CPU_LIMIT_MILLICORES: u64 = 200;
const FSYNC: Duration = Duration::from_millis(100);
const ROUND_TRIP: Duration = Duration::from_millis(80);
/// The program must start inside its cgroup, because tokio derives the number of its threads from the quota.
const RUN_IN_CGROUP: &str = r#"echo $$ >"$0/cgroup.procs" && exec "$@""#;

pub(super) enum Fault {
    Cpu(Cgroups),
    Disk,
    Distance(Vec<Relay>),
}

impl Fault {
    /// Sets a fault up, and changes `launch` so that the coordinators suffer it.
    pub(super) fn prepare(case: &str, root: &Path, launch: &mut Launch) -> Result<Self> {
        match case {
            "cpu" => {
                let cgroups = Cgroups::create()?;
                for ordinal in 0..REPLICAS {
                    cgroups.limit_cpu(&coordinator(ordinal), CPU_LIMIT_MILLICORES)?;
                }
                let group = cgroups.cpu_group("{name}")?.display().to_string();
                launch.wrapper = vec!["sh".into(), "-c".into(), RUN_IN_CGROUP.into(), group];
                Ok(Self::Cpu(cgroups))
            }
            "disk" => {
                let library = slow_disk::build_library(root, FSYNC)?;
                launch.wrapper = vec!["env".into(), format!("LD_PRELOAD={}", library.display())];
                Ok(Self::Disk)
            }
            "distance" => {
                launch.peer_listen = behind_relay;
                let mut relays = Vec::new();
                for ordinal in 0..REPLICAS {
                    let listener = TcpListener::bind(address(ordinal, PEER_PORT))?;
                    relays.push(Relay::start(listener, behind_relay(ordinal), ROUND_TRIP));
                }
                Ok(Self::Distance(relays))
            }
            _ => bail!("the case is {case:?}; allowed are cpu, disk and distance"),
        }
    }

    /// Fails unless each coordinator has suffered the fault. Returns the evidence.
    pub(super) async fn verify(&self, coordinators: &Coordinators) -> Result<String> {
        let mut lines = Vec::new();
        for ordinal in 0..REPLICAS {
            let name = coordinator(ordinal);
            let (has_suffered, evidence) = match self {
                Self::Cpu(cgroups) => {
                    let periods = cgroups.cpu_stat(&name, "nr_periods")?;
                    let throttled = cgroups.cpu_stat(&name, "nr_throttled")?;
                    (
                        throttled > 0,
                        format!("throttled in {throttled} of {periods} periods"),
                    )
                }
                Self::Disk => {
                    let metrics = coordinators.get(ordinal, "/metrics").await?;
                    let commits = sum(&metrics, "neap_raft_fsync_duration_seconds_count");
                    let mean = sum(&metrics, "neap_raft_fsync_duration_seconds_sum") / commits;
                    (
                        mean >= FSYNC.as_secs_f64(),
                        format!("{commits} commits to disk took {mean:.3} s on average"),
                    )
                }
                Self::Distance(relays) => {
                    let mean = relays[usize::from(ordinal)].measured_round_trip();
                    let mean = mean
                        .with_context(|| format!("no peer has reached {name} through its relay"))?;
                    (
                        mean >= ROUND_TRIP,
                        format!("a round trip took {mean:.0?} on average"),
                    )
                }
            };
            ensure!(
                has_suffered,
                "the fault had no effect on {name}: {evidence}"
            );
            lines.push(format!("{name}: {evidence}"));
        }
        Ok(lines.join("\n"))
    }
}

/// No host name leads here. The port stays, because a coordinator expects its peers on its own port.
fn behind_relay(ordinal: u8) -> SocketAddr {
    (Ipv4Addr::new(127, 0, 2, 1 + ordinal), PEER_PORT).into()
}
