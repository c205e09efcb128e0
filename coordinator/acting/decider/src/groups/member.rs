//! What is remembered of one workload between reconciliations: its replicas before its sleep, and how its start goes.

use std::sync::Arc;
use std::time::Duration;

use neap_cluster::{Downtime, Member, PodInfo, Readiness, RequiredAction};
use neap_units::clock::BootTime;

use super::reconcile_context::ReconcileContext;
use super::role::{ClassifiedMember, Role, scaled_object};
use super::state::Tier;
use super::writes::MemberWrites;

/// A database may take this many times `neap.dev/wake-timeout` to start. An interrupted first start can damage its data.
const DATABASE_TIMEOUTS: u32 = 10;
/// For this long after a group has woken, a write to zero may still reach a member.
const OVERTAKING_TIME: Duration = Duration::from_secs(10);
/// For this long after a workload was changed or created again, a ready pod may be a former one that is about to be deleted.
const REPLACEMENT_TIME: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct MemberMemory {
    /// The replicas to which it returns. `None` if it was not a group that scaled it to zero.
    pub(super) replicas: Option<i32>,
    /// The hash of the pod template with which it was late, unless it has been ready since.
    pub(super) late_with: Option<u64>,
    /// Someone has started or changed it, and no group has been awake since.
    pub(super) is_started: bool,
    /// A group has stopped it, and it has been neither ready nor late since.
    pub(super) is_returning: bool,
    /// Since when an awake group has waited for it to leave zero, and then for its first ready pod.
    starting_since: Option<BootTime>,
    /// When it was last changed or created again, if it had a ready pod then.
    replaced_at: Option<BootTime>,
    /// What its groups required of it in the last reconciliation, if it took part in a group.
    pub(super) required_action: Option<RequiredAction>,
    /// When its groups last let it go to zero.
    rested_at: Option<BootTime>,
    pub(super) downtime: Option<Arc<Downtime>>,
    pub(super) writes: MemberWrites,
    /// When a group last had it.
    pub(super) listed_at: BootTime,
    /// `None` while it does not exist.
    last: Option<Sighting>,
}

#[derive(Debug, Clone, Copy)]
struct Sighting {
    uid_hash: u64,
    template_hash: u64,
    is_running: bool,
    has_scaled_object: bool,
    is_outdated: bool,
}

impl MemberMemory {
    /// Compares the workload with that of the last reconciliation. `is_first_sight` says that it may have existed for long.
    pub(super) fn observe(
        &mut self,
        member: &Member,
        is_first_sight: bool,
        context: &ReconcileContext<'_>,
    ) {
        let (workload, autoscaler) = (&member.workload, scaled_object(member));
        // A ScaledObject that is deleted during the stop may still get its write through.
        let had_scaled_object = self.required_action == Some(RequiredAction::Stop)
            && self.last.is_some_and(|last| last.has_scaled_object);
        let sighting = Sighting {
            uid_hash: workload.uid_hash,
            template_hash: workload.template_hash,
            is_running: workload.replicas > 0,
            has_scaled_object: autoscaler.is_some() || had_scaled_object,
            is_outdated: context.is_outdated,
        };
        let last = self.last.replace(sighting);
        let last_running =
            last.filter(|last| last.is_running && last.uid_hash == workload.uid_hash);
        if sighting.is_running {
            self.replicas = Some(workload.replicas);
        } else if workload.replicas_before_sleep.is_some() {
            self.replicas = workload.replicas_before_sleep;
        } else if let Some(autoscaler) = autoscaler {
            // Requests do not wait for one that joins an awake group at zero, or that someone sets to zero in it.
            let was_stopped = (last_running.is_none() && self.replicas.is_some())
                || self
                    .rested_at
                    .is_some_and(|at| context.now < at + OVERTAKING_TIME);
            self.replicas = was_stopped.then(|| autoscaler.object.spec.hpa_min_replicas());
        } else if last_running.is_some_and(|last| !last.has_scaled_object) {
            self.replicas = None;
        }
        self.is_returning |= self.replicas_before_sleep().is_some();

        let has_changed = last.is_some_and(|last| last.template_hash != workload.template_hash);
        if sighting.is_running && (last_running.is_none() || has_changed) {
            (self.is_started, self.starting_since) = (!is_first_sight, Some(context.now));
            self.replaced_at = (!is_first_sight && self.is_ready(member)).then_some(context.now);
        } else if self
            .replaced_at
            .is_some_and(|at| context.now < at + REPLACEMENT_TIME)
        {
            self.starting_since = self.starting_since.or(self.replaced_at);
        } else if last.is_some_and(|last| last.is_outdated) && !context.is_outdated {
            // No pod starts without the API server.
            self.starting_since = self.starting_since.map(|_| context.now);
        }
        self.is_started &= sighting.is_running;
        self.late_with
            .take_if(|hash| *hash != workload.template_hash);
        if self.is_ready(member) {
            (self.starting_since, self.late_with, self.is_returning) = (None, None, false);
        }
    }

    pub(super) fn observe_absence(&mut self) {
        *self = Self {
            replicas: self.replicas,
            late_with: self.late_with,
            listed_at: self.listed_at,
            ..Self::default()
        };
    }

    /// Records what its groups have decided.
    pub(super) fn follow(
        &mut self,
        member: ClassifiedMember<'_>,
        action: Option<RequiredAction>,
        context: &ReconcileContext<'_>,
    ) {
        let (cached, now) = (member.cached, context.now);
        let (is_ready, is_at_zero) = (self.is_ready(cached), cached.workload.replicas == 0);
        let has_to_run = action == Some(RequiredAction::Run);
        let is_awaited = has_to_run && !is_ready && (is_at_zero || self.required_action != action);
        if !has_to_run {
            // Beside a stopped database, it has no chance to become ready.
            self.starting_since = None;
        } else if is_awaited {
            self.starting_since.get_or_insert(now);
        }
        if matches!(action, Some(RequiredAction::Sleep | RequiredAction::Stop)) {
            self.rested_at = Some(now);
        }
        self.is_started &= !has_to_run;
        self.is_returning &= !self.is_late();
        self.required_action = action;

        let is_stopped = is_awaited
            || (is_at_zero && self.replicas.is_some() && action.is_some())
            || (action == Some(RequiredAction::Stop) && *member.role == Role::Follows);
        let is_starting = self.starting_since.is_some() && !self.is_late();
        let end = match self.is_down() {
            false if is_stopped => None,
            true if !is_stopped && !is_starting => Some(now + context.objects.service_delay),
            _ => return,
        };
        let (id, pod_labels) = (member.id.clone(), cached.workload.pod_labels.clone());
        self.downtime = Some(Arc::new(Downtime {
            id,
            pod_labels,
            end,
        }));
    }

    fn is_down(&self) -> bool {
        self.downtime.as_ref().is_some_and(|one| one.end.is_none())
    }

    /// Whether it has a ready pod that is not about to be deleted.
    pub(super) fn is_ready(&self, member: &Member) -> bool {
        let may_lose_pods = member.workload.has_unobserved_spec && self.is_down();
        ready_pods(member) > 0 && !may_lose_pods && !self.writes.may_be_stopping()
    }

    pub(super) fn is_late(&self) -> bool {
        self.late_with.is_some()
    }

    /// Returns when its start has taken too long. It is late then, or stranded if it is still at zero.
    pub(super) fn late_at(&self, timeout: Duration) -> Option<BootTime> {
        let since = self.starting_since.filter(|_| !self.is_late())?;
        Some(since + timeout)
    }

    /// Whether its start has taken longer than `timeout`.
    pub(super) fn is_overdue(&self, timeout: Duration, context: &ReconcileContext<'_>) -> bool {
        self.late_at(timeout)
            .is_some_and(|at| !context.waits_until(at))
    }

    /// Returns until when its start keeps the cooldown from counting.
    pub(super) fn start_limit(&self, tier: Tier, timeout: Duration) -> Option<BootTime> {
        match tier {
            Tier::Databases => Some(self.starting_since? + DATABASE_TIMEOUTS * timeout),
            Tier::Front | Tier::Services => self.late_at(timeout),
        }
    }

    /// Returns the replicas to which it returns, unless it runs.
    pub(super) fn replicas_before_sleep(&self) -> Option<i32> {
        self.replicas
            .filter(|_| self.last.is_none_or(|last| !last.is_running))
    }
}

/// Whether one of `pods` has not ended. One that is being deleted counts: it may still use other members.
pub(super) fn has_live_pod<'a>(pods: impl IntoIterator<Item = &'a Arc<PodInfo>>) -> bool {
    pods.into_iter().any(|pod| !pod.phase.is_terminated())
}

/// The pods of a member at zero do not count: they are about to be deleted.
pub(super) fn ready_pods(member: &Member) -> usize {
    let pods = member.pods.iter().filter(|_| member.workload.replicas > 0);
    pods.filter(|pod| pod.is_active() && pod.ready == Readiness::True)
        .count()
}
