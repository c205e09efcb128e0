//! Writes the status, finalizers and companions of ScaledObjects, and all Events.
//!
//! Status is a merge patch of the status subresource, as KEDA writes it. Events are events.k8s.io/v1.

use futures::future::BoxFuture;
use http::Request;
use http::header::CONTENT_TYPE;
use neap_api::ScaledObject;
use neap_api::condition::reason;
use neap_cluster::{
    ApiError, CompanionManifest, Event, EventRecord, EventSeverity, FIELD_MANAGER, HpaVersion,
    StatusWriter,
};
use neap_kube_access::{NewEvent, Regarding};
use neap_units::{AutoscalerKind, ObjectKey};
use serde_json::{Value, json};

use crate::api_client::JSON;
use crate::{ApiClient, ignore_not_found, object_path};

impl ApiClient {
    async fn post_event(&self, event: &Event) -> Result<(), ApiError> {
        let reworded = reworded(&event.record);
        let record = reworded.as_ref().unwrap_or(&event.record);
        let new = NewEvent {
            regarding: Regarding {
                api_version: &event.api_version,
                kind: &event.kind,
                namespace: &record.regarding.namespace,
                name: &record.regarding.name,
                uid: Some(&record.uid),
            },
            pod_name: &self.pod_name,
            time: self.clock.wall(),
            action: event.action,
            reason: &record.reason,
            note: &record.note,
            warning: record.severity == EventSeverity::Warning,
        };
        let request = Request::post(new.path()).header(CONTENT_TYPE, JSON);
        self.send(request, Some(new.body())).await.map(drop)
    }

    async fn delete_hpa(&self, namespace: &str, hpa: &HpaVersion) -> Result<(), ApiError> {
        let path = format!("{}/{}", hpas_path(namespace), hpa.name);
        let options = json!({
            "apiVersion": "v1",
            "kind": "DeleteOptions",
            "preconditions": {"uid": hpa.uid, "resourceVersion": hpa.resource_version},
        });
        let request = Request::delete(path).header(CONTENT_TYPE, JSON);
        ignore_not_found(self.send(request, Some(options)).await)
    }
}

fn hpas_path(namespace: &str) -> String {
    format!("/apis/autoscaling/v2/namespaces/{namespace}/horizontalpodautoscalers")
}

/// Whether the object gets a status, a finalizer and CloudEvents from Neap. An HPA stays with its own controller.
pub(crate) fn is_managed(key: &ObjectKey) -> bool {
    match key.kind {
        AutoscalerKind::ScaledObject => true,
        AutoscalerKind::Hpa => false,
    }
}

impl StatusWriter for ApiClient {
    fn patch_status<'a>(
        &'a self,
        key: &'a ObjectKey,
        status: &'a Value,
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            if !is_managed(key) {
                return Ok(());
            }
            self.merge_status::<ScaledObject>(key, status).await
        })
    }

    fn create_event<'a>(&'a self, event: &'a Event) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(self.post_event(event))
    }

    fn set_finalizer<'a>(&'a self, key: &'a ObjectKey) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            if !is_managed(key) {
                return Ok(());
            }
            self.set_keda_finalizer(&object_path::<ScaledObject>(key))
                .await
                .map(drop)
        })
    }

    fn check_deletion<'a>(&'a self, _: &'a ObjectKey) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(self.check_definition("scaledobjects.keda.sh"))
    }

    fn remove_finalizer<'a>(&'a self, key: &'a ObjectKey) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            if !is_managed(key) {
                return Ok(());
            }
            self.check_definition("scaledobjects.keda.sh").await?;
            self.remove_keda_finalizer(&object_path::<ScaledObject>(key))
                .await
        })
    }

    fn write_companion<'a>(
        &'a self,
        namespace: &'a str,
        companion: &'a CompanionManifest,
        replaced: Option<&'a HpaVersion>,
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            let (hpas, object) = (hpas_path(namespace), companion.to_json(replaced));
            let Some(HpaVersion { name, .. }) = replaced else {
                return self.create(&hpas, object).await.map(drop);
            };
            let path = format!("{hpas}/{name}?fieldManager={FIELD_MANAGER}");
            let request = Request::put(path).header(CONTENT_TYPE, JSON);
            self.send(request, Some(object)).await.map(drop)
        })
    }

    fn remove_hpa<'a>(
        &'a self,
        namespace: &'a str,
        hpa: &'a HpaVersion,
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(self.delete_hpa(namespace, hpa))
    }
}

/// Returns the Event with KEDA's words before Neap's. `None` if its reason needs none.
///
/// Alerts and scripts match the words. They are quoted from KEDA (Copyright The KEDA Authors, Apache-2.0).
pub(crate) fn reworded(event: &EventRecord) -> Option<EventRecord> {
    let start = match event.reason.as_str() {
        reason::SCALED_OBJECT_READY => "ScaledObject is ready for scaling",
        "ScaledObjectUnpaused" => "pause annotation removed for ScaledObject",
        "ScaledObjectFallbackActivated" => "ScaledObject fallback is active",
        "ScaledObjectFallbackDeactivated" => "ScaledObject fallback is no longer active",
        "KEDAScaleTargetActivationFailed" => "Failed to scale",
        "KEDAScaleTargetDeactivationFailed" => "Failed to deactivate",
        reason::SCALED_JOB_READY => "ScaledJob is ready for scaling",
        reason::SCALED_JOB_ROLLOUT_CLEANUP_FAILED => "Failed to delete job",
        reason::KEDA_JOB_CREATE_FAILED => "Failed to create job",
        _ => return None,
    };
    Some(EventRecord {
        note: format!("{start}: {}", event.note),
        ..event.clone()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neaps_message_follows_that_of_keda() {
        for (reason, expected) in [
            (
                "ScaledObjectReady",
                Some("ScaledObject is ready for scaling: own"),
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
