//! Tests who owns a target, and the removal of objects that KEDA left behind.

use std::time::Duration;

use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt;
use kube::api::{Api, Patch, PatchParams};
use neap_api::ScaledObject;
use neap_cluster::{KedaPresence, Owner, StatusWriter};
use neap_kube_access::Scope;
use serde_json::{Value, json};

use crate::fixture::{create, fixture};

#[tokio::test]
#[ignore = "needs a bed: tests/run kube"]
async fn owners_are_detected_and_objects_of_a_removed_keda_are_deleted() {
    let fixture = fixture("owners").await;
    fixture.deployment("web", 1).await;
    let object = fixture.scaled_object("web", json!({"name": "web"})).await;
    let key = fixture.key("web");
    fixture
        .until("Neap owns it", |cache| {
            (cache.scaled_object(&key).is_some() && cache.owner(&key).is_neap()).then_some(())
        })
        .await;
    let hpa = |name: &str, owner: Value| {
        json!({"metadata": {"name": name, "ownerReferences": owner}, "spec": {"maxReplicas": 3,
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}}})
    };
    create::<HorizontalPodAutoscaler>(&fixture.api(), hpa("plain", json!([]))).await;
    fixture
        .until("a plain HPA owns it", |cache| {
            (cache.owner(&key)
                == Owner::Hpa {
                    name: "plain".into(),
                })
            .then_some(())
        })
        .await;
    fixture
        .api::<HorizontalPodAutoscaler>()
        .delete("plain", &Default::default())
        .await
        .unwrap();
    let of_keda = json!([{"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "name": "web", "uid": object.uid().unwrap(), "controller": true}]);
    create::<HorizontalPodAutoscaler>(&fixture.api(), hpa("keda-hpa-web", of_keda)).await;

    let leases: Api<Lease> = fixture.api();
    let now = format!("{:.6}", fixture.clock.wall());
    create(
        &leases,
        json!({"metadata": {"name": "operator.keda.sh"},
        "spec": {"holderIdentity": "keda-operator", "leaseDurationSeconds": 15, "renewTime": now}}),
    )
    .await;
    fixture
        .until("KEDA owns it", |cache| {
            matches!(cache.owner(&key), Owner::Keda(_)).then_some(())
        })
        .await;
    // KEDA is also detected if other namespaces are watched, but not if KEDA is expected in another namespace.
    let elsewhere = || Scope::new(&["default".to_owned()]);
    let running = fixture
        .start_cache(elsewhere(), Some(&fixture.namespace))
        .await
        .0
        .keda_presence();
    assert!(
        matches!(running, KedaPresence::Running { .. }),
        "{running:?}"
    );
    let gone = fixture
        .start_cache(elsewhere(), Some("default"))
        .await
        .0
        .keda_presence();
    assert_eq!(gone, KedaPresence::Absent);

    leases
        .delete("operator.keda.sh", &Default::default())
        .await
        .unwrap();
    let status_writer = fixture.status_writer();
    fixture
        .until("KEDA is not running", |cache| {
            (cache.keda_presence() == KedaPresence::Absent).then_some(())
        })
        .await;
    loop {
        let removable = fixture
            .until("its HPA is removable", |cache| match cache.owner(&key) {
                Owner::LeftoverHpa(hpa) => Some(Some(hpa)),
                Owner::Neap => Some(None),
                _ => None,
            })
            .await;
        let Some(removable) = removable else { break };
        // The HPA controller updates the status, so the cached version may be outdated.
        let _ = status_writer
            .remove_hpa(&fixture.namespace, &removable)
            .await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(
        fixture
            .api::<HorizontalPodAutoscaler>()
            .get_opt("keda-hpa-web")
            .await
            .unwrap()
            .is_none()
    );

    let finalizers = Patch::Merge(json!({"metadata": {"finalizers": ["finalizer.keda.sh"]}}));
    let objects: Api<ScaledObject> = fixture.api();
    objects
        .patch("web", &PatchParams::default(), &finalizers)
        .await
        .unwrap();
    objects.delete("web", &Default::default()).await.unwrap();
    fixture
        .until("it is being deleted", |cache| {
            cache
                .scaled_object(&key)?
                .metadata
                .deletion_timestamp
                .as_ref()
                .map(|_| ())
        })
        .await;
    status_writer.remove_finalizer(&key).await.unwrap();
    fixture
        .until("it is deleted", |cache| {
            cache.scaled_object(&key).is_none().then_some(())
        })
        .await;
    status_writer.remove_finalizer(&key).await.unwrap();
}
