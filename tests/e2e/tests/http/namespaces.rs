//! Two namespaces whose Services `api-neap` both get requests for the host `api`.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use neap_e2e::{Bed, COORDINATOR, NEAP, Undo, ready_if, until};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::app::{Client, PATIENCE, await_zero, deploy, route, stop_coordinators};
use crate::commands::kubectl;
use crate::ingress::{INTERCEPTOR, INTERCEPTOR_PODS, address, interceptors};
use crate::outage::restart;

const SHARED_PORT: u64 = 8080;
/// Until kube-proxy knows of a Service, a connection to it may get no answer at all.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// A namespace with the route `api`, and the clients of its Service.
struct Team {
    ns: &'static str,
    plain: Client,
    tls: Client,
    /// When its only pod began to listen. That tells it from the pods of other teams.
    pod: Value,
}

/// Waits until the slice of the Service `ROUTE-neap` has endpoints, and a port for HTTP that `is_expected`. Returns that.
pub(crate) async fn await_port(
    bed: &Bed,
    ns: &str,
    route: &str,
    is_expected: impl Fn(u64) -> bool,
) -> Result<u64> {
    let slices = bed.objects("discovery.k8s.io/v1", "EndpointSlice", ns)?;
    let port = until("the port of the slice", PATIENCE, || async {
        let slice = slices.get(&format!("{route}-neap-ipv4")).await?.data;
        let port = slice["ports"][0]["port"].as_u64();
        let port = port.filter(|_| !slice["endpoints"][0].is_null());
        ready_if(port, |port| port.is_some_and(&is_expected))
    });
    port.await?.context("no port")
}

/// Creates the workload `api`, its route for the hosts `api` and `NAMESPACE`, and the route's Service.
async fn publish(bed: &Bed, ns: &str, min: u32) -> Result<()> {
    bed.namespace(ns).await?;
    deploy(bed, ns, "api", 1, "--service-ms=0").await?;
    let mut route = route("api", 100, 1);
    route["spec"]["hosts"] = json!(["api", ns]);
    route["spec"]["replicas"]["min"] = json!(min);
    let spec = route["spec"].as_object_mut().context("no spec")?;
    spec.remove("host");
    bed.apply(ns, &route).await?;
    let ports = json!([{"name": "http", "port": 80, "targetPort": 8080}, {"name": "https", "port": 443, "targetPort": 8443}]);
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "api-neap"}, "spec": {"ports": ports}});
    bed.apply(ns, &service).await
}

async fn await_reason(bed: &Bed, ns: &str, reason: &str) -> Result<()> {
    let routes = bed.objects("http.keda.sh/v1alpha1", "HTTPScaledObject", ns)?;
    until(reason, PATIENCE, || async {
        let ready = routes.get("api").await?.data["status"]["conditions"][0].clone();
        ready_if(ready, |ready| ready["reason"] == reason)
    })
    .await
    .map(drop)
}

impl Team {
    async fn create(bed: &Bed, ns: &'static str) -> Result<Self> {
        publish(bed, ns, 1).await?;
        await_port(bed, ns, "api", |port| port != SHARED_PORT).await?;
        bed.await_ready("Deployment", ns, "api", PATIENCE).await?;
        let pods = bed.pods(ns, "app=api").await?;
        let pod = address(pods.first().context("no pod")?)?;
        let pod = Client::at(format!("http://{pod}:8080"))?.answer(ns).await?;
        let ip = bed.cluster_address(ns, "api-neap").await?.ip();
        let plain = Client::at(format!("http://{ip}"))?;
        until("a first answer", PATIENCE, || async {
            ready_if(timeout(ANSWER_TIMEOUT, plain.answer(ns)).await??, |_| true)
        })
        .await?;
        Ok(Self {
            ns,
            plain,
            tls: Client::at(format!("https://{ip}"))?,
            pod: pod["listening"].clone(),
        })
    }

    async fn ensure_own_answer(&self, client: &Client, host: &str) -> Result<()> {
        let answer = timeout(ANSWER_TIMEOUT, client.answer(host)).await??;
        ensure!(
            answer["listening"] == self.pod,
            "another pod answers in {}",
            self.ns
        );
        Ok(())
    }

    async fn ensure_isolated(&self, client: &Client, other: &Self) -> Result<()> {
        self.ensure_own_answer(client, "api").await?;
        let status = client.post(other.ns, "/").await?.status();
        ensure!(status == 404, "{} reaches {}: {status}", self.ns, other.ns);
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --namespaces"]
async fn the_service_of_a_route_stays_in_its_namespace_also_after_a_restart_without_coordinators()
-> Result<()> {
    let bed = Bed::connect().await?;
    let (a, b) = (
        Team::create(&bed, "team-a").await?,
        Team::create(&bed, "team-b").await?,
    );
    await_reason(&bed, a.ns, "Accepted").await?;
    await_reason(&bed, b.ns, "OwnServiceOnly").await?;
    for (team, other) in [(&a, &b), (&b, &a)] {
        team.ensure_isolated(&team.plain, other).await?;
        team.ensure_isolated(&team.tls, other).await?;
    }
    let shared = Client::new(&bed, "http", 8080).await?;
    a.ensure_own_answer(&shared, "api").await?;
    b.ensure_own_answer(&shared, b.ns).await?;

    let port = await_port(&bed, b.ns, "api", |_| true).await?;
    let interceptor = interceptors(&bed).await?.remove(0);
    let start_coordinators = stop_coordinators(&bed).await?;
    restart(&bed, &interceptor).await?;
    let restarted = Client::at(format!("http://{}:{port}", address(&interceptor)?))?;
    b.ensure_isolated(&restarted, &a).await?;
    start_coordinators.run().await?;
    ensure!(await_port(&bed, b.ns, "api", |_| true).await? == port);
    b.ensure_isolated(&b.plain, &a).await?;
    bed.drop_namespace(a.ns).await;
    bed.drop_namespace(b.ns).await;
    Ok(())
}

/// Sets or removes the label by which interceptors show that they have the ports of namespaces. Waits for the rollout.
async fn roll_out_with_label(value: Value) -> Result<()> {
    let bed = Bed::connect().await?;
    let labels = json!({"neap.dev/namespace-ports": value});
    let patch = json!({"spec": {"template": {"metadata": {"labels": labels}}}});
    bed.merge("apps/v1", "Deployment", NEAP, INTERCEPTOR, patch)
        .await?;
    kubectl(&format!(
        "-n {NEAP} rollout status deployment/{INTERCEPTOR}"
    ))
    .await?;
    until("the end of the old interceptors", PATIENCE, || async {
        ready_if(bed.pods(NEAP, INTERCEPTOR_PODS).await?.len(), |n| *n == 2)
    })
    .await
    .map(drop)
}

/// Pods without the label stand in for those of a release without these ports.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --namespaces"]
async fn no_request_is_lost_on_the_way_to_the_shared_port_and_back() -> Result<()> {
    let bed = Bed::connect().await?;
    let team = Team::create(&bed, "team-rollback").await?;
    let (is_done, answers) = (Cell::new(false), Cell::new(0));
    let load = async {
        while !is_done.get() {
            team.ensure_own_answer(&team.plain, team.ns).await?;
            answers.set(answers.get() + 1);
            sleep(Duration::from_millis(20)).await;
        }
        anyhow::Ok(())
    };
    let rollouts = async {
        let upgrade = Undo::new(async || roll_out_with_label(json!("with-policy")).await);
        roll_out_with_label(Value::Null).await?;
        await_port(&bed, team.ns, "api", |port| port == SHARED_PORT).await?;
        upgrade.run().await?;
        await_port(&bed, team.ns, "api", |port| port != SHARED_PORT).await?;
        // Requests go on until kube-proxy has the port.
        sleep(Duration::from_secs(3)).await;
        is_done.set(true);
        anyhow::Ok(())
    };
    tokio::try_join!(load, rollouts)?;
    println!("observed: {} answers during two rollouts", answers.get());
    bed.drop_namespace(team.ns).await;
    Ok(())
}

async fn set_namespace_ports(count: u16) -> Result<()> {
    let set = format!("statefulset/{COORDINATOR}");
    kubectl(&format!(
        "-n {NEAP} set env {set} NEAP_NAMESPACE_PORTS={count}"
    ))
    .await?;
    kubectl(&format!("-n {NEAP} rollout status {set}")).await?;
    Bed::connect()
        .await?
        .await_healthy(3, PATIENCE)
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --namespaces"]
async fn without_a_free_port_the_service_has_no_endpoints_and_its_route_says_why() -> Result<()> {
    let bed = Bed::connect().await?;
    let config_maps = bed.objects("v1", "ConfigMap", NEAP)?;
    until(
        "the release of the ports of earlier tests",
        PATIENCE,
        || async {
            let stored = config_maps.get_opt("neap-interceptor-ports").await?;
            let text = stored.map(|stored| stored.data["data"]["ports.json"].clone());
            let text = text.as_ref().and_then(Value::as_str).unwrap_or("{}");
            let ports = serde_json::from_str::<Value>(text)?["ports"].clone();
            ready_if(ports, |ports| {
                ports.as_object().is_none_or(serde_json::Map::is_empty)
            })
        },
    )
    .await?;
    let raise = Undo::new(async || set_namespace_ports(5_000).await);
    set_namespace_ports(1).await?;
    let (first, late) = (Team::create(&bed, "team-first").await?, "team-late");
    publish(&bed, late, 0).await?;
    await_reason(&bed, late, "NoFreePort").await?;
    let slices = bed.objects("discovery.k8s.io/v1", "EndpointSlice", late)?;
    let slice = slices.get("api-neap-ipv4").await?.data;
    ensure!(slice["endpoints"][0].is_null(), "{slice}");
    first.ensure_own_answer(&first.plain, "api").await?;

    raise.run().await?;
    await_port(&bed, late, "api", |port| port != SHARED_PORT).await?;
    await_reason(&bed, late, "OwnServiceOnly").await?;
    bed.drop_namespace(first.ns).await;
    bed.drop_namespace(late).await;
    Ok(())
}

/// An uninstall leaves such a Service, and a new installation finds it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --namespaces"]
async fn a_workload_stays_up_while_the_service_of_its_route_has_a_selector() -> Result<()> {
    let (bed, ns) = (Bed::connect().await?, "team-selector");
    bed.namespace(ns).await?;
    deploy(&bed, ns, "held", 1, "--service-ms=0").await?;
    let spec = json!({"selector": {"app": "held"}, "ports": [{"port": 80, "targetPort": 8080}]});
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "held-neap"}, "spec": spec});
    bed.apply(ns, &service).await?;
    bed.apply(ns, &route("held", 100, 1)).await?;
    until(
        "an explanation that names the selector",
        PATIENCE,
        || async {
            let explanation = bed.explain(ns, "held").await?.to_string();
            ready_if(explanation, |text| {
                text.contains("held-neap has a selector")
            })
        },
    )
    .await?;
    // Several times the route's cooldown.
    sleep(Duration::from_secs(15)).await;
    ensure!(bed.replicas("Deployment", ns, "held").await? == 1);
    kubectl(&format!("-n {ns} delete service held-neap")).await?;
    await_zero(&bed, ns, "held").await?;
    bed.drop_namespace(ns).await;
    Ok(())
}
