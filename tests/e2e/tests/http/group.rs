//! Environments that sleep and wake as one, behind Traefik with its default settings.

use std::cell::RefCell;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use futures::future::{join_all, try_join_all};
use jiff::Timestamp;
use neap_e2e::{Bed, COORDINATOR, NEAP, Workload, ready_if, until};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::app::PATIENCE;
use crate::commands::{helm, kubectl, neap};
use crate::environment::{
    DATABASE, Environment, MEMBERS, ORDERS, SELECTOR, WEB, member_object, workload,
};
use crate::traefik::{Traefik, gateway, http_route, ingress};

const REMOVE_ANNOTATION: &str = "annotate httpscaledobject web neap.dev/wake-with-";

/// What happens in one cycle of waking and going to sleep.
enum Round {
    Plain,
    /// The twins are started by hand afterwards.
    Compared,
    /// Further requests arrive this many milliseconds after the workload was scaled to zero.
    Interrupted(Workload<'static>, u64),
    LeaderKilledBeforeRequest,
    LeaderKilledWhileWaking,
    LeaderKilledWhileStopping,
}

fn rounds() -> Vec<Round> {
    if std::env::var_os("NEAP_SHORT").is_some_and(|value| !value.is_empty()) {
        return vec![
            Round::Compared,
            Round::Interrupted(DATABASE, 0),
            Round::LeaderKilledWhileWaking,
        ];
    }
    let round = |number: u64| match (number, number % 10) {
        (5, _) => Round::LeaderKilledBeforeRequest,
        (15, _) => Round::LeaderKilledWhileWaking,
        (25, _) => Round::LeaderKilledWhileStopping,
        (_, 1) => Round::Interrupted(WEB, number / 10 * 200),
        (_, 3) => Round::Interrupted(ORDERS, number / 10 * 500),
        (_, 7) => Round::Interrupted(DATABASE, number / 10 * 300),
        (_, 9) => Round::Plain,
        _ => Round::Compared,
    };
    (0..30).map(round).collect()
}

/// Two groups that go through the same rounds at the same time, and two twins without a route.
struct Cycles {
    bed: Bed,
    traefik: Traefik,
    groups: Vec<Environment>,
    twins: Vec<Environment>,
    failures: RefCell<Vec<String>>,
}

impl Cycles {
    /// Sends three requests at once, and returns the time until the first success.
    async fn requests(&self, group: &Environment) -> Option<Duration> {
        let outcomes = join_all((0..3).map(|_| group.request(&self.traefik.client))).await;
        let errors = outcomes.iter().filter_map(|outcome| outcome.as_ref().err());
        self.failures
            .borrow_mut()
            .extend(errors.map(|error| format!("{} {error:#}", Timestamp::now())));
        outcomes.into_iter().flatten().min()
    }

    async fn wake_and_sleep(&self, group: &Environment, round: &Round) -> Result<Option<Duration>> {
        let time = self.requests(group).await;
        if let Round::Interrupted(workload, delay) = round {
            group.await_replicas(workload, 0).await?;
            sleep(Duration::from_millis(*delay)).await;
            self.requests(group).await;
        }
        group.await_no_pods().await?;
        Ok(time)
    }

    /// Returns the times that the groups took to wake.
    async fn run_round(&self, round: &Round) -> Result<Vec<Duration>> {
        let leader = self.bed.await_healthy(3, PATIENCE).await?.remove(0);
        let first = &self.groups[0];
        let fault = async {
            match round {
                Round::LeaderKilledBeforeRequest => {}
                Round::LeaderKilledWhileWaking => first.await_replicas(&WEB, 1).await?,
                Round::LeaderKilledWhileStopping => {
                    first.await_replicas(&WEB, 1).await?;
                    first.await_replicas(&WEB, 0).await?;
                }
                _ => return Ok(()),
            }
            self.bed.kill(&leader.pod, COORDINATOR)
        };
        let cycles = try_join_all(
            self.groups
                .iter()
                .map(|group| self.wake_and_sleep(group, round)),
        );
        let ((), times) = tokio::try_join!(fault, cycles)?;
        Ok(times.into_iter().flatten().collect())
    }

    async fn run(&self, rounds: &[Round]) -> Result<()> {
        let (mut by_request, mut by_hand) = (Vec::new(), Vec::new());
        let mut failed = 0;
        for round in rounds {
            let times = Box::pin(self.run_round(round)).await?;
            let failures = self.failures.take();
            failed += failures.len();
            println!("observed: woken in {times:.1?}; failures: {failures:?}");
            if matches!(round, Round::Compared) {
                by_request.extend(times);
                by_hand
                    .extend(try_join_all(self.twins.iter().map(Environment::start_by_hand)).await?);
                try_join_all(self.twins.iter().map(Environment::stop_by_hand)).await?;
            }
        }
        println!("observed: by request {by_request:.1?}, by hand {by_hand:.1?}");
        // Probes and the kubelet work in steps of a second, between which a median would jump.
        let [by_request, by_hand] = [by_request, by_hand]
            .map(|times| times.iter().sum::<Duration>().as_secs_f64() / times.len() as f64);
        println!("figure group_wake {by_request:.2} s");
        println!("figure group_start_by_hand {by_hand:.2} s");
        println!("figure group_wake_overhead {:.2} s", by_request - by_hand);
        println!("figure group_failed {failed} requests");
        ensure!(failed == 0);
        Ok(())
    }
}

/// Shows that the services would not hide a request that overtakes the database.
async fn ensure_failure_without_database(twin: &Environment) -> Result<()> {
    let client = twin.direct_client().await?;
    twin.scale(&DATABASE, 0).await?;
    until(
        "a request that fails without the database",
        PATIENCE,
        || async {
            // A connection hangs if it is opened after the pod has gone and before kube-proxy knows of that.
            let outcome = timeout(Duration::from_secs(5), twin.request(&client)).await?;
            ready_if(format!("{outcome:?}"), |outcome| {
                outcome.contains("database:5432")
            })
        },
    )
    .await
    .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --groups"]
async fn an_environment_sleeps_and_wakes_without_losing_a_request_or_a_row() -> Result<()> {
    let (bed, traefik) = (Bed::connect().await?, Traefik::start(&[])?);
    let namespaces = [
        "group-ingress",
        "group-gateway",
        "group-twin-1",
        "group-twin-2",
    ];
    let mut groups = try_join_all(namespaces.map(|ns| Environment::create(&bed, ns))).await?;
    let twins = groups.split_off(2);
    groups[0]
        .publish(&traefik, ingress(groups[0].ns, "web-neap"))
        .await?;
    groups[1]
        .publish(
            &traefik,
            [
                gateway(),
                http_route(groups[1].ns, groups[1].ns, "web-neap"),
            ]
            .concat(),
        )
        .await?;
    ensure_failure_without_database(&twins[0]).await?;
    try_join_all(twins.iter().map(Environment::stop_by_hand)).await?;
    try_join_all(groups.iter().map(Environment::await_no_pods)).await?;

    let (rounds, start) = (rounds(), Timestamp::now());
    let cycles = Cycles {
        bed: bed.clone(),
        traefik,
        groups,
        twins,
        failures: RefCell::default(),
    };
    let watches = try_join_all(cycles.groups.iter().map(Environment::watch_order_of_stops));
    tokio::select! {
        outcome = cycles.run(&rounds) => outcome?,
        outcome = watches => bail!("{outcome:?}"),
    }

    for group in &cycles.groups {
        for member in &MEMBERS {
            let mut wakes = bed.audit.scale_requests(group.ns, member.name, start)?;
            wakes.retain(|write| write.replicas > 0);
            let are_restored = wakes
                .iter()
                .all(|write| write.replicas == i64::from(member.replicas));
            ensure!(wakes.len() >= rounds.len() && are_restored, "{wakes:?}");
        }
        group.kubectl(REMOVE_ANNOTATION).await?;
        group.await_members().await?;
        let (rows, stops) = (group.check_rows().await?, group.database_stops.get());
        println!(
            "observed: {} has {rows} rows in each table after {stops} stops of its database",
            group.ns
        );
        ensure!(stops >= rounds.len());
    }
    join_all(namespaces.map(|ns| bed.drop_namespace(ns))).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --groups"]
async fn each_way_out_of_a_group_wakes_its_members_and_no_volume_is_deleted() -> Result<()> {
    let (bed, ns, traefik) = (
        Bed::connect().await?,
        "group-ways-out",
        Traefik::start(&[])?,
    );
    let (group, start) = (Environment::create(&bed, ns).await?, Timestamp::now());
    let mut scratch = member_object(&workload("StatefulSet", "scratch", 1, &["wait"]));
    scratch["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"});
    bed.apply(ns, &scratch).await?;
    group.publish(&traefik, ingress(ns, "web-neap")).await?;
    let refusals = until("the refusal of the StatefulSet", PATIENCE, || async {
        let mut events = bed.events(ns, WEB.name).await?;
        events.retain(|(reason, message)| reason == "GroupProblem" && message.contains("scratch"));
        ready_if(events, |events| !events.is_empty())
    })
    .await?;
    println!("observed: {refusals:?}");
    // The group gets two cooldowns to go to sleep by mistake.
    group.await_members().await?;
    let refused = Timestamp::now();
    sleep(Duration::from_secs(4)).await;
    let writes = bed.audit.scale_requests_in(ns, refused)?;
    ensure!(writes.iter().all(|write| write.replicas > 0), "{writes:?}");
    group
        .kubectl("label statefulset scratch environment-")
        .await?;
    group.await_no_pods().await?;
    group.request(&traefik.client).await?;

    group.await_no_pods().await?;
    group.kubectl(REMOVE_ANNOTATION).await?;
    group.await_members().await?;
    group
        .kubectl(&format!(
            "annotate httpscaledobject web neap.dev/wake-with={SELECTOR}"
        ))
        .await?;

    group.await_no_pods().await?;
    println!("observed: {}", neap(&format!("handback -n {ns}")).await?);
    let handed_back = Timestamp::now();
    group.await_members().await?;
    // The leader still runs. It gets two cooldowns to put them to sleep by mistake.
    sleep(Duration::from_secs(4)).await;
    group.request(&traefik.client).await?;
    let writes = bed.audit.scale_requests_in(ns, handed_back)?;
    ensure!(writes.iter().all(|write| write.replicas > 0), "{writes:?}");
    neap(&format!("takeback -n {ns}")).await?;

    group.await_no_pods().await?;
    group.kubectl("delete httpscaledobject web").await?;
    group.await_members().await?;
    group.check_rows().await?;
    let writes = bed.audit.scale_requests(ns, "scratch", start)?;
    ensure!(
        writes.is_empty() && bed.replicas("StatefulSet", ns, "scratch").await? == 1,
        "{writes:?}"
    );
    bed.drop_namespace(ns).await;
    Ok(())
}

/// The suite runs this after all others, because it removes Neap.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run http --groups"]
async fn zz_a_group_wakes_without_agents_and_after_an_uninstall() -> Result<()> {
    let (bed, ns, traefik) = (
        Bed::connect().await?,
        "group-uninstall",
        Traefik::start(&[])?,
    );
    let values = "--reuse-values --set agent.enabled=false,interceptor.bypass=false";
    helm(&format!(
        "upgrade neap ../../charts/neap -n {NEAP} {values} --wait"
    ))
    .await?;
    until("the end of the agents", PATIENCE, || async {
        let agents = bed.pods(NEAP, "app.kubernetes.io/name=neap-agent").await?;
        ready_if(agents.len(), |n| *n == 0)
    })
    .await?;
    let group = Environment::create(&bed, ns).await?;
    group.publish(&traefik, ingress(ns, "web-neap")).await?;
    group.await_no_pods().await?;
    group.request(&traefik.client).await?;
    group.await_no_pods().await?;

    // The handback has to work with every coordinator dead.
    let scale = format!("-n {NEAP} scale statefulset/neap-coordinator --replicas");
    kubectl(&format!("{scale} 0")).await?;
    until("the end of the coordinators", PATIENCE, || async {
        let coordinators = bed
            .pods(NEAP, "app.kubernetes.io/name=neap-coordinator")
            .await?;
        ready_if(coordinators.len(), |n| *n == 0)
    })
    .await?;
    neap(&format!("handback -n {ns}")).await?;
    group.await_members().await?;
    kubectl(&format!("{scale} 3")).await?;
    bed.await_healthy(3, PATIENCE).await?;
    neap(&format!("takeback -n {ns}")).await?;
    group.await_no_pods().await?;

    helm(&format!("uninstall neap -n {NEAP} --no-hooks --wait")).await?;
    until("the end of Neap's pods", PATIENCE, || async {
        ready_if(bed.pods(NEAP, "").await?.len(), |n| *n == 0)
    })
    .await?;
    ensure!(
        bed.pods(ns, "").await?.is_empty(),
        "the group has woken before the cleanup"
    );
    println!("observed: {}", neap(&format!("cleanup -n {NEAP}")).await?);
    group.await_members().await?;
    group.check_rows().await?;
    bed.drop_namespace(ns).await;
    Ok(())
}
