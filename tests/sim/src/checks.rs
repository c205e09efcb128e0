//! The invariants of scale writes, which must hold under all faults.
//!
//! Windows and periods are measured in decision time, which is stored in the log entries with the decisions. Decision
//! time must not run ahead of real time. The exception is a replica that was just started and becomes the leader: it
//! derives the time since its stop from the wall clock, which can be wrong. Checks that use simulation time are
//! therefore skipped if wall clocks were changed.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use neap_cluster::MAX_WATCH_AGE;

use crate::api::{ScaleRequest, ScaleWrite};
use crate::clusters::{Clusters, Rank};
use crate::load::{HPA_TARGET, POLLING_INTERVAL, REVERSAL_HOLD, SignalSource, TARGETS};
use crate::net::Host;
use crate::scenario::Scenario;
use crate::sim::Sim;
use crate::time::{Time, micros, ms};

/// How much sooner than its cooldown a target may be scaled to zero. A write is later than its decision by the duration
/// of the commit, so that the times between two writes and between their decisions differ.
const COOLDOWN_TOLERANCE: Duration = ms(3_000);
/// Decisions this close to the end of a window may count as inside or outside.
const WINDOW_TOLERANCE: Duration = ms(50);
/// How long after a pause was received another replica count may still be written. A commit times out after five
/// seconds, and a decision from before the pause is written right after its commit.
const PAUSE_TOLERANCE: Duration = ms(6_000);
/// How long the last values of a silent agent are used, and the timeout of a commit.
const MAX_SILENT_AGENT_AGE: Duration = ms(35_000);
/// Maximum age of a signal under short faults.
const MAX_SIGNAL_AGE: Duration = ms(15_000);
/// Maximum age of a polled reading: a polling interval, the timeout of a poll, and that of a commit.
const MAX_READING_AGE: Duration = ms(12_000);
/// Maximum age of an adapter's value: the time until it is outdated, and the timeout of a read.
const MAX_ADAPTER_AGE: Duration = ms(50_000);
/// How long after an adoption the HPA controller may still write.
const HANDOVER_TIME: Duration = ms(5_000);
/// Age at which watched objects no longer count, and how long a broken link may have delayed them before.
pub(crate) const MAX_OBJECT_AGE: Duration = MAX_WATCH_AGE.saturating_add(ms(10_000));
/// How long a write may take.
const MAX_WRITE_TIME: Duration = ms(10_000);
/// How long a write that scales down may take.
const MAX_SCALE_DOWN_TIME: Duration = ms(2_000);
/// Time within which a late write must be corrected.
const CORRECTION_TIMEOUT: Duration = ms(1_000);

/// State of the checks.
#[derive(Default)]
pub(crate) struct Checks {
    /// Descriptions of the violated invariants.
    pub(crate) violations: Vec<String>,
    /// All scale writes so far.
    pub(crate) writes: Vec<ScaleWrite>,
    /// All requests to write a scale that were executed, including those that were refused.
    pub(crate) requests: Vec<ScaleRequest>,
    /// Number of writes by a former leader that arrived after a write by its successor.
    pub(crate) late_writes: u64,
    /// Number of times that a coordinator became the leader.
    pub(crate) elections: u64,
    /// Hosts whose process was suspended, and when it was resumed.
    pub(crate) suspensions: Vec<(Host, Time)>,
    /// For each target, the latest leader that wrote its scale, and the replicas that it wrote.
    latest: [Option<(Rank, i32)>; TARGETS.len()],
    /// Targets that a late write has changed, with the deadline of the correction and the correct replicas.
    corrections: BTreeMap<usize, (Time, i32)>,
    pub(crate) clusters: Clusters,
    /// When a coordinator last became the leader.
    pub(crate) last_election: Time,
    /// The last end of an outage or a recovery at which all windows and cooldowns had to begin.
    pub(crate) windows_start: Option<Time>,
    /// When etcd was restored, and how many replicas of each target that removed.
    pub(crate) removed_by_restore: (Time, [i32; TARGETS.len()]),
    /// When Neap was first asked to scale the target of the HPA.
    pub(crate) first_adoption: Option<Time>,
    /// When the files of the targets with a fallback became unreadable.
    pub(crate) unreadable_since: Option<Time>,
}

impl Sim {
    /// Records a violation, which ends the simulation.
    pub(crate) fn report_violation(&mut self, violation: String) {
        self.trace.log(format_args!("VIOLATION: {violation}"));
        let seconds = self.now as f64 / 1e6;
        self.checks
            .violations
            .push(format!("at {seconds:.3} s: {violation}"));
    }

    /// Checks a scale write that was just carried out.
    pub(crate) fn check_write(&mut self, write: ScaleWrite) {
        let violations = [
            self.check_bounds(&write),
            self.check_committed(&write),
            self.check_lease(&write),
            self.check_generation(&write),
            self.check_duration(&write),
            self.check_earlier_writes_ended(&write),
            self.check_leader_order(&write),
            self.check_scale_down_window(&write),
            self.check_scale_up_policy(&write),
            self.check_cooldown(&write),
            self.check_unobserved_time(&write),
            self.check_adoption(&write),
            self.check_pause(&write),
            self.check_fallback(&write),
            self.check_load(&write),
        ];
        for violation in violations.into_iter().flatten() {
            let request = &write.request;
            self.report_violation(format!(
                "{violation}: {} {} -> {} by {} of coordinator {}",
                TARGETS[request.target].name,
                write.from,
                request.replicas,
                request.leader,
                request.host
            ));
        }
        self.checks.writes.push(write);
    }

    /// Checks the minimum and maximum of the target.
    fn check_bounds(&self, write: &ScaleWrite) -> Option<String> {
        let target = &TARGETS[write.request.target];
        let (replicas, min, max) = (write.request.replicas, target.min, target.max);
        (replicas < min || replicas > max).then(|| format!("not within {min}..{max}"))
    }

    /// Checks that the decision was on a majority of the disks before the write was sent. Writes that scale up from
    /// zero are exempt: they are sent while the commit is in progress.
    fn check_committed(&self, write: &ScaleWrite) -> Option<String> {
        if write.from == 0 {
            return None;
        }
        let (disks, quorum) = write
            .decision
            .map_or((0, 1), |decision| (decision.disks, decision.quorum));
        (disks < quorum).then(|| format!("decision is on only {disks} disks"))
    }

    /// Checks that the write was sent under a lease. It may be applied after that.
    fn check_lease(&self, write: &ScaleWrite) -> Option<String> {
        let request = &write.request;
        (request.lease != Some(request.leader)).then(|| {
            format!(
                "sent without a lease, {} ms ago",
                (self.now - request.sent) / 1_000
            )
        })
    }

    /// Checks that the server was asked to end the write in time.
    fn check_duration(&self, write: &ScaleWrite) -> Option<String> {
        let (request, timeout) = (&write.request, write.request.timeout);
        let max = if request.replicas < write.from {
            MAX_SCALE_DOWN_TIME
        } else {
            MAX_WRITE_TIME
        };
        (timeout > max).then(|| format!("may take {timeout:?}, not {max:?}"))
    }

    /// Checks that a leader scales a target down only after the writes by earlier leaders have ended, however long they
    /// took.
    fn check_earlier_writes_ended(&self, write: &ScaleWrite) -> Option<String> {
        let request = &write.request;
        if request.replicas >= write.from {
            return None;
        }
        let clusters = &self.checks.clusters;
        let mut requests = self.checks.requests.iter().rev();
        let earlier = requests.find(|earlier| {
            earlier.target == request.target
                && clusters.rank(earlier) < clusters.rank(request)
                && earlier.sent + micros(earlier.timeout) > request.sent
        })?;
        let left = earlier.sent + micros(earlier.timeout) - request.sent;
        Some(format!(
            "a write by {} could still take {} ms",
            earlier.leader,
            left / 1_000
        ))
    }

    /// Checks that no leader's write is applied after one by its successor. That may happen after a process was suspended,
    /// but the write must be corrected.
    fn check_leader_order(&mut self, write: &ScaleWrite) -> Option<String> {
        let request = &write.request;
        let (target, leader) = (request.target, self.checks.clusters.rank(request));
        match self.checks.latest[target] {
            Some((latest, replicas)) if leader < latest => {
                let was_suspended = self.checks.suspensions.iter().any(|(host, resumed)| {
                    *host == request.host && *resumed + micros(CORRECTION_TIMEOUT) > request.sent
                });
                if !was_suspended {
                    return Some(format!("after a write of the later leader {}", latest.1));
                }
                self.checks.late_writes += 1;
                let deadline = self.now + micros(CORRECTION_TIMEOUT);
                self.checks.corrections.insert(target, (deadline, replicas));
                None
            }
            _ => {
                self.checks.latest[target] = Some((leader, request.replicas));
                self.checks.corrections.remove(&target);
                None
            }
        }
    }

    /// Checks that late writes were corrected in time.
    pub(crate) fn check_corrections(&mut self) {
        let now = self.now;
        let due: Vec<(usize, i32)> = self
            .checks
            .corrections
            .iter()
            .filter(|(_, (deadline, _))| *deadline <= now)
            .map(|(target, (_, expected))| (*target, *expected))
            .collect();
        for (target, expected) in due {
            self.checks.corrections.remove(&target);
            let replicas = self.api.replicas(target);
            if replicas != expected {
                let name = TARGETS[target].name;
                self.report_violation(format!(
                    "a late write to {name} was not corrected: {replicas} replicas instead of {expected}"
                ));
            }
        }
    }

    /// Returns the earlier writes of the same cluster to the same target, the latest first. A recovery may lose decisions.
    fn writes_before(&self, request: &ScaleRequest) -> impl Iterator<Item = &ScaleWrite> {
        let writes = self.checks.writes.iter().rev();
        writes.filter(move |write| {
            write.request.target == request.target && write.request.cluster == request.cluster
        })
    }

    /// Checks that a target is not scaled below a replica count that was decided within the stabilisation window, also
    /// by a former leader.
    ///
    /// As in the HPA, the window begins with the recommendation. If its write has to wait or fails, it is decided again
    /// until the next sync, which follows after [`REVERSAL_HOLD`].
    fn check_scale_down_window(&self, write: &ScaleWrite) -> Option<String> {
        let request = &write.request;
        let target = &TARGETS[request.target];
        if request.replicas >= write.from || self.may_be_pause(write) {
            return None;
        }
        let decided_at = write.decision?.time;
        // Writes that scale up from zero are skipped, because their decision may never have been committed.
        let mut scale_ups = self.writes_before(request).filter(|earlier| {
            earlier.from > 0
                && earlier.request.replicas > earlier.from
                && earlier.request.replicas > request.replicas
                && !self.may_be_pause(earlier)
                && !self.repeats_write_lost_in_restore(earlier)
        });
        let (higher, age) = scale_ups.find_map(|earlier| {
            let age = decided_at.since(earlier.decision?.time);
            (age + REVERSAL_HOLD + WINDOW_TOLERANCE < target.scale_down_window)
                .then_some((earlier.request.replicas, age))
        })?;
        Some(format!(
            "{higher} replicas were decided {age:?} earlier, within the stabilisation window"
        ))
    }

    /// Returns whether `write` only puts back the replicas that a restore of etcd has removed. To a new leader, the last
    /// decision then looks unwritten, so it writes that again. The window still counts from the first write.
    fn repeats_write_lost_in_restore(&self, write: &ScaleWrite) -> bool {
        let (request, (restored_at, removed)) = (&write.request, self.checks.removed_by_restore);
        let previous = self
            .writes_before(request)
            .find(|other| other.request.sent < request.sent);
        request.replicas - write.from == removed[request.target]
            && previous.is_some_and(|previous| {
                (previous.request.sent..request.sent).contains(&restored_at)
                    && previous.request.replicas == request.replicas
            })
    }

    /// Checks the scale-up policy, which must also count the changes by former leaders. Changes whose outcome the
    /// coordinator does not know are not counted.
    fn check_scale_up_policy(&self, write: &ScaleWrite) -> Option<String> {
        let request = &write.request;
        let (max, period) = TARGETS[request.target].scale_up_policy?;
        let added = request.replicas - write.from;
        if added <= 0 {
            return None;
        }
        // Replicas that were removed within the period may be added again on top of the limit.
        let decided_at = write.decision?.time;
        let mut total = added;
        let (restored_at, removed) = self.checks.removed_by_restore;
        // The leader may take that for the result of a write without an answer, and learns of it with the next list.
        if request.sent < restored_at + micros(period + MAX_WRITE_TIME) {
            total -= removed[request.target];
        }
        for earlier in self.writes_before(request) {
            let age = decided_at.since(earlier.decision?.time);
            if age >= period + WINDOW_TOLERANCE {
                break;
            }
            if !earlier.request.acknowledged.load(Ordering::Relaxed) {
                return None;
            }
            let change = earlier.request.replicas - earlier.from;
            if change < 0 || age + WINDOW_TOLERANCE < period {
                total += change;
            }
        }
        (total > max)
            .then(|| format!("{total} replicas added within the policy's period, not {max}"))
    }

    /// Checks that a target is not scaled to zero before its cooldown has passed since it was scaled up from zero.
    fn check_cooldown(&self, write: &ScaleWrite) -> Option<String> {
        let request = &write.request;
        if request.replicas != 0 || self.faults.wall_clocks_changed() {
            return None;
        }
        let mut writes = self.writes_before(request);
        let activation = writes.find(|earlier| earlier.from == 0)?;
        let cooldown = TARGETS[request.target]
            .cooldown
            .saturating_sub(COOLDOWN_TOLERANCE);
        let elapsed = request.sent - activation.request.sent;
        (elapsed < micros(cooldown))
            .then(|| format!("scaled up from zero only {} ms earlier", elapsed / 1_000))
    }

    /// Checks that the time before [`Checks::windows_start`] counts towards no window and no cooldown.
    fn check_unobserved_time(&self, write: &ScaleWrite) -> Option<String> {
        let (request, target) = (&write.request, &TARGETS[write.request.target]);
        if request.replicas >= write.from
            || self.may_be_pause(write)
            || self.faults.wall_clocks_changed()
        {
            return None;
        }
        let is_exempt = if self.scenario == Scenario::Outage {
            // Within the HPA's tolerance, the pod was not needed before the outage either.
            (write.from - request.replicas) * 10 <= request.replicas
        } else {
            // A new lineage that forms within seconds continues the cooldown from the status, as after a failover.
            request.replicas == 0 && request.cluster.ends_with(".1")
        };
        if is_exempt {
            return None;
        }
        let hold = if request.replicas == 0 {
            // As in KEDA, a target that was never active has no cooldown.
            self.api.etcd.last_active[request.target].as_ref()?;
            target.cooldown
        } else {
            // The last reading before an outage counts for one sync.
            target.scale_down_window.saturating_sub(REVERSAL_HOLD)
        };
        let elapsed = Duration::from_micros(request.sent.checked_sub(self.checks.windows_start?)?);
        (elapsed + WINDOW_TOLERANCE < hold)
            .then(|| format!("scaled down {elapsed:?} after an outage or a recovery, not {hold:?}"))
    }

    /// Checks that the target of the HPA is left to its controller until it is adopted, and after it is handed back.
    fn check_adoption(&self, write: &ScaleWrite) -> Option<String> {
        let request = &write.request;
        if request.target != HPA_TARGET {
            return None;
        }
        let adopted_at = self.checks.first_adoption;
        if adopted_at.is_none_or(|at| request.sent < at + micros(HANDOVER_TIME)) {
            return Some("the HPA controller may still write".into());
        }
        let elapsed = Duration::from_micros(request.sent.saturating_sub(request.paused_since?));
        (elapsed > PAUSE_TOLERANCE)
            .then(|| format!("handed back, which the coordinator received {elapsed:?} earlier"))
    }

    /// Returns whether a pause may be the reason for a write, or for the replicas before it.
    fn may_be_pause(&self, write: &ScaleWrite) -> bool {
        let paused = TARGETS[write.request.target].paused;
        paused == Some(write.request.replicas) || paused == Some(write.from)
    }

    /// Checks that a paused target keeps the replicas of the pause.
    fn check_pause(&self, write: &ScaleWrite) -> Option<String> {
        let request = &write.request;
        let (paused, since) = (TARGETS[request.target].paused?, request.paused_since?);
        let elapsed = request.sent.saturating_sub(since);
        let violated = request.replicas != paused && elapsed > micros(PAUSE_TOLERANCE);
        violated.then(|| {
            format!(
                "paused at {paused} replicas, which the coordinator received {} ms earlier",
                elapsed / 1_000
            )
        })
    }

    /// Checks that the fallback is used only after more failures than its threshold. There is one failure per polling
    /// interval.
    fn check_fallback(&self, write: &ScaleWrite) -> Option<String> {
        let request = &write.request;
        let (threshold, replicas) = TARGETS[request.target].fallback?;
        if request.replicas != replicas || self.faults.wall_clocks_changed() {
            return None;
        }
        let Some(since) = self.checks.unreadable_since else {
            return Some("fallback without a failure".into());
        };
        let intervals = u64::try_from(threshold - 1).unwrap();
        let elapsed = self.now - since;
        let min = intervals * micros(POLLING_INTERVAL);
        (elapsed < min).then(|| format!("fallback after only {} ms", elapsed / 1_000))
    }

    /// Returns the time of the oldest data on which a write may depend.
    fn oldest_data(&self, request: &ScaleRequest) -> Time {
        let earlier = |age| request.sent.saturating_sub(micros(age));
        let watches = &self.api.watches;
        let missing_since = watches.pods_missing_since(request.host, request.sent);
        match (TARGETS[request.target].signal, missing_since) {
            (SignalSource::Queue, _) => earlier(MAX_READING_AGE),
            (SignalSource::Adapter, _) => earlier(MAX_ADAPTER_AGE),
            (SignalSource::Pods, Some(since)) => {
                since.clamp(earlier(MAX_OBJECT_AGE), earlier(MAX_SIGNAL_AGE))
            }
            // Only here can a leader write long after it has lost all agents.
            (SignalSource::Files, _) if self.scenario.revives_majority() => {
                earlier(MAX_SILENT_AGENT_AGE)
            }
            _ => earlier(MAX_SIGNAL_AGE),
        }
    }

    /// Checks that a target is not scaled below its recent load, for example because signals are missing.
    fn check_load(&self, write: &ScaleWrite) -> Option<String> {
        let request = &write.request;
        if request.replicas >= write.from || self.may_be_pause(write) {
            return None;
        }
        // Files that one node can no longer read are not counted, while those of the other node still are.
        let unreadable = self.checks.unreadable_since.is_some();
        if unreadable && TARGETS[request.target].fallback.is_some() {
            return None;
        }
        // Files of a node whose agent has not connected to a new leader within three seconds are not counted either.
        if TARGETS[request.target].signal == SignalSource::Files
            && !self.has_reports_of_all_agents(request.host)
        {
            return None;
        }
        let since = self.oldest_data(request);
        let min = self.load.min_desired_since(request.target, since);
        // The HPA tolerates a difference of 10 %.
        let violated = (min - request.replicas) * 10 > request.replicas;
        violated.then(|| {
            let seconds = (request.sent - since) / 1_000_000;
            format!("the load needed at least {min} replicas during the last {seconds} s")
        })
    }
}
