//! Warnings about settings that are valid but have no effect.

use crate::scaled_object::ScaledObject;

/// Returns the admission warnings for a ScaledObject.
pub fn scaled_object(so: &ScaledObject) -> Vec<String> {
    let fields = irrelevant_fields(so).into_iter();
    fields.map(|(_, warning)| warning.to_owned()).collect()
}

/// Returns the path of each field that KEDA warns of, with the text.
pub fn irrelevant_fields(so: &ScaledObject) -> Vec<(&'static str, &'static str)> {
    let spec = &so.spec;
    let mut warnings = Vec::new();
    // If the target can never be inactive, its triggers are not polled for activity.
    if spec.min_replicas() == 0 || spec.idle_replica_count.is_some() {
        return warnings;
    }
    if spec.polling_interval.is_some() && spec.keda_ignores_polling_interval() {
        warnings.push(("spec.pollingInterval", "pollingInterval cannot slow down the polls, because the target never scales to zero or to an idle count, and no trigger has useCachedMetrics"));
    }
    if spec.cooldown_period.is_some() {
        warnings.push(("spec.cooldownPeriod", "cooldownPeriod has no effect, because the target never scales to zero or to an idle count"));
    }
    warnings
}
