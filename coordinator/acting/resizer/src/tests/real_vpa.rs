use kube_core::{ApiResource, GroupVersionKind};
use neap_kube_access::{DynamicWatch, Observed};
use neap_units::clock::BootClock;

use super::*;
use crate::real_vpa::{RealVpa, Sign};

const LEASES: &str = "/apis/coordination.k8s.io/v1/leases";
const CHECKPOINTS: &str = "/apis/autoscaling.k8s.io/v1/verticalpodautoscalercheckpoints";
const WEBHOOKS: &str = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations";
const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

fn lease(namespace: &str, name: &str, renewed: &str) -> Value {
    json!({"metadata": {"namespace": namespace, "name": name}, "spec": {"holderIdentity": "pod", "renewTime": renewed}})
}

#[tokio::test]
async fn a_lease_counts_for_its_namespace_until_the_webhook_vouches_for_it() {
    let mut test = Test::with(true, |server| {
        let dead = lease("kube-system", "vpa-updater", YESTERDAY);
        server.watch(
            LEASES,
            vec![dead, lease("vpa", "vpa-admission-controller", NOW)],
        );
        server.watch(WEBHOOKS, vec![]);
    })
    .await;
    assert!(
        test.objection("vpa")
            .ends_with("Lease vpa/vpa-admission-controller")
    );
    assert_eq!(test.objection("shop"), "");
    let hook = json!({"name": "vpa.k8s.io", "clientConfig": {"service": {"namespace": "vpa"}}});
    test.server.tell(
        WEBHOOKS,
        "ADDED",
        json!({"metadata": {"name": "any"}, "webhooks": [hook]}),
    );
    eventually(|| !test.objection("shop").is_empty()).await;
    assert_eq!(test.reconcile().await, "OtherVpa");
    assert_eq!(test.writes(), 0);
    test.clock.advance(MINUTE);
    assert_eq!(test.reconcile().await, "InProgress");
}

#[tokio::test]
async fn the_lease_of_gke_does_not_count_with_neaps_definition() {
    let mut definition =
        json!({"metadata": {"name": "vpa", "labels": {"app.kubernetes.io/name": "neap"}}});
    let test = Test::with(true, |server| {
        server.watch(LEASES, vec![lease("kube-system", "vpa-recommender", NOW)]);
        server.watch(DEFINITIONS, vec![definition.clone()]);
    })
    .await;
    eventually(|| test.objection("shop").is_empty()).await;
    definition["metadata"]["labels"].take();
    test.server.tell(DEFINITIONS, "MODIFIED", definition);
    eventually(|| test.objection("shop").contains("vpa-recommender")).await;
}

#[tokio::test]
async fn a_lone_recommender_gets_a_head_start_and_counts_while_it_writes_checkpoints() {
    let mut test = Test::with(true, |server| server.watch(CHECKPOINTS, vec![])).await;
    assert_eq!(test.reconcile().await, "OtherVpa");
    let checkpoint = json!({"metadata": {"namespace": "shop", "name": "web-app"}, "status": {"lastUpdateTime": NOW}});
    test.server.tell(CHECKPOINTS, "ADDED", checkpoint);
    eventually(|| test.objection("shop").contains("checkpoint")).await;
    test.clock.advance(MINUTE * 9);
    assert_eq!(test.reconcile().await, "OtherVpa");
    assert_eq!(test.writes(), 0);
    test.clock.advance(MINUTE);
    assert_eq!(test.reconcile().await, "InProgress");
}

#[tokio::test]
async fn after_an_outage_of_the_cluster_the_real_recommender_gets_its_head_start_again() {
    let mut test = Test::with(true, |server| server.watch(CHECKPOINTS, vec![])).await;
    // The real recommender keeps the conditions from Neap's time.
    test.object["status"] =
        json!({"conditions": [{"type": "RecommendationApplied", "status": "True"}]});
    test.object["metadata"]["managedFields"] =
        json!([{"manager": "recommender", "time": YESTERDAY, "fieldsV1": {"f:status": {}}}]);
    test.send("MODIFIED", &test.object).await;
    assert_eq!(test.reconcile().await, "OtherVpa");
    assert_eq!(test.writes(), 0);
    test.clock.advance(MINUTE * 3);
    assert_eq!(test.reconcile().await, "InProgress");
}

#[tokio::test]
async fn only_a_foreign_status_on_an_object_that_neap_would_serve_is_a_sign() {
    let mut test = Test::new(true).await;
    for (recommender, manager, field, is_sign) in [
        ("default", neap_cluster::FIELD_MANAGER, "f:status", false),
        ("default", "kubectl", "f:spec", false),
        ("custom", "recommender", "f:status", false),
        ("default", "recommender", "f:status", true),
    ] {
        test.object["metadata"]["managedFields"] =
            json!([{"manager": manager, "time": NOW, "fieldsV1": {field: {}}}]);
        test.set_spec("recommenders", json!([{"name": recommender}]))
            .await;
        assert_eq!(!test.objection("shop").is_empty(), is_sign, "{manager}");
        if manager == "recommender" {
            assert!(test.reconcile().await.starts_with("Other"));
        }
    }
    assert_eq!((test.writes(), &*test.objection("other")), (0, ""));
}

#[tokio::test]
async fn nothing_is_written_while_leases_cannot_be_read() {
    let mut test = Test::with(true, |server| server.fail(LEASES, 403)).await;
    assert!(
        test.objection("shop")
            .contains("cannot be ruled out without the leases")
    );
    assert_eq!(test.reconcile().await, "OtherVpa");
    assert_eq!(test.writes(), 0);
}

#[test]
fn a_renewal_counts_despite_a_wrong_clock_and_an_outage() {
    let clock = ManualClock::new(BootTime::default(), NOW.parse().unwrap());
    let mut real = RealVpa::default();
    for (renewed, runs) in [
        (YESTERDAY, false),
        (YESTERDAY, false),
        ("2026-11-21T10:00:10Z", true),
    ] {
        let key = ObjectKey::new("kube-system", "vpa-updater");
        let object = serde_json::from_value(lease(&key.namespace, &key.name, renewed)).unwrap();
        real.observe_sign(Sign::Lease, &Observed::Applied(key, &object), &clock);
        real.forget_expired(clock.boottime());
        assert_eq!(real.presence(clock.boottime()).is_some(), runs);
    }
    let resource =
        ApiResource::from_gvk(&GroupVersionKind::gvk("coordination.k8s.io", "v1", "Lease"));
    let watch = DynamicWatch {
        resource,
        namespace: None,
        name: None,
        max_age: MINUTE,
    };
    real.observe_watch(&watch, &Observed::Failed(String::new()), clock.boottime());
    clock.advance(MINUTE * 30);
    real.observe_watch(&watch, &Observed::Working, clock.boottime());
    assert!(real.presence(clock.boottime()).is_some());
    assert!(real.presence(clock.boottime() + MINUTE).is_none());
}
