//! Reconciles the groups of a namespace: from its objects to their states, and from these to orders, writes and holds.

use std::collections::{BTreeSet, HashMap};

use neap_api::annotations::SLEEP_ALL;
use neap_api::http::RouteId;
use neap_cluster::{EventRecord, GroupOrder, GroupStatus, MemberId, RequiredAction};
use neap_units::ObjectKey;
use tokio_util::sync::CancellationToken;

use super::group::{EffectiveGroup, Need};
use super::member::MemberMemory;
use super::memory::Memory;
use super::reconcile_context::ReconcileContext;
use super::required_actions::RequiredActions;
use super::role::{ClassifiedMember, ClassifiedMembers, Role};
use super::status::ReconciledGroup;
use super::warnings::Warnings;

/// What follows from a reconciliation.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) statuses: Vec<GroupStatus>,
    pub(super) orders: HashMap<ObjectKey, GroupOrder>,
    /// Members with their former and their new replicas.
    pub(super) writes: Vec<(MemberId, (i32, i32), CancellationToken)>,
    pub(super) events: Vec<EventRecord>,
}

#[derive(Debug, Default)]
pub(super) struct NamespaceGroups {
    pub(super) memory: Memory,
    warnings: Warnings,
}

impl NamespaceGroups {
    pub(super) fn update(&mut self, context: &ReconcileContext<'_>) -> Outcome {
        self.memory.update(context);
        let classified = ClassifiedMembers::new(context.objects, |id| {
            let memory = self.memory.members.get(id);
            memory.is_some_and(|one| one.replicas.is_some())
        });
        let groups = context.objects.groups.iter();
        let checked = groups
            .clone()
            .map(|group| EffectiveGroup::new(group, &classified, context));
        let checked: Vec<_> = checked.collect();
        let effective: Vec<_> = checked.iter().flatten().collect();
        let mut needs = self.advance(&effective, context);

        let actions = RequiredActions::new(&effective, &classified, &self.memory, context);
        let mut outcome = Outcome::default();
        for member in classified.of(context.objects.workloads.keys()) {
            let Some(memory) = self.memory.members.get_mut(member.id) else {
                continue;
            };
            let action = actions.of_workloads.get(member.id).copied();
            let wanted = wanted_write(member, action, memory, context);
            let write = memory.writes.next(&member.cached.workload, wanted, context);
            outcome
                .writes
                .extend(write.map(|(change, cancel)| (member.id.clone(), change, cancel)));
            memory.follow(member, action, context);
        }
        outcome.orders = actions.orders(&classified);

        for (group, checked) in groups.zip(&checked) {
            let reconciled = ReconciledGroup {
                group,
                selected: classified.of(group.members.iter().flatten()).collect(),
                memory: &self.memory,
                context,
            };
            let status = reconciled.status(checked.as_ref().err(), needs.remove(&group.route));
            outcome
                .events
                .extend(self.warnings.update(&reconciled, &status));
            outcome.statuses.push(status);
        }
        self.warnings.retain(&self.memory);
        outcome
    }

    /// Decides the state of each group that is in effect. Returns why groups are needed.
    fn advance(
        &mut self,
        groups: &[&EffectiveGroup<'_>],
        context: &ReconcileContext<'_>,
    ) -> HashMap<RouteId, String> {
        let Memory {
            groups: known,
            members,
        } = &mut self.memory;
        let (mut progress, mut needs) = (Vec::new(), Vec::new());
        for (index, group) in groups.iter().enumerate() {
            let former = known
                .get_mut(&group.group.route)
                .and_then(|one| one.progress.take());
            progress.push(former.unwrap_or_else(|| group.begin(members, context)));
            needs.push(group.need(&mut progress[index], members, context));
        }

        // The groups that are not in effect run their members.
        let routes: BTreeSet<_> = groups.iter().map(|group| &group.group.route).collect();
        let mut in_use = BTreeSet::new();
        for (_, other) in known
            .iter_mut()
            .filter(|(route, _)| !routes.contains(route))
        {
            other.progress = None;
            in_use.extend(other.members.iter().cloned());
        }
        spread_needs(groups, &mut needs, &mut in_use);

        let mut reasons = HashMap::new();
        for ((group, mut progress), need) in groups.iter().zip(progress).zip(needs) {
            group.advance(&mut progress, need.is_some(), &in_use, members, context);
            let route = &group.group.route;
            known.entry(route.clone()).or_default().progress = Some(progress);
            if context.leads
                && let Some(Need::Because(why)) = need
            {
                reasons.insert(route.clone(), why);
            }
        }
        reasons
    }
}

/// Adds the workloads of the needed groups to `in_use`, and gives a need to each group that one of these workloads needs.
fn spread_needs(
    groups: &[&EffectiveGroup<'_>],
    needs: &mut [Option<Need>],
    in_use: &mut BTreeSet<MemberId>,
) {
    let mut by_front: HashMap<&ObjectKey, Vec<usize>> = HashMap::new();
    for (index, group) in groups.iter().enumerate() {
        by_front.entry(&group.front.key).or_default().push(index);
    }
    let mut needed: Vec<usize> = (0..groups.len())
        .filter(|at| needs[*at].is_some())
        .collect();
    loop {
        // A group that runs the workload of another route needs that route's group too.
        while let Some(group) = needed.pop().map(|index| groups[index]) {
            in_use.extend(group.members_and_front().map(|member| member.id.clone()));
            let autoscalers = group
                .members
                .iter()
                .filter_map(|member| member.scaled_object());
            let others = autoscalers
                .chain([group.front])
                .filter_map(|one| by_front.get(&one.key));
            for &other in others.flatten() {
                if needs[other].is_none() {
                    let why = format!("the group of {} needs it", group.group.route);
                    needs[other] = Some(Need::Because(why));
                    needed.push(other);
                }
            }
        }
        for (index, need) in needs.iter_mut().enumerate() {
            if need.is_none()
                && let Some(id) = groups[index].shared_client(in_use)
            {
                *need = Some(Need::Because(format!(
                    "{id} runs for another group, and may need this group's database; set {SLEEP_ALL}: \"true\" on the route if it does not"
                )));
                needed.push(index);
            }
        }
        if needed.is_empty() {
            return;
        }
    }
}

/// Returns the former and the new replicas of a workload, if the group itself has to scale it.
fn wanted_write(
    member: ClassifiedMember<'_>,
    action: Option<RequiredAction>,
    memory: &MemberMemory,
    context: &ReconcileContext<'_>,
) -> Option<(i32, i32)> {
    if !context.leads || context.objects.pause.is_some() || member.scaled_object().is_some() {
        return None;
    }
    let (workload, remembered) = (&member.cached.workload, memory.replicas_before_sleep());
    match action {
        // No group would wake it.
        None => Some((0, workload.replicas_before_sleep?)),
        // An HPA does not scale from zero, so its workload cannot stay there.
        Some(action) if action == RequiredAction::Run || *member.role != Role::Follows => {
            Some((0, remembered?))
        }
        Some(RequiredAction::Stop) if member.is_running() => Some((workload.replicas, 0)),
        // It was created again, or has lost its ScaledObject. Putting it to sleep once more adds the record, which commands
        // and earlier releases look for.
        Some(_) => Some((
            remembered.filter(|_| memory.writes.lacks_record(workload))?,
            0,
        )),
    }
}
