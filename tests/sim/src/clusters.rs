//! The Raft clusters of a simulation, and the invariants of their leaders.
//!
//! A recovery starts a new generation of a cluster, and the loss of all disks a new lineage. Terms and log indexes can be
//! compared only within one cluster. But there must be one writer among all of them.

use std::collections::BTreeMap;

use neap_consensus::LeaderId;

use crate::api::{ScaleRequest, ScaleWrite};
use crate::logs::Logs;
use crate::net::Host;
use crate::sim::{COORDINATORS, Sim};
use crate::time::Time;

#[derive(Default)]
pub(crate) struct Cluster {
    /// When it first had a leader.
    led_since: Option<Time>,
    /// When it last became the latest.
    latest_since: Option<Time>,
    /// The leader of each term.
    terms: BTreeMap<u64, Host>,
    pub(crate) logs: Logs,
}

/// All clusters so far, by their id `LINEAGE.GENERATION`.
#[derive(Default)]
pub(crate) struct Clusters {
    by_id: BTreeMap<String, Cluster>,
    /// The one that was the last to get its first leader, or to continue after a restore of etcd.
    pub(crate) latest: String,
}

/// Orders the leaders of all clusters.
pub(crate) type Rank = (Time, LeaderId);

fn lineage(cluster: &str) -> &str {
    cluster.split('.').next().unwrap_or_default()
}

impl Clusters {
    pub(crate) fn get(&mut self, id: &str) -> &mut Cluster {
        self.by_id.entry(id.to_owned()).or_default()
    }

    fn set_latest(&mut self, id: String, now: Time) {
        self.get(&id).latest_since = Some(now);
        self.latest = id;
    }

    /// Returns the number of clusters after the first.
    pub(crate) fn recoveries(&self) -> u64 {
        self.by_id.len().saturating_sub(1) as u64
    }

    /// Returns the highest committed index of the latest cluster.
    pub(crate) fn last_committed(&self) -> u64 {
        self.by_id[&self.latest].logs.last_committed()
    }

    pub(crate) fn rank(&self, request: &ScaleRequest) -> Rank {
        let latest_since = self.by_id[&request.cluster].latest_since;
        (latest_since.unwrap_or(Time::MAX), request.leader)
    }

    /// Returns when the decision time of a cluster was zero: when its lineage first had a leader.
    fn origin(&self, id: &str) -> Option<Time> {
        let clusters = self.by_id.iter();
        let related = clusters.filter(|(other, _)| lineage(other) == lineage(id));
        related.filter_map(|(_, cluster)| cluster.led_since).min()
    }
}

impl Sim {
    /// Checks that at most one running process has a lease. The leader of an earlier cluster may keep its own, but only
    /// if the API server refuses its requests.
    pub(crate) fn check_leases(&mut self) {
        let leases = self.leases();
        let cluster = |host: Host| self.coordinators[host].disk.cluster();
        let collide = |one: Host, two: Host| {
            cluster(one) == cluster(two) || (self.accepts_token(one) && self.accepts_token(two))
        };
        let has_rival = |one| {
            leases
                .iter()
                .any(|(two, _)| one < *two && collide(one, *two))
        };
        if leases.iter().any(|(host, _)| has_rival(*host)) {
            self.report_violation(format!("two leases at the same time: {leases:?}"));
        }
        if self.scenario.revives_majority() {
            for (host, _) in leases {
                self.note_revival(host);
            }
        }
    }

    /// Records if the leader at `host` continues a former cluster, which a restore of etcd allows.
    fn note_revival(&mut self, host: Host) {
        let coordinator = &self.coordinators[host];
        if let Some(id) = coordinator.disk.cluster()
            && id != self.checks.clusters.latest
            && self.checks.clusters.get(&id).led_since.is_some()
            && !coordinator.pod.is_deleted()
        {
            self.trace
                .log(format_args!("coordinator {host} continues {id}"));
            self.checks.clusters.set_latest(id, self.now);
        }
    }

    /// Records the recovery from the disk of `host`. After a restore of etcd, its generation may have existed before. That
    /// was another cluster, whose history gets another name unless a member of it still runs.
    pub(crate) fn note_recovery(&mut self, host: Host) {
        let id = self.coordinators[host].disk.cluster().unwrap();
        let mut running = self
            .coordinators
            .iter()
            .filter(|other| other.process.is_some());
        if running.any(|other| other.disk.cluster().as_ref() == Some(&id)) {
            return;
        }
        let checks = &mut self.checks;
        let Some(former) = checks.clusters.by_id.get_mut(&id).map(std::mem::take) else {
            return;
        };
        let name = format!("{id} before {}", self.now);
        let written = checks.writes.iter_mut().map(|write| &mut write.request);
        for request in written.chain(&mut checks.requests) {
            if request.cluster == id {
                request.cluster.clone_from(&name);
            }
        }
        checks.clusters.by_id.insert(name, former);
    }

    /// Checks that no write of a cluster is applied once another one has taken over.
    pub(crate) fn check_generation(&self, write: &ScaleWrite) -> Option<String> {
        let (cluster, latest) = (&write.request.cluster, &self.checks.clusters.latest);
        (cluster != latest).then(|| format!("cluster {cluster} wrote after {latest} took over"))
    }

    /// Checks that the disk of `host` has no other committed entry at any index than the other disks of its cluster.
    pub(crate) fn check_log(&mut self, host: Host) {
        let coordinator = &mut self.coordinators[host];
        let (disk, commits) = (&coordinator.disk, coordinator.disk.commit_count());
        if std::mem::replace(&mut coordinator.checked_commits, commits) == commits {
            return;
        }
        self.trace.record(("commit", host));
        let Some(id) = disk.cluster() else { return };
        let clusters = &mut self.checks.clusters;
        let age = clusters.origin(&id).map_or(0, |origin| self.now - origin);
        let logs = &mut clusters.get(&id).logs;
        if let Err(violation) = logs.read_disk(host, disk, age, self.faults.wall_error) {
            self.report_violation(violation);
        }
    }

    /// Records if the latest cluster has got all its voters. Each cluster starts with one.
    pub(crate) fn note_complete_cluster(&mut self) {
        if self.voter_count() == COORDINATORS {
            let latest = self.checks.clusters.latest.clone();
            self.checks.clusters.get(&latest).logs.needs_majority = true;
        }
    }

    /// Logs that a coordinator has become the leader or no longer leads, and checks that each term has one leader.
    pub(crate) fn check_leadership(&mut self, host: Host, leading: Option<LeaderId>) {
        let Some((leader, id)) = leading.zip(self.coordinators[host].disk.cluster()) else {
            self.trace
                .log(format_args!("coordinator {host} no longer leads"));
            return;
        };
        self.trace
            .log(format_args!("coordinator {host} leads {id} as {leader}"));
        self.checks.elections += 1;
        self.checks.last_election = self.now;
        let (cluster, term) = (self.checks.clusters.get(&id), leader.term);
        let first = *cluster.terms.entry(term).or_insert(host);
        if cluster.led_since.is_none() {
            cluster.led_since = Some(self.now);
            if !self.checks.clusters.latest.is_empty() {
                self.checks.windows_start = Some(self.now);
            }
            self.checks.clusters.set_latest(id, self.now);
        }
        if first != host {
            self.report_violation(format!(
                "coordinators {first} and {host} both led in term {term}"
            ));
        }
    }

    /// Checks that a rolling update, which has just deleted the pod at `host`, leaves a majority. It cannot know of a
    /// fault that has only just begun, so this holds in calm runs.
    pub(crate) fn check_update_keeps_quorum(&mut self, host: Host) {
        if self.is_calm && self.working_voters().len() <= COORDINATORS / 2 {
            self.report_violation(format!(
                "the rolling update stopped coordinator {host}, which the quorum needed"
            ));
        }
    }
}
