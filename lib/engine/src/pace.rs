//! Follows the metrics at the HPA's pace, only sooner.
//!
//! ```text
//! replicas = max(the HPA's count, the head start), unless that reverses the last change too soon
//! ```
//!
//! [`hpa_count`], [`head_start`] and [`combine`] compute the three terms and change nothing. [`follow`] records their results.

use std::time::Duration;

use neap_units::MilliValue;

use crate::evaluation_builder::EvaluationBuilder;
use crate::explanation::HpaCount;
use crate::head_start::{Ahead, head_start};
use crate::hpa_count::{self, Count, hpa_count};
use crate::metrics::{self, Demand, TriggerInputs, latest_load, recommendation};
use crate::pacing::CooldownWatch;
use crate::pause::effective_behavior;
use crate::reversal::Reversal;
use crate::trend;

/// The HPA's count and the head start together.
pub(crate) struct Paced {
    pub(crate) replicas: i32,
    /// How many of them the HPA would have.
    pub(crate) hpa: i32,
    held: Option<Reversal>,
}

/// Brings the state in line with the observed replicas, the spec and the time that has passed.
pub(crate) fn resume(builder: &mut EvaluationBuilder<'_>) {
    adopt_earlier_state(builder);
    forget_changes_before_behavior(builder);
    let mut counts = builder.counts();
    counts.hpa = counts.hpa.max(builder.spec.hpa_min().min(counts.replicas));
    builder.state.pacing.counts = Some(counts);
    resume_responses(builder);
}

/// Earlier releases do not evaluate a steady target, so its state cannot tell which time was unobserved.
fn adopt_earlier_state(builder: &mut EvaluationBuilder<'_>) {
    let (state, now) = (&mut builder.state, builder.now);
    if state.pacing.counts.is_none() && state.last_sync.is_some() {
        state.last_sync = Some(now);
        state.pacing.cooldown = Some(CooldownWatch {
            at: now,
            extension: Duration::ZERO,
        });
    }
}

/// The HPA records its changes only while it has a `behavior`.
fn forget_changes_before_behavior(builder: &mut EvaluationBuilder<'_>) {
    let state = &mut builder.state;
    if effective_behavior(builder.spec).is_some()
        && let Some(since) = state.pacing.without_behavior_since.take()
    {
        for events in [&mut state.up_events, &mut state.down_events] {
            events.retain(|event| event.at < since);
        }
    }
}

fn resume_responses(builder: &mut EvaluationBuilder<'_>) {
    let (is_ahead, now) = (builder.counts().is_ahead(), builder.now);
    let last_sync = builder.state.last_sync.unwrap_or(now);
    let responses = &mut builder.state.pacing.responses;
    if !is_ahead {
        responses.clear();
    } else if builder.spec.settings.is_gap(last_sync, now) {
        // A fall across a gap says nothing about the pods that joined in it.
        for response in responses.iter_mut() {
            (response.before, response.last) = (MilliValue::ZERO, MilliValue::ZERO);
        }
    }
    builder.responses.clone_from(responses);
}

/// Decides from the `demands` that the metrics have made of these `inputs`.
pub(crate) fn follow(
    builder: &mut EvaluationBuilder<'_>,
    inputs: &TriggerInputs<'_, '_>,
    demands: &[Demand],
) -> Paced {
    let before = builder.counts();
    let is_measured = demands.iter().any(|demand| demand.load().is_some());
    let is_sync = !is_measured || builder.is_sync_due();
    let period_start = is_sync.then(|| hpa_count::begin_sync(builder));

    let count = hpa_count(builder, demands, is_sync);
    count.record(builder);
    trend::update(
        builder,
        latest_load(demands),
        recommendation(demands),
        is_sync,
    );

    // Demands leave out the pods that are ahead, and a new count changes which those are.
    let renewed = (before.is_ahead() && count.replicas != before.hpa)
        .then(|| metrics::demands_at(builder, inputs, count.replicas));
    let demands = renewed.as_deref().unwrap_or(demands);
    let ahead = head_start(builder, demands, count.replicas, period_start);
    let paced = combine(builder, &count, &ahead);

    ahead.limits.unwrap_or(count.limits).report(builder);
    if let Some(reversal) = paced.held {
        reversal.report(builder);
    }
    ahead.record(builder, paced.replicas, paced.hpa);
    builder.set_hpa_count(paced.hpa, count.replicas);
    if is_measured && !builder.spec.settings.sync_interval().is_zero() {
        builder.facts.hpa_count = Some(paced.hpa);
        builder.hpa_count = Some(HpaCount {
            replicas: paced.hpa,
            next_sync: builder.next_sync(),
            restraint: ahead.restraint,
        });
    }
    paced
}

/// Returns the larger of both, as far as the reversal hold allows.
fn combine(builder: &EvaluationBuilder<'_>, count: &Count, ahead: &Ahead) -> Paced {
    let (before, settings) = (builder.counts(), &builder.spec.settings);
    let wanted = count.replicas.max(ahead.replicas);
    // The HPA's syncs are a period apart anyway, so only a longer hold may delay them.
    let exempt = if settings.reversal_hold > settings.sync_period {
        count.exact.min(count.replicas)
    } else {
        count.replicas
    };
    let unheld = exempt.max(before.replicas);
    let held = Reversal::of(builder, wanted).filter(|_| wanted != unheld);
    let (replicas, hpa) = match held {
        Some(_) => (unheld, count.replicas.max(before.hpa).min(unheld)),
        None => (wanted, count.replicas),
    };
    Paced {
        replicas,
        hpa,
        held,
    }
}
