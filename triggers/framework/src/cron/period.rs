//! The periods of the annotation for minimum and maximum by the clock.

use std::sync::Arc;

use neap_api::ReplicaPeriod;
use neap_api::validate::Refusal;

use super::CronTrigger;
use crate::{Source, TriggerConfig, TriggerContext, build};

/// Returns when the period at `index` applies.
///
/// # Errors
/// If a `cron` trigger with its times would not work.
pub fn times_of(period: &ReplicaPeriod, index: usize) -> Result<Arc<CronTrigger>, Refusal> {
    let ReplicaPeriod {
        start,
        end,
        timezone,
        ..
    } = period;
    let mut config = TriggerConfig::new("cron", TriggerContext::default());
    let metadata = [
        ("start", &**start),
        ("end", end),
        ("timezone", timezone),
        ("desiredReplicas", "1"),
    ];
    config.metadata = metadata
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into();
    let error = match build(&config).map(|trigger| (trigger.source, trigger.warnings)) {
        Ok((Source::Schedule(times), _)) => return Ok(times),
        // Some errors of a cron trigger are only warnings, as in KEDA.
        Ok((_, warnings)) => warnings.iter().map(ToString::to_string).collect(),
        Err(error) => error.to_string(),
    };
    Err(ReplicaPeriod::refusal(
        index,
        &error,
        &format!("{start} to {end} in {timezone}"),
        "the times of a cron trigger",
    ))
}
