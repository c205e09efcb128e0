//! `helm uninstall` with the chart's hook, behind Traefik.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use neap_e2e::{Bed, COORDINATOR, NEAP, ready_if, scaled_object, until};
use serde_json::json;
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::app::{PATIENCE, await_zero, deploy, route};
use crate::commands::{ensure_failed, helm, kubectl, neap, undo_with_kubectl};
use crate::environment::{SELECTOR, workload};
use crate::traefik::{Traefik, apply, ingress, route_service};

/// Has a group that sleeps, a worker at zero and an adopted HPA. Also the host of its route.
const ASLEEP: &str = "uninstall-asleep";
/// Has a route that gets requests all the time.
const WARM: &str = "uninstall-warm";
/// Has a route at zero, and a policy that refuses a selector for its Service.
const REFUSING: &str = "uninstall-refusing";
/// The chart with its defaults, except for the images and the requests of a bed.
const INSTALL: &str = "upgrade --install neap ../../charts/neap -f ../bed/values.yaml";
const WITH_ROUTES: &str = "--set interceptor.enabled=true,agent.enabled=false,coordinator.replicas=3,decision.reversalHoldSeconds=0";
const OF_HOOK: &str = "--all-namespaces -l app.kubernetes.io/name=neap-uninstall -o name";
const BINDINGS: &str = "clusterrolebindings,rolebindings";

async fn publish(bed: &Bed, traefik: &Traefik, ns: &str) -> Result<()> {
    deploy(bed, ns, "web", 1, "--service-ms=0").await?;
    let mut route = route("web", 100, 1);
    route["spec"]["host"] = json!(ns);
    route["metadata"]["annotations"] = json!({"neap.dev/wake-with": SELECTOR});
    bed.apply(ns, &route).await?;
    apply(ns, &[route_service(), ingress(ns, "web-neap")].concat()).await?;
    traefik.await_host(ns).await
}

async fn create_workloads(bed: &Bed) -> Result<()> {
    let mut database = workload("StatefulSet", "database", 2, &["wait"]).object();
    database["metadata"]["labels"] = json!({"environment": "preview"});
    database["metadata"]["annotations"] = json!({"neap.dev/disposable-data": "true"});
    let cron = json!([{"type": "cron", "metadata": {
        "timezone": "UTC", "start": "0 3 29 2 *", "end": "1 3 29 2 *", "desiredReplicas": "1"}}]);
    let disabled = json!({"selectPolicy": "Disabled"});
    for object in [
        database,
        workload("Deployment", "worker", 0, &["wait"]).object(),
        scaled_object("worker", "Deployment", "worker", cron, json!({})),
        workload("Deployment", "api", 1, &["wait"]).object(),
        json!({
            "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler",
            "metadata": {"name": "api", "annotations": {"neap.dev/adopt": "scaleUp=Max,scaleDown=Min"}},
            "spec": {
                "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "api"},
                "metrics": [{"type": "External", "external": {
                    "metric": {"name": "jobs"}, "target": {"type": "AverageValue", "averageValue": "1"}}}],
                "maxReplicas": 3, "behavior": {"scaleUp": disabled, "scaleDown": disabled},
            },
        }),
    ] {
        bed.apply(ASLEEP, &object).await?;
    }
    Ok(())
}

/// Returns the annotation of the HPA, and its two policies.
async fn adoption() -> Result<String> {
    let fields = r"{.metadata.annotations.neap\.dev/adopt} {.spec.behavior.scaleUp.selectPolicy} {.spec.behavior.scaleDown.selectPolicy}";
    kubectl(&format!("-n {ASLEEP} get hpa api -o 'jsonpath={fields}'")).await
}

async fn ensure_none(arguments: &str) -> Result<()> {
    let found = kubectl(&format!("get {arguments}")).await?;
    ensure!(found.is_empty(), "these are left: {found}");
    Ok(())
}

/// Makes the API server refuse a selector for the Services `ROUTE-neap` of one namespace.
async fn refuse_selectors() -> Result<()> {
    let metadata = json!({"name": REFUSING});
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["services"]});
    let namespace = json!({"matchLabels": {"kubernetes.io/metadata.name": REFUSING}});
    let check = json!({"expression": "!request.name.endsWith('-neap') || !has(object.spec.selector)", "message": "no selector here"});
    let objects = [
        (
            "ValidatingAdmissionPolicy",
            json!({
            "matchConstraints": {"resourceRules": [rule], "namespaceSelector": namespace}, "validations": [check]}),
        ),
        (
            "ValidatingAdmissionPolicyBinding",
            json!({"policyName": REFUSING, "validationActions": ["Deny"]}),
        ),
    ];
    for (kind, spec) in objects {
        let object = json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec});
        apply(REFUSING, &object.to_string()).await?;
    }
    Ok(())
}

/// Serves the metric of the HPA from this machine, and waits until the HPA controller follows it.
async fn await_hpa_controller(bed: &Bed) -> Result<()> {
    const PORT: u16 = 18_443;
    const NAME: &str = "v1beta1.external.metrics.k8s.io";
    let (address, folder) = (std::env::var("NEAP_BED_NODE_IP")?, tempfile::tempdir()?);
    let script = r#"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=adapter -keyout "$1/key" -out "$1/crt" 2>/dev/null &&
        cat "$1/crt" >>"$1/key" && exec /usr/bin/python3 -B tests/http/external_metrics.py "$2" "$3" "$1/key""#;
    let _adapter = Command::new("sh")
        .args(["-c", script, "sh"])
        .arg(folder.path())
        .args([&address, &PORT.to_string()])
        .kill_on_drop(true)
        .spawn()?;
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "adapter"},
        "spec": {"ports": [{"port": PORT}]}});
    let endpoints = json!({"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "adapter"},
        "subsets": [{"addresses": [{"ip": address}], "ports": [{"port": PORT}]}]});
    apply(ASLEEP, &format!("{service}{endpoints}")).await?;
    let spec = json!({"group": "external.metrics.k8s.io", "version": "v1beta1", "insecureSkipTLSVerify": true,
        "groupPriorityMinimum": 100, "versionPriority": 100, "service": {"namespace": ASLEEP, "name": "adapter", "port": PORT}});
    let api = json!({"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": NAME}, "spec": spec});
    let _unregister = undo_with_kubectl(format!("delete apiservice {NAME}"));
    apply(ASLEEP, &api.to_string()).await?;
    bed.await_replicas("Deployment", ASLEEP, "api", 2 * PATIENCE, |n| n == 3)
        .await
        .map(drop)
}

/// Sends requests to the warm route until `change` has ended, and fails if one is lost.
async fn under_load(
    traefik: &Traefik,
    what: &str,
    change: impl Future<Output = Result<()>>,
) -> Result<()> {
    let has_ended = Cell::new(false);
    let change = async {
        change.await?;
        has_ended.set(true);
        Ok(())
    };
    let requests = async {
        let mut count = 0;
        while !has_ended.get() {
            let answer = traefik.client.answer(WARM).await;
            answer.with_context(|| format!("request {count} during {what}"))?;
            count += 1;
            sleep(Duration::from_millis(50)).await;
        }
        anyhow::Ok(count)
    };
    let ((), count) = tokio::try_join!(change, requests)?;
    println!("observed: {count} requests succeeded during {what}");
    Ok(())
}

/// Uninstalls Neap, and waits until only the ended pod of the hook is left. Returns the hook's log.
async fn uninstall(bed: &Bed) -> Result<String> {
    helm(&format!("uninstall neap -n {NEAP} --wait")).await?;
    until("the end of Neap's pods", PATIENCE, || async {
        let pods = bed
            .pods(NEAP, "app.kubernetes.io/name!=neap-uninstall")
            .await?;
        ready_if(pods.len(), |n| *n == 0)
    })
    .await?;
    let pods = "-l job-name=neap-uninstall --prefix --tail=-1 --ignore-errors";
    kubectl(&format!("-n {NEAP} logs {pods}")).await
}

/// Checks that all of `ASLEEP` and `WARM` runs without Neap.
async fn ensure_independent(bed: &Bed, traefik: &Traefik) -> Result<()> {
    for host in [ASLEEP, WARM].repeat(10) {
        traefik.client.answer(host).await?;
    }
    for (kind, name, replicas) in [("StatefulSet", "database", 2), ("Deployment", "worker", 1)] {
        ensure!(bed.replicas(kind, ASLEEP, name).await? == replicas);
        bed.await_ready(kind, ASLEEP, name, PATIENCE).await?;
    }
    ensure!(adoption().await? == " Max Min");
    for ns in [ASLEEP, WARM] {
        let of_neap = "-l endpointslice.kubernetes.io/managed-by=neap.dev";
        ensure_none(&format!("endpointslices -n {ns} {of_neap} -o name")).await?;
        ensure_none(&format!(
            "scaledobjects -n {ns} -o 'jsonpath={{..finalizers}}'"
        ))
        .await?;
    }
    ensure_none(&format!("clusterroles,clusterrolebindings {OF_HOOK}")).await?;
    await_hpa_controller(bed).await
}

/// The suite runs this after the others, because it installs Neap with its own values, and removes it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --uninstall"]
async fn zz_an_uninstall_strands_nothing_and_a_reinstall_loses_no_request() -> Result<()> {
    let (bed, traefik) = (Bed::connect().await?, Traefik::start(&[])?);
    let level = format!("label --overwrite namespace {NEAP} pod-security.kubernetes.io/enforce");
    let _unlabel = undo_with_kubectl(format!("{level}-"));
    kubectl(&format!("{level}=restricted")).await?;
    let install = format!("{INSTALL} -n {NEAP} {WITH_ROUTES} --wait");
    helm(&install).await?;
    // RBAC allows this, so only the chart's policy refuses it.
    let user = format!("system:serviceaccount:{NEAP}:{COORDINATOR}");
    let create = format!("-n {NEAP} create secret generic other --dry-run=server --as={user}");
    ensure_failed(kubectl(&create).await, "only create the Secret neap-ca")?;

    for ns in [ASLEEP, WARM, REFUSING] {
        bed.namespace(ns).await?;
    }
    let policy = "validatingadmissionpolicy,validatingadmissionpolicybinding";
    let delete_policy = format!("delete {policy} {REFUSING} --ignore-not-found");
    let _allow = undo_with_kubectl(delete_policy.clone());
    refuse_selectors().await?;
    create_workloads(&bed).await?;
    for ns in [ASLEEP, REFUSING, WARM] {
        publish(&bed, &traefik, ns).await?;
    }
    for ns in [ASLEEP, REFUSING] {
        await_zero(&bed, ns, "web").await?;
    }
    bed.await_replicas("StatefulSet", ASLEEP, "database", PATIENCE, |n| n == 0)
        .await?;
    let named = format!("the namespace {REFUSING} is skipped: Service {REFUSING}/web-neap");
    let check = format!("cleanup --before-uninstall --dry-run -n {NEAP}");
    ensure_failed(neap(&check).await, &named)?;
    ensure!(bed.replicas("StatefulSet", NEAP, COORDINATOR).await? == 3);

    under_load(&traefik, "the uninstall", async {
        let log = uninstall(&bed).await?;
        ensure!(log.contains(&named), "{log}");
        Ok(())
    })
    .await?;
    ensure_independent(&bed, &traefik).await?;
    ensure!(bed.replicas("Deployment", REFUSING, "web").await? == 0);
    // The cleanup does what the policy allows, and then the rest.
    let cleanup = format!("cleanup -n {NEAP}");
    ensure_failed(neap(&cleanup).await, "no selector here")?;
    ensure!(bed.replicas("Deployment", REFUSING, "web").await? == 1);
    kubectl(&delete_policy).await?;
    until("the cleanup", PATIENCE, || async {
        ready_if(neap(&cleanup).await?, |_| true)
    })
    .await?;
    ensure_none(&format!("{BINDINGS},roles,serviceaccounts,jobs {OF_HOOK}")).await?;

    under_load(&traefik, "the reinstall", async {
        let cooldown = json!({"spec": {"cooldownPeriod": 2}});
        bed.merge(
            "keda.sh/v1alpha1",
            "ScaledObject",
            ASLEEP,
            "worker",
            cooldown,
        )
        .await?;
        helm(&install).await?;
        // The route has the same cooldown, so it would go to zero at about the same time.
        bed.await_replicas("Deployment", ASLEEP, "worker", PATIENCE, |n| n == 0)
            .await?;
        sleep(Duration::from_secs(30)).await;
        ensure!(bed.replicas("Deployment", WARM, "web").await? == 1);
        uninstall(&bed).await.map(drop)
    })
    .await?;
    for ns in [ASLEEP, WARM, REFUSING] {
        bed.drop_namespace(ns).await;
    }
    Ok(())
}

/// Runs Helm 4. The bed has Helm 3.
async fn helm_4(arguments: &str) -> Result<String> {
    let mut command = Command::new(std::env::var("NEAP_HELM_4")?);
    let output = command
        .args(arguments.split(' '))
        .args(["-n", NEAP])
        .output()
        .await?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(output.status.success(), "{arguments}: {text}");
    Ok(text)
}

#[tokio::test]
#[ignore = "needs a bed: tests/run http --uninstall"]
async fn zz_a_failed_install_can_be_removed() -> Result<()> {
    let ensure_removed = async || {
        ensure_failed(helm_4("status neap").await, "not found")?;
        ensure_none(&format!("statefulsets -n {NEAP} -o name")).await
    };
    helm_4("uninstall neap --ignore-not-found --no-hooks --wait").await?;
    let install = format!(
        "{INSTALL} --wait --timeout 5s --set image.pullPolicy=Never,coordinator.replicas=3"
    );

    let failed = helm_4(&format!("{install},coordinator.image.tag=missing")).await;
    ensure_failed(failed, "not ready")?;
    helm_4("uninstall neap --wait").await?;
    ensure_removed().await?;

    // The hook's own image is missing too.
    let failed = helm_4(&format!("{install},image.registry=localhost/missing")).await;
    ensure_failed(failed, "not ready")?;
    let began = Instant::now();
    ensure_failed(helm_4("uninstall neap").await, "if-this-fails-add-no-hooks")?;
    ensure!(began.elapsed() < Duration::from_secs(120));
    helm_4("uninstall neap --no-hooks --wait").await?;
    ensure_removed().await?;
    neap(&format!("cleanup -n {NEAP}")).await?;
    ensure_none(&format!("{BINDINGS},roles,serviceaccounts,jobs {OF_HOOK}")).await
}
