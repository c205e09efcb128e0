//! What is remembered of a namespace between reconciliations, and the part of it that routes record for other coordinators.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use neap_api::http::RouteId;
use neap_api::sleep_record::GroupRecord;
use neap_cluster::{
    Downtime, Group, GroupWake, MAX_GROUP_MEMBERS, MAX_GROUPS_OF_NAMESPACE, MemberId,
};
use neap_units::clock::BootTime;

use super::member::MemberMemory;
use super::reconcile_context::ReconcileContext;
use super::state::State;

/// For this long, a workload is remembered that is deleted or in no group.
const RETENTION: Duration = Duration::from_secs(24 * 3600);
/// Maximum number of deleted workloads in a namespace. The oldest are forgotten.
const MAX_RETAINED: usize = 8 * MAX_GROUP_MEMBERS;
/// Maximum number of sleeping members in a route's record. With the late ones, they fit into the message of a condition.
const MAX_RECORDED: usize = 2 * MAX_GROUP_MEMBERS;

pub(super) type MemberMemories = BTreeMap<MemberId, MemberMemory>;

#[derive(Debug, Default)]
pub(super) struct Memory {
    pub(super) groups: HashMap<RouteId, GroupMemory>,
    pub(super) members: MemberMemories,
}

#[derive(Debug, Default)]
pub(super) struct GroupMemory {
    /// Its members as they were when it last kept to the limits, and those that have been deleted.
    pub(super) members: BTreeSet<MemberId>,
    /// `None` while it is not in effect.
    pub(super) progress: Option<Progress>,
    /// The last time at which it had its route, or no leader could act on the removal.
    kept_at: BootTime,
    /// After that time, it keeps its members running for this long, which gives them the time of one start.
    timeout: Duration,
}

/// What is remembered of a group that is in effect.
#[derive(Debug)]
pub(super) struct Progress {
    pub(super) state: State,
    /// Whether it has just come into effect. The members that it ran until then get a cooldown.
    pub(super) is_new: bool,
    /// The cooldown counts from this time. `None` until a start or a Job has ended.
    pub(super) idle_since: Option<BootTime>,
    /// When the wake began, and a member for which it waited at the last reconciliation.
    pub(super) awaited: Option<(BootTime, MemberId)>,
    pub(super) last_wake: Option<GroupWake>,
}

impl Memory {
    /// Brings it up to date with the objects.
    pub(super) fn update(&mut self, context: &ReconcileContext<'_>) {
        let (workloads, now) = (&context.objects.workloads, context.now);
        let mut first_sights = BTreeSet::new();
        for group in &context.objects.groups {
            let is_new = !self.groups.contains_key(&group.route);
            let memory = self.groups.entry(group.route.clone()).or_default();
            let ids = &mut memory.members;
            if is_new || !context.leads {
                ids.extend(read_record(group, &mut self.members, context));
            }
            if let Ok(selected) = &group.members {
                ids.retain(|id| !workloads.contains_key(id) && self.members.contains_key(id));
                ids.extend(selected.iter().cloned());
            }
            let listed = ids.iter().chain(&group.front_id);
            for id in listed.filter(|id| workloads.contains_key(id)) {
                self.members.entry(id.clone()).or_default().listed_at = now;
                first_sights.extend(is_new.then(|| id.clone()));
            }
            (memory.kept_at, memory.timeout) = (now, group.timeout);
        }
        self.forget_groups(context);
        for (id, member) in workloads {
            let memory = self.members.entry(id.clone()).or_default();
            memory.observe(member, first_sights.contains(id), context);
        }
        self.forget_workloads(context);
    }

    /// Forgets the groups whose routes are removed, once their members have had time to start.
    fn forget_groups(&mut self, context: &ReconcileContext<'_>) {
        let routes: BTreeSet<_> = context
            .objects
            .groups
            .iter()
            .map(|one| &one.route)
            .collect();
        let removed = self.groups.iter().filter(|(id, _)| !routes.contains(id));
        let mut removed: Vec<_> = removed.map(|(id, one)| (one.kept_at, id.clone())).collect();
        removed.sort_unstable();
        for (_, oldest) in removed.iter().rev().skip(MAX_GROUPS_OF_NAMESPACE) {
            self.groups.remove(oldest);
        }
        let can_start =
            context.has_leader && !context.is_outdated && context.objects.pause.is_none();
        self.groups.retain(|route, group| {
            if !can_start {
                group.kept_at = context.now;
            }
            routes.contains(route) || context.waits_until(group.kept_at + group.timeout)
        });
    }

    /// Forgets the workloads that are in no group, unless they are at zero or deleted, and may come back.
    fn forget_workloads(&mut self, context: &ReconcileContext<'_>) {
        let in_groups: BTreeSet<_> = self.groups.values().flat_map(|one| &one.members).collect();
        let times = self.members.values().map(|memory| memory.listed_at);
        let mut times: Vec<BootTime> = times.filter(|at| *at < context.now).collect();
        times.sort_unstable();
        let too_old = times.iter().rev().nth(MAX_RETAINED).copied();
        self.members.retain(|id, memory| {
            let member = context.objects.workloads.get(id);
            if member.is_none() {
                memory.observe_absence();
            }
            let is_in_use = member.is_some_and(|one| {
                let sleeps = one.workload.replicas_before_sleep.is_some();
                sleeps || memory.listed_at == context.now || in_groups.contains(id)
            });
            let may_return =
                memory.replicas_before_sleep().is_some() && Some(memory.listed_at) > too_old;
            is_in_use || (may_return && context.waits_until(memory.listed_at + RETENTION))
        });
    }

    /// Returns the last downtime of each workload of a group.
    pub(super) fn downtimes(&self, group: &Group) -> Vec<Arc<Downtime>> {
        let ids = self.groups[&group.route].members.iter();
        ids.chain(&group.front_id)
            .filter_map(|id| self.members.get(id)?.downtime.clone())
            .collect()
    }

    /// Returns what the route of a group has to record. Deleted members come last, in case there is no room.
    pub(super) fn record(&self, group: &Group) -> GroupRecord {
        let selected = group.members.as_deref().unwrap_or_default();
        let others = self.groups[&group.route].members.iter();
        let ids = selected
            .iter()
            .chain(others.filter(|id| !selected.contains(id)));
        let known = ids.filter_map(|id| Some((id, self.members.get(id)?)));
        let asleep = known
            .clone()
            .filter_map(|(id, one)| Some((id.to_string(), one.replicas_before_sleep()?)));
        let late = known.filter_map(|(id, one)| Some((id.to_string(), one.late_with?)));
        GroupRecord {
            asleep: asleep.take(MAX_RECORDED).collect(),
            late: late.take(MAX_GROUP_MEMBERS).collect(),
        }
    }
}

/// Takes over what the leader has recorded in the route. Returns the sleeping members.
fn read_record(
    group: &Group,
    memories: &mut MemberMemories,
    context: &ReconcileContext<'_>,
) -> Vec<MemberId> {
    for id in group.members.iter().flatten() {
        let late_with = group.record.late.get(&id.to_string()).copied();
        let memory = memories.entry(id.clone()).or_default();
        // A new route of the leader may select a member of an older one.
        memory.late_with = late_with.or(memory.late_with.filter(|_| context.leads));
    }
    let mut asleep = Vec::new();
    for (name, replicas) in group.record.asleep.iter().take(MAX_RECORDED) {
        let Some(id) = MemberId::parse(name) else {
            continue;
        };
        let memory = memories.entry(id.clone()).or_default();
        if memory.replicas.is_none() {
            (memory.replicas, memory.listed_at) = (Some(*replicas), context.now);
        }
        asleep.push(id);
    }
    asleep
}

#[cfg(test)]
mod tests {
    use neap_api::http::RouteKind;
    use neap_cluster::GroupObjects;
    use neap_units::ObjectKey;

    use super::*;

    #[test]
    fn only_the_latest_removed_groups_are_remembered() {
        let at = |second| BootTime::default() + Duration::from_secs(second);
        let mut memory = Memory::default();
        for second in 0..1_000 {
            let key = ObjectKey::new("shop", second.to_string());
            let group = GroupMemory {
                kept_at: at(second),
                timeout: RETENTION,
                ..GroupMemory::default()
            };
            let route = RouteId::new(RouteKind::HttpScaledObject, key);
            memory.groups.insert(route, group);
        }
        memory.update(&ReconcileContext {
            objects: &GroupObjects::default(),
            leads: true,
            has_leader: true,
            is_outdated: false,
            now: at(1_000),
            wall: jiff::Timestamp::UNIX_EPOCH,
            requeue_at: Default::default(),
        });
        assert_eq!(memory.groups.len(), MAX_GROUPS_OF_NAMESPACE);
        assert!(memory.groups.values().all(|one| one.kept_at >= at(900)));
    }
}
