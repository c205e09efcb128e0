//! What the chart's admission policy lets a coordinator do to pods.

use anyhow::{Result, ensure};
use kube::ResourceExt;
use kube::api::{DeleteParams, Patch, PatchParams};
use neap_e2e::{Bed, NEAP};
use serde_json::{Value, json};

use super::{HELD, PATIENCE, deployment, opt_in, send_pods_to};

const NS: &str = "drain-policy";
const OTHER: &str = "drain-policy-other";
const HASH: &str = "pod-template-hash";

#[tokio::test]
#[ignore = "needs a bed: tests/run drains --policy"]
async fn a_coordinator_may_only_begin_and_end_holds_in_labelled_namespaces() -> Result<()> {
    let admin = Bed::connect().await?;
    opt_in(&admin, NS).await?;
    admin.namespace(OTHER).await?;
    send_pods_to("node1").await?;
    let mut config = kube::Config::infer().await?;
    config.auth_info.impersonate = Some(format!("system:serviceaccount:{NEAP}:neap-coordinator"));
    let mut coordinator = admin.clone();
    coordinator.client = config.try_into()?;
    for namespace in [NS, OTHER] {
        admin.apply(namespace, &deployment("web", 0)).await?;
    }
    for namespace in [NS, OTHER] {
        admin
            .await_ready("Deployment", namespace, "web", PATIENCE)
            .await?;
        let pod = admin.pods(namespace, "app=web").await?.remove(0);
        let (name, hash, owner) = (
            pod.name_any(),
            &pod.labels()[HASH],
            &pod.owner_references()[0].uid,
        );
        let begin = json!({"metadata": {
            "labels": {HASH: null, HELD: hash},
            "annotations": {"neap.dev/hold": "{}", "karpenter.sh/do-not-disrupt": "1h"},
            "ownerReferences": [{"uid": owner, "controller": false}],
        }});
        let with = |pointer: &str, key: &str, value: Value| {
            let mut patch = begin.clone();
            if let Some(parent) = patch.pointer_mut(pointer) {
                parent[key] = value;
            }
            patch
        };
        let stranger =
            json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": "none", "uid": "none"}]);
        let pods = coordinator.objects("v1", "Pod", namespace)?;
        for (patch, is_allowed) in [
            (begin.clone(), namespace == NS),
            (with("/metadata/labels", HELD, json!("another")), false),
            (with("/metadata/labels", "app", json!("another")), false),
            (
                with("/metadata/annotations", "example.com/a", json!("b")),
                false,
            ),
            (with("/metadata", "ownerReferences", stranger), false),
            (
                with("/metadata/ownerReferences/0", "name", json!("another")),
                false,
            ),
            (
                with("/metadata", "finalizers", json!(["example.com/a"])),
                false,
            ),
            (
                with(
                    "",
                    "spec",
                    json!({"containers": [{"name": "web", "image": "localhost/another:1"}]}),
                ),
                false,
            ),
            (json!({"metadata": {"labels": {HASH: "another"}}}), false),
            (json!({"metadata": {"labels": {HASH: null}}}), false),
            (
                json!({"metadata": {"annotations": {"controller.kubernetes.io/pod-deletion-cost": "1"}}}),
                false,
            ),
        ] {
            let result = pods
                .patch(
                    &name,
                    &PatchParams::default().dry_run(),
                    &Patch::Strategic(&patch),
                )
                .await;
            let refusal = result.err().map(|error| error.to_string());
            let is_refused = refusal
                .as_ref()
                .is_some_and(|text| text.contains("Neap may not"));
            ensure!(
                if is_allowed {
                    refusal.is_none()
                } else {
                    is_refused
                },
                "{namespace}: {patch}: {refusal:?}"
            );
        }
        let deleted = pods.delete(&name, &DeleteParams::default().dry_run()).await;
        ensure!(
            deleted.is_err_and(|error| error.to_string().contains("forbidden")),
            "it may delete pods"
        );
    }
    Ok(())
}
