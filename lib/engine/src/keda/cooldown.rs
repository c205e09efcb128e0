//! The cooldown. It runs only while the triggers are known to be inactive.

use std::time::Duration;

use neap_units::Timestamp;

use crate::draft::builder::EvaluationBuilder;
use crate::state::pacing::CooldownWatch;

/// Records that all triggers have been read and are inactive. Returns the end of the cooldown.
pub(crate) fn observe_inactivity(builder: &mut EvaluationBuilder<'_>) -> Timestamp {
    let (spec, now) = (builder.spec, builder.now);
    let (last_active, may_lack_activity) =
        (builder.state.last_active, builder.state.may_lack_activity);
    let watch = &mut builder.state.pacing.cooldown;
    let extension = match (*watch, last_active) {
        // An object that is created again may inherit the watch of its predecessor.
        (Some(watch), None) if watch.at < spec.created_at => Duration::ZERO,
        (Some(watch), _) if Some(watch.at) > last_active => {
            let unobserved = spec.settings.unobserved(watch.at, now);
            watch.extension.saturating_add(unobserved)
        }
        // The reading before the gap or the failover was active, so no inactivity has been observed yet.
        (_, Some(active)) if may_lack_activity || spec.settings.is_gap(active, now) => {
            now.since(active)
        }
        _ => Duration::ZERO,
    };
    *watch = Some(CooldownWatch { at: now, extension });
    let initial_end = spec.created_at + spec.initial_cooldown;
    last_active.map_or(initial_end, |last_active| last_active + spec.cooldown) + extension
}
