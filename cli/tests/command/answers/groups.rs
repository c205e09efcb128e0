//! `neap explain` of a group and its members.

use serde_json::json;

use super::{FakeCoordinator, as_of, details, list, stdout, target};

/// Explains `object` while the route's workload is at zero, and its only other member has `replicas`.
fn explain(object: &str, state: &str, replicas: i32) -> String {
    let mut front = target("web", ("neap", None), (0, 0));
    front["groupMembers"] = json!(["StatefulSet/db"]);
    let mut details = details("web", (0, 0));
    details["groups"] = json!([{"route": "HTTPScaledObject/web", "state": "Asleep", "members": [
        {"workload": "StatefulSet/db", "state": state, "replicas": replicas, "ready": replicas,
         "replicasBeforeSleep": (replicas == 0).then_some(2)}]}]);
    let coordinator = FakeCoordinator::start(&[
        ("/api/v1/targets", 200, list(&[front], &as_of(0))),
        ("/api/v1/targets/shop/web", 200, details),
    ]);
    stdout(&coordinator.neap(&["explain", object, "-n", "shop"]))
}

#[test]
fn the_explanation_of_a_member_begins_with_it() {
    let text = explain("sts/db", "Asleep", 0);
    let expected = "StatefulSet/db is asleep, with 0/0 pods ready; returns to 2 replicas.
It is in the group of HTTPScaledObject/web. The rest explains the workload of that route.

Name:";
    assert!(text.starts_with(expected), "{text}");
    let text = explain("deployment/web", "Asleep", 0);
    assert!(text.starts_with("Name:"), "{text}");
}

#[test]
fn a_group_is_asleep_only_if_its_members_are() {
    let text = explain("web", "Ready", 1);
    let expected = "/web: route at zero, 1 of 1 members running\n";
    assert!(text.contains(expected), "{text}");
    let text = explain("web", "Asleep", 0);
    assert!(text.contains("/web: asleep\n"), "{text}");
}
