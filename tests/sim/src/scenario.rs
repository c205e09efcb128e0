//! What happens in a simulation beside the short, random faults.

use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use crate::api::API;
use crate::bug::Bug;
use crate::net::Host;
use crate::sim::{COORDINATORS, FAULTS_START, Sim};
use crate::time::{Time, micros, ms};

/// Start of a scenario's main event.
const INCIDENT: Time = micros(ms(19_000));
/// Start of the time before it in which the cluster gets over earlier faults. It is longer than a polling interval.
const BEFORE_INCIDENT: Time = micros(ms(14_000));
/// Start of a main event that no faults precede.
const EARLY_INCIDENT: Time = micros(ms(10_000));
/// Usual end of the faults.
const FAULTS_END: Time = micros(ms(41_000));
/// End of the faults that last for minutes. Objects count as current for the first 90 s.
const LONG_FAULTS_END: Time = micros(ms(160_000));
/// Loads that need many replicas.
const HIGH: RangeInclusive<i32> = 7..=12;

/// The main event of a simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scenario {
    /// None. All coordinators keep their disks.
    ShortFaults,
    /// The short faults include replaced pods and emptied disks, in any number.
    LostDisks,
    /// Watches and the event source fail for minutes.
    OutdatedData,
    /// The node of one coordinator goes silent, and the pod of another one is replaced.
    TwoLosses,
    /// The leader and a follower reach only each other and the API server, and the follower's pod is deleted by force.
    /// So the others see two losses, while the leader goes on scaling.
    HiddenMajority,
    /// The same, but all pods are deleted by force. So the new ones find nothing of the cluster that goes on scaling.
    HiddenCluster,
    /// A majority is hidden, and etcd is restored during or after the recovery. That makes the fenced tokens valid again.
    RevivedMajority,
    /// The same after the recovery, but no pod can be deleted any more. Only the Lease keeps the revived leader from writing.
    UnfencedRevival,
    /// A majority is hidden, all pods but the leader's are replaced, and the new ones cannot delete that. Only the Lease keeps
    /// them from forming a cluster.
    UnfencedLeader,
    /// All coordinators are slow, and the lease lapses again and again, while the load rises.
    Overload,
    /// No majority runs for longer than all windows and cooldowns.
    Outage,
    /// etcd is restored from a snapshot.
    Restore,
    /// The coordinators are upgraded, in half of the runs while a node is silent.
    RollingUpdate,
}

impl Scenario {
    /// Consecutive seeds take these in turn.
    const ROUND: [Self; 16] = [
        Self::OutdatedData,
        Self::ShortFaults,
        Self::TwoLosses,
        Self::Restore,
        Self::Outage,
        Self::HiddenMajority,
        Self::LostDisks,
        Self::RollingUpdate,
        Self::Overload,
        Self::Overload,
        Self::LostDisks,
        Self::ShortFaults,
        Self::HiddenCluster,
        Self::RevivedMajority,
        Self::UnfencedLeader,
        Self::UnfencedRevival,
    ];

    /// Returns the scenario of a seed, and whether it is [calm](Sim::is_calm), as in each second round.
    pub(crate) fn of_seed(seed: u64) -> (Self, bool) {
        let length = Self::ROUND.len() as u64;
        let scenario = Self::ROUND[(seed % length) as usize];
        (scenario, (seed / length).is_multiple_of(2))
    }

    pub(crate) fn revives_majority(self) -> bool {
        matches!(self, Self::RevivedMajority | Self::UnfencedRevival)
    }

    /// Milliseconds for which a pod runs on after a restore of etcd has removed it.
    pub(crate) fn orphan_lifetime(self) -> Range<u64> {
        match self {
            // The newer cluster outlasts the time after which a Lease counts as abandoned.
            Self::UnfencedRevival => 60_000..65_000,
            _ => 0..30_000,
        }
    }
}

impl Sim {
    /// Schedules the events of the scenario. Returns when the faults end.
    pub(crate) fn plan_scenario(&mut self) -> Time {
        match self.scenario {
            _ if self.bug == Some(Bug::StandingClocks) => self.plan_long_suspension(),
            Scenario::ShortFaults | Scenario::LostDisks => FAULTS_END,
            Scenario::OutdatedData => self.plan_outdated_data(),
            Scenario::TwoLosses => self.plan_recovery(Self::lose_node_and_pod),
            Scenario::HiddenMajority => self.plan_recovery(|sim| sim.hide_majority(Some(API))),
            Scenario::HiddenCluster => self.plan_recovery(Self::hide_cluster),
            Scenario::RevivedMajority => self.plan_revival(),
            Scenario::UnfencedRevival => self.plan_unfenced_revival(),
            Scenario::UnfencedLeader => self.plan_unfenced_leader(),
            Scenario::Overload => self.plan_overload(),
            Scenario::Outage => self.plan_outage(),
            Scenario::Restore => self.plan_restore(),
            Scenario::RollingUpdate => self.plan_rolling_update(),
        }
    }

    /// Time from the end of the faults within which a leader must have a lease.
    pub(crate) fn leader_timeout(&self) -> Duration {
        match self.scenario {
            // It leaves five seconds of the promised minute for the first write.
            Scenario::TwoLosses | Scenario::HiddenMajority | Scenario::HiddenCluster
                if self.is_calm =>
            {
                ms(55_000)
            }
            // A recovery that a fault has interrupted may have to start again.
            _ if self.faults.lost_disks > 0 => ms(120_000),
            // A restarted leader cannot know whether the silent pod leads a newer cluster. It deletes that pod after 10 s
            // and waits 21 s. Before that, a request may hang for 10 s.
            _ if self.has_restart_beside_silent_node() => ms(50_000),
            // The last fault may have silenced the leader just before it ended.
            _ => self.election_timeout() + ms(4_000),
        }
    }

    /// Time from then within which the replicas of all targets must match their load.
    pub(crate) fn replicas_timeout(&self) -> Duration {
        match self.scenario {
            Scenario::Restore | Scenario::RevivedMajority | Scenario::UnfencedRevival => {
                ms(120_000)
            }
            // The leader has not reached the event source for long. It may also lose its follower before a new pod votes.
            Scenario::UnfencedLeader => ms(90_000),
            // Each further change of the leader delays scaling down.
            Scenario::RollingUpdate => ms(60_000),
            _ => ms(28_000),
        }
    }

    /// Lets the short faults run from `start` for `span`, unless the run is calm. Returns when the faults end.
    fn disturb(&mut self, start: Time, span: Duration) -> Time {
        if self.is_calm {
            self.faults.next = Time::MAX;
            return start;
        }
        self.faults.next = start;
        start + micros(span)
    }

    /// Suspends the leader's machine until there is another leader. Few short faults last that long.
    fn plan_long_suspension(&mut self) -> Time {
        self.faults.next = Time::MAX;
        let end = EARLY_INCIDENT + micros(self.election_timeout() + ms(3_000));
        self.schedule(EARLY_INCIDENT, move |sim| {
            let host = sim.find_leader().unwrap_or_default();
            sim.suspend(host, true);
            sim.schedule(end, move |sim| sim.resume(host));
        });
        end
    }

    /// The load is high, except when the coordinators last receive it. So a decision that depends on outdated data would
    /// scale the targets down.
    fn plan_outdated_data(&mut self) -> Time {
        self.schedule(FAULTS_START, |sim| sim.load.keep_shared_within(HIGH));
        self.schedule(BEFORE_INCIDENT, |sim| sim.load.keep_shared_within(1..=2));
        self.schedule(INCIDENT, |sim| {
            sim.start_long_faults(LONG_FAULTS_END);
            sim.load.keep_shared_within(HIGH);
        });
        LONG_FAULTS_END
    }

    /// Silent nodes return once there is a leader without them. Some return in the middle of the recovery instead.
    fn plan_recovery(&mut self, incident: fn(&mut Self)) -> Time {
        self.schedule(EARLY_INCIDENT, incident);
        if !self.is_calm && self.random.bool() {
            let returns_at = EARLY_INCIDENT + self.random_time(1_000..40_000);
            self.schedule(returns_at, Self::return_nodes);
        }
        let end = self.disturb(EARLY_INCIDENT, ms(40_000));
        if !self.is_calm && self.random.u32(0..3) == 0 {
            self.refuse_deletions(EARLY_INCIDENT, end);
        }
        end
    }

    fn lose_node_and_pod(&mut self) {
        let silent = self.pick_coordinator();
        let reaches_api = self.random.bool();
        self.silence_nodes(&[silent], reaches_api.then_some(API));
        let replaced = self.pick_other(silent);
        self.lose_pod(replaced);
    }

    fn hide_majority(&mut self, reachable: Option<Host>) {
        let leader = self.find_leader().unwrap_or_default();
        let follower = self.pick_other(leader);
        self.silence_nodes(&[leader, follower], reachable);
        self.remove_pod(follower);
    }

    fn hide_cluster(&mut self) {
        self.hide_majority(Some(API));
        for host in self.stateful_set.hosts() {
            self.schedule_within(0..5_000, move |sim| sim.remove_pod(host));
        }
    }

    /// The hidden majority learns that its tokens are refused, or reaches no API server until its nodes return.
    fn plan_revival(&mut self) -> Time {
        let reachable = self.random.bool().then_some(API);
        self.schedule(EARLY_INCIDENT, move |sim| sim.hide_majority(reachable));
        let stopped_at = INCIDENT + self.random_time(0..70_000);
        let up_at = self.schedule_restore(FAULTS_START, stopped_at);
        // A coordinator that is cut off notices a restore only if that delays its watches by more than 10 s.
        let earliest = reachable.map_or(8_000, |_| 100);
        let returns_at = up_at + self.random_time(earliest..50_000);
        self.schedule(returns_at, Self::return_nodes);
        self.disturb(up_at, ms(20_000)).max(returns_at)
    }

    /// The split outlasts the newer cluster. The revived leader must wait for its end, and then continue.
    fn plan_unfenced_revival(&mut self) -> Time {
        self.schedule(EARLY_INCIDENT, |sim| sim.hide_majority(Some(API)));
        let up_at = self.schedule_restore(FAULTS_START, EARLY_INCIDENT + micros(ms(55_000)));
        // The newer leader may renew the Lease until its tenure ends. The revived one then waits 40 s, and reads every 2 s.
        let orphans_end = up_at + micros(ms(self.scenario.orphan_lifetime().end));
        let end = orphans_end + micros(self.election_timeout() + ms(47_000));
        self.refuse_deletions(up_at, end);
        self.schedule(end, |sim| {
            if sim.is_calm && !sim.leases().iter().any(|(host, _)| sim.is_cut_off(*host)) {
                sim.report_violation(
                    "the revived majority has no leader, although the Lease is abandoned".into(),
                );
            }
            sim.return_nodes();
        });
        let calm_from = self.disturb(up_at, ms(20_000));
        self.schedule(calm_from, |sim| sim.faults.next = Time::MAX);
        end
    }

    /// The split outlasts the minute after which empty replicas would form a cluster without a silent one.
    fn plan_unfenced_leader(&mut self) -> Time {
        self.schedule(EARLY_INCIDENT, |sim| {
            sim.hide_majority(Some(API));
            for host in sim.stateful_set.hosts() {
                if !sim.is_cut_off(host) {
                    sim.lose_pod(host);
                }
            }
        });
        let end = EARLY_INCIDENT + micros(ms(75_000));
        self.refuse_deletions(EARLY_INCIDENT, end);
        self.schedule(end, Self::return_nodes);
        // An earlier fault could keep the hidden leader from renewing the Lease for 40 s, and then nothing is promised.
        self.disturb(end - micros(ms(15_000)), ms(15_000)).max(end)
    }

    /// The load is at its maximum until the outage, and at its minimum after it. So all windows and cooldowns begin when
    /// the outage ends.
    fn plan_outage(&mut self) -> Time {
        let end = INCIDENT + self.random_time(25_000..90_000);
        self.schedule(FAULTS_START, |sim| {
            sim.hold_load(|target, _| target.max_load());
        });
        self.schedule(INCIDENT, move |sim| sim.start_outage(end));
        self.schedule(INCIDENT + micros(ms(1_000)), |sim| {
            sim.hold_load(|target, _| target.min);
        });
        self.schedule(end, |sim| sim.checks.windows_start = Some(sim.now));
        self.disturb(end, ms(15_000)).max(end + micros(ms(15_000)))
    }

    fn start_outage(&mut self, end: Time) {
        let mut hosts: Vec<Host> = self.stateful_set.hosts().collect();
        self.random.shuffle(&mut hosts);
        hosts.truncate(self.random.usize(COORDINATORS - 1..=COORDINATORS));
        let loses_disks = hosts.len() == COORDINATORS && self.random.bool();
        self.log_fault(&format!("coordinators {hosts:?} are down"), end);
        for host in hosts {
            self.kill(host, end);
            if loses_disks {
                self.empty_disk(host);
            }
        }
    }

    fn plan_restore(&mut self) -> Time {
        let saved_at = FAULTS_START + self.random_time(0..6_000);
        let up_at = self.schedule_restore(saved_at, INCIDENT);
        self.disturb(FAULTS_START, ms(30_000))
            .max(up_at + micros(ms(100)))
    }

    /// Returns when the API server is up again.
    fn schedule_restore(&mut self, saved_at: Time, stopped_at: Time) -> Time {
        let up_at = stopped_at + self.random_time(3_000..10_000);
        self.schedule(saved_at, move |sim| {
            let snapshot = sim.save_etcd();
            sim.schedule(stopped_at, move |sim| sim.restore_etcd(snapshot, up_at));
        });
        up_at
    }

    fn plan_rolling_update(&mut self) -> Time {
        if self.random.bool() {
            self.schedule(EARLY_INCIDENT, |sim| {
                let host = sim.pick_coordinator();
                sim.silence_nodes(&[host], None);
            });
        }
        self.schedule(INCIDENT, Self::start_rolling_update);
        let end = self.disturb(BEFORE_INCIDENT, ms(25_000));
        end.max(INCIDENT + micros(ms(10_000)))
    }
}
