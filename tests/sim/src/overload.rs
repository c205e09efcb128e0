//! Overloads all coordinators, and checks that they go on scaling meanwhile, under the same leader.

use std::ops::Range;
use std::time::Duration;

use crate::load::{SignalSource, TARGETS, Target};
use crate::process::COMMIT_TIME;
use crate::sim::{FAULTS_START, Sim};
use crate::time::{Time, micros, ms};

/// Start of the overload.
const START: Time = FAULTS_START + micros(ms(1_000));
/// The loads that follow each other, in replicas.
const LOADS: [i32; 4] = [2, 4, 6, 8];
/// Time within which the replicas must follow each of them. It includes a polling interval.
const RISE_TIMEOUT: Duration = ms(10_000);
/// Milliseconds of a stall: longer than the default lease, and shorter than its election timeout.
const STALL: Range<u64> = 1_250..2_400;
/// Milliseconds from the start of a stall to that of the next one.
const STALL_INTERVAL: Range<u64> = 4_000..8_000;
/// The load at whose start the leader is frozen, unless the run is calm.
const FREEZE_AT_LOAD: i32 = 6;
/// Duration of the freeze. Within it, the others must elect a leader and follow the load.
const FREEZE: Duration = ms(20_000);

/// Whether nothing but the coordinators' speed keeps a target from following its load.
fn follows_load(target: &Target) -> bool {
    target.fallback.is_none() && target.paused.is_none() && target.signal != SignalSource::Adapter
}

impl Sim {
    /// Returns when the overload ends.
    pub(crate) fn plan_overload(&mut self) -> Time {
        self.faults.next = Time::MAX;
        self.hold_load(|_, _| 1);
        let mut end = START;
        for load in LOADS {
            let freezes = load == FREEZE_AT_LOAD && !self.is_calm;
            let rises_at = end;
            end += micros(if freezes { FREEZE } else { RISE_TIMEOUT });
            self.schedule(rises_at, move |sim| sim.hold_load(|_, _| load));
            if freezes {
                self.schedule(rises_at, move |sim| sim.pause(true, end));
            }
            self.schedule(end, move |sim| sim.check_load_is_followed(load));
        }
        self.schedule(START, move |sim| {
            sim.slow_down_until(end);
            sim.stall_repeatedly(end);
            let elections = sim.checks.elections;
            sim.schedule(end, move |sim| sim.check_leader_stayed(elections));
        });
        end
    }

    /// Gives each coordinator a throttled CPU, a slow disk and a distant zone.
    fn slow_down_until(&mut self, end: Time) {
        for host in self.stateful_set.hosts() {
            let [pause, commit, distance] =
                [80..200, 50..200, 10..40].map(|millis| ms(self.random.u64(millis)));
            let fault = format!(
                "coordinator {host} has pauses of up to {pause:?}, takes {commit:?} per commit and is {distance:?} away"
            );
            self.log_fault(&fault, end);
            self.faults.count += 1;
            self.coordinators[host].cpu.throttle = Some(pause);
            self.coordinators[host].disk.set_commit_time(commit);
            self.net.set_distance(host, distance);
            self.schedule(end, move |sim| {
                sim.coordinators[host].cpu.throttle = None;
                sim.coordinators[host].disk.set_commit_time(COMMIT_TIME);
                sim.net.set_distance(host, Duration::ZERO);
            });
        }
    }

    /// Pauses either the leader or all its followers now and then, so that the lease lapses.
    fn stall_repeatedly(&mut self, end: Time) {
        self.schedule_within(STALL_INTERVAL, move |sim| {
            let until = sim.now + sim.random_time(STALL);
            if until < end {
                let pauses_leader = sim.random.bool();
                sim.pause(pauses_leader, until);
                sim.stall_repeatedly(end);
            }
        });
    }

    /// Pauses the leader, or else all others.
    fn pause(&mut self, pauses_leader: bool, until: Time) {
        let leader = self.find_leader();
        for host in self.stateful_set.hosts() {
            if (Some(host) == leader) == pauses_leader {
                self.log_fault(&format!("coordinator {host} is paused"), until);
                self.faults.count += 1;
                self.coordinators[host].cpu.pause_until(until);
            }
        }
    }

    fn check_load_is_followed(&mut self, load: i32) {
        for (index, target) in TARGETS.iter().enumerate() {
            let (name, replicas) = (target.name, self.api.replicas(index));
            if follows_load(target) && replicas < load {
                self.report_violation(format!(
                    "{name} got only {replicas} of {load} replicas during the overload"
                ));
            }
        }
    }

    /// Only the freeze is a reason for a new leader.
    fn check_leader_stayed(&mut self, elections_before: u64) {
        let (changes, allowed) = (
            self.checks.elections - elections_before,
            u64::from(!self.is_calm),
        );
        if changes > allowed {
            self.report_violation(format!(
                "{changes} new leaders during the overload, not {allowed}"
            ));
        }
    }
}
