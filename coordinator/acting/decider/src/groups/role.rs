//! Gives each workload of a namespace its [`Role`], which says what groups may do with it.

use std::collections::{BTreeMap, BTreeSet};

use neap_api::Pause;
use neap_api::annotations::SLEEP_ALL;
use neap_cluster::{
    DataLoss, GroupAutoscaler, GroupDemand, GroupObjects, Member, MemberId, MemberKind, Owner,
};

use super::state::Tier;

/// The workloads of a namespace during one reconciliation.
pub(super) struct ClassifiedMembers<'a>(BTreeMap<&'a MemberId, Entry<'a>>);

/// What a [`ClassifiedMember`] borrows.
struct Entry<'a> {
    cached: &'a Member,
    role: Role,
    sleeps_all: bool,
}

/// A cached workload with its [`Role`].
#[derive(Clone, Copy)]
pub(super) struct ClassifiedMember<'a> {
    pub(super) id: &'a MemberId,
    pub(super) cached: &'a Member,
    pub(super) role: &'a Role,
    /// Whether one of its groups has `neap.dev/sleep-all`.
    pub(super) sleeps_all: bool,
}

impl<'a> ClassifiedMembers<'a> {
    /// `is_remembered` says whether a group knows the replicas to which a member returns.
    pub(super) fn new(
        objects: &'a GroupObjects,
        is_remembered: impl Fn(&MemberId) -> bool,
    ) -> Self {
        let groups = objects.groups.iter().filter(|group| group.sleeps_all);
        let ids: BTreeSet<_> = groups.flat_map(|one| &one.members).flatten().collect();
        let entries = objects.workloads.iter().map(|(id, member)| {
            let sleeps_all = ids.contains(id);
            let entry = Entry {
                cached: member,
                role: Role::of(member, sleeps_all, is_remembered(id)),
                sleeps_all,
            };
            (id, entry)
        });
        Self(entries.collect())
    }

    /// Returns those of `ids` that exist.
    pub(super) fn of<'b>(
        &'a self,
        ids: impl IntoIterator<Item = &'b MemberId>,
    ) -> impl Iterator<Item = ClassifiedMember<'a>> {
        ids.into_iter().filter_map(|id| {
            let (id, entry) = self.0.get_key_value(id)?;
            Some(ClassifiedMember {
                id,
                cached: entry.cached,
                role: &entry.role,
                sleeps_all: entry.sleeps_all,
            })
        })
    }

    /// Returns those of `ids` that [take part](Role::takes_part).
    pub(super) fn taking_part<'b>(
        &'a self,
        ids: impl IntoIterator<Item = &'b MemberId>,
    ) -> impl Iterator<Item = ClassifiedMember<'a>> {
        self.of(ids).filter(|member| member.role.takes_part())
    }
}

impl<'a> ClassifiedMember<'a> {
    pub(super) fn tier(self) -> Tier {
        if self.id.kind == MemberKind::StatefulSet || self.cached.workload.has_volume_claim {
            Tier::Databases
        } else {
            Tier::Services
        }
    }

    pub(super) fn is_running(self) -> bool {
        self.cached.workload.replicas > 0
    }

    /// Whether its HPA keeps it above the minimum, for a metric such as the length of a queue.
    pub(super) fn has_work_by_hpa(self) -> bool {
        let idle = self.cached.hpa.as_ref().and_then(|hpa| hpa.idle_replicas);
        idle.is_some_and(|idle| self.cached.workload.replicas > idle)
    }

    pub(super) fn scaled_object(self) -> Option<&'a GroupAutoscaler> {
        scaled_object(self.cached)
    }

    /// Returns why it runs, if no group will stop it.
    pub(super) fn why_it_stays(self) -> Option<String> {
        let is_handed_back = (self.cached.hpa.as_ref()).is_some_and(|hpa| hpa.is_handed_back);
        let pauses = (self.scaled_object()).is_some_and(|one| one.object.pauses_scale_in());
        Some(match self.role {
            _ if !self.is_running() => return None,
            Role::Follows | Role::Stranded | Role::PartOfNeap => return None,
            Role::StaysForScaledObject if pauses => "its ScaledObject pauses scaling in".into(),
            Role::StaysForScaledObject => "its ScaledObject does not let it go to zero".into(),
            Role::StaysForHpa(_) if is_handed_back => "it was handed back to an HPA".into(),
            Role::StaysForHpa(hpa) => format!("it is scaled by the HPA '{hpa}'"),
            Role::StaysForData(loss) => loss.cause().into(),
            Role::LeftAlone(reason) => reason.clone(),
        })
    }

    /// Returns why it keeps a group awake for good, with the remedy. `sleeps_all` is the annotation of that group.
    pub(super) fn why_it_prevents_sleep(self, sleeps_all: bool) -> Option<String> {
        let remedy = match self.role {
            // The annotation asks to stop this member too, not to stop the others under it.
            Role::StaysForData(loss) => loss.remedy(),
            _ if sleeps_all => return None,
            _ => format!("set {SLEEP_ALL}: \"true\" on the route, or leave it out of the selector"),
        };
        let (id, cause) = (self.id, self.why_it_stays()?);
        Some(format!(
            "{id} keeps running, and may need the other members: {cause}; {remedy}"
        ))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Role {
    /// It sleeps and wakes with the group.
    Follows,
    /// Its ScaledObject keeps it from zero. Wakes wait for it.
    StaysForScaledObject,
    /// The HPA with this name keeps it from zero. Wakes wait for it.
    StaysForHpa(String),
    /// It runs, and would lose its data at zero. Wakes wait for it.
    StaysForData(DataLoss),
    /// Someone else scales it, for this reason. Wakes do not wait for it, nor for the roles below.
    LeftAlone(String),
    /// It is at zero, and no group remembers having stopped it.
    Stranded,
    PartOfNeap,
}

impl Role {
    /// `is_remembered` says that a group knows the replicas to which the member returns.
    fn of(member: &Member, sleeps_all: bool, is_remembered: bool) -> Self {
        let (workload, labels) = (&member.workload, &member.workload.labels);
        let name = labels.get("app.kubernetes.io/name");
        if matches!(name, Some("neap-coordinator" | "neap-interceptor"))
            || labels.get("neap.dev/capacity-policy").is_some()
        {
            return Self::PartOfNeap;
        }
        // One that is at zero has nothing left to lose, and sleeps on until its group wakes.
        let if_group_stops_it = match workload.data_loss {
            Some(loss) if workload.replicas > 0 => Self::StaysForData(loss),
            _ => Self::Follows,
        };
        if let Some(autoscaler) = scaled_object(member) {
            return Self::of_scaled_object(autoscaler, sleeps_all, if_group_stops_it);
        }
        let is_off = workload.replicas == 0 && !is_remembered;
        match (&member.hpa, &workload.controller) {
            (_, Some(controller)) => Self::LeftAlone(format!("it is controlled by {controller}")),
            (Some(hpa), _) if is_off => {
                Self::LeftAlone(format!("it is scaled by the HPA '{}'", hpa.name))
            }
            (Some(hpa), _) if !sleeps_all || hpa.is_handed_back => {
                Self::StaysForHpa(hpa.name.to_string())
            }
            (None, None) if is_off => Self::Stranded,
            _ => if_group_stops_it,
        }
    }

    fn of_scaled_object(
        autoscaler: &GroupAutoscaler,
        sleeps_all: bool,
        if_group_stops_it: Self,
    ) -> Self {
        let GroupAutoscaler {
            owner,
            object,
            demand,
            ..
        } = autoscaler;
        // Only the leader has the demand, which also knows schedules and Neap's own triggers.
        let keeps_replicas = object.spec.keeps_replicas() || *demand == Some(GroupDemand::Fixed);
        if !owner.is_neap() {
            Self::LeftAlone(format!("it is scaled by {owner}"))
        } else if !matches!(object.pause(), Pause::None) || object.pauses_scale_out() {
            Self::LeftAlone("its ScaledObject is paused".to_owned())
        } else if object.pauses_scale_in() || (keeps_replicas && !sleeps_all) {
            Self::StaysForScaledObject
        } else if keeps_replicas {
            if_group_stops_it
        } else {
            // Its own ScaledObject takes it to zero, with or without a group.
            Self::Follows
        }
    }

    /// Whether the group starts it if it is at zero, and waits for it.
    pub(super) fn takes_part(&self) -> bool {
        !matches!(self, Self::LeftAlone(_) | Self::Stranded | Self::PartOfNeap)
    }
}

/// Returns the ScaledObject that writes the member's replicas in place of the group. One that yields to an HPA does not.
pub(super) fn scaled_object(member: &Member) -> Option<&GroupAutoscaler> {
    let autoscaler = member.autoscaler.as_ref();
    autoscaler.filter(|one| !matches!(one.owner, Owner::Hpa { .. }))
}
