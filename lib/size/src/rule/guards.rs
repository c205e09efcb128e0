//! What a resize must never do.

use std::time::Duration;

use super::request::{REFRESH_INTERVAL, Request, scale};
use super::{Qos, Reason, Size, Surge, Threshold, Verdict};
use crate::{Requirements, Resource};

/// A container keeps so many percent of what it uses. The recommendation has the same margin.
const HEADROOM: u64 = 115;
/// In a shorter history, the start of a container can decide the target.
const HISTORY_TO_GROW: Duration = Duration::from_hours(1);

/// `Err` says why a move is not allowed.
type Check = Result<(), Verdict>;

/// A new value for a request.
struct Move<'a> {
    request: &'a Request<'a>,
    to: u64,
    limit: Option<u64>,
    /// The sizes of the whole pod.
    before: &'a [Size],
    after: Vec<Size>,
}

/// Checks whether `request` may move `to` an amount, in a pod with the sizes `before`.
pub(super) fn check(request: &Request<'_>, to: u64, before: &[Size]) -> Check {
    let requirements = request.at(to);
    let mut after = before.to_vec();
    after[request.index][request.resource] = requirements;
    let it = Move {
        request,
        to,
        limit: requirements.limit,
        before,
        after,
    };

    it.needs_no_restart()?;
    // The owner chose the original size, so only Kubernetes can forbid the way back.
    let grows_back = to > request.amount && Some(to) <= request.original();
    if !grows_back {
        it.keeps_the_replicas()?;
    }
    it.keeps_the_qos_class()?;
    it.stays_within_the_limit()?;
    it.fits_the_limit_ranges()?;
    it.reaches_the_cgroup()?;
    if grows_back {
        return Ok(());
    }
    it.comes_after_scaling_out()?;
    if to > request.amount {
        it.obeys_max_allowed()?;
        it.does_not_run_away()?;
        it.grows_on_data()?;
    } else {
        it.shrinks_on_data()?;
        match request.resource {
            Resource::Cpu => it.leaves_the_cpu_in_use()?,
            Resource::Memory => it.leaves_the_memory_in_use()?,
        }
        if it.limit < request.limit {
            it.leaves_a_safe_limit()?;
        }
        it.misleads_no_node_autoscaler()?;
        it.takes_its_turn()?;
    }
    Ok(())
}

fn forbid(condition: bool, reason: Reason, message: &str) -> Check {
    if condition {
        Err(Verdict::new(reason, message))
    } else {
        Ok(())
    }
}

fn wait_for(data: Duration, needed: Duration, message: &str) -> Check {
    let missing = needed.saturating_sub(data);
    forbid(!missing.is_zero(), Reason::NotEnoughData, message)
        .map_err(|verdict| verdict.ending_in(missing))
}

fn with_headroom(usage: Option<u64>) -> u64 {
    scale(usage.unwrap_or(u64::MAX), HEADROOM, 100)
}

impl Move<'_> {
    fn needs_no_restart(&self) -> Check {
        forbid(
            self.request.container.restarts[self.request.resource],
            Reason::RestartRequired,
            "its resizePolicy is RestartContainer; Neap resizes only with NotRequired",
        )
    }

    fn keeps_the_replicas(&self) -> Check {
        let Request {
            pod,
            container,
            resource,
            ..
        } = self.request;
        let reason = Reason::HorizontalAutoscaler;
        for horizontal in self.request.horizontal() {
            forbid(
                horizontal.threshold == Threshold::ForeignUtilization,
                reason,
                "the HPA controller scales on a percentage of this request; let Neap scale the workload",
            )?;
            forbid(
                matches!(horizontal.threshold, Threshold::Utilization(_))
                    && container.original[*resource].is_none(),
                reason,
                "the workload scales on a percentage of the original request, which the pod does not record",
            )?;
            forbid(
                self.shrinks_below(self.request.scales_out_at(horizontal).unwrap_or(u64::MAX)),
                reason,
                "a smaller pod might never reach the usage at which the workload scales out",
            )?;
        }
        forbid(
            pod.qos == Qos::Guaranteed && self.shrinks_below(self.request.limit_fixed_below()),
            reason,
            "the pod is Guaranteed, and a lower limit would hide the load that the workload scales on",
        )
    }

    fn keeps_the_qos_class(&self) -> Check {
        let is_exact = |of: Requirements| of.limit.is_some() && of.limit == of.request;
        let all_exact = self
            .after
            .iter()
            .all(|size| is_exact(size.cpu) && is_exact(size.memory));
        // Then it is an init container that makes the pod Burstable.
        let mut containers = self.request.pod.containers.iter().zip(self.before);
        let began_exact = containers.all(|(one, size)| {
            Resource::ALL
                .into_iter()
                .all(|of| size[of].limit == size[of].request.max(one.original[of]))
        });
        let (changes, message) = match self.request.pod.qos {
            Qos::BestEffort => (
                true,
                "the pod must stay BestEffort; set a request in its template",
            ),
            Qos::Guaranteed => (
                self.limit != Some(self.to),
                "the pod must stay Guaranteed; set controlledValues to RequestsAndLimits",
            ),
            Qos::Burstable => (
                all_exact && !began_exact,
                "the pod must stay Burstable, so not all requests can reach their limits",
            ),
        };
        forbid(changes, Reason::QosClass, message)
    }

    fn obeys_max_allowed(&self) -> Check {
        forbid(
            self.to > self.max_allowed(),
            Reason::ResourcePolicy,
            "it would exceed maxAllowed",
        )
    }

    fn stays_within_the_limit(&self) -> Check {
        forbid(
            self.limit.is_some_and(|limit| self.to > limit),
            Reason::ResourcePolicy,
            "it would exceed the limit, which stays with RequestsOnly or a request of 0",
        )
    }

    fn fits_the_limit_ranges(&self) -> Check {
        for range in &self.request.context.workload.limit_ranges {
            let violated = |sizes| range.violated(sizes, self.request.index, self.request.resource);
            // A pod that is older than the range may need several moves to get into it. It is checked after the last.
            if let Some(field) = violated(&self.after)
                && violated(self.before) != Some(field)
            {
                let message = format!("it would violate the {field} of a LimitRange");
                return Err(Verdict::new(Reason::LimitRange, message));
            }
        }
        Ok(())
    }

    fn comes_after_scaling_out(&self) -> Check {
        let Request {
            context,
            siblings,
            pod,
            resource,
            ..
        } = self.request;
        let Some((surge, wait)) = context.surge() else {
            return Ok(());
        };
        let must_wait = if context.is_new(pod) {
            // It will get the load of its siblings.
            self.shrinks_below(siblings.smallest[*resource].unwrap_or(0))
        } else {
            !self.request.answers_kill()
        };
        let message = match surge {
            Surge::ScaleOut => "the workload scales out first, and the load has not settled yet",
            Surge::Rollout => "the load has not settled since the last rollout",
            Surge::NewLeader => "a new leader waits until it knows that the load has settled",
        };
        forbid(must_wait, Reason::NotSettled, message).map_err(|verdict| verdict.ending_in(wait))
    }

    /// If the container is stopped, the kubelet reports success but keeps the pod's old limit (kubernetes#138760).
    fn reaches_the_cgroup(&self) -> Check {
        forbid(
            self.request.container.stopped,
            Reason::NotRunning,
            "it can only be resized while it runs; if it never runs for long enough, change its template",
        )
    }

    /// Each kill raises the request, and with it the target. If memory is not the cure, that would fill the node.
    /// The killed pods may be gone, as those of a CronJob are.
    fn does_not_run_away(&self) -> Check {
        let Request {
            siblings,
            container,
            resource,
            ..
        } = self.request;
        let known = siblings
            .peak
            .memory
            .max(container.original.memory)
            .max(siblings.policy.min_allowed.memory);
        let floor = siblings.recommended.map_or(0, |one| one.floor.memory);
        let plausible = known.unwrap_or(0).saturating_mul(4).max(1 << 30);
        forbid(
            *resource == Resource::Memory && self.to > plausible.max(resource.round_up(floor)),
            Reason::NotEnoughData,
            "it would exceed four times its original request and its highest measured peak; raise minAllowed",
        )
    }

    fn grows_on_data(&self) -> Check {
        let request = self.request;
        if request.answers_kill() {
            return Ok(());
        }
        if Some(self.to) > request.siblings.policy.min_allowed[request.resource] {
            let needed = request.context.settings.min_history.min(HISTORY_TO_GROW);
            wait_for(
                self.history(),
                needed,
                "its history may show little more than its start",
            )?;
        }
        self.has_current_watches()
    }

    fn shrinks_on_data(&self) -> Check {
        let request = self.request;
        let needed = request.context.settings.min_history;
        wait_for(
            self.history(),
            needed,
            "its history is shorter than size.minHistory",
        )?;
        forbid(
            request.container.usage[request.resource].is_none(),
            Reason::NotEnoughData,
            "it has no current reading",
        )?;
        self.has_current_watches()
    }

    fn has_current_watches(&self) -> Check {
        let outdated = self.request.context.workload.outdated;
        forbid(
            outdated,
            Reason::NotEnoughData,
            "a watch of pods, autoscalers or LimitRanges fails or is outdated; see the leader's log",
        )
    }

    fn leaves_the_cpu_in_use(&self) -> Check {
        // Too little CPU kills nothing, so here the owner's maximum wins.
        let needed = with_headroom(self.request.container.usage.cpu).min(self.max_allowed());
        forbid(self.to < needed, Reason::CpuInUse, "the container uses it")
    }

    fn leaves_the_memory_in_use(&self) -> Check {
        let Request {
            siblings,
            container,
            ..
        } = self.request;
        let reason = Reason::MemoryInUse;
        forbid(
            self.to < with_headroom(container.usage.memory),
            reason,
            "the container holds it",
        )?;
        forbid(
            container.oom_killed_ago.is_some() || siblings.recently_killed,
            reason,
            "a container of this name was OOM-killed",
        )
    }

    fn leaves_a_safe_limit(&self) -> Check {
        let Request {
            context,
            siblings,
            pod,
            resource,
            ..
        } = self.request;
        // The target is a percentile. A limit has to hold the highest peak too.
        forbid(
            self.limit < Some(with_headroom(siblings.peak[*resource])),
            match resource {
                Resource::Cpu => Reason::CpuInUse,
                Resource::Memory => Reason::MemoryInUse,
            },
            "its limit would be too low for the workload's highest peak",
        )?;
        if let Some(message) = self.request.reliance_on_limit() {
            return Err(Verdict::new(Reason::MemoryLimit, message));
        }
        forbid(
            !pod.ready,
            Reason::NotSettled,
            "the pod is not ready, and may need its limit to start",
        )?;
        forbid(
            self.request.original().is_none(),
            Reason::NotEnoughData,
            "its limit could not be restored, because the pod does not record its original request",
        )?;
        // The last resize may have restored this limit. To lower it at once would oscillate.
        if let Some(ago) = pod.resized_ago
            && self.request.original() == Some(self.request.amount)
        {
            let wait = REFRESH_INTERVAL
                .min(context.settings.min_history)
                .saturating_sub(ago);
            forbid(
                !wait.is_zero(),
                Reason::NotSettled,
                "its original limit stays for a while after a resize of the pod",
            )
            .map_err(|verdict| verdict.ending_in(wait))?;
        }
        // A new version may need more than the history shows.
        wait_for(
            context.revision_age(pod),
            context.settings.min_history,
            "its limit would fall, and no pod of its revision has run for size.minHistory",
        )
    }

    /// A node autoscaler removes a node if its pods fit elsewhere, but their replacements have the size of the template.
    fn misleads_no_node_autoscaler(&self) -> Check {
        let Request { context, pod, .. } = self.request;
        let mut originals = pod.containers.iter().map(|one| one.original);
        let has_record = originals.any(|one| one.cpu.or(one.memory).is_some());
        let template = if has_record {
            self.request.original().unwrap_or(0)
        } else {
            u64::MAX
        };
        forbid(
            context.workload.was_evicted && self.shrinks_below(template),
            Reason::NodeAutoscaler,
            "a node autoscaler may evict pods again and again if they are smaller than their template; change the template with neap size --patch",
        )
    }

    fn takes_its_turn(&self) -> Check {
        forbid(
            self.request.context.budget == 0,
            Reason::InProgress,
            "at most half of the pods shrink at a time",
        )
    }

    fn shrinks_below(&self, floor: u64) -> bool {
        self.to < floor.min(self.request.amount)
    }

    fn history(&self) -> Duration {
        let recommended = self.request.siblings.recommended;
        recommended.map_or(Duration::ZERO, |one| one.history)
    }

    fn max_allowed(&self) -> u64 {
        self.request.siblings.policy.max_allowed[self.request.resource].unwrap_or(u64::MAX)
    }
}
