//! What the judge remembers of a day. It follows from the fake cluster alone, never from a coordinator's state.
//!
//! Each promise has two bounds. A group is *needed* while it must be awake, and *busy* while it may be.

use std::time::Duration;

use super::environment::{Autoscaler, Environment, GroupId, Source, WorkloadId};
use super::interceptor::Interceptor;
use super::judge::Judge;
use super::manifests::{MEMBER_COOLDOWN, POLLING_INTERVAL};
use crate::time::{Time, micros, ms};

/// Time in which a calm leader has seen a change, and has stored what follows from it.
pub(super) const NOTICE_TIME: Time = micros(ms(1_500));
/// A database counts as starting for this many wake timeouts.
const DATABASE_TIMEOUTS: u64 = 10;
/// Without agents, the CPU usage of new pods is unknown for this long: a wait for the agents, and an interval between reads.
const FIRST_USAGE_TIME: Duration = ms(32_000);

/// What a user has done to a workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Edit {
    /// It is new, or was scaled up from zero.
    Start,
    Stop,
    Count,
    Template,
    Labels,
    Annotation,
    Autoscaler,
    Deletion,
    Recreation,
}

/// A workload's way from zero to its first ready pod.
#[derive(Debug, Clone, Copy)]
pub(super) struct Start {
    pub(super) since: Time,
    pub(super) is_by_user: bool,
}

#[derive(Default)]
pub(super) struct WorkloadHistory {
    /// The replicas from which Neap has scaled it to zero as a part of a group, while it is there.
    pub(super) stopped_from: Option<i32>,
    /// When its replicas last left or reached zero.
    pub(super) switched_at: Time,
    /// Whether a calm leader has had the time to see and store that.
    pub(super) is_switch_known: bool,
    pub(super) is_off_by_hand: bool,
    /// Whether nobody can tell if the group or a user has set it to zero.
    pub(super) is_in_doubt: bool,
    pub(super) edited_at: Time,
    pub(super) has_edited_count: bool,
    /// Whether it lacks the record of its replicas, which a calm leader has had no time to add again.
    lacks_record: bool,
    /// Whether it lacks a ready pod because its groups have slept, so that requests have to wait for it.
    pub(super) is_awaited: bool,
    pub(super) start: Option<Start>,
    /// Since when it has replicas but no ready pod, without the time in which Neap has stopped what it needs.
    pub(super) unready_since: Option<Time>,
    pub(super) ready_since: Option<Time>,
    /// Since when it is awaited at zero beside a running front end.
    unstarted_since: Option<Time>,
    /// Whether requests may pass without it.
    pub(super) may_be_late: bool,
    /// Whether they must.
    pub(super) is_late: bool,
    pub(super) is_alert_checked: bool,
}

#[derive(Default)]
pub(super) struct GroupHistory {
    /// It must be awake from and until then, for this reason.
    pub(super) needed_since: Time,
    pub(super) needed_until: Time,
    pub(super) reason: String,
    /// Its cooldown may begin as late as this.
    pub(super) busy_until: Time,
    /// When something last happened that may wake it.
    pub(super) roused_at: Time,
    pub(super) edited_at: Time,
    /// Whether it has begun to exist during a fault, which may hide that from the leader.
    is_unseen: bool,
    /// Since when a calm leader can have seen a Job, a member that stays up, or measured messages.
    job_since: Option<Time>,
    stayer_since: Option<Time>,
    messages_since: Option<Time>,
}

impl Judge {
    pub(super) fn note_edit(&mut self, environment: &Environment, id: WorkloadId, edit: Edit) {
        let now = environment.now;
        let is_in_sleep = self.is_calm() && {
            let mut groups = environment.groups_of(id);
            groups.all(|group| self.is_asleep(environment, group))
        };
        self.workloads
            .resize_with(environment.workloads.len(), WorkloadHistory::default);
        let (is_calm, workload) = (self.is_calm(), &environment.workloads[id]);
        // A shared member that has to run for one group need not wake the other.
        let groups = || environment.groups_of(id);
        let runs_for_other =
            groups().count() > 1 && groups().any(|group| environment.front(group).replicas > 0);
        let history = &mut self.workloads[id];
        history.edited_at = now;
        // A member that restarts while its group is awake holds no requests.
        history.is_awaited &= is_in_sleep;
        match edit {
            Edit::Start | Edit::Recreation if workload.replicas > 0 => {
                *history = WorkloadHistory {
                    switched_at: now,
                    edited_at: now,
                    is_awaited: is_in_sleep,
                    // The product may keep that for a member with the same name and template.
                    may_be_late: history.may_be_late,
                    start: Some(Start {
                        since: now,
                        is_by_user: is_calm && !runs_for_other,
                    }),
                    ..WorkloadHistory::default()
                };
            }
            Edit::Stop => {
                *history = WorkloadHistory {
                    switched_at: now,
                    edited_at: now,
                    is_off_by_hand: true,
                    is_in_doubt: !(is_calm && history.is_switch_known),
                    may_be_late: history.may_be_late,
                    ..WorkloadHistory::default()
                };
            }
            Edit::Template => {
                history.may_be_late &= !is_in_sleep;
                (history.is_late, history.start) = (false, None);
                history.unready_since = None;
            }
            Edit::Deletion | Edit::Autoscaler => {
                // The record is lost with the object, unless a coordinator has had the time to copy it.
                history.is_in_doubt |= workload.replicas == 0 && !history.is_switch_known;
                history.has_edited_count |= edit == Edit::Autoscaler;
                history.lacks_record = workload.replicas == 0;
                (history.is_late, history.start) = (false, None);
            }
            Edit::Labels => {
                (history.is_awaited, history.is_late, history.start) = (false, false, None)
            }
            Edit::Start | Edit::Recreation | Edit::Count | Edit::Annotation => {}
        }
        // The groups that it has just left count too.
        for group in 0..environment.groups.len() {
            if edit == Edit::Labels || environment.belongs(id, group) {
                self.rouse(group, now, now + environment.timeout);
            }
        }
    }

    /// `changes_members` is whether the group has begun or ceased to exist.
    pub(super) fn note_route_edit(
        &mut self,
        environment: &Environment,
        group: GroupId,
        changes_members: bool,
    ) {
        let now = environment.now;
        self.groups[group].edited_at = now;
        if !changes_members {
            return self.rouse(group, now, now);
        }
        self.groups[group].needed_until = 0;
        self.groups[group].is_unseen = !self.is_calm();
        // Shared members may start, and run for the timeout.
        for group in 0..environment.groups.len() {
            self.rouse(group, now, now + environment.timeout);
        }
        for history in &mut self.workloads {
            (history.is_awaited, history.is_late, history.start) = (false, false, None);
        }
    }

    /// Records a write of Neap before it is applied.
    pub(super) fn note_write(&mut self, environment: &Environment, id: WorkloadId, to: i32) {
        let (now, from) = (environment.now, environment.workloads[id].replicas);
        let history = &mut self.workloads[id];
        if from > 0 && to > 0 {
            return;
        }
        let is_in_group = environment.groups_of(id).next().is_some();
        (history.switched_at, history.is_switch_known) = (now, false);
        (history.is_off_by_hand, history.is_in_doubt) = (false, false);
        history.has_edited_count = false;
        history.stopped_from = (to == 0 && is_in_group).then_some(from);
        let mut groups = environment.groups_of(id);
        history.is_awaited |= to == 0 && groups.any(|group| !self.groups[group].is_unseen);
        history.start = (to > 0 && is_in_group).then_some(Start {
            since: now,
            is_by_user: false,
        });
    }

    fn rouse(&mut self, group: GroupId, now: Time, busy_until: Time) {
        self.groups[group].roused_at = now;
        self.keep_busy(group, busy_until);
    }

    fn keep_busy(&mut self, group: GroupId, until: Time) {
        let history = &mut self.groups[group];
        history.busy_until = history.busy_until.max(until);
    }

    fn need(&mut self, group: GroupId, now: Time, span: Time, reason: impl FnOnce() -> String) {
        let history = &mut self.groups[group];
        if history.needed_until <= now {
            history.needed_since = now;
        }
        if history.needed_until < now + span {
            (history.needed_until, history.reason) = (now + span, reason());
        }
    }

    /// Takes in the state of the cluster.
    pub(super) fn follow(&mut self, environment: &Environment, interceptor: &Interceptor) {
        for id in 0..environment.workloads.len() {
            self.follow_workload(environment, id);
        }
        for group in 0..environment.groups.len() {
            self.follow_group(environment, interceptor, group);
            self.follow_stayers(environment, group);
        }
        // Only the first group has members that the other lacks.
        if environment.groups.len() > 1
            && environment.lends_service(0, 1)
            && (environment.front(1).replicas > 0 || self.is_roused(environment, 1))
        {
            self.rouse(0, environment.now, environment.now);
        }
    }

    /// A member that stays up needs its group, as a Job does.
    fn follow_stayers(&mut self, environment: &Environment, group: GroupId) {
        let (now, is_calm) = (environment.now, self.is_calm());
        let mut members = environment.workloads_of(group);
        let stayer = members.find(|id| environment.stays_up(*id));
        let since = &mut self.groups[group].stayer_since;
        *since = (stayer.is_some() && is_calm).then(|| since.unwrap_or(now));
        let is_seen = since.is_some_and(|since| now >= since + NOTICE_TIME);
        let Some(id) = stayer else { return };
        self.rouse(group, now, now);
        if is_seen {
            self.need(group, now, environment.cooldown, || {
                format!("the running {}", environment.name(id))
            });
        }
    }

    fn follow_workload(&mut self, environment: &Environment, id: WorkloadId) {
        let (now, workload) = (environment.now, &environment.workloads[id]);
        let needs = workload.needs;
        // Nothing may start a dependency that is in doubt, so its clients can be late.
        let lacks_dependency = needs.is_some_and(|other| {
            self.workloads[other].stopped_from.is_some() && !self.workloads[other].is_in_doubt
        });
        let calm_since = self.calm_since.unwrap_or(now);
        let is_seen = |since: Time| now >= since.max(calm_since) + NOTICE_TIME;
        let is_in_group = environment.groups_of(id).next().is_some();
        let mut groups = environment.groups_of(id);
        let is_wanted = groups.any(|group| environment.front(group).replicas > 0);
        let history = &mut self.workloads[id];
        // The timeout also ends the wait for a member that no leader could start. Without a fault, `find_stranded` reports
        // that member first.
        let is_unstarted = is_wanted && history.is_awaited && workload.replicas == 0;
        let since = is_unstarted.then(|| history.unstarted_since.unwrap_or(now));
        history.unstarted_since = since;
        history.may_be_late |=
            since.is_some_and(|since| now + 2 * NOTICE_TIME >= since + environment.timeout);
        history.is_switch_known |= is_seen(history.switched_at);
        history.lacks_record &= !(is_in_group && workload.exists && is_seen(history.edited_at));
        if !is_in_group && (workload.autoscaler.is_scaled_object() || history.lacks_record) {
            // From now on its own triggers may keep it at zero, or it looks like any workload that is off.
            history.is_in_doubt |= workload.replicas == 0;
        }
        if workload.runs() && workload.is_ready() {
            (history.start, history.unready_since) = (None, None);
            (history.is_awaited, history.is_late) = (false, false);
            history.may_be_late &= !is_seen(*history.ready_since.get_or_insert(now));
            return;
        }
        history.ready_since = None;
        if !workload.runs() || lacks_dependency {
            history.unready_since = None;
            history.is_awaited |=
                workload.runs() && is_seen(history.edited_at) && !history.may_be_late;
            return;
        }
        let since = *history.unready_since.get_or_insert(now);
        history.may_be_late |= now + 2 * NOTICE_TIME >= since + environment.timeout;
        history.is_late |= history.is_awaited
            && history.start.is_some()
            && is_seen(since.max(calm_since) + environment.timeout + NOTICE_TIME);
    }

    /// Notes what wakes a group or keeps it awake at the moment.
    fn follow_group(
        &mut self,
        environment: &Environment,
        interceptor: &Interceptor,
        group: GroupId,
    ) {
        let (now, cooldown) = (environment.now, environment.cooldown);
        let (is_calm, is_up) = (self.is_calm(), environment.front(group).replicas > 0);
        self.groups[group].is_unseen &= !is_calm;
        if !is_calm {
            self.keep_busy(group, now);
            if !is_up {
                // What has ended before the wake may be forgotten.
                self.groups[group].needed_until = 0;
            }
            if !is_up && environment.has_running_member(group) {
                // A new leader cannot tell a member that is about to stop from one that someone has started.
                self.groups[group].roused_at = now;
            }
        }
        let mut jobs = environment.jobs.iter();
        let job = jobs.find(|job| job.group == group && job.runs());
        let since = &mut self.groups[group].job_since;
        *since = (job.is_some() && is_calm).then(|| since.unwrap_or(now));
        let is_job_seen = since.is_some_and(|since| now > since);
        if let Some(job) = job {
            self.rouse(group, now, now);
            if is_job_seen && environment.groups[group].is_annotated {
                self.need(group, now, cooldown, || format!("the Job {}", job.name));
            }
        }
        let mut measured = None;
        for id in environment.workloads_of(group) {
            let workload = &environment.workloads[id];
            let name = &workload.name;
            let route = interceptor.routes.get(&id);
            if route.is_some_and(|route| route.has_requests()) {
                self.rouse(group, now, now);
                if is_calm {
                    self.need(group, now, cooldown, || format!("a request to {name}"));
                }
            }
            if let Autoscaler::Queue { source, .. } = workload.autoscaler {
                let lingers_until = now + micros(POLLING_INTERVAL + MEMBER_COOLDOWN);
                if !environment.is_available(source) {
                    let has_failed = !self.has_stopped(source);
                    if has_failed && is_up {
                        self.rouse(group, now, lingers_until);
                    } else if has_failed && workload.runs() {
                        // Without a reading it cannot be stopped, and the database waits for it.
                        self.keep_busy(group, lingers_until);
                    }
                } else if now < workload.messages_until {
                    // The last reading stays in use until the next poll.
                    self.rouse(group, now + micros(POLLING_INTERVAL), lingers_until);
                    measured = Some(name);
                }
            }
            self.follow_start(environment, group, id);
        }
        let since = &mut self.groups[group].messages_since;
        *since = (measured.is_some() && is_calm).then(|| since.unwrap_or(now));
        let is_polled = |since: Time| now >= since + micros(POLLING_INTERVAL) + NOTICE_TIME;
        if let Some(name) = measured.filter(|_| since.is_some_and(is_polled)) {
            self.need(group, now, NOTICE_TIME, || {
                format!("the messages of {name}")
            });
        }
    }

    /// A cooldown counts from readiness, with a limit.
    fn follow_start(&mut self, environment: &Environment, group: GroupId, id: WorkloadId) {
        let (now, workload) = (environment.now, &environment.workloads[id]);
        let history = &self.workloads[id];
        let front = environment.groups[group].front;
        let is_up = environment.workloads[front].replicas > 0;
        let timeouts = if workload.is_database() {
            DATABASE_TIMEOUTS
        } else {
            1
        };
        let limit = timeouts * environment.timeout;
        let restarted_at = self.workloads[front].switched_at;
        let restarted_at = restarted_at.max(self.calm_since.unwrap_or(now));
        let is_starting =
            (history.unready_since).is_some_and(|at| now < at.max(restarted_at) + limit);
        let is_unmeasured = workload.autoscaler == Autoscaler::Cpu
            && workload.runs()
            && history
                .ready_since
                .is_none_or(|at| now < at.max(restarted_at) + micros(FIRST_USAGE_TIME));
        let start = history.start.filter(|start| {
            // A new group takes its members as it finds them.
            let wakes =
                start.is_by_user && start.since >= self.groups[group].edited_at + NOTICE_TIME;
            let limit = if history.may_be_late && !workload.is_database() {
                2 * NOTICE_TIME
            } else {
                limit
            };
            let is_awaited =
                is_up && id != front && (workload.is_database() || !history.may_be_late);
            (wakes || is_awaited) && now + NOTICE_TIME < start.since + limit
        });
        if is_up && (is_starting || is_unmeasured) {
            self.keep_busy(group, now);
        }
        if let Some(start) = start.filter(|_| self.is_calm()) {
            self.need(group, now, environment.cooldown, || {
                let starter = if start.is_by_user { " by a user" } else { "" };
                format!("the start of {}{starter}", workload.name)
            });
        }
    }

    /// Returns whether a group has stopped the workload that is this source.
    pub(super) fn has_stopped(&self, source: Source) -> bool {
        matches!(source, Source::Workload(id) if self.workloads[id].stopped_from.is_some())
    }

    /// Returns whether all is at zero that should sleep with a group, and nothing has happened since that may wake it.
    pub(super) fn is_asleep(&self, environment: &Environment, group: GroupId) -> bool {
        let front = environment.groups[group].front;
        environment.groups[group].is_annotated
            && environment.workloads[front].replicas == 0
            && !self.is_roused(environment, group)
            && !environment.has_running_member(group)
    }

    /// Returns whether something may wake a group whose front end is at zero. It may have crossed the write to zero.
    pub(super) fn is_roused(&self, environment: &Environment, group: GroupId) -> bool {
        let (front, history) = (environment.groups[group].front, &self.groups[group]);
        history.roused_at + NOTICE_TIME >= self.workloads[front].switched_at
            && environment.now < history.busy_until + environment.cooldown
    }
}
