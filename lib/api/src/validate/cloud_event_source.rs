//! Rules for CloudEventSource and ClusterCloudEventSource. The schema checks the types of events.

use super::{Reason, Refusal, keda_wording};
use crate::cloud_event_source::{CloudEventSourceSpec, EventSubscription};

/// Returns all violations. Empty if the object is valid.
pub fn cloud_event_source(spec: &CloudEventSourceSpec) -> Vec<Refusal> {
    let Some(EventSubscription {
        included_event_types: Some(_),
        excluded_event_types: Some(excluded),
    }) = &spec.event_subscription
    else {
        return Vec::new();
    };
    vec![Refusal::new(
        Reason::Unlabelled,
        keda_wording::INCLUDED_AND_EXCLUDED_TYPES,
        "spec.eventSubscription.excludedEventTypes",
        format!("{excluded:?}"),
        "absent, because includedEventTypes is set",
    )]
}
