//! One container's request for one resource: when it is due, and how its limit follows.

use std::time::Duration;

use super::context::{Context, RECENT_KILL, Siblings};
use super::{Container, Horizontal, Pod, Size};
use crate::{Requirements, Resource};

const MIB: u64 = 1 << 20;
/// A request within the bounds follows the target at most this often.
const REFRESH_INTERVAL: Duration = Duration::from_hours(12);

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
            let base = self.amount.max(self.limit_fixed_below());
            let grown = base.saturating_add((base / 5).max(100 * MIB));
            let target = recommendation.map_or(0, |one| one.target);
            return Some(self.resource.round_up(grown).max(target)).filter(|to| *to > self.amount);
        }
        let recommendation = recommendation?;
        let bounds = recommendation.lower_bound..=recommendation.upper_bound;
        let is_far_off = recommendation.target.abs_diff(self.amount) >= self.worthwhile_change();
        let may_follow = self.container.original[self.resource] == Some(self.amount)
            || self
                .pod
                .resized_ago
                .is_none_or(|ago| ago >= REFRESH_INTERVAL);
        let is_due = !bounds.contains(&self.amount) || (is_far_off && may_follow);
        is_due.then_some(recommendation.target)
    }

    /// Returns whether this is the memory of a container that was OOM-killed after its last resize.
    pub(super) fn answers_kill(&self) -> bool {
        let unanswered = self
            .pod
            .resized_ago
            .unwrap_or(Duration::MAX)
            .min(RECENT_KILL);
        self.resource == Resource::Memory
            && self.siblings.policy.controls(self.resource)
            && self
                .container
                .oom_killed_ago
                .is_some_and(|ago| ago < unanswered)
    }

    /// Returns the smallest change that is worth a write: 10 %, or 1 MiB after an OOM kill.
    pub(super) fn worthwhile_change(&self) -> u64 {
        if self.answers_kill() {
            MIB
        } else {
            self.amount.div_ceil(10).max(1)
        }
    }

    /// Returns the request `amount` with its limit, which keeps its proportion.
    pub(super) fn at(&self, amount: u64) -> Requirements {
        let [from, to] = [self.amount, amount].map(|one| one.max(self.limit_fixed_below()));
        let follow = |limit: u64| {
            if self.siblings.policy.requests_only || from == 0 || from == to {
                return limit;
            }
            // Rounding up could exceed a LimitRange's ratio.
            let exact = scale(limit, to, from);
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

    /// Returns the request below which the limit no longer follows. A lower limit than the original one would hide
    /// load from a horizontal autoscaler.
    pub(super) fn limit_fixed_below(&self) -> u64 {
        match self.horizontal().next() {
            Some(_) => self.container.original[self.resource].unwrap_or(self.amount),
            None => 0,
        }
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

/// Returns `amount * numerator / denominator`, rounded down. It saturates, also if the denominator is zero.
pub(super) fn scale(amount: u64, numerator: u64, denominator: u64) -> u64 {
    let exact = (u128::from(amount) * u128::from(numerator)).checked_div(denominator.into());
    exact
        .and_then(|exact| exact.try_into().ok())
        .unwrap_or(u64::MAX)
}
