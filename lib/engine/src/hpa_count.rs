//! The count that the HPA would have. The replicas are never below it.
//!
//! The HPA's rule is made for one reading per sync. Applied to every reading, it would keep each peak of a noisy load for a
//! whole window. So measurements move this count only at a sync. In between they can get a [head start](crate::head_start).

use std::time::Duration;

use crate::evaluation_builder::EvaluationBuilder;
use crate::explanation::HpaCount;
use crate::history::History;
use crate::metrics::{Demand, tolerances};
use crate::pacing::{CooldownWatch, Counts};
use crate::{head_start, normalize, reversal, trend};

/// Brings the stored counts in line with the observed replicas.
pub(crate) fn resume(builder: &mut EvaluationBuilder<'_>) {
    let (replicas, now) = (builder.observation.spec_replicas, builder.now);
    let state = &mut builder.state;
    if state.pacing.counts.is_none() && state.last_sync.is_some() {
        // Earlier releases do not evaluate a steady target, so its state cannot tell which time was unobserved.
        state.last_sync = Some(now);
        state.pacing.cooldown = Some(CooldownWatch {
            at: now,
            extension: Duration::ZERO,
        });
    }
    let known = state
        .pacing
        .counts
        .filter(|counts| counts.replicas == replicas);
    let mut counts = known.unwrap_or(Counts::at(replicas));
    counts.hpa = counts.hpa.max(builder.spec.hpa_min().min(replicas));
    state.pacing.counts = Some(counts);
}

/// Returns the replicas for the demands of the metrics, and moves the HPA's count.
pub(crate) fn follow(builder: &mut EvaluationBuilder<'_>, demands: &[Demand]) -> i32 {
    let (spec, before) = (builder.spec, builder.counts());
    let tolerances = tolerances(spec);
    let proposals = demands
        .iter()
        .map(|demand| demand.proposal(before, tolerances));
    let recommendation = proposals.fold(0, i32::max);
    let exact = demands.iter().filter_map(Demand::exact).fold(0, i32::max);
    let exact = exact.min(spec.max_replicas);
    let is_measured = demands.iter().any(|demand| demand.exact().is_none());
    let is_paced = is_measured && !spec.settings.sync_interval().is_zero();
    let first_limit = builder.steps.len();
    head_start::observe(builder, demands);

    let (mut early, mut restraint) = (0, None);
    let decided = match before.decided {
        Some(decided) if is_measured && !builder.is_sync_due() => {
            (early, restraint) = head_start::wanted(builder, demands);
            let highest = before.hpa.max(decided).max(exact);
            let rise = Some(highest.max(early)).filter(|rise| *rise > before.hpa);
            let wanted = recommendation.max(rise.unwrap_or(0));
            let allowed = normalize::normalize(builder, before, wanted);
            if exact > before.hpa {
                normalize::record(builder, exact);
            }
            early = early.min(allowed);
            allowed.clamp(before.hpa.min(decided), highest)
        }
        _ => sync(builder, demands, recommendation),
    };
    let load = head_start::latest_load(demands);
    trend::update(builder, load, recommendation);
    if builder.is_syncing && is_paced && load > head_start::tolerated(builder, decided) {
        // The count lags behind the load, by its window or its policies. A head start is a part of the same write.
        builder.is_syncing = false;
        (early, restraint) = head_start::wanted(builder, demands);
        if early > decided {
            builder.steps.truncate(first_limit);
            early = early.min(normalize::normalize(builder, before, early));
        }
    }

    let mut desired = decided
        .max(early)
        .max(head_start::staying(builder, demands, decided));
    let mut hpa = decided;
    // The HPA's syncs are a period apart anyway, so only a longer hold may delay them.
    let has_long_hold = spec.settings.reversal_hold > spec.settings.sync_period;
    let unheld = if has_long_hold {
        exact.min(decided)
    } else {
        decided
    };
    let unheld = unheld.max(before.replicas);
    if desired != unheld && reversal::holds(builder, desired) {
        desired = unheld;
        hpa = hpa.max(before.hpa).min(desired);
    }
    if desired > hpa.max(before.replicas) {
        head_start::begin(builder);
    }
    builder.set_hpa_count(hpa, decided);
    if is_paced {
        builder.hpa_count = Some(HpaCount {
            replicas: hpa,
            next_sync: builder.next_sync(),
            restraint,
        });
    }
    desired
}

/// Runs the HPA's rule once, and returns its result.
fn sync(builder: &mut EvaluationBuilder<'_>, demands: &[Demand], recommendation: i32) -> i32 {
    let (counts, now) = (builder.counts(), builder.now);
    let history = &mut builder.state.history;
    let first_seen = history.entries().first().map(|initial| initial.at);
    let previous = builder
        .state
        .last_sync
        .replace(now)
        .or(first_seen)
        .unwrap_or(now);
    let unobserved = builder.spec.settings.unobserved(previous, now);
    if counts.decided.is_some() {
        history.postpone(unobserved, now);
        let needed_at = &mut builder.state.pacing.head_start.needed_at;
        *needed_at = needed_at.map(|at| (at + unobserved).min(now));
    } else if !unobserved.is_zero() {
        // The recommendations were made for other replicas. An HPA that is created anew has none either.
        *history = History::default();
        normalize::record_initial(builder, counts.hpa);
    }
    builder.is_syncing = true;
    let decided = normalize::normalize(builder, counts, recommendation);
    normalize::record(builder, recommendation);
    head_start::settle(builder, demands, decided, previous + unobserved);
    decided
}
