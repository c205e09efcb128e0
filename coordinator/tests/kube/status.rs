//! Tests writing status and events, and reading Secrets.

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::api::events::v1::Event;
use kube::ResourceExt;
use kube::api::ListParams;
use neap_api::ScaledObject;
use neap_cluster::{ConfigKind, ConfigReader, EventRecord, EventSeverity, StatusWriter};
use neap_kube_access::KubeReader;
use serde_json::json;

use crate::fixture::{create, fixture};

#[tokio::test]
#[ignore = "needs a bed: tests/run kube"]
async fn status_and_events_are_written_and_secrets_are_read() {
    let fixture = fixture("words").await;
    let object = fixture.scaled_object("web", json!({"name": "web"})).await;
    let (key, status_writer) = (fixture.key("web"), fixture.status_writer());
    let conditions = json!([{"type": "Ready", "status": "False", "reason": "ScaledObjectCheckFailed", "message": "m"}]);
    status_writer
        .patch_status(
            &key,
            &json!({"conditions": conditions, "hpaName": "keda-hpa-web"}),
        )
        .await
        .unwrap();
    status_writer
        .patch_status(&key, &json!({"hpaName": null}))
        .await
        .unwrap();
    let status = fixture
        .api::<ScaledObject>()
        .get("web")
        .await
        .unwrap()
        .status
        .unwrap();
    assert_eq!((status.conditions.len(), status.hpa_name), (1, None));

    for text in ["first", "second"] {
        let event = EventRecord {
            regarding: key.clone(),
            uid: object.uid().unwrap(),
            severity: EventSeverity::Warning,
            reason: "ScaledObjectCheckFailed".into(),
            note: text.repeat(400),
        };
        status_writer.create_event(&event.into()).await.unwrap();
    }
    let events = fixture
        .api::<Event>()
        .list(&ListParams::default())
        .await
        .unwrap()
        .items;
    let about: Vec<_> = events
        .iter()
        .filter(|event| event.regarding.as_ref().and_then(|r| r.uid.clone()) == object.uid())
        .collect();
    assert_eq!(about.len(), 2);
    assert!(
        about
            .iter()
            .all(|event| event.type_.as_deref() == Some("Warning"))
    );

    create::<Secret>(
        &fixture.api(),
        json!({"metadata": {"name": "s"}, "stringData": {"password": "one"}}),
    )
    .await;
    let reader = KubeReader::new(fixture.client.clone());
    let read = reader
        .read(ConfigKind::Secret, &fixture.namespace, "s")
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        read.get("password").map(Vec::as_slice),
        Some(b"one".as_slice())
    );
    assert!(
        reader
            .read(ConfigKind::Secret, &fixture.namespace, "none")
            .await
            .unwrap()
            .is_none()
    );
    assert!(
        reader
            .limit_ranges(&fixture.namespace)
            .await
            .unwrap()
            .is_empty()
    );
}
