//! The head start: pods that readings between two syncs add ahead of the [HPA's count](crate::hpa_count).
//!
//! They do not enter its windows. If the count does not follow, they go again, and their time is charged to a budget.

use std::time::Duration;

use neap_units::{MilliValue, Timestamp};

use crate::behavior::SelectPolicy;
use crate::evaluation_builder::EvaluationBuilder;
use crate::explanation::{Direction, Restraint};
use crate::metrics::{Demand, Load, tolerances, whole_pods};
use crate::observation::{PodPhase, RECENT_WINDOW};
use crate::pause::effective_behavior;
use crate::rate_limits;
use crate::spec::WorkInProgress;

/// Share of the HPA's pod time that false starts may cost in the long run.
const BUDGET_SHARE: f64 = 0.01;
/// A full budget holds the savings of this time. That pays for doubling the pods for 30 s.
const SAVING_TIME: Duration = Duration::from_secs(50 * 60);
/// Pods that an incident has kept for hours must not prevent head starts for months.
const LONGEST_DEBT: Duration = Duration::from_secs(24 * 3600);
/// Weight of the last sync period in the noise. One spike is forgotten after a minute or two.
const NOISE_WEIGHT: f64 = 0.25;
/// A load has to exceed the replicas by this share of its usual fall within a sync period.
const NOISE_MARGIN: f64 = 0.75;
/// A mean over a window takes time to show all of a step. For this long after a write, small additions are collected.
const COLLECTING_TIME: Duration = Duration::from_secs(2);
/// An addition of this share of the replicas is not small.
const LARGE_ADDITION: f64 = 0.5;

fn loads(demands: &[Demand]) -> impl Iterator<Item = Load> {
    demands.iter().filter_map(Demand::load)
}

/// Rounds a load for the state. [`MilliValue::from_metric_f64`] goes through text, which is too slow for each evaluation.
fn to_stored(load: f64) -> MilliValue {
    let load = if load.is_finite() { load } else { 0.0 };
    MilliValue::new((load * 1000.0).round() as i64)
}

pub(crate) fn latest_load(demands: &[Demand]) -> f64 {
    loads(demands).map(|load| load.latest).fold(0.0, f64::max)
}

/// Returns the highest load that is within the tolerance of `replicas`.
pub(crate) fn tolerated(builder: &EvaluationBuilder<'_>, replicas: i32) -> f64 {
    f64::from(replicas) * (1.0 + tolerances(builder.spec).up)
}

/// Returns the highest load that gets no head start.
fn threshold(builder: &EvaluationBuilder<'_>) -> f64 {
    let replicas = builder.observation.spec_replicas;
    let noise = builder.state.pacing.head_start.noise.as_f64();
    tolerated(builder, replicas).max(f64::from(replicas) + noise * NOISE_MARGIN)
}

/// Takes note of the current load.
pub(crate) fn observe(builder: &mut EvaluationBuilder<'_>, demands: &[Demand]) {
    let load = latest_load(demands);
    let is_high = load > threshold(builder);
    let state = &mut builder.state.pacing.head_start;
    state.high_since = is_high.then(|| state.high_since.unwrap_or(builder.now));
    let load = to_stored(load);
    state.peak = state.peak.max(load);
    state.fall = state
        .fall
        .max(MilliValue::new(state.peak.get() - load.get()));
}

/// Returns the replicas that the readings ask for ahead of the next sync, or 0. Also returns what holds back a reading
/// beyond the tolerance.
pub(crate) fn wanted(
    builder: &mut EvaluationBuilder<'_>,
    demands: &[Demand],
) -> (i32, Option<Restraint>) {
    let (counts, tolerances) = (builder.counts(), tolerances(builder.spec));
    // The sync will see the same reading, so this cannot be a false start.
    let certain = demands
        .iter()
        .filter(|demand| demand.lasts_beyond(builder.next_sync()))
        .map(|demand| demand.proposal(counts, tolerances))
        .filter(|proposal| *proposal > counts.replicas)
        .fold(0, i32::max);
    match uncertain(builder, demands) {
        Ok(replicas) => (replicas.max(certain), None),
        Err(restraint) => (certain, (certain == 0).then_some(restraint)),
    }
}

/// Returns the replicas for a load that may be gone by the next sync, or 0.
fn uncertain(builder: &mut EvaluationBuilder<'_>, demands: &[Demand]) -> Result<i32, Restraint> {
    let (counts, state, now) = (
        builder.counts(),
        builder.state.pacing.head_start,
        builder.now,
    );
    let tolerated = tolerated(builder, counts.replicas);
    let is_beyond = loads(demands).any(|load| load.least > tolerated);
    let Some(high_since) = state.high_since else {
        return if is_beyond {
            Err(Restraint::Noise)
        } else {
            Ok(0)
        };
    };
    let behavior = effective_behavior(builder.spec);
    let is_disabled =
        behavior.is_some_and(|rules| rules.scale_down.select_policy == SelectPolicy::Disabled);
    if is_disabled || (builder.error.is_some() && !builder.state.health.is_empty()) {
        // The pods might stay for ever, which no budget pays for.
        return Err(Restraint::NoScaleDown);
    }
    if state.repaid_at.is_some_and(|at| at > now + SAVING_TIME) {
        return Err(Restraint::Budget);
    }
    let load = latest_load(demands);
    // If only the short window shows the load, one write covers the whole step once that window is full of it.
    let is_full_at = (!is_beyond).then(|| high_since + RECENT_WINDOW);
    let is_small = counts.is_ahead() && load < f64::from(counts.replicas) * (1.0 + LARGE_ADDITION);
    let last_change = builder.state.last_change.filter(|_| is_small);
    match is_full_at.max(last_change.map(|last| last.at + COLLECTING_TIME)) {
        Some(at) if at > now => {
            builder.evaluate_again_by(at);
            Ok(0)
        }
        _ => Ok(whole_pods(load)),
    }
}

/// Records that this evaluation adds pods ahead of the HPA's count.
pub(crate) fn begin(builder: &mut EvaluationBuilder<'_>) {
    let was_ahead = builder.counts().is_ahead();
    let state = &mut builder.state.pacing.head_start;
    state.since = state.since.filter(|_| was_ahead).or(Some(builder.now));
    state.needed_at = Some(builder.now);
}

/// Ends the sync period that began at `start`. `hpa` is the result of the sync.
pub(crate) fn settle(
    builder: &mut EvaluationBuilder<'_>,
    demands: &[Demand],
    hpa: i32,
    start: Timestamp,
) {
    let (counts, now) = (builder.counts(), builder.now);
    let is_needed = is_needed(builder, demands, hpa);
    let state = &mut builder.state.pacing.head_start;

    // Without a limit, one large backlog that drains would count as noise for long.
    let fall = state.fall.as_f64().min(2.0 * f64::from(counts.replicas));
    let noise = state.noise.as_f64() * (1.0 - NOISE_WEIGHT) + fall * NOISE_WEIGHT;
    state.noise = to_stored(noise);
    state.peak = to_stored(latest_load(demands));
    state.fall = MilliValue::ZERO;

    let followed = hpa.max(counts.hpa).max(1);
    if counts.replicas > followed {
        let surplus = f64::from(counts.replicas - followed) / f64::from(followed);
        let stay = now.since(start.max(state.since.unwrap_or(start)));
        let repayment = Duration::try_from_secs_f64(stay.as_secs_f64() * surplus / BUDGET_SHARE);
        let repaid_at = state.repaid_at.unwrap_or(now).max(now) + repayment.unwrap_or_default();
        state.repaid_at = Some(repaid_at.min(now + LONGEST_DEBT));
        if is_needed {
            state.needed_at = Some(now);
        }
    }
}

/// Returns whether the load may be too much for `hpa` replicas, although their count has not followed it.
fn is_needed(builder: &EvaluationBuilder<'_>, demands: &[Demand], hpa: i32) -> bool {
    let tolerated = tolerated(builder, hpa);
    builder.error.is_some() || loads(demands).any(|load| load.most.max(load.latest) > tolerated)
}

/// Returns how many replicas have to stay because of an earlier head start, if the HPA's count is `hpa`.
pub(crate) fn staying(builder: &EvaluationBuilder<'_>, demands: &[Demand], hpa: i32) -> i32 {
    let (spec, counts, state) = (builder.spec, builder.counts(), &builder.state);
    if !counts.is_ahead() {
        return 0;
    }
    let behavior = effective_behavior(spec);
    let rules = behavior.as_ref().map(|behavior| &behavior.scale_down);
    let written_window = rules.and_then(|rules| rules.stabilization_window);
    // Counted up to the last sync, so that pods go together with a change of the HPA's count.
    let since_needed = state.last_sync.zip(state.pacing.head_start.needed_at);
    let unneeded_for = since_needed.map_or(Duration::MAX, |(sync, needed)| sync.since(needed));
    let shortest_stay = spec
        .settings
        .sync_interval()
        .max(written_window.unwrap_or_default());
    if unneeded_for < shortest_stay || is_needed(builder, demands, hpa) {
        return counts.replicas;
    }
    let by_policies = rules.map_or(0, |rules| {
        rate_limits::limit(
            Direction::Down,
            rules,
            counts.replicas,
            state.events(),
            builder.now,
        )
    });
    let may_hold_work = match spec.settings.work_in_progress {
        WorkInProgress::Counted => false,
        WorkInProgress::Unknown => loads(demands).any(|load| load.least <= 0.0),
        WorkInProgress::Hidden => true,
    };
    // Without these pods, the work would have waited until the HPA saw it. Its pods would then have stayed for the window.
    if may_hold_work
        && unneeded_for < written_window.unwrap_or(spec.settings.downscale_stabilization)
    {
        return by_policies.max(started_pods(builder).min(counts.replicas));
    }
    by_policies
}

/// Returns how many pods may have taken work. A worker need not be ready for that.
fn started_pods(builder: &EvaluationBuilder<'_>) -> i32 {
    let observation = builder.observation;
    if observation.pods.is_empty() {
        return observation
            .ready_replicas
            .unwrap_or(observation.spec_replicas);
    }
    let pods = observation.pods.iter();
    let started = pods.filter(|pod| pod.phase == PodPhase::Running && !pod.deleting);
    i32::try_from(started.count()).unwrap_or(i32::MAX)
}
