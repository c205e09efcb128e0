//! What the states of all groups of a namespace require of each workload.

use std::collections::{BTreeMap, HashMap};

use neap_cluster::{GroupOrder, MemberId, RequiredAction};
use neap_units::ObjectKey;

use super::group::EffectiveGroup;
use super::memory::Memory;
use super::reconcile_context::ReconcileContext;
use super::role::ClassifiedMembers;
use super::state::Tier;

#[derive(Default)]
pub(super) struct RequiredActions<'a> {
    /// Of the workloads that take part in a group.
    pub(super) of_workloads: BTreeMap<&'a MemberId, RequiredAction>,
    /// Of the ScaledObjects of routes, whose workloads may be of any kind.
    of_fronts: HashMap<&'a ObjectKey, RequiredAction>,
}

impl<'a> RequiredActions<'a> {
    pub(super) fn new(
        groups: &[&EffectiveGroup<'a>],
        classified: &'a ClassifiedMembers<'a>,
        memory: &Memory,
        context: &ReconcileContext<'a>,
    ) -> Self {
        let action_in = |group: &EffectiveGroup<'_>, tier| {
            let progress = memory.groups[&group.group.route].progress.as_ref();
            let action = progress.map(|progress| progress.state.required_action(tier));
            match action.unwrap_or(RequiredAction::Stay) {
                RequiredAction::Stop if group.is_outdated(context) => RequiredAction::Stay,
                action => action,
            }
        };
        let mut actions = Self::default();
        for group in groups {
            let known = actions.of_fronts.entry(&group.front.key).or_default();
            *known = action_in(group, Tier::Front).max(*known);
        }
        for group in groups {
            for member in group.members_and_front() {
                // The workload of a route follows only that route. Two groups that select each other would wait for each other.
                let as_front = member
                    .scaled_object()
                    .and_then(|one| actions.of_fronts.get(&one.key));
                actions.raise(
                    member.id,
                    as_front.map_or(action_in(group, member.tier()), |action| *action),
                );
            }
        }
        // The route of a group that is not in effect may be serving.
        let mut otherwise = RequiredAction::Run;
        if context.objects.pause.is_some() {
            otherwise = RequiredAction::Stay;
            let fronts = context.objects.groups.iter().flat_map(|group| &group.front);
            actions.of_fronts = fronts.map(|(front, _)| (&front.key, otherwise)).collect();
        }
        let others = memory.groups.values().filter(|one| one.progress.is_none());
        for member in classified.taking_part(others.flat_map(|one| &one.members)) {
            actions.raise(member.id, otherwise);
        }
        actions
    }

    fn raise(&mut self, id: &'a MemberId, action: RequiredAction) {
        let known = self.of_workloads.entry(id).or_default();
        *known = action.max(*known);
    }

    /// Returns the order for each ScaledObject.
    pub(super) fn orders(
        &self,
        classified: &ClassifiedMembers<'_>,
    ) -> HashMap<ObjectKey, GroupOrder> {
        let mut orders: HashMap<ObjectKey, GroupOrder> = HashMap::new();
        for (key, action) in &self.of_fronts {
            orders.entry((*key).clone()).or_default().required_action = *action;
        }
        for member in classified.taking_part(self.of_workloads.keys().copied()) {
            if let Some(autoscaler) = member.scaled_object() {
                let order = orders.entry(autoscaler.key.clone()).or_default();
                order.required_action = self.of_workloads[member.id];
                order.sleeps_all =
                    member.sleeps_all && !self.of_fronts.contains_key(&autoscaler.key);
            }
        }
        orders
    }
}
