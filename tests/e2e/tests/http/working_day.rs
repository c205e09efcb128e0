//! The events of a working day, each of which finds an environment asleep. It is the chart in `tests/servers/shop`:
//! Django, PostgreSQL, Redis and a worker of RQ, behind Traefik. One copy is deployed with Helm 3, and one with Helm 4.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use futures::{FutureExt, TryFutureExt};
use jiff::Timestamp;
use kube::ResourceExt;
use kube::api::ListParams;
use neap_e2e::{Bed, ready_if, until};
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::app::{Client, PATIENCE};
use crate::commands::{ensure_failed, kubectl, neap};
use crate::leaderless::{NoMajority, addresses, await_rollout, begin_rollout};
use crate::traefik::Traefik;

/// As in the chart.
const WAKE_TIMEOUT: Duration = Duration::from_secs(60);
/// Longer than the polls that lead to the chart's fallback, plus the route's cooldown.
const NIGHT: Duration = Duration::from_secs(15);

struct Shop<'a> {
    bed: &'a Bed,
    client: &'a Client,
    /// The major version.
    helm: u8,
    /// Also the host of its route.
    ns: String,
    /// The orders have the numbers from 0 on, and all have succeeded.
    orders: Cell<usize>,
    /// The time that each wake by a request took.
    wakes: RefCell<Vec<Duration>>,
}

impl Shop<'_> {
    async fn helm(&self, arguments: &str) -> Result<String> {
        let variable = format!("NEAP_HELM_{}", self.helm);
        let output = Command::new(std::env::var(&variable).context(variable)?)
            .args(arguments.split_whitespace())
            .args(["--namespace", &self.ns])
            .kill_on_drop(true)
            .output()
            .await?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(output.status.success(), "helm {arguments}: {text}");
        Ok(text)
    }

    /// Values of earlier upgrades are not kept.
    async fn deploy(&self, flags: &str) -> Result<String> {
        let command = "upgrade --install shop ../servers/shop/chart --reset-values --timeout 3m";
        self.helm(&format!("{command} {flags}")).await
    }

    /// The hook would wake the group, and hide whether the change itself does.
    async fn change(&self, flags: &str) -> Result<String> {
        self.deploy(&format!("--no-hooks {flags}")).await
    }

    async fn kubectl(&self, arguments: &str) -> Result<String> {
        kubectl(&format!("-n {} {arguments}", self.ns)).await
    }

    async fn post(&self, path: &str) -> Result<String> {
        let response = self.client.post(&self.ns, path).await?;
        let (status, body) = (response.status(), response.text().await?);
        ensure!(status == 200, "{path}: {status} {body:?}");
        Ok(body)
    }

    /// Wakes the group with three orders at once. Checks that all orders are stored, and that the worker had written
    /// the receipts of the earlier ones before it was stopped. Returns the columns of the orders.
    async fn order(&self) -> Result<Value> {
        let (earlier, sent) = (self.orders.get(), Instant::now());
        let paths: Vec<_> = (earlier..earlier + 3).map(|n| format!("/{n}")).collect();
        try_join_all(paths.iter().map(|path| self.post(path))).await?;
        self.wakes.borrow_mut().push(sent.elapsed());
        self.orders.set(earlier + paths.len());
        self.check_rows(earlier).await
    }

    async fn check_rows(&self, receipts: usize) -> Result<Value> {
        let mut rows: Value = serde_json::from_str(&self.post("/rows").await?)?;
        let numbers = |count| (0..count).map(Value::from).collect::<Vec<_>>();
        let written = rows["receipts"].as_array().context("no receipts")?;
        ensure!(
            rows["orders"] == json!(numbers(self.orders.get()))
                && written.starts_with(&numbers(receipts)),
            "expected {} orders and at least {receipts} receipts, found {rows}",
            self.orders.get()
        );
        Ok(rows["columns"].take())
    }

    /// Returns the replicas of the workloads that are not at zero.
    async fn running(&self) -> Result<BTreeMap<String, i64>> {
        let mut running = BTreeMap::new();
        for kind in ["Deployment", "StatefulSet"] {
            let workloads = self.bed.objects("apps/v1", kind, &self.ns)?;
            for workload in workloads.list(&ListParams::default()).await? {
                let replicas = workload.data["spec"]["replicas"].as_i64();
                running.extend(
                    replicas
                        .filter(|n| *n > 0)
                        .map(|n| (workload.name_any(), n)),
                );
            }
        }
        Ok(running)
    }

    /// Checks that the chart's usual workloads have their replicas, and each of `further` has one.
    async fn check_running(&self, further: &[&str]) -> Result<()> {
        let single = ["web", "worker", "database", "redis"].iter().chain(further);
        let mut expected: BTreeMap<_, _> = single.map(|name| ((*name).to_owned(), 1)).collect();
        expected.insert("stock".to_owned(), 2);
        let found = self.running().await?;
        ensure!(found == expected, "expected {expected:?}, found {found:?}");
        Ok(())
    }

    /// Returns the reason of the route's condition `GroupAwake`.
    async fn state(&self) -> Result<Value> {
        let routes = (self.bed).objects("http.keda.sh/v1alpha1", "HTTPScaledObject", &self.ns)?;
        let route = routes.get("web").await?.data;
        let mut conditions = route["status"]["conditions"]
            .as_array()
            .into_iter()
            .flatten();
        let condition = conditions.find(|condition| condition["type"] == "GroupAwake");
        Ok(condition.context("no condition GroupAwake")?["reason"].clone())
    }

    async fn await_sleep(&self) -> Result<()> {
        until("the sleep", WAKE_TIMEOUT + PATIENCE, || async {
            // Each poll costs CPU time that the pods lack.
            sleep(Duration::from_millis(800)).await;
            let pods = self.bed.pods(&self.ns, "app").await?;
            let found = (self.state().await?, self.running().await?, pods.len());
            ready_if(found, |(state, running, pods)| {
                state == "Asleep" && running.is_empty() && *pods == 0
            })
        })
        .await
        .map(drop)
    }

    /// Waits for the sleep, and goes through one wake by requests, in which `further` workloads run too.
    async fn sleep_and_wake(&self, further: &[&str]) -> Result<()> {
        self.await_sleep().await?;
        self.order().await?;
        self.check_running(further).await
    }

    /// Helm's `--wait` alone proves nothing, because it also ends when a workload is scaled to zero.
    async fn await_ready_pod(&self, name: &str) -> Result<()> {
        let deployments = self.bed.objects("apps/v1", "Deployment", &self.ns)?;
        until(&format!("a ready pod of {name}"), PATIENCE, || async {
            let status = deployments.get(name).await?.data["status"].take();
            ready_if(status, |status| status["readyReplicas"] == 1)
        })
        .await
        .map(drop)
    }

    async fn install(&self) -> Result<()> {
        let version = self.helm("version --short").await?;
        ensure!(version.starts_with(&format!("v{}.", self.helm)), version);
        self.bed.namespace(&self.ns).await?;
        self.deploy("--wait").await?;
        self.kubectl("scale deployment/stock --replicas 2").await?;
        Ok(())
    }

    async fn migration(&self) -> Result<()> {
        ensure!(self.order().await? == json!(["id", "number"]));
        self.await_sleep().await?;
        self.deploy("--wait --set-string migration=0002").await?;
        self.await_sleep().await?;
        ensure!(self.order().await? == json!(["id", "number", "note"]));
        self.check_running(&[]).await
    }

    async fn new_member(&self) -> Result<()> {
        tokio::try_join!(
            self.change("--wait --set reports=true"),
            self.await_ready_pod("reports")
        )?;
        self.sleep_and_wake(&["reports"]).await
    }

    /// Checks that nothing wakes, and that the polls of the stopped Redis count as no failure.
    async fn night(&self, workers: &[&str]) -> Result<()> {
        let began = Timestamp::now();
        let leader = self.bed.await_healthy(3, PATIENCE).await?.remove(0);
        let (leader, end) = (leader.address()?.to_string(), Instant::now() + NIGHT);
        while Instant::now() < end {
            for worker in workers {
                let ready = self.bed.condition(&self.ns, worker, "Ready").await?;
                let is_ready = ready.as_ref().is_some_and(|(status, ..)| status == "True");
                ensure!(is_ready, "the condition Ready of {worker}: {ready:?}");
            }
            let metrics = self.bed.get_from(&leader, "/metrics").await?;
            let mut lines = metrics.lines();
            let line = lines.find(|line| line.starts_with("neap_targets_without_signal"));
            ensure!(line.is_some_and(|line| line.ends_with(" 0")), "{line:?}");
            sleep(Duration::from_secs(1)).await;
        }
        let writes = self.bed.audit.scale_requests_in(&self.ns, began)?;
        ensure!(writes.is_empty(), "{writes:?}");
        Ok(())
    }

    async fn autoscaled_members(&self) -> Result<()> {
        self.change("--wait --set autoscaled=true").await?;
        self.sleep_and_wake(&["prices", "search"]).await
    }

    async fn bad_image(&self) -> Result<()> {
        self.change("--set mailer=missing").await?;
        until("a late mailer", WAKE_TIMEOUT + PATIENCE, || async {
            sleep(Duration::from_secs(1)).await;
            ready_if(self.bed.events(&self.ns, "web").await?, |events| {
                let mut events = events.iter();
                events.any(|(reason, text)| reason == "GroupProblem" && text.contains("mailer"))
            })
        })
        .await?;
        self.sleep_and_wake(&["mailer"]).await?;
        let wake = self.wakes.borrow().last().copied();
        ensure!(wake < Some(WAKE_TIMEOUT), "the wake took {wake:?}");
        Ok(())
    }

    async fn mended_image(&self) -> Result<()> {
        self.change("--set mailer=test").await?;
        self.sleep_and_wake(&["mailer"]).await?;
        // The requests have waited for it again.
        let pods = self.bed.pods(&self.ns, "app=mailer").await?;
        let states: Vec<_> = pods.iter().filter_map(neap_e2e::first_container).collect();
        let has_run = states.iter().any(|one| one.ready || one.restart_count > 0);
        ensure!(has_run, "{states:?}");
        Ok(())
    }

    async fn recreated_members(&self) -> Result<()> {
        let (members, file) = (
            "deployment/stock statefulset/database",
            tempfile::NamedTempFile::new()?,
        );
        std::fs::write(
            &file,
            self.kubectl(&format!("get {members} -o yaml")).await?,
        )?;
        self.kubectl(&format!("delete {members}")).await?;
        let path = file.path().display();
        self.kubectl(&format!("create -f {path}")).await?;
        self.sleep_and_wake(&["mailer"]).await
    }

    /// Helm 3 overwrites the zero, which wakes the group. Helm 4 does so only with one of two flags.
    async fn chart_with_replicas(&self, flag_of_helm_4: &str) -> Result<()> {
        let values = "--wait --set setReplicas=true";
        let mut flag = "";
        if self.helm == 4 {
            let refused = self.change(&format!("{values} --server-side=true")).await;
            ensure_failed(refused, "conflict with \"neap-asleep-from-2\"")?;
            flag = flag_of_helm_4;
        }
        self.change(&format!("{values} {flag}")).await?;
        self.sleep_and_wake(&[]).await
    }

    async fn last_check(&self, began: Timestamp) -> Result<()> {
        self.check_rows(self.orders.get()).await?;
        let writes = self.bed.audit.scale_requests(&self.ns, "worker", began)?;
        ensure!(
            writes.iter().all(|write| write.replicas <= 1),
            "the fallback has applied: {writes:?}"
        );
        println!(
            "observed: Helm {}: {} orders and receipts, woken in {:.1?}",
            self.helm,
            self.orders.get(),
            self.wakes.borrow()
        );
        Ok(())
    }

    async fn describe(&self) -> String {
        let outputs = [
            self.kubectl("get deployments,statefulsets,jobs,pods").await,
            self.kubectl("logs -l app=web --tail 40").await,
            self.kubectl("logs job/migrate --all-containers").await,
            neap(&format!("explain web -n {}", self.ns)).await,
        ];
        (outputs.map(|output| output.unwrap_or_else(|error| error.to_string()))).join("\n")
    }
}

/// Takes both shops through an event, and waits until they sleep. They go in step, because the metrics are those of
/// the whole cluster.
async fn event<'a>(
    shops: &[Shop<'a>],
    name: &str,
    happen: impl AsyncFn(&Shop<'a>) -> Result<()>,
) -> Result<()> {
    let began = Instant::now();
    try_join_all(shops.iter().map(async |shop| {
        let outcome = happen(shop).and_then(|()| shop.await_sleep()).await;
        if outcome.is_err() {
            println!("{}", shop.describe().await);
        }
        outcome.with_context(|| format!("{name}, with Helm {}", shop.helm))
    }))
    .await?;
    println!("observed: {name}: asleep after {:.0?}", began.elapsed());
    Ok(())
}

/// Orders arrive before there is a leader again. They have to wait at the new interceptors, and then wake the shops.
async fn interceptors_replaced_without_a_leader(bed: &Bed, shops: &[Shop<'_>]) -> Result<()> {
    let old = addresses(bed).await?;
    let no_majority = NoMajority::begin(bed).await?;
    begin_rollout().await?;
    await_rollout(bed, &old).await?;
    let orders = event(shops, "interceptors replaced", async |shop| {
        shop.order().await?;
        shop.check_running(&["mailer"]).await
    });
    let election = sleep(Duration::from_secs(5)).then(|()| no_majority.end(bed));
    tokio::try_join!(orders, election).map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --working-day"]
async fn a_django_shop_sleeps_through_a_working_day_with_helm_3_and_helm_4() -> Result<()> {
    let (bed, traefik) = (Bed::connect().await?, Traefik::start(&[])?);
    let began = Timestamp::now();
    let shops = &[3, 4].map(|helm| Shop {
        bed: &bed,
        client: &traefik.client,
        helm,
        ns: format!("shop-helm-{helm}"),
        orders: Cell::default(),
        wakes: RefCell::default(),
    });
    event(shops, "the install", async |shop| {
        shop.install().await?;
        traefik.await_host(&shop.ns).await
    })
    .await?;
    event(shops, "a migration", Shop::migration).await?;
    event(shops, "a new member", Shop::new_member).await?;
    event(shops, "a night", async |shop| shop.night(&["worker"]).await).await?;
    event(shops, "an HPA and CPU", Shop::autoscaled_members).await?;
    event(shops, "a bad image", Shop::bad_image).await?;
    event(shops, "a mended image", Shop::mended_image).await?;
    event(shops, "a night, also without a fallback", async |shop| {
        shop.night(&["worker", "mailer"]).await
    })
    .await?;
    event(shops, "members created again", Shop::recreated_members).await?;
    interceptors_replaced_without_a_leader(&bed, shops).await?;
    for flag in ["--force-conflicts", "--server-side=false"] {
        let name = format!("a chart that sets replicas, {flag}");
        event(shops, &name, async |shop| {
            shop.chart_with_replicas(flag).await
        })
        .await?;
    }
    for shop in shops {
        shop.last_check(began).await?;
        bed.drop_namespace(&shop.ns).await;
    }
    Ok(())
}
