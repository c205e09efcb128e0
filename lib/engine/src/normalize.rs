//! Turns a recommendation into the desired replicas: stabilization, rate limits, min and max.

use std::time::Duration;

use crate::behavior::{Behavior, SelectPolicy};
use crate::evaluation::{ConditionStatus, ConditionType};
use crate::evaluation_builder::EvaluationBuilder;
use crate::explanation::{Bound, Direction, NextCause, Step, direction_of};
use crate::pacing::Counts;
use crate::pause::effective_behavior;
use crate::rate_limits;
use crate::reason;
use crate::stabilization::{self, Stabilized, Windows};

/// Starts the history of a new target with its current replicas, as the HPA does.
pub(crate) fn record_initial(builder: &mut EvaluationBuilder<'_>, current: i32) {
    if builder.state.history.is_empty() {
        let now = builder.now;
        builder
            .state
            .history
            .record(current, now, Duration::ZERO, |_| false);
    }
}

/// Enters a recommendation into the stabilization windows.
pub(crate) fn record(builder: &mut EvaluationBuilder<'_>, recommendation: i32) {
    let settings = &builder.spec.settings;
    let windows = match effective_behavior(builder.spec) {
        Some(behavior) => Windows::new(&behavior, settings),
        None => Windows {
            up: Duration::ZERO,
            down: settings.downscale_stabilization,
        },
    };
    let history = &mut builder.state.history;
    stabilization::record(
        history,
        recommendation,
        windows,
        settings.sync_period,
        builder.now,
    );
}

/// Returns how far the HPA's count, or between syncs a head start, may move towards a recommendation.
pub(crate) fn normalize(
    builder: &mut EvaluationBuilder<'_>,
    counts: Counts,
    recommendation: i32,
) -> i32 {
    let Some(behavior) = effective_behavior(builder.spec) else {
        return without_behavior(builder, counts, recommendation);
    };
    let windows = Windows::new(&behavior, &builder.spec.settings);
    let history = &builder.state.history;
    let stabilized =
        stabilization::with_behavior(history, counts.hpa, recommendation, windows, builder.now);
    let is_scale_up = recommendation >= counts.hpa;
    report_stabilization(builder, stabilized, recommendation, is_scale_up);
    limit_by_policies(builder, &behavior, counts, stabilized.replicas)
}

fn report_stabilization(
    builder: &mut EvaluationBuilder<'_>,
    stabilized: Stabilized,
    recommendation: i32,
    is_scale_up: bool,
) {
    let (reason, message) = match (stabilized.replicas == recommendation, is_scale_up) {
        (true, _) => (
            reason::READY_FOR_NEW_SCALE,
            "recommended size matches current size",
        ),
        (false, true) => (
            reason::SCALE_UP_STABILIZED,
            "recent recommendations were lower than current one, applying the lowest recent \
             recommendation",
        ),
        (false, false) => (
            reason::SCALE_DOWN_STABILIZED,
            "recent recommendations were higher than current one, applying the highest recent \
             recommendation",
        ),
    };
    builder.set_condition(
        ConditionType::AbleToScale,
        ConditionStatus::True,
        reason,
        message,
    );
    if let Some(hold) = stabilized.hold {
        builder.steps.push(Step::Stabilized {
            direction: hold.direction,
            from: recommendation,
            to: stabilized.replicas,
            held_by: hold.by.replicas,
            recorded: hold.by.at,
            window: hold.window,
        });
        builder.add_deadline(hold.until, NextCause::Stabilization);
    }
}

/// Limits the change from the HPA's count to `replicas` by the scaling policies, then by min or max.
pub(crate) fn limit_by_policies(
    builder: &mut EvaluationBuilder<'_>,
    behavior: &Behavior,
    counts: Counts,
    replicas: i32,
) -> i32 {
    let current = counts.hpa;
    let Some(direction) = direction_of(current, replicas) else {
        report_within_range(builder);
        return replicas;
    };
    let (spec, now) = (builder.spec, builder.now);
    let events = builder.state.events();
    let rules = match direction {
        Direction::Up => &behavior.scale_up,
        Direction::Down => &behavior.scale_down,
    };
    let allowed = if direction == Direction::Up && builder.is_syncing {
        rate_limits::limit_of_hpa(rules, counts, &builder.state, now)
    } else {
        rate_limits::limit(direction, rules, counts.replicas, events, now)
    };
    let allowed = match direction {
        Direction::Up if rules.select_policy == SelectPolicy::Disabled => allowed,
        Direction::Up => allowed.max(builder.unlimited_up_to),
        Direction::Down => allowed.min(current),
    };
    let (bound, side, limited_by_policy, is_beyond) = match direction {
        Direction::Up => {
            let bound = spec.max_replicas.min(allowed);
            let by_policy = allowed < spec.max_replicas;
            (bound, Bound::Max, by_policy, replicas > bound)
        }
        Direction::Down => {
            let min = spec.hpa_min();
            let bound = min.max(allowed);
            (bound, Bound::Min, allowed > min, replicas < bound)
        }
    };
    if !is_beyond {
        report_within_range(builder);
        return replicas;
    }
    if !limited_by_policy {
        report_clamped(builder, replicas, bound, side);
        return bound;
    }
    if rules.select_policy == SelectPolicy::Disabled {
        builder.steps.push(Step::paused(direction, replicas));
    } else {
        let used = events
            .inside(direction, rules.longest_period(), now)
            .collect();
        let release = rate_limits::next_release(direction, rules, events, now);
        // The change decided now leaves the shortest period first.
        let shortest_period = rules.policies.iter().map(|policy| policy.period).min();
        let own_release = shortest_period
            .map(|period| now + period)
            .filter(|_| bound != current);
        builder.steps.push(Step::Limited {
            direction,
            from: replicas,
            to: bound,
            used,
        });
        if let Some(at) = [release, own_release].into_iter().flatten().min() {
            builder.add_deadline(at, NextCause::Policy);
        }
    }
    report_rate_limit(builder, direction);
    bound
}

/// Applies the rules for targets without `behavior`: the highest recommendation of the window, at most
/// twice the replicas of one sync period ago (but at least 4), within min and max.
fn without_behavior(
    builder: &mut EvaluationBuilder<'_>,
    counts: Counts,
    recommendation: i32,
) -> i32 {
    let current = if builder.is_syncing {
        counts.hpa
    } else {
        counts.replicas
    };
    let (sync_period, now, spec) = (builder.sync_period(), builder.now, builder.spec);
    let stabilized = stabilization::without_behavior(
        &builder.state.history,
        recommendation,
        spec.settings.downscale_stabilization,
        sync_period,
        builder.state.last_sync.unwrap_or(now),
    );
    report_stabilization(builder, stabilized, recommendation, false);

    let replicas = stabilized.replicas;
    let recent = builder
        .state
        .up_events
        .iter()
        .filter(|event| event.at > now - sync_period);
    let added: i64 = recent.map(|event| i64::from(event.delta)).sum();
    let before = (i64::from(counts.replicas) - added)
        .min(current.into())
        .max(0);
    // The limit never requires a scale-down, however much was added in this sync period.
    let double = i32::try_from(before.saturating_mul(2).max(4))
        .unwrap_or(i32::MAX)
        .max(current.min(spec.max_replicas))
        .max(builder.unlimited_up_to);
    let (min, max) = (spec.hpa_min(), spec.max_replicas);
    if replicas < min {
        report_clamped(builder, replicas, min, Bound::Min);
        min
    } else if replicas <= max.min(double) {
        report_within_range(builder);
        replicas
    } else if max <= double {
        report_clamped(builder, replicas, max, Bound::Max);
        max
    } else {
        builder.steps.push(Step::LimitedToDouble {
            from: replicas,
            to: double,
        });
        report_rate_limit(builder, Direction::Up);
        if !sync_period.is_zero() {
            let events = builder.state.up_events.iter();
            let ends = events.map(|event| event.at + sync_period);
            let release = ends.filter(|end| *end > now).min();
            builder.add_deadline(release.unwrap_or(now + sync_period), NextCause::Policy);
        }
        double
    }
}

fn report_within_range(builder: &mut EvaluationBuilder<'_>) {
    builder.set_condition(
        ConditionType::ScalingLimited,
        ConditionStatus::False,
        reason::DESIRED_WITHIN_RANGE,
        "the desired count is within the acceptable range",
    );
}

fn report_clamped(builder: &mut EvaluationBuilder<'_>, from: i32, to: i32, side: Bound) {
    builder.steps.push(Step::Clamped { from, to, side });
    let (reason, message) = match side {
        Bound::Max => (
            reason::TOO_MANY_REPLICAS,
            "the desired replica count is more than the maximum replica count",
        ),
        Bound::Min => (
            reason::TOO_FEW_REPLICAS,
            "the desired replica count is less than the minimum replica count",
        ),
    };
    builder.set_condition(
        ConditionType::ScalingLimited,
        ConditionStatus::True,
        reason,
        message,
    );
}

fn report_rate_limit(builder: &mut EvaluationBuilder<'_>, direction: Direction) {
    let (reason, message) = match direction {
        Direction::Up => (
            reason::SCALE_UP_LIMIT,
            "the desired replica count is increasing faster than the maximum scale rate",
        ),
        Direction::Down => (
            reason::SCALE_DOWN_LIMIT,
            "the desired replica count is decreasing faster than the maximum scale rate",
        ),
    };
    builder.set_condition(
        ConditionType::ScalingLimited,
        ConditionStatus::True,
        reason,
        message,
    );
}
