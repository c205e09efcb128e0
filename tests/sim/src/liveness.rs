//! Checks that scaling resumes after the faults, without the help of a person.

use std::time::Duration;

use crate::load::{REVERSAL_HOLD, SignalSource, TARGETS, Target};
use crate::scenario::Scenario;
use crate::sim::{COORDINATORS, Sim};
use crate::time::{Time, micros, ms};

/// Time within which targets must be scaled up when their load rises at the end. A target that has spent its budget for false
/// starts waits for the next sync. The 300 ms are for the agent's report, the commit and the write.
const SCALE_UP_TIMEOUT: Duration = REVERSAL_HOLD.saturating_add(ms(300));
/// Number of replicas by which the load rises then.
const RISE: i32 = 4;
/// Time within which the coordinators must be complete again, once the replicas match.
const MEMBERS_TIMEOUT: Duration = ms(30_000);
/// The same if a restore of etcd has brought a quorum label back. A coordinator at rest reads its pod every five minutes.
const RESTORED_LABEL_TIMEOUT: Duration = ms(310_000);

/// What the simulation waits for after the faults, in this order.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Goal {
    /// A leader has a lease. The load still changes, and silent nodes are still silent.
    Leader,
    /// The replicas of all targets match a constant load.
    Replicas,
    /// All coordinators vote and have the log up to this index, and nothing has been scaled for a while.
    Rest { committed: u64 },
    /// The targets have followed a rise of the load, from these replicas.
    ScaleUp { from: [i32; TARGETS.len()] },
}

/// How far a simulation is.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Phase {
    Faults,
    Waiting {
        goal: Goal,
        since: Time,
        timeout: Duration,
    },
    Done,
}

/// Returns whether a target reacts to its load at once. A target in fallback does not, and others wait for a poll.
fn reacts_at_once(target: &Target) -> bool {
    target.fallback.is_none() && matches!(target.signal, SignalSource::Files | SignalSource::Pods)
}

impl Sim {
    pub(crate) fn wait_for(&mut self, goal: Goal, timeout: Duration) {
        self.trace.log(format_args!("waiting for {goal:?}"));
        self.phase = Phase::Waiting {
            goal,
            since: self.now,
            timeout,
        };
    }

    /// Moves on if the current goal is reached, and reports a violation if its time is up.
    pub(crate) fn check_progress(&mut self) {
        let Phase::Waiting {
            goal,
            since,
            timeout,
        } = self.phase
        else {
            return;
        };
        let problem = match goal {
            Goal::Leader => self.missing_leader(),
            Goal::Replicas => self.wrong_replicas(),
            Goal::Rest { committed } => self
                .missing_member(committed)
                .or_else(|| self.needless_protection())
                .or_else(|| self.wrong_replicas())
                .or_else(|| self.recent_change()),
            Goal::ScaleUp { from } => self.missing_scale_up(from),
        };
        match problem {
            None => self.continue_after(goal),
            Some(problem) if self.now >= since + micros(timeout) => {
                self.report_violation(format!("{problem} after {timeout:?}"));
            }
            Some(_) => {}
        }
    }

    fn continue_after(&mut self, reached: Goal) {
        match reached {
            Goal::Leader => {
                self.schedule_within(0..5_000, Self::return_nodes);
                self.set_targets_paused(false);
                self.set_adopted(true);
                self.hold_load(|target, random| random.i32(target.min..=target.max - RISE));
                self.wait_for(Goal::Replicas, self.replicas_timeout());
            }
            Goal::Replicas => {
                let committed = self.checks.clusters.last_committed();
                let timeout = match self.scenario {
                    Scenario::Restore if self.needless_protection().is_some() => {
                        RESTORED_LABEL_TIMEOUT
                    }
                    _ => MEMBERS_TIMEOUT,
                };
                self.wait_for(Goal::Rest { committed }, timeout);
            }
            Goal::Rest { .. } => {
                let from = std::array::from_fn(|index| self.api.replicas(index));
                for (index, target) in TARGETS.iter().enumerate() {
                    if reacts_at_once(target) {
                        self.load.set(index, from[index] + RISE, self.now);
                        self.load_changed(index);
                    }
                }
                self.wait_for(Goal::ScaleUp { from }, SCALE_UP_TIMEOUT);
            }
            Goal::ScaleUp { .. } => self.phase = Phase::Done,
        }
    }

    /// A lease counts only with a majority behind it, because it outlasts the loss of one by a moment.
    pub(crate) fn missing_leader(&self) -> Option<String> {
        let voters = self.working_voters();
        let has_lease = self.leases().iter().any(|(host, _)| voters.contains(host));
        (!has_lease || voters.len() <= COORDINATORS / 2)
            .then(|| format!("no leader among the running voters {voters:?}"))
    }

    pub(crate) fn missing_member(&self, committed: u64) -> Option<String> {
        let voters = self.working_voters();
        if voters.len() != COORDINATORS || self.voter_count() != COORDINATORS {
            let count = self.voter_count();
            return Some(format!("the leader has {count} voters, and {voters:?} run"));
        }
        if self.next_to_update().is_some() {
            return Some("the rolling update has not ended".into());
        }
        voters.into_iter().find_map(|host| {
            let last = self.coordinators[host].disk.committed();
            let last = last.map_or(0, |position| position.index);
            (last < committed).then(|| {
                format!(
                    "the disk of coordinator {host} has {last} of {committed} committed entries"
                )
            })
        })
    }

    fn needless_protection(&self) -> Option<String> {
        let mut hosts = self.stateful_set.hosts();
        let host = hosts.find(|host| self.coordinators[*host].pod.is_protected())?;
        Some(format!(
            "the label of coordinator {host} would block an upgrade"
        ))
    }

    fn wrong_replicas(&self) -> Option<String> {
        TARGETS.iter().enumerate().find_map(|(index, target)| {
            let fallback = target.fallback.map(|(_, replicas)| replicas);
            let desired = fallback.unwrap_or(self.load.desired(index));
            let (name, replicas) = (target.name, self.api.replicas(index));
            // The HPA tolerates a difference of 10 %.
            ((desired - replicas).abs() * 10 > replicas)
                .then(|| format!("{name} needs {desired} replicas, but has {replicas}"))
        })
    }

    /// Finds a change that may rightly delay the next one.
    fn recent_change(&self) -> Option<String> {
        let is_recent = |at: Time, span: Duration| self.now < at + micros(span + ms(500));
        let write = self.checks.writes.iter().rev().find(|write| {
            let (request, target) = (&write.request, &TARGETS[write.request.target]);
            let hold = match target.scale_up_policy {
                Some((_, period)) if request.replicas > write.from => period,
                _ => REVERSAL_HOLD,
            };
            reacts_at_once(target) && is_recent(request.sent, hold)
        });
        if let Some(write) = write {
            let name = TARGETS[write.request.target].name;
            return Some(format!("{name} is still being scaled"));
        }
        is_recent(self.checks.last_election, REVERSAL_HOLD)
            .then(|| "the leader still changes".into())
    }

    fn missing_scale_up(&self, from: [i32; TARGETS.len()]) -> Option<String> {
        TARGETS.iter().enumerate().find_map(|(index, target)| {
            let (name, replicas) = (target.name, self.api.replicas(index));
            (reacts_at_once(target) && replicas <= from[index])
                .then(|| format!("{name} was not scaled up from {replicas} replicas"))
        })
    }
}
