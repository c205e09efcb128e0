//! Finds the [`Facts`] of one group in the cached objects.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use neap_cluster::{
    Group, GroupAutoscaler, GroupDemand, GroupWake, MemberId, PodInfo, RequiredAction, TargetState,
};

use super::member::{MemberMemory, has_live_pod};
use super::memory::{MemberMemories, Progress};
use super::reconcile_context::ReconcileContext;
use super::role::{ClassifiedMember, ClassifiedMembers, Role};
use super::state::{Facts, State, Tier};

const LINGERS: &str = "cools down, or has a trigger without a value";
const COOLS_DOWN: &str = "the cooldown after the last start or Job has not ended";

/// What wakes a group, or keeps it awake.
pub(super) enum Need {
    Because(String),
    /// The route's workload runs, and only the leader knows why.
    KnownToLeader,
}

/// A group that is in effect.
pub(super) struct EffectiveGroup<'a> {
    pub(super) group: &'a Group,
    /// The ScaledObject of the route's workload.
    pub(super) front: &'a GroupAutoscaler,
    /// The replicas of that workload. `None` until it has been read.
    replicas: Option<i32>,
    /// That workload, if it is a Deployment or StatefulSet.
    pub(super) front_member: Option<ClassifiedMember<'a>>,
    /// The members that [take part](Role::takes_part).
    pub(super) members: Vec<ClassifiedMember<'a>>,
    /// A running Job, or a member that keeps running. Either wakes the group.
    client: Option<String>,
}

impl<'a> EffectiveGroup<'a> {
    /// Fails with the reason why the group is not in effect.
    pub(super) fn new(
        group: &'a Group,
        classified: &'a ClassifiedMembers<'a>,
        context: &ReconcileContext<'_>,
    ) -> Result<Self, String> {
        if let Some(pause) = &context.objects.pause {
            return Err(pause.to_string());
        }
        let ids = group.members.as_ref().map_err(String::clone)?;
        let (front, workload) = group
            .front
            .as_ref()
            .ok_or("no ScaledObject scales on the route")?;
        if !front.owner.is_neap() {
            return Err(format!("the route's workload is scaled by {}", front.owner));
        }
        if ids.is_empty() {
            return Err("it selects no other Deployment or StatefulSet; label the workloads, not only their pods".to_owned());
        }
        let replicas = match workload {
            TargetState::Pending => None,
            TargetState::Found(workload) => Some(workload.replicas),
            TargetState::Unavailable(problem) => return Err(problem.to_string()),
        };
        let job = group.job.as_ref().map(|job| format!("Job/{job} runs"));
        let prevents_sleep =
            |member: ClassifiedMember<'_>| member.why_it_prevents_sleep(group.sleeps_all);
        Ok(Self {
            group,
            front,
            replicas,
            front_member: classified.taking_part(&group.front_id).next(),
            members: classified.taking_part(ids).collect(),
            client: job.or_else(|| classified.of(ids).find_map(prevents_sleep)),
        })
    }

    pub(super) fn members_and_front(&self) -> impl Iterator<Item = ClassifiedMember<'a>> {
        self.members.iter().copied().chain(self.front_member)
    }

    /// Returns the pods of the route's Service, except those of members.
    fn front_pods(&self) -> impl Iterator<Item = &Arc<PodInfo>> {
        self.group.pods.iter().filter(|pod| {
            let mut ids = self.members.iter().map(|member| member.id);
            !ids.any(|id| id.name == pod.workload.name && *id.kind.as_str() == *pod.workload.kind)
        })
    }

    /// Whether the route can be served. Pods count too: they may be a canary's, or the replicas may be outdated.
    fn is_front_up(&self) -> bool {
        self.replicas > Some(0) || self.front_pods().any(|pod| pod.is_active())
    }

    /// Whether the cache may be stale, so that the group could stop a member that is in use.
    pub(super) fn is_outdated(&self, context: &ReconcileContext<'_>) -> bool {
        context.is_outdated || self.replicas.is_none()
    }

    /// Returns the members for which a wake has to wait.
    fn unready(&self, memories: &MemberMemories) -> impl Iterator<Item = &ClassifiedMember<'a>> {
        let members = self.members.iter();
        members.filter(|member| {
            !memories[member.id].is_ready(member.cached) && !memories[member.id].is_late()
        })
    }

    /// Starts to follow the group. Only the age of the route's pods tells whether an unready member is waking or restarting,
    /// unless one has not even left its sleep.
    pub(super) fn begin(
        &self,
        memories: &MemberMemories,
        context: &ReconcileContext<'_>,
    ) -> Progress {
        let pods = self.group.pods.iter().filter(|pod| pod.is_active());
        let ages = pods
            .filter_map(|pod| Duration::try_from(context.wall.duration_since(pod.started?)).ok());
        let sleeps =
            |member: &ClassifiedMember<'_>| memories[member.id].replicas_before_sleep().is_some();
        let age = ages.max().filter(|_| !self.unready(memories).any(sleeps));
        let (age, timeout) = (age.unwrap_or_default(), self.group.timeout);
        let state = if !self.is_front_up() {
            State::Asleep
        } else if age < timeout && self.unready(memories).next().is_some() {
            State::Waking {
                timeout_at: context.now + timeout - age,
                reachable_at: None,
            }
        } else {
            State::Awake
        };
        Progress {
            state,
            is_new: true,
            idle_since: None,
            awaited: None,
            last_wake: None,
        }
    }

    /// Advances the cooldown, and returns what wakes the group or keeps it awake. Only the leader knows the demands. It runs
    /// the route's workload whenever the group is awake, so the other coordinators follow that.
    pub(super) fn need(
        &self,
        progress: &mut Progress,
        memories: &MemberMemories,
        context: &ReconcileContext<'_>,
    ) -> Option<Need> {
        let (state, is_front_up) = (progress.state, self.is_front_up());
        let work = self.work(memories, context);
        let is_busy =
            work.is_some() || self.is_outdated(context) || matches!(state, State::Waking { .. });
        progress.idle_since = (!is_busy).then(|| progress.idle_since.unwrap_or(context.now));
        let cooldown = self.front.object.spec.cooldown_period();
        let end = progress.idle_since.map(|at| at + cooldown);
        let cools_down = state.is_up() && end.is_none_or(|at| context.waits_until(at));

        if !context.leads {
            return is_front_up.then_some(Need::KnownToLeader);
        }
        let of_front = match self.front.demand {
            Some(GroupDemand::Active) => Some("has requests or an active trigger"),
            _ if !is_front_up => None,
            Some(GroupDemand::Idle) => {
                (!state.is_whole() && !state.is_up()).then_some("was started")
            }
            Some(GroupDemand::Fixed) => Some("does not go to zero"),
            _ => Some(LINGERS),
        };
        let of_member = |member: ClassifiedMember<'_>| {
            wakes(member, &memories[member.id], state).map(|why| format!("{} {why}", member.id))
        };
        work.filter(|_| state.is_up() || self.client.is_some())
            .or_else(|| of_front.map(|why| format!("the route's workload {why}")))
            .or_else(|| self.members.iter().copied().find_map(of_member))
            .or_else(|| cools_down.then(|| COOLS_DOWN.to_owned()))
            .map(Need::Because)
    }

    /// Returns a client or a start from whose end the cooldown counts.
    fn work(&self, memories: &MemberMemories, context: &ReconcileContext<'_>) -> Option<String> {
        let starts = |member: &ClassifiedMember<'_>| {
            let memory = &memories[member.id];
            let limit = memory.start_limit(member.tier(), self.group.timeout);
            member.is_running()
                && (memory.is_started || limit.is_some_and(|at| context.waits_until(at)))
        };
        let client = self.client.clone();
        client.or_else(|| {
            let starting = self.members_and_front().find(starts)?;
            Some(format!("{} starts", starting.id))
        })
    }

    /// Returns a member that other groups run, and that would lose a database if this group slept. `in_use` has the
    /// workloads that any group needs.
    pub(super) fn shared_client(&self, in_use: &BTreeSet<MemberId>) -> Option<&'a MemberId> {
        let stops_database = |member: &ClassifiedMember<'_>| {
            member.tier() == Tier::Databases
                && *member.role == Role::Follows
                && !in_use.contains(member.id)
        };
        if self.group.sleeps_all || !self.members.iter().any(stops_database) {
            return None;
        }
        let mut members = self.members.iter();
        let client =
            members.find(|member| member.tier() == Tier::Services && in_use.contains(member.id));
        client.map(|member| member.id)
    }

    /// Decides the next state. `in_use` has the workloads that any group needs.
    pub(super) fn advance(
        &self,
        progress: &mut Progress,
        is_needed: bool,
        in_use: &BTreeSet<MemberId>,
        memories: &mut MemberMemories,
        context: &ReconcileContext<'_>,
    ) {
        let timeout = self.group.timeout;
        // Name a database first: the other members may be unready only because they wait for it.
        let awaited = self.unready(memories).max_by_key(|member| member.tier());
        let awaited = awaited.map(|member| member.id);
        let starts = || self.unready(memories).map(|member| &memories[member.id]);
        let returns = |one: &MemberMemory| one.is_returning && !one.is_overdue(timeout, context);
        let is_released = |member: &ClassifiedMember<'_>| {
            memories[member.id].required_action == Some(RequiredAction::Run)
                && !in_use.contains(member.id)
        };
        let facts = Facts {
            is_needed,
            is_ready: awaited.is_none(),
            // Only the leader can start a member.
            awaits_return: context.leads && starts().any(returns),
            late_at: starts().filter_map(|one| one.late_at(timeout)).max(),
            has_released_member: !progress.is_new && self.members.iter().any(is_released),
            running: self.running_tier(in_use),
            timeout,
            service_delay: context.objects.service_delay,
        };
        (progress.state, progress.is_new) = (progress.state.next(&facts, context.now), false);
        context.requeue_by(progress.state.deadline());

        // The leader alone marks late members. The other coordinators read them from the route.
        let is_judging = context.leads && !context.is_outdated;
        for member in self
            .members
            .iter()
            .filter(|member| is_judging && member.is_running())
        {
            let memory = memories.get_mut(member.id);
            if let Some(memory) = memory.filter(|one| one.is_overdue(timeout, context)) {
                memory.late_with = Some(member.cached.workload.template_hash);
            }
        }
        let former = progress.awaited.take();
        if let (State::Waking { .. }, Some(id)) = (progress.state, awaited) {
            let since = former.map_or(context.now, |(since, _)| since);
            (progress.awaited, progress.last_wake) = (Some((since, id.clone())), None);
        } else if let Some((since, waited_for)) = former {
            progress.last_wake = Some(GroupWake {
                waited_for,
                duration: context.now.since(since),
                timed_out: awaited.is_some(),
            });
        }
    }

    /// Returns the first tier that has not stopped. The later ones wait for its pods to end.
    fn running_tier(&self, in_use: &BTreeSet<MemberId>) -> Option<Tier> {
        if self.is_front_up() {
            return Some(Tier::Front);
        }
        if has_live_pod(self.front_pods()) {
            return Some(Tier::Services);
        }
        let members = self.members.iter();
        let stopping =
            members.filter(|member| *member.role == Role::Follows && !in_use.contains(member.id));
        let running = stopping.filter(|member| {
            member.is_running()
                || (member.tier() == Tier::Services && has_live_pod(&member.cached.pods))
        });
        running.map(|member| member.tier()).min()
    }
}

/// Returns why a member wakes its group, or keeps it awake.
fn wakes(
    member: ClassifiedMember<'_>,
    memory: &MemberMemory,
    state: State,
) -> Option<&'static str> {
    let demand = member.scaled_object().map(|one| one.demand);
    let should_stop = *member.role == Role::Follows && member.is_running();
    match demand {
        Some(Some(GroupDemand::Active)) => Some("has an active trigger"),
        _ if memory.is_started && memory.required_action != Some(RequiredAction::Run) => {
            Some("was started")
        }
        // Its ScaledObject has not been evaluated yet, as after a failover.
        Some(None) => state.is_up().then_some("may have an active trigger"),
        // Later, the cause may be a member that the group has stopped.
        Some(Some(GroupDemand::Lingering | GroupDemand::Invalid)) => {
            let keeps = state.is_up() || (state.is_whole() && should_stop);
            keeps.then_some(LINGERS)
        }
        None if should_stop && state.is_whole() && member.has_work_by_hpa() => {
            Some("is above the minimum of its HPA")
        }
        // It was started while no coordinator ran.
        _ => (should_stop && memory.required_action == Some(RequiredAction::Sleep))
            .then_some("was started"),
    }
}
