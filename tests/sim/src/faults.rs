//! Injects random faults at random times.

use std::sync::atomic::Ordering;
use std::time::Duration;

use http::StatusCode;
use neap_consensus::ports::MemoryDisk;

use crate::agent::AGENTS;
use crate::api::{API, Health, MAX_LATENCY, MIN_LATENCY};
use crate::checks::MAX_OBJECT_AGE;
use crate::cpu::Cpu;
use crate::net::{Host, NetworkConditions};
use crate::process::COMMIT_TIME;
use crate::queue::{Answers, QUEUES};
use crate::scenario::Scenario;
use crate::sim::{COORDINATORS, Sim};
use crate::time::{Time, micros, ms};

/// Maximum number of faults at the same time. Those that last for minutes do not count.
const MAX_ACTIVE: usize = 3;
/// Maximum duration of the faults that count.
const MAX_SPAN: Duration = ms(8_192);

/// How long the leader is down during the faults that last for minutes. It is longer than the stabilisation window of
/// the target whose load is a number of pods.
const LEADER_OUTAGE: Duration = ms(15_000);

/// How to end a fault.
enum Repair {
    Nothing,
    PowerOn(Host),
    Resume(Host),
    RestoreLinks(Vec<(Host, Host)>),
    RestoreApi,
    RestoreWatches(Host),
    RestoreQueues,
    RestoreNetwork,
    RestoreDisk(Host),
    RestoreCpu(Host),
    RestoreDistance(Host),
    RestoreWallClock(Host),
}

/// The current faults, with the time at which each one ends.
#[derive(Default)]
pub(crate) struct Faults {
    /// When to start the next fault.
    pub(crate) next: Time,
    active: Vec<(Time, Repair)>,
    /// The links that are cut until the silent nodes return.
    silent_links: Vec<(Host, Host)>,
    pub(crate) count: u64,
    pub(crate) lost_disks: u64,
    /// Upper limit of the difference between two wall clocks so far.
    pub(crate) wall_error: Duration,
}

impl Faults {
    /// Returns whether any wall clock has been wrong.
    pub(crate) fn wall_clocks_changed(&self) -> bool {
        !self.wall_error.is_zero()
    }
}

impl Sim {
    /// Ends the faults that are over, and starts the next one if it is due.
    pub(crate) fn step_faults(&mut self) {
        let now = self.now;
        let mut ended = Vec::new();
        self.faults.active.retain_mut(|(until, repair)| {
            let ends = *until <= now;
            if ends {
                ended.push(std::mem::replace(repair, Repair::Nothing));
            }
            !ends
        });
        for repair in ended {
            self.end_fault(repair);
        }
        if now < self.faults.next {
            return;
        }
        let active = self.faults.active.iter();
        let short = active.filter(|(until, _)| *until <= now + micros(MAX_SPAN));
        if short.count() < MAX_ACTIVE {
            self.faults.count += 1;
            self.start_fault();
        }
        self.faults.next = now + micros(ms(self.random.u64(200..3_500)));
    }

    /// Ends all faults but the silence of nodes, and starts the coordinators that are down.
    pub(crate) fn end_faults(&mut self) {
        for (_, repair) in std::mem::take(&mut self.faults.active) {
            self.end_fault(repair);
        }
        for coordinator in &mut self.coordinators {
            coordinator.starts_at = coordinator.starts_at.map(|_| self.now);
        }
        self.trace.log(format_args!("all faults have ended"));
    }

    /// Returns the latest leader. An earlier one that is paused or cut off does not know that it was replaced.
    pub(crate) fn find_leader(&self) -> Option<Host> {
        let leaders = self.stateful_set.hosts().filter_map(|host| {
            let process = self.coordinators[host].process.as_ref()?;
            Some((process.leading?, host))
        });
        leaders.max().map(|(_, host)| host)
    }

    /// Picks the coordinator for a fault: with a probability of one half the leader, otherwise any.
    pub(crate) fn pick_coordinator(&mut self) -> Host {
        let any = self.stateful_set.host(self.random.usize(0..COORDINATORS));
        let leader = self.find_leader().filter(|_| self.random.bool());
        leader.unwrap_or(any)
    }

    /// Picks a coordinator other than that at `host`.
    pub(crate) fn pick_other(&mut self, host: Host) -> Host {
        let ordinal = self.coordinators[host].pod.ordinal + self.random.usize(1..COORDINATORS);
        self.stateful_set.host(ordinal % COORDINATORS)
    }

    fn start_fault(&mut self) {
        let host = self.pick_coordinator();
        let loses_disks = self.scenario == Scenario::LostDisks;
        let choice = self.random.u32(0..if loses_disks { 29 } else { 24 });
        // Short faults are more frequent than long ones.
        let max_millis = 2_u64 << self.random.u32(8..13);
        let span = ms(self.random.u64(100..=max_millis));
        let until = self.now + micros(span);
        let repair = match choice {
            0 | 1 => {
                self.log_fault(&format!("coordinator {host} is killed"), until);
                self.kill(host, until);
                Repair::Nothing
            }
            2 => {
                self.log_fault(&format!("coordinator {host} loses its power"), until);
                self.net.set_power(host, false);
                self.kill(host, until + micros(ms(50)));
                Repair::PowerOn(host)
            }
            3 => {
                self.log_fault(&format!("coordinator {host} is shut down"), self.now);
                self.terminate(host);
                Repair::Nothing
            }
            4 | 5 => {
                self.log_fault(&format!("coordinator {host} is suspended"), until);
                self.suspend(host, false);
                Repair::Resume(host)
            }
            6 => {
                self.log_fault(
                    &format!("the machine of coordinator {host} is suspended"),
                    until,
                );
                self.suspend(host, true);
                Repair::Resume(host)
            }
            7 | 8 => {
                let peers = self.stateful_set.hosts().filter(|peer| *peer != host);
                let links: Vec<_> = match self.random.u32(0..3) {
                    0 => peers.map(|peer| (host, peer)).collect(),
                    1 => peers.map(|peer| (peer, host)).collect(),
                    _ => peers
                        .flat_map(|peer| [(host, peer), (peer, host)])
                        .collect(),
                };
                self.cut(links, until)
            }
            9 => {
                let other = self.pick_other(host);
                self.cut_between(host, other, until)
            }
            10 => self.cut_between(host, API, until),
            11 => {
                let agent = AGENTS + self.random.usize(0..self.agents.len());
                self.cut_between(host, agent, until)
            }
            12 => {
                let outages = [Health::Refusing, Health::Hanging, Health::Throttling];
                let health = outages[self.random.usize(0..outages.len())];
                self.log_fault(&format!("API server outage: {health:?}"), until);
                self.api.health = health;
                Repair::RestoreApi
            }
            13 => {
                let conditions = NetworkConditions {
                    delay: (1_000, micros(ms(self.random.u64(5..150)))),
                    loss: self.random.u32(0..150),
                };
                self.log_fault(&format!("degraded network: {conditions:?}"), until);
                self.net.set_conditions(conditions);
                Repair::RestoreNetwork
            }
            14 | 15 => {
                let latency = self.random.u64(micros(MIN_LATENCY)..=micros(MAX_LATENCY));
                let latency = Duration::from_micros(latency);
                self.log_fault(&format!("the API server takes up to {latency:?}"), until);
                self.api.health = Health::Slow(latency);
                Repair::RestoreApi
            }
            18 if !self.api.watches.is_silent(host) => self.silence(host, until),
            19 | 20 if self.queues.answers == Answers::Correct => {
                let faults = [
                    Answers::Slow,
                    Answers::Failed,
                    Answers::Empty,
                    Answers::Wrong,
                ];
                let answers = faults[self.random.usize(0..faults.len())];
                self.change_answers(answers, until)
            }
            21 | 22 => {
                let pause = ms(self.random.u64(80..2_000));
                self.log_fault(
                    &format!("coordinator {host} has pauses of up to {pause:?}"),
                    until,
                );
                self.coordinators[host].cpu.throttle = Some(pause);
                Repair::RestoreCpu(host)
            }
            23 => {
                let distance = ms(self.random.u64(20..400));
                self.log_fault(&format!("coordinator {host} is {distance:?} away"), until);
                self.net.set_distance(host, distance);
                Repair::RestoreDistance(host)
            }
            24 | 25 => {
                self.delete_pod(host);
                Repair::Nothing
            }
            26 | 27 => {
                self.lose_pod(host);
                Repair::Nothing
            }
            28 => {
                self.log_fault(&format!("the node of coordinator {host} is reset"), until);
                self.kill(host, until);
                self.empty_disk(host);
                Repair::Nothing
            }
            // Only in every fourth simulation, because it disables some of the checks.
            16 if self.wall_clock_faults => {
                self.faults.wall_error = Duration::from_secs(20 * 60);
                let minutes = self.random.i64(-10..=10);
                self.log_fault(
                    &format!("the wall clock of coordinator {host} is {minutes} min ahead"),
                    until,
                );
                let wall_offset = &self.coordinators[host].wall_offset;
                wall_offset.store(minutes * 60_000_000, Ordering::Relaxed);
                Repair::RestoreWallClock(host)
            }
            _ => {
                let time = ms(self.random.u64(50..2_000));
                self.log_fault(
                    &format!("the disk of coordinator {host} takes {time:?} per commit"),
                    until,
                );
                self.coordinators[host].disk.set_commit_time(time);
                Repair::RestoreDisk(host)
            }
        };
        self.faults.active.push((until, repair));
    }

    /// Starts the faults that last for minutes: only the leader receives changes of objects until `end`, and
    /// the event source fails for most of the time.
    ///
    /// Once the objects of the others are outdated, the leader is killed. There are no other faults until it starts
    /// again: a restarted coordinator with silent watches would know no objects, and so could not decide on outdated
    /// ones.
    pub(crate) fn start_long_faults(&mut self, end: Time) {
        self.end_faults();
        let leader = self.find_leader().unwrap_or_default();
        for host in self.stateful_set.hosts().filter(|host| *host != leader) {
            let repair = self.silence(host, end);
            self.faults.active.push((end, repair));
        }
        let until = end - micros(ms(self.random.u64(10_000..60_000)));
        let repair = self.change_answers(Answers::Failed, until);
        self.faults.active.push((until, repair));

        let killed_at = self.now + micros(MAX_OBJECT_AGE);
        let restart_at = killed_at + micros(LEADER_OUTAGE);
        self.schedule(killed_at, move |sim| {
            sim.log_fault(&format!("coordinator {leader} is killed"), restart_at);
            sim.kill(leader, restart_at);
        });
        self.faults.next = restart_at;
    }

    /// Keeps the coordinators from deleting pods, as a missing permission or an unreachable webhook does.
    pub(crate) fn refuse_deletions(&mut self, from: Time, until: Time) {
        let codes = [StatusCode::FORBIDDEN, StatusCode::INTERNAL_SERVER_ERROR];
        let code = codes[self.random.usize(..codes.len())];
        self.schedule(from, move |sim| {
            sim.log_fault(&format!("deletions of pods fail with {code}"), until);
            sim.api.deletion_refusal = Some(code);
        });
        self.schedule(until, |sim| sim.api.deletion_refusal = None);
    }

    /// Ends a pod without warning, as when its node is reclaimed.
    pub(crate) fn lose_pod(&mut self, host: Host) {
        self.net.set_power(host, false);
        self.kill(host, self.now);
        self.remove_pod(host);
    }

    /// Empties the disk of a pod that stays. Its process must not run.
    pub(crate) fn empty_disk(&mut self, host: Host) {
        self.trace
            .log(format_args!("coordinator {host} loses its disk"));
        self.faults.lost_disks += 1;
        self.coordinators[host].disk = MemoryDisk::new(COMMIT_TIME);
    }

    /// Cuts `hosts` off from all but each other and `reachable`, also from future pods, until [`Self::return_nodes`]. Their
    /// processes keep running, even if their pods are deleted.
    pub(crate) fn silence_nodes(&mut self, hosts: &[Host], reachable: Option<Host>) {
        self.trace.log(format_args!(
            "fault: the nodes of {hosts:?} go silent, but reach {reachable:?}"
        ));
        for &host in hosts {
            self.coordinators[host].pod.is_on_silent_node = true;
            let others =
                (0..=QUEUES).filter(|other| !hosts.contains(other) && Some(*other) != reachable);
            for (from, to) in others.flat_map(|other| [(host, other), (other, host)]) {
                self.net.cut(from, to);
                self.faults.silent_links.push((from, to));
            }
        }
    }

    /// Returns whether the node of `host` is silent. Once it returns, its pod works before its kubelet does.
    pub(crate) fn is_cut_off(&self, host: Host) -> bool {
        self.coordinators[host].pod.is_on_silent_node && !self.faults.silent_links.is_empty()
    }

    /// Connects the silent nodes again. Their kubelets take a while to notice deleted pods.
    pub(crate) fn return_nodes(&mut self) {
        let links = std::mem::take(&mut self.faults.silent_links);
        if links.is_empty() {
            return;
        }
        self.trace.log(format_args!("the silent nodes return"));
        self.end_fault(Repair::RestoreLinks(links));
        self.schedule_within(0..8_000, |sim| {
            for host in 0..sim.coordinators.len() {
                if std::mem::take(&mut sim.coordinators[host].pod.is_on_silent_node) {
                    sim.stop_if_deleted(host);
                }
            }
        });
    }

    fn silence(&mut self, host: Host, until: Time) -> Repair {
        self.log_fault(&format!("watches of coordinator {host} are silent"), until);
        self.silence_watches(host);
        Repair::RestoreWatches(host)
    }

    fn change_answers(&mut self, answers: Answers, until: Time) -> Repair {
        self.log_fault(&format!("answers of the event source: {answers:?}"), until);
        self.queues.answers = answers;
        Repair::RestoreQueues
    }

    pub(crate) fn log_fault(&self, fault: &str, until: Time) {
        let span = (until - self.now) / 1_000;
        self.trace
            .log(format_args!("fault: {fault}, for {span} ms"));
    }

    /// Cuts the link between two hosts in one direction or both.
    fn cut_between(&mut self, one: Host, two: Host, until: Time) -> Repair {
        let links = match self.random.u32(0..3) {
            0 => vec![(one, two)],
            1 => vec![(two, one)],
            _ => vec![(one, two), (two, one)],
        };
        self.cut(links, until)
    }

    fn cut(&mut self, links: Vec<(Host, Host)>, until: Time) -> Repair {
        self.log_fault(&format!("links cut: {links:?}"), until);
        for (from, to) in &links {
            self.net.cut(*from, *to);
        }
        Repair::RestoreLinks(links)
    }

    fn end_fault(&mut self, repair: Repair) {
        match repair {
            Repair::Nothing => {}
            Repair::PowerOn(host) => self.net.set_power(host, true),
            Repair::Resume(host) => self.resume(host),
            Repair::RestoreLinks(links) => {
                for (from, to) in links {
                    self.net.restore(from, to);
                }
            }
            Repair::RestoreApi => {
                self.api.health = Health::Healthy;
                self.answer_waiting_requests();
            }
            Repair::RestoreWatches(host) => self.restore_watches(host),
            Repair::RestoreQueues => self.queues.answers = Answers::Correct,
            Repair::RestoreNetwork => self.net.set_conditions(NetworkConditions::GOOD),
            Repair::RestoreWallClock(host) => self.coordinators[host]
                .wall_offset
                .store(0, Ordering::Relaxed),
            Repair::RestoreCpu(host) => self.coordinators[host].cpu = Cpu::default(),
            Repair::RestoreDistance(host) => self.net.set_distance(host, Duration::ZERO),
            Repair::RestoreDisk(host) => self.coordinators[host].disk.set_commit_time(COMMIT_TIME),
        }
    }
}
