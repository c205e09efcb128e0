//! One container's request for one resource: when it is due, and how its limit follows.

use std::time::Duration;

use super::context::{Context, Siblings};
use super::{Container, Horizontal, Mode, Pod, Qos, Size, Threshold};
use crate::{Requirements, Resource};

const MIB: u64 = 1 << 20;
/// A request within the bounds follows the target at most this often.
pub(super) const REFRESH_INTERVAL: Duration = Duration::from_hours(12);

pub(super) struct Request<'a> {
    pub(super) context: &'a Context<'a>,
    pub(super) siblings: &'a Siblings<'a>,
    pub(super) pod: &'a Pod,
    pub(super) container: &'a Container,
    /// That of the container in the pod.
    pub(super) index: usize,
    pub(super) resource: Resource,
    /// What the container runs with. No request reserves as much as one of zero.
    pub(super) amount: u64,
    pub(super) limit: Option<u64>,
}

impl<'a> Request<'a> {
    /// Returns the requests of a pod that runs with `sizes`.
    pub(super) fn all(context: &'a Context<'a>, pod: &'a Pod, sizes: &[Size]) -> Vec<Self> {
        let of_container = |(index, container): (usize, &'a Container)| {
            Resource::ALL.map(|resource| Self {
                context,
                siblings: &context.siblings[container.name.as_str()],
                pod,
                container,
                index,
                resource,
                amount: sizes[index][resource].request.unwrap_or(0),
                limit: sizes[index][resource].limit,
            })
        };
        pod.containers
            .iter()
            .enumerate()
            .flat_map(of_container)
            .collect()
    }

    /// Returns what the request should become, if it is due.
    pub(super) fn due(&self) -> Option<u64> {
        let recommendation = self.siblings.recommendation(self.resource);
        if self.answers_kill() {
            // Among many replicas, one kill does not move the target. So this container grows by itself.
            let target = recommendation.map(|one| one.target).max(self.original());
            return target
                .max(Some(self.step_after_kill()))
                .filter(|to| *to > self.amount);
        }
        if let Some(amount) = self.restored() {
            return Some(amount);
        }
        let recommendation = recommendation?;
        let bounds = recommendation.lower_bound..=recommendation.upper_bound;
        let is_far_off = recommendation.target.abs_diff(self.amount) >= self.worthwhile_change();
        let may_follow = self.original() == Some(self.amount)
            || self
                .pod
                .resized_ago
                .is_none_or(|ago| ago >= REFRESH_INTERVAL);
        let is_due = !bounds.contains(&self.amount) || (is_far_off && may_follow);
        is_due.then_some(recommendation.target)
    }

    /// Returns the request that gives 20 % more memory, and at least 100 MiB more.
    pub(super) fn step_after_kill(&self) -> u64 {
        let base = self.amount.max(self.limit_fixed_below());
        self.resource
            .round_up(base.saturating_add((base / 5).max(100 * MIB)))
    }

    /// Returns whether this is the memory of a container that has not grown since an OOM kill.
    pub(super) fn answers_kill(&self) -> bool {
        self.resource == Resource::Memory
            && self.siblings.policy.controls(self.resource)
            && self.pod.has_open_kill(self.container)
    }

    /// Returns what the request has to grow back to, if an earlier shrink may now do harm.
    pub(super) fn restored(&self) -> Option<u64> {
        let original = self.original()?;
        let needs_its_limit = self.horizontal().next().is_some()
            || self.reliance_on_limit().is_some()
            || !self.pod.ready
            || is_near(self.container.usage[self.resource], self.limit);
        let needed = if self.pod.qos == Qos::Guaranteed && needs_its_limit {
            original
        } else {
            let thresholds = self
                .horizontal()
                .map(|one| self.scales_out_at(one).unwrap_or(original));
            thresholds.max()?.min(original)
        };
        (self.siblings.policy.controls(self.resource) && self.amount < needed).then_some(needed)
    }

    /// Returns why this is a memory limit that must not fall, and what the owner can do.
    ///
    /// A JVM keeps the heap ceiling that it started with. Under a lower limit, it is killed where it would have collected
    /// garbage. Its spec need not show it, so the mode has to ask for changes of running containers.
    pub(super) fn reliance_on_limit(&self) -> Option<&'static str> {
        match self.context.workload.policy.mode {
            _ if self.resource != Resource::Memory => None,
            _ if self.container.has_fixed_heap => Some(
                "its limit would fall, but its env, command or args suggest a heap that is sized at the start; lower the limit and the heap in its template",
            ),
            Mode::InPlace | Mode::InPlaceOrRecreate => None,
            Mode::Off | Mode::Initial | Mode::Recreate => Some(
                "its limit would fall under a running process, which can kill a JVM; change its template with neap size --patch, or allow it with updateMode InPlaceOrRecreate",
            ),
        }
    }

    pub(super) fn original(&self) -> Option<u64> {
        self.container.original[self.resource]
    }

    /// Returns the smallest change that is worth a write: 10 %, or 1 MiB after an OOM kill.
    pub(super) fn worthwhile_change(&self) -> u64 {
        if self.answers_kill() {
            MIB
        } else {
            // Memory moves in whole MiB. A smaller request would otherwise creep towards a guard, by 10 % per write.
            self.amount.div_ceil(10).max(self.resource.round_up(1))
        }
    }

    /// Returns the request `amount` with its limit, which keeps its proportion.
    pub(super) fn at(&self, amount: u64) -> Requirements {
        let [from, to] = [self.amount, amount].map(|one| one.max(self.limit_fixed_below()));
        let follow = |limit: u64| {
            let requests_only = self.siblings.policy.requests_only;
            if self.pod.qos == Qos::Guaranteed && !requests_only {
                return amount;
            }
            if requests_only || from == 0 || from == to {
                return limit;
            }
            // Without an original request the limit could not come down again, so each growth would add to it.
            if to > from && self.original().unwrap_or(0) == 0 && !self.answers_kill() {
                return limit.max(to);
            }
            let exact = scale(limit, to, from);
            if to < from && limit != from {
                // This undoes the rounding of a growth.
                let kept = limit - scale(limit, from - to, from);
                return self.resource.round_up(kept).min(limit);
            }
            // Rounding up could exceed a LimitRange's ratio.
            let rounded = match self.resource {
                Resource::Cpu => exact,
                Resource::Memory => exact - exact % MIB,
            };
            rounded.max(to).max(limit.min(exact))
        };
        Requirements {
            request: Some(amount),
            limit: self.limit.map(follow),
        }
    }

    /// Returns the request below which the limit no longer follows.
    ///
    /// A lower limit than the original one frees nothing on the node, and can throttle or kill. Only a Guaranteed pod
    /// cannot shrink without it. Even there it must not hide load from a horizontal autoscaler.
    pub(super) fn limit_fixed_below(&self) -> u64 {
        if self.pod.qos == Qos::Guaranteed && self.horizontal().next().is_none() {
            return 0;
        }
        self.original()
            .filter(|original| *original > 0)
            .unwrap_or(self.amount)
    }

    /// Returns the container's usage at which the target scales out, if that is known.
    pub(super) fn scales_out_at(&self, horizontal: &Horizontal) -> Option<u64> {
        let original = self.original()?;
        let threshold = match horizontal.threshold {
            Threshold::ForeignUtilization => return None,
            Threshold::Utilization(percent) => scale(original, percent.into(), 100),
            Threshold::AverageValue(value) if horizontal.container.is_some() => value,
            Threshold::AverageValue(value) => {
                let originals = self
                    .pod
                    .containers
                    .iter()
                    .filter_map(|one| one.original[self.resource]);
                scale(value, original, originals.fold(0, u64::saturating_add))
            }
        };
        let tolerated = (threshold as f64 * (1.0 + horizontal.tolerance)).round() as u64;
        // The usage has to exceed that, and utilisation counts in whole percent.
        Some(tolerated.saturating_add(original.div_ceil(100)))
    }

    /// Returns the horizontal targets that measure this resource of this container.
    pub(super) fn horizontal(&self) -> impl Iterator<Item = &Horizontal> {
        self.context.workload.horizontal.iter().filter(|one| {
            one.resource == self.resource
                && one
                    .container
                    .as_ref()
                    .is_none_or(|name| *name == self.container.name)
        })
    }
}

/// Returns whether `usage` is above 90 % of `limit`. A shrink leaves more room than that, so it is not undone at once.
pub(super) fn is_near(usage: Option<u64>, limit: Option<u64>) -> bool {
    limit.is_some_and(|limit| usage > Some(limit - limit / 10))
}

/// Returns `amount * numerator / denominator`, rounded down. It saturates, also if the denominator is zero.
pub(super) fn scale(amount: u64, numerator: u64, denominator: u64) -> u64 {
    let exact = (u128::from(amount) * u128::from(numerator)).checked_div(denominator.into());
    exact
        .and_then(|exact| exact.try_into().ok())
        .unwrap_or(u64::MAX)
}
