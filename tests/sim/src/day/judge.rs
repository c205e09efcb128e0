//! The invariants of groups.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use neap_metrics::Metrics;

use super::environment::{Autoscaler, DB, Environment, GroupId, Source, WorkloadId};
use super::history::{GroupHistory, NOTICE_TIME, WorkloadHistory};
use super::interceptor::Interceptor;
use super::objects::{ROUTES, SCALED_OBJECTS};
use crate::time::{Time, micros, ms};

/// Time within which a calm leader has started what a group needs.
const WAKE_TIME: Time = micros(ms(4_000));
/// Time for which requests may wait beside ready members. The coordinator gives their Services 3 s.
const RELEASE_TIME: Time = micros(ms(5_000));
/// Time from the end of a cooldown until all is at zero: three stages with pods that end, and the writes of a former leader.
const SLEEP_TIME: Time = micros(ms(15_000));
/// Time within which conditions, metrics and Events follow what is true.
pub(super) const REPORT_TIME: Time = micros(ms(10_000));

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Invariant {
    /// No request passes before the members that can be ready are, and none waits longer.
    Requests,
    /// Nothing that a group has stopped stays at zero while it is awake, and it is awake while it is needed.
    Stranded,
    /// No database stops under a running member, and none stays stopped beside one.
    Database,
    /// No StatefulSet is stopped that would lose its data, unless that is disposable.
    Data,
    /// A quiet group sleeps, and stays asleep.
    Sleep,
    /// A sleeping group raises no alert, and hides none.
    Alerts,
    /// The Service `ROUTE-neap` leads to an interceptor, and to none that has ended.
    Endpoints,
}

impl Invariant {
    pub(super) const ALL: [Self; 7] = [
        Self::Requests,
        Self::Stranded,
        Self::Database,
        Self::Data,
        Self::Sleep,
        Self::Alerts,
        Self::Endpoints,
    ];
}

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Requests => "requests wait for the members",
            Self::Stranded => "nothing is stranded",
            Self::Database => "a running member has its database",
            Self::Data => "no data is lost",
            Self::Sleep => "a quiet group sleeps",
            Self::Alerts => "sleep raises no alert",
            Self::Endpoints => "routes lead to interceptors",
        })
    }
}

/// A state that is wrong if it lasts for this long.
type Suspicion = (Invariant, Time, String);

#[derive(Default)]
pub(super) struct Judge {
    pub(super) workloads: Vec<WorkloadHistory>,
    pub(super) groups: Vec<GroupHistory>,
    /// Since when there is a leader with current watches, and no fault. Deadlines hold only then.
    pub(super) calm_since: Option<Time>,
    /// Since when each has lasted.
    suspicions: BTreeMap<Suspicion, Time>,
    /// Since when all groups sleep, and whether all metrics have been read since.
    asleep_since: Option<(Time, bool)>,
    /// The violations that the simulation has not taken yet.
    pub(super) violations: Vec<String>,
    reported: BTreeSet<String>,
    /// How often each invariant had something to judge, in the order of [`Invariant::ALL`].
    pub(super) cases: [u64; Invariant::ALL.len()],
}

impl Judge {
    pub(super) fn is_calm(&self) -> bool {
        self.calm_since.is_some()
    }

    /// A day goes on after a violation, so that a frequent one does not hide the others. Each is reported once.
    pub(super) fn report(&mut self, invariant: Invariant, violation: &str) {
        let violation = format!("[{invariant}] {violation}");
        if self.reported.insert(violation.clone()) {
            self.violations.push(violation);
        }
    }

    pub(super) fn count(&mut self, invariant: Invariant) {
        self.cases[invariant as usize] += 1;
    }

    /// Checks the requests that have just passed to the workload `route`.
    pub(super) fn check_pass(&mut self, environment: &Environment, route: WorkloadId) {
        let name = environment.name(route);
        let line = format_args!("interceptor: the requests to {name} pass");
        environment.trace.log(line);
        for group in environment.groups_of(route) {
            // Without a leader, nothing could wake the group. A member that still runs then gets its requests.
            if !self.is_calm() && !environment.front(group).runs() && !environment.is_front(route) {
                continue;
            }
            self.count(Invariant::Requests);
            for id in environment.workloads_of(group) {
                let (workload, history) = (&environment.workloads[id], &mut self.workloads[id]);
                let is_due = history.is_awaited && !history.may_be_late && !history.is_in_doubt;
                let is_ready = workload.runs() && workload.is_ready();
                if is_due && !is_ready && !workload.has_bad_image && !environment.is_front(id) {
                    let violation = format!(
                        "a request to {name} passes before {} is ready",
                        workload.name
                    );
                    self.report(Invariant::Requests, &violation);
                }
            }
        }
    }

    /// Checks a write of Neap that changes the replicas, before it is applied.
    pub(super) fn check_write(&mut self, environment: &Environment, id: WorkloadId, to: i32) {
        let from = environment.workloads[id].replicas;
        if to == 0 {
            self.check_stop(environment, id);
        } else if to > from {
            self.check_scale_up(environment, id, to);
        }
        self.note_write(environment, id, to);
    }

    fn check_stop(&mut self, environment: &Environment, id: WorkloadId) {
        let (now, name) = (environment.now, environment.name(id));
        // A leader that sees nothing may act on what it has seen last.
        let Some(calm_since) = self.calm_since else {
            return;
        };
        let is_seen = |at: Time| now >= at.max(calm_since) + NOTICE_TIME;
        for group in environment.groups_of(id) {
            let history = &self.groups[group];
            if !is_seen(history.edited_at.max(self.workloads[id].edited_at)) {
                continue;
            }
            // A group whose last member is deleted is not in effect, so its front end has only its own cooldown.
            let is_member = |other: WorkloadId| !environment.is_front(other);
            if !environment.workloads_of(group).any(is_member) {
                continue;
            }
            if is_seen(history.needed_since) && now + NOTICE_TIME < history.needed_until {
                let reason = &history.reason;
                let violation =
                    format!("{name} is stopped before the end of the cooldown after {reason}");
                self.report(Invariant::Stranded, &violation);
            }
            if environment.workloads[id].has_data_to_lose() {
                let violation = format!("{name} is stopped, although its data is not disposable");
                self.report(Invariant::Data, &violation);
            } else if environment.stays_up(id) {
                self.report(
                    Invariant::Stranded,
                    &format!("{name} is stopped without sleep-all"),
                );
            }
            if !environment.workloads[id].is_database() {
                continue;
            }
            self.count(Invariant::Database);
            for other in environment.workloads_of(group) {
                let user = &environment.workloads[other];
                let uses_it = id == DB && (user.needs == Some(id) || environment.is_front(other));
                if uses_it
                    && !self.workloads[other].is_off_by_hand
                    && is_seen(self.workloads[other].edited_at)
                    && user.pods.iter().any(|pod| is_seen(pod.created))
                {
                    let violation = format!(
                        "{name} is stopped before the pods of {} have ended",
                        user.name
                    );
                    self.report(Invariant::Database, &violation);
                }
            }
        }
    }

    fn check_scale_up(&mut self, environment: &Environment, id: WorkloadId, to: i32) {
        let (workload, history) = (&environment.workloads[id], &self.workloads[id]);
        let (name, from) = (&workload.name, workload.replicas);
        let has_own_count = !workload.autoscaler.is_scaled_object() && !history.has_edited_count;
        if has_own_count && !history.is_in_doubt {
            if history.is_off_by_hand {
                let violation = format!("{name} is started, although a user has set it to zero");
                self.report(Invariant::Sleep, &violation);
            } else if let Some(before) = history.stopped_from.filter(|before| *before != to) {
                let violation = format!("{name} returns to {to} replicas, but had {before}");
                self.report(Invariant::Stranded, &violation);
            }
        }
        let may_wake =
            |group| environment.front(group).replicas > 0 || self.is_roused(environment, group);
        if environment.groups_of(id).next().is_some() && !environment.groups_of(id).any(may_wake) {
            let violation = format!(
                "{name} goes from {from} to {to} replicas, although nothing wakes its group"
            );
            self.report(Invariant::Sleep, &violation);
        }
    }

    /// Checks all that must not last. `metrics` are those of the leader.
    pub(super) fn check_state(
        &mut self,
        environment: &Environment,
        interceptor: &Interceptor,
        metrics: Option<&Metrics>,
    ) {
        self.follow(environment, interceptor);
        let mut found = Vec::new();
        if let Some(metrics) = metrics.filter(|_| self.is_calm()) {
            self.find_needless_holds(environment, interceptor, &mut found);
            self.find_abandoned(environment, &mut found);
            for group in 0..environment.groups.len() {
                self.find_stranded(environment, group, &mut found);
                self.find_stopped_database(environment, group, &mut found);
                self.find_unwarned(environment, group, &mut found);
                self.find_sleepless(environment, group, &mut found);
            }
            self.find_wrong_alerts(environment, metrics, &mut found);
            self.check_late_members(environment, interceptor, metrics);
        } else {
            self.asleep_since = None;
        }
        let (now, former) = (environment.now, std::mem::take(&mut self.suspicions));
        for suspicion in found {
            let since = former.get(&suspicion).copied().unwrap_or(now);
            let (invariant, limit, state) = &suspicion;
            if now >= since + limit {
                self.report(*invariant, &format!("for {} s, {state}", limit / 1_000_000));
            }
            self.suspicions.insert(suspicion, since);
        }
    }

    fn find_needless_holds(
        &self,
        environment: &Environment,
        interceptor: &Interceptor,
        found: &mut Vec<Suspicion>,
    ) {
        for (&route, _) in interceptor
            .routes
            .iter()
            .filter(|(_, route)| route.held > 0 && environment.now >= route.abandoned_until)
        {
            if !environment.workloads[route].is_ready() {
                continue;
            }
            let name = environment.name(route);
            let groups = environment.groups_of(route);
            let members = groups.flat_map(|group| environment.workloads_of(group));
            let unready: Vec<_> = members
                .filter(|id| !environment.workloads[*id].is_ready())
                .collect();
            let is_given_up = |id: &WorkloadId| {
                let history = &self.workloads[*id];
                let has_own_count = !environment.workloads[*id].autoscaler.is_scaled_object();
                history.is_late || (history.is_off_by_hand && has_own_count && !history.is_in_doubt)
            };
            if unready.iter().all(is_given_up) {
                let names: Vec<&str> = unready.iter().map(|id| environment.name(*id)).collect();
                // A member loses its pods as it is deleted, so that begins another suspicion.
                let deleted = environment.workloads.iter().filter(|one| !one.exists);
                let deleted = deleted.count();
                let state = format!(
                    "a request to {name} waits, although all is ready but the late or disabled {names:?} and {deleted} deleted members"
                );
                found.push((Invariant::Requests, RELEASE_TIME, state));
            }
            // A member that joins or changes has a timeout of its own, so an edit begins another suspicion.
            let edits = self.workloads.iter().map(|history| history.edited_at);
            let edited_at = edits.max().unwrap_or_default() / 1_000_000;
            let state = format!(
                "a request to {name} waits beside a ready pod, after an edit at {edited_at} s"
            );
            found.push((
                Invariant::Requests,
                environment.timeout + RELEASE_TIME,
                state,
            ));
        }
    }

    fn find_stranded(
        &mut self,
        environment: &Environment,
        group: GroupId,
        found: &mut Vec<Suspicion>,
    ) {
        let (front, history) = (environment.front(group), &self.groups[group]);
        let reason = if front.replicas > 0 {
            "its running front end"
        } else if environment.now < history.needed_until {
            &history.reason
        } else {
            return;
        };
        let mut has_woken = false;
        for id in environment.workloads_of(group) {
            let (workload, history) = (&environment.workloads[id], &self.workloads[id]);
            let is_stopped = history.stopped_from.is_some() && !history.is_in_doubt;
            let reaches_zero =
                workload.autoscaler.is_scaled_object() && !workload.autoscaler.keeps_replicas();
            if workload.replicas == 0 && (is_stopped || reaches_zero) {
                let state = format!("{} stays at zero in spite of {reason}", workload.name);
                found.push((Invariant::Stranded, WAKE_TIME, state));
            }
            has_woken |= history.start.is_some_and(|start| !start.is_by_user);
        }
        if has_woken {
            self.count(Invariant::Stranded);
        }
    }

    /// Finds what a group has stopped, and none selects any more.
    fn find_abandoned(&self, environment: &Environment, found: &mut Vec<Suspicion>) {
        for (id, workload) in environment.workloads.iter().enumerate() {
            let history = &self.workloads[id];
            if history.stopped_from.is_some()
                && !history.is_in_doubt
                && workload.exists
                && environment.groups_of(id).next().is_none()
            {
                let state = format!(
                    "{} stays at zero, although it has left its group",
                    workload.name
                );
                found.push((Invariant::Stranded, WAKE_TIME, state));
            }
        }
    }

    fn find_stopped_database(
        &mut self,
        environment: &Environment,
        group: GroupId,
        found: &mut Vec<Suspicion>,
    ) {
        let members = environment.workloads_of(group);
        let (databases, services): (Vec<_>, Vec<_>) =
            members.partition(|id| environment.workloads[*id].is_database());
        let mut services = services.into_iter().map(|id| &environment.workloads[id]);
        let service = services.find(|service| service.runs());
        for id in databases {
            let (database, history) = (&environment.workloads[id], &self.workloads[id]);
            // With sleep-all, another group may run a service without this group's own databases.
            let is_due = id == DB || !environment.groups[group].sleeps_all;
            if let Some(service) = service
                && is_due
                && history.stopped_from.is_some()
                && !history.is_in_doubt
            {
                let state = format!("{} runs beside the stopped {}", service.name, database.name);
                found.push((Invariant::Database, WAKE_TIME, state));
            }
            if database.has_data_to_lose() && database.runs() {
                self.count(Invariant::Data);
            }
        }
    }

    fn find_unwarned(&self, environment: &Environment, group: GroupId, found: &mut Vec<Suspicion>) {
        let is_up = environment.front(group).replicas > 0;
        for id in environment.workloads_of(group) {
            let (workload, history) = (&environment.workloads[id], &self.workloads[id]);
            let (invariant, state) = if environment.stays_up(id) {
                (Invariant::Sleep, "keeps its group awake")
            } else if is_up && workload.replicas == 0 && history.is_off_by_hand {
                (Invariant::Stranded, "is at zero in an awake group")
            } else {
                continue;
            };
            let name = format!("{}/{}", workload.kind.name(), workload.name);
            if !environment.warnings.iter().any(|note| note.contains(&name)) {
                let state = format!("{} {state} without a warning", workload.name);
                found.push((invariant, REPORT_TIME, state));
            }
        }
    }

    /// Returns whether the cooldown of a group has certainly ended.
    pub(super) fn is_quiet(&self, environment: &Environment, group: GroupId) -> bool {
        environment.now > self.groups[group].busy_until + environment.cooldown
    }

    fn find_sleepless(
        &mut self,
        environment: &Environment,
        group: GroupId,
        found: &mut Vec<Suspicion>,
    ) {
        if !self.is_quiet(environment, group) {
            return;
        }
        self.count(Invariant::Sleep);
        for id in environment.workloads_of(group) {
            if environment.workloads[id].runs()
                && environment
                    .groups_of(id)
                    .all(|other| self.is_quiet(environment, other))
            {
                let state = format!(
                    "{} runs after the cooldown of its group",
                    environment.name(id)
                );
                found.push((Invariant::Sleep, SLEEP_TIME, state));
            }
        }
    }

    /// Returns whether a trigger of a workload fails, and sleep is not the reason.
    fn polls_failing_source(&self, environment: &Environment, id: WorkloadId) -> bool {
        let workload = &environment.workloads[id];
        match workload.autoscaler {
            Autoscaler::Queue { source, .. } => {
                let sleeps_with_it = |source| {
                    environment
                        .groups_of(id)
                        .any(|group| environment.belongs(source, group))
                };
                let is_excused = matches!(source, Source::Workload(source)
                    if environment.workloads[source].exists && sleeps_with_it(source) && !self.workloads[source].is_in_doubt);
                !(environment.is_available(source) || (is_excused && self.has_stopped(source)))
            }
            // Pods that start or stop have no usage.
            Autoscaler::Cpu => workload.runs(),
            _ => false,
        }
    }

    /// Checks once for each late member that the alert would fire while its group serves requests.
    fn check_late_members(
        &mut self,
        environment: &Environment,
        interceptor: &Interceptor,
        metrics: &Metrics,
    ) {
        for group in 0..environment.groups.len() {
            let front = environment.groups[group].front;
            let serves = interceptor.routes[&front].is_serving()
                && self.workloads[front].ready_since.is_some();
            for id in environment.workloads_of(group).filter(|_| serves) {
                let history = &mut self.workloads[id];
                if id == front
                    || !history.is_late
                    || std::mem::replace(&mut history.is_alert_checked, true)
                {
                    continue;
                }
                let route = format!("route=\"{}\"", environment.name(front));
                let is_fault =
                    |series: &String| series.starts_with(FAULTY_MEMBERS) && series.contains(&route);
                if !alarming_series(metrics).iter().any(is_fault) {
                    let violation = format!(
                        "{FAULTY_MEMBERS} does not count the late {}",
                        environment.name(id)
                    );
                    self.report(Invariant::Alerts, &violation);
                }
            }
        }
    }

    fn find_wrong_alerts(
        &mut self,
        environment: &Environment,
        metrics: &Metrics,
        found: &mut Vec<Suspicion>,
    ) {
        let now = environment.now;
        let without_signal = metrics.targets_without_signal.get();
        let mut suspect = |state: String| found.push((Invariant::Alerts, REPORT_TIME, state));
        let mut may_fail = 0;
        for (id, workload) in environment.workloads.iter().enumerate() {
            let (name, objects) = (&workload.name, &environment.objects);
            if !workload.autoscaler.is_scaled_object() {
                continue;
            }
            if !workload.exists || self.polls_failing_source(environment, id) {
                may_fail += 1;
                // As in KEDA, an object with a fallback stays ready.
                let has_fallback = matches!(
                    workload.autoscaler,
                    Autoscaler::Queue {
                        has_fallback: true,
                        ..
                    }
                );
                let is_reported = without_signal > 0
                    && (has_fallback || objects.is_unready(SCALED_OBJECTS, name));
                if workload.polls_outside() && workload.exists && !is_reported {
                    suspect(format!(
                        "the failing outside source of {name} is not reported"
                    ));
                }
            } else if environment.groups_of(id).next().is_some()
                && environment
                    .groups_of(id)
                    .all(|group| self.is_asleep(environment, group))
            {
                for resource in [SCALED_OBJECTS, ROUTES] {
                    if objects.is_unready(resource, name) {
                        suspect(format!(
                            "{resource}/{name} is Ready=False while its group sleeps"
                        ));
                    }
                }
            }
        }
        if !(0..environment.groups.len()).all(|group| self.is_asleep(environment, group)) {
            self.asleep_since = None;
            return;
        }
        if without_signal > may_fail {
            suspect(format!(
                "neap_targets_without_signal is {without_signal} while all groups sleep"
            ));
        }
        // Encoding all metrics takes too long to do it in each step.
        let (since, is_read) = self.asleep_since.get_or_insert((now, false));
        if now >= *since + REPORT_TIME && !std::mem::replace(is_read, true) {
            self.count(Invariant::Alerts);
            for series in alarming_series(metrics) {
                self.report(
                    Invariant::Alerts,
                    &format!("while all groups sleep: {series}"),
                );
            }
        }
    }
}

const FAULTY_MEMBERS: &str = "neap_group_faulty_members";
/// The gauges on which the chart alerts if they are above zero, and that a group can affect.
const ALERTING_GAUGES: [&str; 6] = [
    FAULTY_MEMBERS,
    "neap_targets_contested",
    "neap_targets_scale_down_held",
    "neap_targets_paused",
    "neap_scaled_objects_invalid",
    "neap_scaled_objects_deleting",
];

fn alarming_series(metrics: &Metrics) -> Vec<String> {
    let text = metrics.encode().unwrap();
    let alarming = text.lines().filter(|line| {
        let name = line.split(['{', ' ']).next().unwrap_or_default();
        ALERTING_GAUGES.contains(&name) && !line.ends_with(" 0")
    });
    alarming.map(str::to_owned).collect()
}
