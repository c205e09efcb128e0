//! Starts the message of an Event as KEDA does, because alerts and scripts match that part.

use neap_cluster::EventRecord;

/// Returns the Event with KEDA's words before Neap's. `None` if its reason needs none.
pub(crate) fn reworded(event: &EventRecord) -> Option<EventRecord> {
    let start = match event.reason.as_str() {
        "ScaledObjectReady" => "ScaledObject is ready for scaling",
        "ScaledObjectUnpaused" => "pause annotation removed for ScaledObject",
        "ScaledObjectFallbackActivated" => "ScaledObject fallback is active",
        "ScaledObjectFallbackDeactivated" => "ScaledObject fallback is no longer active",
        "KEDAScaleTargetActivationFailed" => "Failed to scale",
        "KEDAScaleTargetDeactivationFailed" => "Failed to deactivate",
        "ScaledJobReady" => "ScaledJob is ready for scaling",
        "ScaledJobRolloutCleanupFailed" => "Failed to delete job",
        "KEDAJobCreateFailed" => "Failed to create job",
        "ClusterTriggerAuthenticationUpdated" => &format!(
            "ClusterTriggerAuthentication {} is updated",
            event.regarding.name
        ),
        _ => return None,
    };
    Some(EventRecord {
        note: format!("{start}: {}", event.note),
        ..event.clone()
    })
}

#[cfg(test)]
mod tests {
    use neap_cluster::EventSeverity;
    use neap_units::ObjectKey;

    use super::*;

    #[test]
    fn neaps_message_follows_that_of_keda() {
        for (reason, expected) in [
            (
                "ScaledObjectReady",
                Some("ScaledObject is ready for scaling: own"),
            ),
            (
                "ClusterTriggerAuthenticationUpdated",
                Some("ClusterTriggerAuthentication web is updated: own"),
            ),
            ("ScaledObjectDeleted", None),
        ] {
            let event = reworded(&EventRecord {
                regarding: ObjectKey::new("shop", "web"),
                uid: String::new(),
                severity: EventSeverity::Normal,
                reason: reason.to_owned(),
                note: "own".to_owned(),
            });
            assert_eq!(event.map(|event| event.note).as_deref(), expected);
        }
    }
}
