//! Triggers on stores of metrics and logs.

mod dynatrace;
mod graphite;
mod influxdb;
mod job;
mod loki;
mod new_relic;
mod pause;
mod predictkube;
mod solarwinds;
mod splunk;
mod splunk_observability;
mod sumologic;

use neap_triggers::driver::TriggerType;

/// The trigger types of this driver.
#[must_use]
pub fn triggers() -> Vec<TriggerType> {
    vec![
        TriggerType::new(dynatrace::NAME, dynatrace::build),
        TriggerType::new(graphite::NAME, graphite::build),
        TriggerType::new(influxdb::NAME, influxdb::build),
        TriggerType::new(loki::NAME, loki::build),
        TriggerType::new(new_relic::NAME, new_relic::build),
        TriggerType::new(predictkube::NAME, predictkube::build),
        TriggerType::new(solarwinds::NAME, solarwinds::build),
        TriggerType::new(splunk::NAME, splunk::build),
        TriggerType::new(splunk_observability::NAME, splunk_observability::build),
        TriggerType::new(sumologic::NAME, sumologic::build),
    ]
}
