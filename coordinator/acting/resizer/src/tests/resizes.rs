use kube_core::{ApiResource, GroupVersionKind};
use neap_cluster::ScalingPauses;
use neap_kube_access::{DynamicWatch, Observed};

use super::*;
use crate::controller::Resizer;
use crate::status::{APPLIED, RECREATION_SKIPPED};

/// Returns `web-0` just after Neap has resized it.
fn resized_pod() -> Value {
    let mut pod = pod("web-0");
    pod["metadata"]["resourceVersion"] = json!("8");
    pod["metadata"]["managedFields"] = json!([{"manager": "neap-resize 100m/300Mi", "operation": "Update", "subresource": "resize", "time": NOW}]);
    let resources = &mut pod["spec"]["containers"][0]["resources"];
    resources["requests"]["cpu"] = json!("587m");
    resources["limits"]["cpu"] = json!("1174m");
    pod
}

fn sent_requests(test: &Test) -> Value {
    test.server.last(RESIZE).body["spec"]["containers"][0]["resources"]["requests"].take()
}

#[tokio::test]
async fn a_resize_has_preconditions_and_is_sent_once() {
    let mut test = Test::new(true).await;
    assert_eq!(test.reconcile().await, "InProgress");
    let sent = test.server.last(RESIZE);
    assert_eq!(
        sent.body,
        json!({"metadata": {"uid": "uid-web-0", "resourceVersion": "7"}, "spec": {"containers": [
        {"name": "app", "resources": {"requests": {"cpu": "587m"}, "limits": {"cpu": "1174m"}}}]}})
    );
    assert_eq!(sent.query, "fieldManager=neap%2Dresize%20100m%2F300Mi");
    assert_eq!(test.server.last(EVENTS).body["reason"], "Resized");
    assert_eq!(test.reconcile().await, "", "the watch lags");
    test.apply_pod(resized_pod());
    assert_eq!(test.reconcile().await, "Applied");
    assert_eq!(test.server.count(RESIZE), 1);
}

#[tokio::test]
async fn each_refusal_has_its_reason_and_is_repeated_only_after_a_while() {
    let mut test = Test::new(true).await;
    for (code, message, reason, attempts) in [
        (
            403,
            "node didn't have enough allocatable resources: cpu",
            "Infeasible",
            1,
        ),
        (
            403,
            "exceeded quota: q, requested: requests.cpu=487m",
            "QuotaExceeded",
            2,
        ),
        (403, "maximum cpu usage per Container is 1", "LimitRange", 2),
        (
            422,
            "Pod QOS Class may not change as a result of resizing",
            "QosClass",
            2,
        ),
        (
            404,
            "the server could not find the requested resource",
            "ResizeUnsupported",
            2,
        ),
        (
            422,
            "memory limits cannot be decreased",
            "ResizeUnsupported",
            2,
        ),
        (500, "failed calling webhook", "Refused", 2),
        (409, "the object has been modified", "InProgress", 2),
        (404, "pods \"web-0\" not found", "InProgress", 2),
    ] {
        test.server.handle(Method::PATCH, RESIZE, move |_| {
            (code, vec![], neap_fakes::status(code, "", message))
        });
        test.memory = Memory::default();
        let before = test.server.count(RESIZE);
        for minutes in [0, 0, 5] {
            test.clock.advance(MINUTE * minutes);
            test.reconcile().await;
            assert_eq!(test.condition(APPLIED, "reason"), reason);
        }
        assert_eq!(test.server.count(RESIZE) - before, attempts, "{reason}");
    }
}

#[tokio::test]
async fn a_resize_that_fails_twice_gives_way_until_the_time_to_settle_is_over() {
    let mut test = Test::new(true).await;
    test.server.handle(Method::PATCH, RESIZE, |_| {
        (500, vec![], neap_fakes::status(500, "", "etcd is slow"))
    });
    for (seconds, attempts) in [(0, 1), (15, 2), (15, 2), (300, 3)] {
        test.clock.advance(Duration::from_secs(seconds));
        test.reconcile().await;
        assert_eq!(test.server.count(RESIZE), attempts);
    }
}

#[tokio::test]
async fn a_new_leader_takes_back_an_infeasible_resize() {
    let mut test = Test::new(true).await;
    let (mut resized, spec) = (resized_pod(), pod("web-0")["spec"].take());
    resized["status"]["containerStatuses"][0]["resources"] =
        spec["containers"][0]["resources"].clone();
    resized["status"]["conditions"] =
        json!([{"type": "PodResizePending", "status": "True", "reason": "Infeasible"}]);
    test.apply_pod(resized);
    assert_eq!(test.reconcile().await, "Infeasible");
    assert_eq!(sent_requests(&test), json!({"cpu": "100m"}));

    let mut restored = resized_pod();
    (restored["spec"], restored["metadata"]["resourceVersion"]) = (spec, json!("9"));
    test.apply_pod(restored);
    test.clock.advance(MINUTE * 60);
    assert_eq!(test.reconcile().await, "Infeasible");
    assert_eq!(test.condition(RECREATION_SKIPPED, "reason"), "Infeasible");
    assert_eq!(test.server.count(RESIZE), 1);
}

#[tokio::test]
async fn nothing_is_resized_without_the_lease_after_a_scale_out_or_in_a_pause() {
    let mut test = Test::new(true).await;
    test.lease.set(Role::Late(1));
    test.reconcile().await;
    assert_eq!(test.writes(), 0);
    test.lease.set(Role::Leader(1));

    let mut pending = pod("web-1");
    pending["status"] = json!({"phase": "Pending"});
    test.apply_pod(pending);
    assert_eq!(test.reconcile().await, "NotSettled");
    assert_eq!(test.server.count(RESIZE), 0);
    test.clock.advance(MINUTE * 5);
    assert_eq!(test.reconcile().await, "InProgress");

    test.clock.advance(MINUTE);
    test.context
        .cache
        .set_pauses(ScalingPauses::new([("shop".into(), String::new())].into()));
    assert_eq!(test.reconcile().await, "Paused");
    assert_eq!(test.server.count(RESIZE), 1);
}

#[tokio::test]
async fn a_limit_range_shortens_a_resize() {
    let range = json!({"metadata": {"namespace": "shop", "name": "small"}, "spec": {"limits": [{"type": "Container", "max": {"cpu": "600m"}}]}});
    let mut test = Test::with(true, |server| {
        server.watch("/api/v1/limitranges", vec![range])
    })
    .await;
    test.server.asked("/api/v1/limitranges", 2).await;
    test.reconcile().await;
    assert_eq!(sent_requests(&test), json!({"cpu": "300m"}));
}

#[tokio::test]
async fn a_kill_is_answered_before_the_next_round() {
    let test = Test::new(true).await;
    let mut pod = resized_pod();
    pod["metadata"]["managedFields"][0]["time"] = json!(YESTERDAY);
    test.apply_pod(pod.clone());
    let context = test.context.clone();
    spawn("test", async move {
        context.control.run(&Resizer::new(&context)).await
    });
    test.server.asked(STATUS, 1).await;
    assert_eq!(test.server.count(RESIZE), 0);

    let run = json!({"reason": "OOMKilled", "startedAt": YESTERDAY, "finishedAt": NOW});
    pod["status"]["containerStatuses"][0]["lastState"] = json!({"terminated": run});
    test.apply_pod(pod);
    let round = test.context.clock.boottime() + MINUTE;
    eventually(|| {
        test.clock
            .advance(round.since(test.context.clock.boottime()) / 1_000);
        test.server.count(RESIZE) == 1
    })
    .await;
    assert!(sent_requests(&test)["memory"].is_string());
}

#[tokio::test]
async fn a_rollout_that_stands_still_settles() {
    let mut test = Test::new(true).await;
    let mut canary = pod("web-1");
    canary["metadata"]["labels"]["controller-revision-hash"] = json!("new");
    canary["status"] = json!({"phase": "Pending"});
    test.apply_pod(canary);
    assert_eq!(test.reconcile().await, "NotSettled");
    test.clock.advance(MINUTE * 5);
    assert_eq!(test.reconcile().await, "InProgress");
}

#[tokio::test]
async fn a_pod_that_would_get_a_default_limit_is_not_resized() {
    let range = json!({"metadata": {"namespace": "shop", "name": "new"}, "spec": {"limits": [{"type": "Container", "default": {"memory": "512Mi"}}]}});
    let mut test = Test::with(true, |server| {
        server.watch("/api/v1/limitranges", vec![range])
    })
    .await;
    test.server.asked("/api/v1/limitranges", 2).await;
    assert_eq!(test.reconcile().await, "LimitRange");
}

#[tokio::test]
async fn nothing_is_resized_while_limit_ranges_are_unknown() {
    let mut test = Test::new(true).await;
    let watch = DynamicWatch {
        resource: ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", "LimitRange")),
        namespace: Some("shop".into()),
        name: None,
        max_age: MINUTE,
    };
    for (observed, reason) in [
        (Observed::Failed(String::new()), "NotEnoughData"),
        (Observed::Working, "InProgress"),
    ] {
        let watches = &test.context.watches;
        watches.limit_ranges.lock().observe(&watch, &observed);
        assert_eq!(test.reconcile().await, reason);
    }
}

#[tokio::test]
async fn a_kill_stays_open_until_the_memory_has_grown() {
    let mut test = Test::new(true).await;
    let mut pod = resized_pod();
    let run = json!({"reason": "OOMKilled", "startedAt": YESTERDAY, "finishedAt": "2026-11-22T09:59:00Z"});
    pod["status"]["containerStatuses"][0]["lastState"] = json!({"terminated": run});
    // The second resize has left the memory as it was.
    for (resized, version, sent) in [(YESTERDAY, "8", 1), (NOW, "9", 2)] {
        pod["metadata"]["managedFields"][0]["time"] = json!(resized);
        pod["metadata"]["resourceVersion"] = json!(version);
        test.apply_pod(pod.clone());
        test.reconcile().await;
        assert_eq!(test.server.count(RESIZE), sent);
        assert!(sent_requests(&test)["memory"].is_string());
    }
}
