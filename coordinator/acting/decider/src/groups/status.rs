//! What follows from the state of a group for others: the held routes, and the state of each member in words.

use neap_api::annotations::WAKE_TIMEOUT;
use neap_api::http::RouteId;
use neap_cluster::{
    Group, GroupAutoscaler, GroupDemand, GroupStatus, MemberState, MemberStatus, RequiredAction,
};

use super::member::{has_live_pod, ready_pods};
use super::memory::{Memory, Progress};
use super::reconcile_context::ReconcileContext;
use super::role::{ClassifiedMember, Role};
use super::state::State;

/// A group after a reconciliation.
pub(super) struct ReconciledGroup<'a> {
    pub(super) group: &'a Group,
    /// All workloads that it selects, whatever their roles.
    pub(super) selected: Vec<ClassifiedMember<'a>>,
    pub(super) memory: &'a Memory,
    pub(super) context: &'a ReconcileContext<'a>,
}

impl ReconciledGroup<'_> {
    fn progress(&self) -> Option<&Progress> {
        self.memory.groups[&self.group.route].progress.as_ref()
    }

    /// A group that is not in effect counts as awake.
    fn state(&self) -> State {
        self.progress().map_or(State::Awake, |one| one.state)
    }

    pub(super) fn front(&self) -> Option<&GroupAutoscaler> {
        self.group.front.as_ref().map(|(front, _)| front)
    }

    pub(super) fn status(&self, problem: Option<&String>, need: Option<String>) -> GroupStatus {
        GroupStatus {
            route: self.group.route.clone(),
            scaled_object: self.front().map(|front| front.key.clone()),
            problem: problem.cloned(),
            phase: self.state().phase(),
            awake_because: need,
            held_routes: self.held_routes(),
            record: self.memory.record(self.group),
            members: self
                .selected
                .iter()
                .map(|member| self.member(*member))
                .collect(),
            downtimes: self.memory.downtimes(self.group),
            last_wake: self.progress().and_then(|one| one.last_wake.clone()),
        }
    }

    fn held_routes(&self) -> Vec<RouteId> {
        let (state, context) = (self.state(), self.context);
        if state.is_whole() {
            return Vec::new();
        }
        // Requests for a running member wait only if they can wake the group.
        let can_wake = |one: &GroupAutoscaler| {
            context.leads && !context.is_outdated && one.demand != Some(GroupDemand::Invalid)
        };
        let members = self
            .selected
            .iter()
            .filter(|member| member.role.takes_part());
        let held = members.filter_map(|member| {
            let autoscaler = member.scaled_object();
            autoscaler.filter(|one| state.is_up() || !member.is_running() || can_wake(one))
        });
        let autoscalers = held.chain(self.front());
        let routes = autoscalers.flat_map(|one| &one.routes);
        routes.chain([&self.group.route]).cloned().collect()
    }

    fn member(&self, member: ClassifiedMember<'_>) -> MemberStatus {
        let (memory, timeout) = (&self.memory.members[member.id], self.group.timeout);
        let is_stuck_at_zero = !member.is_running() && memory.is_overdue(timeout, self.context);
        let (ready, autoscaler) = (ready_pods(member.cached), member.cached.autoscaler.as_ref());
        let has_pods = has_live_pod(&member.cached.pods);
        let state = match member.role {
            role if !role.takes_part() => MemberState::LeftAlone,
            _ if memory.is_late() => MemberState::Late,
            _ if !member.is_running() => MemberState::Asleep,
            _ if ready == 0 => MemberState::Starting,
            Role::StaysForHpa(_) => MemberState::LeftAlone,
            Role::StaysForData(_) => MemberState::Refused,
            _ => MemberState::Ready,
        };
        let reason = match (member.role, state) {
            _ if let Some(error) = &memory.writes.error => {
                Some(format!("it cannot be scaled: {:.400}", error.to_string()))
            }
            (Role::LeftAlone(reason), _) => Some(reason.clone()),
            (Role::PartOfNeap, _) => Some("it is a part of Neap".to_owned()),
            (Role::Stranded, _) => {
                Some("it was not the group that scaled it to zero; scale it up once".to_owned())
            }
            (Role::StaysForData(loss), MemberState::Refused) => {
                Some(format!("{}; {}", loss.cause(), loss.remedy()))
            }
            (_, MemberState::Late) => Some(format!(
                "it had no ready pod after {timeout:?} ({WAKE_TIMEOUT}), so requests no longer wait for it"
            )),
            (_, MemberState::LeftAlone | MemberState::Ready) => self.why_running(member),
            _ if is_stuck_at_zero => {
                Some("it has not left zero, so requests no longer wait for it".to_owned())
            }
            (_, MemberState::Asleep) if has_pods => Some("its pods have not ended yet".to_owned()),
            _ => None,
        };
        let is_stranded = *member.role == Role::Stranded || is_stuck_at_zero;
        let returns_to = memory.replicas_before_sleep();
        MemberStatus {
            id: member.id.clone(),
            state,
            replicas: member.cached.workload.replicas,
            ready,
            replicas_before_sleep: returns_to.filter(|_| member.scaled_object().is_none()),
            scaled_object: autoscaler.map(|one| one.key.clone()),
            is_stranded: is_stranded && self.state() == State::Awake,
            reason,
        }
    }

    /// `None` if it runs just because its group is awake.
    pub(super) fn why_running(&self, member: ClassifiedMember<'_>) -> Option<String> {
        let why = match member.scaled_object().and_then(|one| one.demand) {
            Some(GroupDemand::Active) => "its active trigger keeps the group awake",
            Some(GroupDemand::Lingering | GroupDemand::Invalid) => {
                "its ScaledObject cools down, or has a trigger without a value"
            }
            _ if *member.role != Role::Follows => return member.why_it_stays(),
            _ if self.state().is_up() => return None,
            _ if self.memory.members[member.id].required_action == Some(RequiredAction::Run) => {
                "another group needs it"
            }
            _ => "it sleeps once the other pods have ended",
        };
        Some(why.to_owned())
    }
}
