//! Evaluates a target that has a goal for the latency.

use neap_units::Timestamp;

use crate::evaluate::apply_rules;
use crate::evaluation::Evaluation;
use crate::latency::{LatencyGap, LatencyGoal, LatencyStatus, Learnt};
use crate::latency_explanation::LatencyExplanation;
use crate::latency_pods::{pods_of, written_window};
use crate::latency_targets::Targets;
use crate::metrics::ceiling;
use crate::observation::Observation;
use crate::spec::ScalingSpec;
use crate::state::DecisionState;

/// The default tolerance. The HPA's is as wide as the whole way from no late requests to an overload.
const TOLERANCE: f64 = 0.03;

/// Decides with the targets in use, and learns from the requests if a period has ended.
pub(crate) fn evaluate(
    goal: &LatencyGoal,
    spec: &ScalingSpec,
    state: &DecisionState,
    observation: &Observation<'_>,
    now: Timestamp,
) -> Evaluation {
    let (targets, estimate) = (Targets::of(spec, goal), observation.latency);
    let totals = estimate.map_or(Err(LatencyGap::NoReadings), |estimate| estimate.totals);
    let obstacle = if targets.is_empty() {
        Some(LatencyStatus::NoLoadTrigger)
    } else if spec.pause.is_full() || estimate.is_some_and(|estimate| !estimate.is_in_control) {
        Some(LatencyStatus::NotSteering)
    } else {
        (observation.spec_replicas == 0).then_some(LatencyStatus::TooFewRequests)
    };
    let mut learnt = Learnt::resume(state.latency.as_deref(), targets.fingerprint(goal));
    if obstacle.is_some() || learnt.is_outdated(now) {
        learnt.rest();
    }
    let decide = |learnt: &Learnt| {
        let factor = learnt.factor();
        let (mut steered, in_use) = targets.apply(spec, factor.unwrap_or(1.0));
        let mut down_window = None;
        if factor.is_some() && targets.are_all() {
            let settings = &mut steered.settings;
            let window = learnt
                .steering
                .window
                .length(settings.downscale_stabilization);
            settings.tolerance = settings.tolerance.min(TOLERANCE);
            settings.downscale_stabilization = window;
            down_window = written_window(spec).is_none().then_some(window);
        }
        let mut evaluation = apply_rules(&steered, state, Some(learnt), observation, now);
        let ceiling = learnt.ceiling.pods().and_then(|most| {
            let reached = most..=most.max(observation.spec_replicas);
            let proposals = evaluation.facts.proposals.iter();
            proposals
                .filter(|proposed| ceiling::covers(spec, goal, proposed.trigger))
                .map(|proposed| proposed.replicas)
                .find(|replicas| reached.contains(replicas))
        });
        evaluation.explanation.latency = Some(Box::new(LatencyExplanation {
            max_latency: goal.max_latency,
            percentile: goal.percentile,
            status: obstacle.unwrap_or_else(|| learnt.status(totals.err())),
            outcome: None,
            detail: estimate.and_then(|estimate| estimate.detail.clone()),
            source: estimate.and_then(|estimate| estimate.source.clone()),
            late_share: learnt.late_share(),
            factor: factor.unwrap_or(1.0),
            ceiling,
            floor: None,
            stream_share: 0.0,
            targets: in_use,
            down_window,
            pod_hours_saved: learnt.savings.pod_seconds / 3600.0,
        }));
        evaluation
    };
    let evaluation = decide(&learnt);
    // A sync changes the state anyway, so that learning causes no commit of its own.
    let awaits_sync =
        evaluation.facts.hpa_count.is_some() && evaluation.state.last_sync != Some(now);
    if obstacle.is_some() || awaits_sync || !learnt.is_due(now) {
        return evaluation;
    }
    // The first decision has measured the load. The second lets this sync act on what has been learnt.
    let pods = pods_of(
        spec,
        &targets,
        observation,
        &evaluation.facts,
        learnt.savings.count(),
    );
    learnt.observe_revision(estimate.and_then(|estimate| estimate.workers.revision));
    learnt.end_period(goal, totals.ok(), pods, now);
    decide(&learnt)
}
