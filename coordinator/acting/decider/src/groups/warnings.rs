//! The Events `GroupProblem`.

use std::collections::HashMap;
use std::time::Duration;

use neap_api::annotations::WAKE_WITH;
use neap_api::http::RouteId;
use neap_cluster::{EventRecord, EventSeverity, GroupPhase, GroupStatus, MemberState};
use neap_units::clock::BootTime;

use super::memory::Memory;
use super::role::Role;
use super::state::Tier;
use super::status::ReconciledGroup;

/// A problem is reported once it has lasted this long, because the objects of a group are created one by one.
const WARNING_DELAY: Duration = Duration::from_secs(2);
/// A Job is reported once it has kept its group awake for this long.
const JOB_DELAY: Duration = Duration::from_secs(3600);

/// The current warnings of each group, each with the time to report it. `None` once that is done.
#[derive(Debug, Default)]
pub(super) struct Warnings(HashMap<RouteId, HashMap<String, Option<BootTime>>>);

impl Warnings {
    /// Returns the Events that are due.
    pub(super) fn update(
        &mut self,
        group: &ReconciledGroup<'_>,
        status: &GroupStatus,
    ) -> Vec<EventRecord> {
        let (context, mut events) = (group.context, Vec::new());
        let mut former = self.0.remove(&status.route).unwrap_or_default();
        // After an outage they are all sent again, because the last ones may have been lost.
        let may_send = context.leads && !context.is_outdated && context.objects.pause.is_none();
        let Some(front) = group.front().filter(|one| may_send && one.owner.is_neap()) else {
            return events;
        };
        let known = self.0.entry(status.route.clone()).or_default();
        let problems = faults(group, status).chain(status.problem.clone());
        let problems = problems.chain(left_running(group, status));
        let members = group.selected.iter().filter(|_| status.problem.is_none());
        let sleepless =
            members.filter_map(|member| member.why_it_prevents_sleep(group.group.sleeps_all));
        let problems =
            problems.chain(sleepless.map(|why| format!("the group does not sleep, because {why}")));
        let job = group.group.job.iter().map(|job| {
            format!("Job/{job} has kept the group awake for an hour; check that it can end, also with its sidecars")
        });
        let delayed = problems.map(|problem| (problem, WARNING_DELAY));
        for (problem, delay) in delayed.chain(job.map(|problem| (problem, JOB_DELAY))) {
            let note = format!("{WAKE_WITH} of {}: {problem}", status.route);
            let mut due = former.remove(&note).unwrap_or(Some(context.now + delay));
            if due.take_if(|at| !context.waits_until(*at)).is_some() {
                events.push(EventRecord {
                    regarding: front.key.clone(),
                    uid: front.object.metadata.uid.clone().unwrap_or_default(),
                    severity: EventSeverity::Warning,
                    reason: "GroupProblem".to_owned(),
                    note: note.clone(),
                });
            }
            known.insert(note, due);
        }
        events
    }

    pub(super) fn retain(&mut self, memory: &Memory) {
        self.0.retain(|route, _| memory.groups.contains_key(route));
    }
}

/// Names the members that do not run when they should.
fn faults(group: &ReconciledGroup<'_>, status: &GroupStatus) -> impl Iterator<Item = String> {
    status.members.iter().filter_map(|member| {
        let is_faulty = member.state == MemberState::Late
            || member.is_stranded
            || (member.state == MemberState::LeftAlone && member.replicas == 0)
            || group.memory.members[&member.id].writes.error.is_some();
        let reason = member.reason.as_ref().filter(|_| is_faulty)?;
        Some(format!("{}: {reason}", member.id))
    })
}

/// Names the members that `neap.dev/sleep-all` lets run beside stopped ones. The text changes with each sleep, so its Event
/// does not expire.
fn left_running(group: &ReconciledGroup<'_>, status: &GroupStatus) -> Vec<String> {
    let is_asleep = status.phase == GroupPhase::Asleep;
    let sleepers = group
        .selected
        .iter()
        .filter(|member| *member.role == Role::Follows);
    // Another group may keep one running.
    let sleepers = sleepers.filter(|member| !is_asleep || !member.is_running());
    let stopping = sleepers.max_by_key(|member| member.tier());
    let Some(stopping) = stopping.filter(|_| group.group.sleeps_all && status.problem.is_none())
    else {
        return Vec::new();
    };
    let loses_database = stopping.tier() == Tier::Databases;
    let stops = if is_asleep {
        "has stopped"
    } else {
        "will stop"
    };
    let running = group.selected.iter().filter(|member| member.is_running());
    let notes = running.filter_map(|member| {
        let cause = match member.role {
            Role::StaysForHpa(_) | Role::StaysForScaledObject => member.why_it_stays()?,
            Role::LeftAlone(reason) if loses_database => reason.clone(),
            Role::Follows if is_asleep && loses_database && member.tier() == Tier::Services => {
                group.why_running(*member)?
            }
            _ => return None,
        };
        let (id, other) = (member.id, stopping.id);
        Some(format!(
            "{id} keeps running while the group sleeps, and {other} {stops}: {cause}"
        ))
    });
    notes.collect()
}
