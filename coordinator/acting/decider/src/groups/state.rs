//! The state of a group, and the pure function that decides it.

use std::time::Duration;

use neap_cluster::{GroupPhase, RequiredAction};
use neap_units::clock::BootTime;

/// The order in which a group stops its workloads. Each tier may use the later ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tier {
    /// The route's workload.
    Front,
    Services,
    Databases,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Asleep,
    Waking {
        timeout_at: BootTime,
        /// When the Services will lead to the members, once all are ready.
        reachable_at: Option<BootTime>,
    },
    Awake,
    /// It stops this tier.
    GoingToSleep(Tier),
}

/// What the next state depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Facts {
    /// Whether anything wakes the group, or keeps it awake.
    pub(super) is_needed: bool,
    /// Whether all members are ready, except for the late ones.
    pub(super) is_ready: bool,
    /// Whether a member that the group stopped is not ready again, and has not timed out yet.
    pub(super) awaits_return: bool,
    /// When the last unready member times out. Each timeout counts from the write that starts the member.
    pub(super) late_at: Option<BootTime>,
    /// Whether a member runs that another group has needed until now.
    pub(super) has_released_member: bool,
    /// The first tier that has not stopped.
    pub(super) running: Option<Tier>,
    pub(super) timeout: Duration,
    pub(super) service_delay: Duration,
}

impl State {
    pub(super) fn next(self, facts: &Facts, now: BootTime) -> Self {
        let (timeout_at, reachable_at) = match self {
            Self::Asleep if !facts.is_needed && !facts.has_released_member => return Self::Asleep,
            _ if !facts.is_needed => return facts.running.map_or(Self::Asleep, Self::GoingToSleep),
            Self::Waking {
                timeout_at,
                reachable_at,
            } => (timeout_at, reachable_at),
            _ if self.is_whole() && !facts.awaits_return => return Self::Awake,
            _ => (now + facts.timeout, None),
        };
        let timeout_at = timeout_at.max(facts.late_at.unwrap_or(timeout_at));
        let reachable_at = facts
            .is_ready
            .then(|| reachable_at.unwrap_or(now + facts.service_delay));
        let waking = Self::Waking {
            timeout_at,
            reachable_at,
        };
        if waking.deadline() > Some(now) {
            waking
        } else {
            Self::Awake
        }
    }

    /// Returns the time at which the state changes even if the facts stay the same.
    pub(super) fn deadline(self) -> Option<BootTime> {
        match self {
            Self::Waking {
                timeout_at,
                reachable_at,
            } => Some(timeout_at.min(reachable_at.unwrap_or(timeout_at))),
            _ => None,
        }
    }

    /// Whether it has been woken, and has stopped no member since. Otherwise requests wait.
    pub(super) fn is_whole(self) -> bool {
        matches!(self, Self::Awake | Self::GoingToSleep(Tier::Front))
    }

    pub(super) fn is_up(self) -> bool {
        matches!(self, Self::Waking { .. } | Self::Awake)
    }

    pub(super) fn required_action(self, tier: Tier) -> RequiredAction {
        match self {
            Self::Asleep => RequiredAction::Sleep,
            Self::Waking { .. } | Self::Awake => RequiredAction::Run,
            Self::GoingToSleep(turn) if tier <= turn => RequiredAction::Stop,
            Self::GoingToSleep(_) => RequiredAction::Stay,
        }
    }

    pub(super) fn phase(self) -> GroupPhase {
        match self {
            Self::Asleep => GroupPhase::Asleep,
            Self::Waking { .. } => GroupPhase::Waking,
            Self::Awake => GroupPhase::Awake,
            Self::GoingToSleep(_) => GroupPhase::GoingToSleep,
        }
    }
}
