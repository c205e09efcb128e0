//! What a resize must never do.

use std::time::Duration;

use super::request::{Request, scale};
use super::{Horizontal, Qos, Reason, Size, Surge, Threshold, Verdict};
use crate::{Requirements, Resource};

/// A container keeps so many percent of what it uses. The recommendation has the same margin.
const HEADROOM: u64 = 115;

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
    it.keeps_the_replicas()?;
    it.keeps_the_qos_class()?;
    it.obeys_the_resource_policy()?;
    it.fits_the_limit_ranges()?;
    it.comes_after_scaling_out()?;
    it.reaches_the_cgroup()?;
    if to > request.amount {
        it.does_not_run_away()?;
    } else {
        it.rests_on_data()?;
        match request.resource {
            Resource::Cpu => it.leaves_the_cpu_in_use()?,
            Resource::Memory => it.leaves_the_memory_in_use()?,
        }
        it.lets_the_pod_start()?;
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
                "the HPA controller scales on a percentage of this request; let Neap scale the target",
            )?;
            forbid(
                matches!(horizontal.threshold, Threshold::Utilization(_))
                    && container.original[*resource].is_none(),
                reason,
                "the target scales on a percentage of the original request, which the pod does not record",
            )?;
            forbid(
                self.shrinks_below(self.scales_out_at(horizontal).unwrap_or(u64::MAX)),
                reason,
                "a smaller pod might never reach the usage at which the target scales out",
            )?;
        }
        forbid(
            pod.qos == Qos::Guaranteed && self.shrinks_below(self.request.limit_fixed_below()),
            reason,
            "the pod is Guaranteed, and a lower limit would hide the load that the target scales on",
        )
    }

    fn keeps_the_qos_class(&self) -> Check {
        let is_exact = |of: Requirements| of.limit.is_some() && of.limit == of.request;
        let all_exact = |sizes: &[Size]| {
            sizes
                .iter()
                .all(|size| is_exact(size.cpu) && is_exact(size.memory))
        };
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
                all_exact(&self.after) && !all_exact(self.before),
                "the pod must stay Burstable, so not all requests can reach their limits",
            ),
        };
        forbid(changes, Reason::QosClass, message)
    }

    fn obeys_the_resource_policy(&self) -> Check {
        forbid(
            self.to > self.request.amount && self.to > self.max_allowed(),
            Reason::ResourcePolicy,
            "it would exceed maxAllowed",
        )?;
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
            // It will get the load of its siblings. A new version may also need more than the history shows.
            self.shrinks_below(siblings.smallest[*resource].unwrap_or(0))
                || (surge == Surge::Rollout && self.lowers_the_limit())
        } else {
            !self.request.answers_kill()
        };
        let message = match surge {
            Surge::ScaleOut => "the target scales out first, and the load has not settled yet",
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
    fn does_not_run_away(&self) -> Check {
        let Request {
            siblings,
            container,
            resource,
            ..
        } = self.request;
        let known = siblings
            .memory_peak
            .max(container.original.memory)
            .max(siblings.policy.min_allowed.memory);
        let plausible = known.unwrap_or(0).saturating_mul(4).max(1 << 30);
        forbid(
            *resource == Resource::Memory && siblings.recently_killed && self.to > plausible,
            Reason::NotEnoughData,
            "it would exceed four times its original request and its highest measured peak; raise minAllowed",
        )
    }

    fn rests_on_data(&self) -> Check {
        let Request {
            context,
            siblings,
            container,
            resource,
            ..
        } = self.request;
        let reason = Reason::NotEnoughData;
        let history = siblings
            .recommended
            .map_or(Duration::ZERO, |one| one.history);
        let missing = context.settings.min_history.saturating_sub(history);
        forbid(
            !missing.is_zero(),
            reason,
            "its history is shorter than size.minHistory",
        )
        .map_err(|verdict| verdict.ending_in(missing))?;
        forbid(
            container.usage[*resource].is_none(),
            reason,
            "it has no current reading",
        )?;
        forbid(context.workload.outdated, reason, "a watch is outdated")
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
        )?;
        // The target is a percentile. A limit has to hold the highest peak too.
        forbid(
            self.lowers_the_limit() && self.limit < Some(with_headroom(siblings.memory_peak)),
            reason,
            "its limit would be too low for the workload's highest peak",
        )
    }

    fn lets_the_pod_start(&self) -> Check {
        forbid(
            self.lowers_the_limit() && !self.request.pod.ready,
            Reason::NotSettled,
            "the pod is not ready, and may need its limit to start",
        )
    }

    fn takes_its_turn(&self) -> Check {
        forbid(
            self.request.context.budget == 0,
            Reason::InProgress,
            "at most half of the pods shrink at a time",
        )
    }

    /// Returns the container's usage at which the target scales out, if that is known.
    fn scales_out_at(&self, horizontal: &Horizontal) -> Option<u64> {
        let Request {
            pod,
            container,
            resource,
            ..
        } = self.request;
        let original = container.original[*resource]?;
        let threshold = match horizontal.threshold {
            Threshold::ForeignUtilization => return None,
            Threshold::Utilization(percent) => scale(original, percent.into(), 100),
            Threshold::AverageValue(value) if horizontal.container.is_some() => value,
            Threshold::AverageValue(value) => {
                let originals = pod
                    .containers
                    .iter()
                    .filter_map(|one| one.original[*resource]);
                scale(value, original, originals.fold(0, u64::saturating_add))
            }
        };
        let tolerated = (threshold as f64 * (1.0 + horizontal.tolerance)).round() as u64;
        // The usage has to exceed that, and utilisation counts in whole percent.
        Some(tolerated.saturating_add(original.div_ceil(100)))
    }

    fn shrinks_below(&self, floor: u64) -> bool {
        self.to < floor.min(self.request.amount)
    }

    fn lowers_the_limit(&self) -> bool {
        self.limit < self.request.limit
    }

    fn max_allowed(&self) -> u64 {
        self.request.siblings.policy.max_allowed[self.request.resource].unwrap_or(u64::MAX)
    }
}
