//! Checks with a real Prometheus that alerts fire for real faults. `tests/chart/monitoring` has a case for every alert.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, DynamicObject, Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Api, ResourceExt};
use neap_e2e::{
    Bed, COORDINATOR, COORDINATOR_PODS, NEAP, REFUSING_SOURCE, Undo, Workload, paused_deployment,
    ready_if, scaled_object, until,
};
use serde_json::{Value, json};

use crate::release::{bed_command, kubectl, run};
use crate::targets::{COORDINATORS, MINUTE, Targets, await_agents, scale_by_pod_count};

const NS: &str = "alerts";
/// Namespace with a ResourceQuota.
const LIMITED_NS: &str = "alerts-limited";
/// Listen address, in the network namespace of the bed.
const ADDRESS: &str = "127.0.0.1:9790";
/// File from which Prometheus reads its scrape targets.
const COORDINATORS_FILE: &str = "coordinators.json";
/// From this number of elections on, the alert fires and `neap doctor` warns.
const REPEATED_ELECTIONS: usize = 3;

/// A Prometheus that scrapes the coordinators and evaluates the chart's alerts. The `for` durations are removed, so
/// that alerts fire at once.
struct Prometheus {
    process: Child,
    folder: tempfile::TempDir,
    http: reqwest::Client,
}

impl Prometheus {
    /// Starts it with a token, without which the coordinators omit the series that name workloads.
    fn start(token: &str) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let rules = std::fs::read_to_string("../../charts/neap/files/alerts.yaml")?;
        let without_waits: Vec<&str> = rules
            .lines()
            .filter(|line| !line.trim_start().starts_with("for: "))
            .filter(|line| !line.contains("_over_time(hpa:neap_at_max:bool"))
            .collect();
        std::fs::write(folder.path().join("alerts.yaml"), without_waits.join("\n"))?;
        let config = folder.path().join("prometheus.json");
        // JSON is YAML.
        std::fs::write(&config, prometheus_config(token)?.to_string())?;
        let process = Command::new("prometheus")
            .arg(format!("--config.file={}", config.display()))
            .arg(format!(
                "--storage.tsdb.path={}",
                folder.path().join("data").display()
            ))
            .arg(format!("--web.listen-address={ADDRESS}"))
            .stderr(Stdio::null())
            .spawn()
            .context("prometheus")?;
        Ok(Self {
            process,
            folder,
            http: reqwest::Client::new(),
        })
    }

    async fn get(&self, path: &str) -> Result<Value> {
        let answer = self
            .http
            .get(format!("http://{ADDRESS}{path}"))
            .timeout(Duration::from_secs(5))
            .send()
            .await?
            .error_for_status()?;
        Ok(serde_json::from_str(&answer.text().await?)?)
    }

    /// Writes the addresses of the coordinators, and waits until all are scraped.
    async fn scrape_coordinators(&self, bed: &Bed) -> Result<()> {
        until("Prometheus to scrape every coordinator", MINUTE, || async {
            let pods = bed.pods(NEAP, COORDINATOR_PODS).await?;
            let (addresses, groups): (Vec<String>, Vec<Value>) = pods
                .iter()
                .filter_map(|pod| {
                    let address = format!("{}:9702", pod.status.as_ref()?.pod_ip.as_ref()?);
                    let group = json!({"targets": [address], "labels": {"pod": pod.name_any()}});
                    Some((address, group))
                })
                .unzip();
            let list = Value::from(groups);
            std::fs::write(self.folder.path().join(COORDINATORS_FILE), list.to_string())?;
            let targets = self.get("/api/v1/targets?state=active").await?;
            let targets = targets["data"]["activeTargets"].as_array().cloned();
            let mut up: Vec<String> = targets
                .unwrap_or_default()
                .iter()
                .filter(|target| target["health"] == "up")
                .filter_map(|target| Some(target["labels"]["instance"].as_str()?.to_owned()))
                .collect();
            up.sort();
            ready_if((up, addresses), |(up, addresses)| {
                up.len() == COORDINATORS && addresses.iter().all(|one| up.contains(one))
            })
        })
        .await?;
        Ok(())
    }

    /// Returns the labels of each firing alert.
    async fn firing_labels(&self) -> Result<Vec<Value>> {
        let all = self.get("/api/v1/alerts").await?;
        let all = all["data"]["alerts"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        Ok(all
            .iter()
            .filter(|alert| alert["state"] == "firing")
            .map(|alert| alert["labels"].clone())
            .collect())
    }

    /// Returns the names of the firing alerts.
    async fn firing(&self) -> Result<Vec<String>> {
        let all = self.firing_labels().await?;
        let names = all.iter().filter_map(|labels| labels["alertname"].as_str());
        Ok(names.map(str::to_owned).collect())
    }

    async fn await_firing(&self, alert: &str) -> Result<()> {
        let since = Timestamp::now();
        let what = format!("{alert} to fire");
        until(&what, 2 * MINUTE, || async {
            ready_if(self.firing().await?, |all| {
                all.iter().any(|one| one == alert)
            })
        })
        .await?;
        let after = Timestamp::now().duration_since(since).as_secs_f64();
        println!("observed: {alert} fired after {after:.1} s");
        Ok(())
    }

    async fn await_resolved(&self, alert: &str) -> Result<()> {
        let what = format!("{alert} to resolve");
        until(&what, 2 * MINUTE, || async {
            ready_if(self.firing().await?, |all| {
                all.iter().all(|one| one != alert)
            })
        })
        .await?;
        Ok(())
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Returns a token of the ServiceAccount that may read only metrics.
fn metrics_token() -> Result<String> {
    let output = bed_command("NEAP_BED_KUBECTL")?
        .args([
            "-n",
            NEAP,
            "create",
            "token",
            "neap-metrics",
            "--audience=neap",
        ])
        .output()?;
    ensure!(output.status.success(), "kubectl create token: {output:?}");
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// The suite derives the labels and relabelings from the chart's PodMonitor.
fn prometheus_config(token: &str) -> Result<Value> {
    let scrape = std::env::var("NEAP_SCRAPE_CONFIG")
        .context("NEAP_SCRAPE_CONFIG is not set: run tests/run failover --alerts")?;
    let mut scrape: Value = serde_json::from_str(&scrape)?;
    scrape["authorization"] = json!({"credentials": token});
    scrape["file_sd_configs"] = json!([{"files": [COORDINATORS_FILE]}]);
    Ok(json!({
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": ["alerts.yaml"],
        "scrape_configs": [scrape],
    }))
}

/// Suspends one leader after the other. To a process, that is the same as getting no CPU.
async fn check_elections_alert_and_doctor(bed: &Bed, prometheus: &Prometheus) -> Result<()> {
    let mut suspended = BTreeSet::new();
    for _ in 0..REPEATED_ELECTIONS {
        suspended.insert(suspend_leader_until_replaced(bed).await?);
    }
    bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
    // The followers count these elections as "network", which the rule has to leave out.
    until("NeapRepeatedElections to blame the CPU", MINUTE, || async {
        let mut alerts = prometheus.firing_labels().await?;
        alerts.retain(|labels| labels["alertname"] == "NeapRepeatedElections");
        ready_if(alerts, |all| {
            let blames = |cause: &str| all.iter().any(|labels| labels["cause"] == cause);
            blames("cpu") && !blames("network")
        })
    })
    .await?;
    println!("observed: NeapRepeatedElections fired with the cause cpu");

    // It also counts the elections of earlier tests, so it may name further causes.
    let check = doctor_check("elections")?;
    let message = check["message"].as_str().unwrap_or_default();
    let blames_suspended = message.split("; ").any(|finding| {
        finding.contains("too little CPU") && suspended.iter().all(|pod| finding.contains(pod))
    });
    ensure!(
        check["status"] == "warning" && blames_suspended,
        "expected a warning about too little CPU for {suspended:?}, found {check}"
    );
    println!("observed: neap doctor warns: {message}");
    Ok(())
}

/// Returns the name of the former leader.
async fn suspend_leader_until_replaced(bed: &Bed) -> Result<String> {
    let all = bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
    let (leader, follower) = (&all[0], &all[1]);
    bed.suspend(&leader.pod, COORDINATOR).await?;
    until("another leader", MINUTE, || async {
        let status = bed.coordinator(follower.pod.clone()).await?.status;
        ready_if(status["leader"]["name"].clone(), |name| {
            name.is_string() && *name != leader.name()
        })
    })
    .await?;
    bed.signal(&leader.pod, COORDINATOR, "CONT")?;
    Ok(leader.name())
}

/// Returns one check of `neap doctor`. Ignores the exit code, which depends on all checks.
fn doctor_check(id: &str) -> Result<Value> {
    let output = bed_command("NEAP_BED_COMMAND")?
        .args(["doctor", "-n", NEAP, "-o", "json"])
        .output()
        .context("neap doctor")?;
    let report: Value = serde_json::from_slice(&output.stdout)
        .with_context(|| format!("neap doctor: {output:?}"))?;
    let mut checks = report["checks"].as_array().into_iter().flatten();
    let check = checks.find(|check| check["id"] == id).cloned();
    check.with_context(|| format!("no check {id} in {report}"))
}

/// Suspends one of three members.
async fn check_lost_coordinator_alert(bed: &Bed, prometheus: &Prometheus) -> Result<()> {
    let all = bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
    bed.signal(&all[2].pod, COORDINATOR, "STOP")?;
    let fired = prometheus.await_firing("NeapCoordinatorLost").await;
    let _ = bed.signal(&all[2].pod, COORDINATOR, "CONT");
    fired?;
    prometheus.await_resolved("NeapCoordinatorLost").await
}

/// Suspends two of three members.
async fn check_majority_alerts(bed: &Bed, prometheus: &Prometheus) -> Result<()> {
    let all = bed.await_healthy(COORDINATORS, 2 * MINUTE).await?;
    for one in &all[..2] {
        bed.signal(&one.pod, COORDINATOR, "STOP")?;
    }
    let fired = async {
        prometheus.await_firing("NeapNoLeader").await?;
        prometheus.await_firing("NeapNoQuorum").await
    };
    let fired = fired.await;
    for one in &all[..2] {
        // The kubelet may have killed the process by now.
        let _ = bed.signal(&one.pod, COORDINATOR, "CONT");
    }
    fired?;
    bed.await_healthy(COORDINATORS, 3 * MINUTE).await?;
    prometheus.await_resolved("NeapNoQuorum").await?;
    prometheus.await_resolved("NeapNoLeader").await
}

/// Suspends an agent.
async fn check_agent_alert(bed: &Bed, prometheus: &Prometheus) -> Result<()> {
    // A new leader counts an agent as missing only if it has received reports from it.
    await_agents(bed).await?;
    let agents = bed.pods(NEAP, "app.kubernetes.io/name=neap-agent").await?;
    let agent = agents.first().context("no agent")?;
    bed.signal(agent, "neap-agent", "STOP")?;
    let fired = prometheus.await_firing("NeapAgentsMissing").await;
    let _ = bed.signal(agent, "neap-agent", "CONT");
    fired?;
    prometheus.await_resolved("NeapAgentsMissing").await
}

/// Creates a trigger whose server does not exist.
async fn check_signal_alert(bed: &Bed, prometheus: &Prometheus) -> Result<()> {
    bed.apply(NS, &paused_deployment("mute", 1)).await?;
    let trigger = json!([{"type": "prometheus", "metadata": {
        "serverAddress": REFUSING_SOURCE, "query": "up", "threshold": "1"}}]);
    let rest = json!({"minReplicaCount": 1, "pollingInterval": 1});
    bed.apply(
        NS,
        &scaled_object("mute", "Deployment", "mute", trigger, rest),
    )
    .await?;
    prometheus.await_firing("NeapSignalsStale").await?;
    let objects = bed.objects("keda.sh/v1alpha1", "ScaledObject", NS)?;
    objects.delete("mute", &DeleteParams::default()).await?;
    prometheus.await_resolved("NeapSignalsStale").await
}

/// Creates two targets that need more replicas than their maximum. The first has a fixed size.
async fn check_maximum_alert(bed: &Bed, prometheus: &Prometheus) -> Result<()> {
    for (name, minimum) in [("fixed", 2), ("small", 1)] {
        bed.apply(NS, &paused_deployment(name, 1)).await?;
        let mut object = scale_by_pod_count(name, "all", 0);
        object["spec"]["minReplicaCount"] = json!(minimum);
        object["spec"]["maxReplicaCount"] = json!(2);
        bed.apply(NS, &object).await?;
        let query = format!(
            "/api/v1/query?query=hpa:neap_at_max:bool{{horizontalpodautoscaler='keda-hpa-{name}'}}"
        );
        until("Prometheus to see the maximum", MINUTE, || async {
            ready_if(prometheus.get(&query).await?, |answer| {
                answer["data"]["result"][0]["value"][1] == "1"
            })
        })
        .await?;
    }
    prometheus.await_firing("NeapAtMax").await?;
    let firing = prometheus.firing_labels().await?;
    let is_fixed = |labels: &Value| labels["horizontalpodautoscaler"] == "keda-hpa-fixed";
    ensure!(!firing.iter().any(is_fixed), "{firing:?}");
    Ok(())
}

/// Creates a ScaledObject before its workload.
async fn check_missing_workload_alert(bed: &Bed, prometheus: &Prometheus) -> Result<()> {
    bed.apply(NS, &scale_by_pod_count("absent", "all", 300))
        .await?;
    prometheus.await_firing("NeapScaledObjectInvalid").await?;
    bed.apply(NS, &paused_deployment("absent", 1)).await?;
    prometheus.await_resolved("NeapScaledObjectInvalid").await
}

/// Hands back a ScaledObject with the longest name that is allowed.
async fn check_handback_alert(bed: &Bed, prometheus: &Prometheus) -> Result<()> {
    let name = "n".repeat(63);
    bed.apply(NS, &paused_deployment(&name, 1)).await?;
    bed.apply(NS, &scale_by_pod_count(&name, "all", 300))
        .await?;
    bed.await_replicas("Deployment", NS, &name, MINUTE, |n| n == 3)
        .await?;
    let neap =
        |verb: &str| run(bed_command("NEAP_BED_COMMAND")?.args([verb, name.as_str(), "-n", NS]));
    neap("handback")?;
    prometheus.await_firing("NeapHandedBack").await?;
    neap("takeback")?;
    prometheus.await_resolved("NeapHandedBack").await
}

/// Creates a namespace with room for one small pod, and none for Jobs.
async fn create_limited_namespace(bed: &Bed) -> Result<()> {
    bed.namespace(LIMITED_NS).await?;
    let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "small"},
        "spec": {"hard": {"requests.memory": "120Mi", "count/jobs.batch": "0"}}});
    bed.apply(LIMITED_NS, &quota).await?;
    let quotas = bed.objects("v1", "ResourceQuota", LIMITED_NS)?;
    until("the quota to apply", 2 * MINUTE, || async {
        let quota = quotas.get("small").await?;
        ready_if(quota.data["status"]["used"].clone(), Value::is_object)
    })
    .await?;
    Ok(())
}

/// Asks for more memory than the quota allows. The pod keeps running.
async fn check_resize_alert(bed: &Bed, prometheus: &Prometheus) -> Result<()> {
    let workload = Workload {
        name: "app",
        kind: "Deployment",
        args: &["wait"],
        replicas: 1,
        cpu_request: Some("40m"),
    };
    let mut deployment = workload.object();
    let container = &mut deployment["spec"]["template"]["spec"]["containers"][0];
    container["resources"]["requests"]["memory"] = json!("100Mi");
    bed.apply(LIMITED_NS, &deployment).await?;
    let (version, kind) = ("autoscaling.k8s.io/v1", "VerticalPodAutoscaler");
    let vpa = json!({"apiVersion": version, "kind": kind, "metadata": {"name": "app"}, "spec": {
        "targetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "app"},
        "resourcePolicy": {"containerPolicies": [{"containerName": "*", "minAllowed": {"memory": "200Mi"}}]},
    }});
    bed.apply(LIMITED_NS, &vpa).await?;
    // While the pod starts, the alert may fire with another reason.
    until(
        "NeapResizeBlocked to blame the quota",
        3 * MINUTE,
        || async {
            ready_if(prometheus.firing_labels().await?, |all| {
                all.iter().any(|labels| {
                    labels["alertname"] == "NeapResizeBlocked"
                        && labels["reason"] == "QuotaExceeded"
                })
            })
        },
    )
    .await?;
    println!("observed: NeapResizeBlocked fired with the reason QuotaExceeded");
    let vpas = bed.objects(version, kind, LIMITED_NS)?;
    vpas.delete("app", &DeleteParams::default()).await?;
    prometheus.await_resolved("NeapResizeBlocked").await
}

/// Creates a ScaledJob whose server does not exist, and one whose Jobs the quota refuses. Each is polled only once.
async fn check_scaled_job_alerts(bed: &Bed, prometheus: &Prometheus) -> Result<()> {
    let failing = json!({"type": "prometheus", "metadata": {
        "serverAddress": REFUSING_SOURCE, "query": "up", "threshold": "1"}});
    // It counts the pod of `check_resize_alert`.
    let active = json!({"type": "kubernetes-workload", "metadata": {"podSelector": "app=app", "value": "1"}});
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "none", "image": "localhost/none:none"}]});
    let objects = bed.objects("keda.sh/v1alpha1", "ScaledJob", LIMITED_NS)?;
    for (name, trigger, alert) in [
        ("mute", failing, "NeapScaledJobFailing"),
        ("refused", active, "NeapScaleWritesFailing"),
    ] {
        let object = json!({"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledJob", "metadata": {"name": name},
            "spec": {"pollingInterval": 600, "jobTargetRef": {"template": {"spec": pod}}, "triggers": [trigger]}});
        bed.apply(LIMITED_NS, &object).await?;
        prometheus.await_firing(alert).await?;
        objects.delete(name, &DeleteParams::default()).await?;
        prometheus.await_resolved(alert).await?;
    }
    Ok(())
}

/// Changes the replicas of a target repeatedly.
async fn check_contested_alert(bed: &Bed, prometheus: &Prometheus) -> Result<()> {
    bed.apply(NS, &paused_deployment("fought", 1)).await?;
    bed.apply(NS, &scale_by_pod_count("fought", "all", 300))
        .await?;
    for _ in 0..4 {
        bed.await_replicas("Deployment", NS, "fought", MINUTE, |n| n == 3)
            .await?;
        bed.merge(
            "apps/v1",
            "Deployment",
            NS,
            "fought",
            json!({"spec": {"replicas": 9}}),
        )
        .await?;
    }
    prometheus.await_firing("NeapTargetContested").await
}

/// Makes the API server reject scale writes with 429.
async fn check_throttling_alert(targets: &mut Targets, prometheus: &Prometheus) -> Result<()> {
    let bed = targets.bed.clone();
    let cluster_wide = |kind: &str, plural: &str| -> Api<DynamicObject> {
        let kind = GroupVersionKind::gvk("flowcontrol.apiserver.k8s.io", "v1", kind);
        Api::all_with(
            bed.client.clone(),
            &ApiResource::from_gvk_with_plural(&kind, plural),
        )
    };
    let levels = cluster_wide("PriorityLevelConfiguration", "prioritylevelconfigurations");
    let schemas = cluster_wide("FlowSchema", "flowschemas");
    let level = json!({
        "apiVersion": "flowcontrol.apiserver.k8s.io/v1",
        "kind": "PriorityLevelConfiguration",
        "metadata": {"name": "no-scales"},
        "spec": {"type": "Limited", "limited": {
            "nominalConcurrencyShares": 0, "lendablePercent": 0, "borrowingLimitPercent": 0,
            "limitResponse": {"type": "Reject"}}},
    });
    let schema = json!({
        "apiVersion": "flowcontrol.apiserver.k8s.io/v1",
        "kind": "FlowSchema",
        "metadata": {"name": "no-scales"},
        "spec": {
            "matchingPrecedence": 2,
            "priorityLevelConfiguration": {"name": "no-scales"},
            "rules": [{
                "subjects": [{"kind": "ServiceAccount",
                              "serviceAccount": {"name": COORDINATOR, "namespace": NEAP}}],
                "resourceRules": [{"verbs": ["*"], "apiGroups": ["apps"],
                                   "resources": ["deployments/scale"], "namespaces": [NS]}],
            }],
        },
    });
    let params = PatchParams::apply("e2e").force();
    let end_throttling =
        Undo::new(async || kubectl("delete flowschema,prioritylevelconfiguration no-scales"));
    levels
        .patch("no-scales", &params, &Patch::Apply(&level))
        .await?;
    schemas
        .patch("no-scales", &params, &Patch::Apply(&schema))
        .await?;
    targets.increase_load().await?;
    prometheus.await_firing("NeapApiThrottled").await?;
    end_throttling.run().await?;
    targets.await_scaled().await
}

/// Replaces the CA by one that expires in three days. Certificates expire with their CA.
async fn check_certificate_alert(bed: &Bed, prometheus: &Prometheus) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let path = |name: &str| folder.path().join(name).display().to_string();
    let output = Command::new("openssl")
        .args(["req", "-x509", "-nodes", "-days", "3", "-subj", "/CN=neap"])
        .args(["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"])
        .args(["-addext", "keyUsage=critical,keyCertSign,cRLSign"])
        .args(["-keyout", &path("tls.key"), "-out", &path("tls.crt")])
        .output()
        .context("openssl")?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let secrets: Api<Secret> = Api::namespaced(bed.client.clone(), NEAP);
    let read = |name: &str| std::fs::read_to_string(Path::new(&path(name)));
    let data = json!({"stringData": {"tls.crt": read("tls.crt")?, "tls.key": read("tls.key")?}});
    secrets
        .patch("neap-ca", &PatchParams::default(), &Patch::Merge(&data))
        .await?;
    bed.delete_pods(NEAP, COORDINATOR_PODS).await?;
    bed.await_healthy(COORDINATORS, 3 * MINUTE).await?;
    prometheus.scrape_coordinators(bed).await?;
    prometheus.await_firing("NeapCertificateExpires").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --alerts"]
async fn zz_each_alert_fires_for_its_cause() -> Result<()> {
    let mut targets = Targets::start(NS).await?;
    targets.delete_failing_target().await?;
    targets.increase_load().await?;
    targets.await_scaled().await?;
    let bed = targets.bed.clone();
    let prometheus = Prometheus::start(&metrics_token()?)?;
    prometheus.scrape_coordinators(&bed).await?;
    // Without a scrape there is no leader, so NeapNoLeader fires at first.
    until("no alert of a healthy cluster", MINUTE, || async {
        ready_if(prometheus.firing().await?, Vec::is_empty)
    })
    .await?;
    // First, because other faults cause elections too.
    check_elections_alert_and_doctor(&bed, &prometheus).await?;
    check_lost_coordinator_alert(&bed, &prometheus).await?;
    check_majority_alerts(&bed, &prometheus).await?;
    check_agent_alert(&bed, &prometheus).await?;
    check_signal_alert(&bed, &prometheus).await?;
    check_maximum_alert(&bed, &prometheus).await?;
    check_missing_workload_alert(&bed, &prometheus).await?;
    check_handback_alert(&bed, &prometheus).await?;
    create_limited_namespace(&bed).await?;
    check_resize_alert(&bed, &prometheus).await?;
    check_scaled_job_alerts(&bed, &prometheus).await?;
    bed.drop_namespace(LIMITED_NS).await;
    check_contested_alert(&bed, &prometheus).await?;
    check_throttling_alert(&mut targets, &prometheus).await?;
    check_certificate_alert(&bed, &prometheus).await?;
    bed.drop_namespace(NS).await;
    Ok(())
}
