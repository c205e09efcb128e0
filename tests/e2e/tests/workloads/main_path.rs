//! Scaling of real pods by each source of signals. The tests need a bed with Neap installed: `tests/run main-path`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp, ToSpan, Zoned};
use neap_e2e::{
    Bed, COORDINATOR_PODS, NEAP, REFUSING_SOURCE, Workload, ready_if, scaled_object, service, until,
};
use serde_json::{Value, json};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const SYNC_PERIOD: Duration = Duration::from_secs(15);

fn seconds(from: Timestamp, to: Timestamp) -> f64 {
    to.duration_since(from).as_secs_f64()
}

/// Returns how often the direction of scaling changes in a series of replica counts.
fn direction_changes(replicas: &[i64]) -> usize {
    let steps: Vec<bool> = replicas
        .windows(2)
        .filter(|w| w[0] != w[1])
        .map(|w| w[1] > w[0])
        .collect();
    steps.windows(2).filter(|w| w[0] != w[1]).count()
}

/// What a server is scaled by.
#[derive(Clone, Copy, PartialEq)]
enum QueueRule {
    Backlog,
    Delay,
    WaitGoal,
}

/// Sends 25 requests per second for three minutes to a server that takes 100 ms for each.
async fn accept_queue(rule: QueueRule) -> Result<()> {
    // `limit` is the queue that the rule allows a pod. Each request in it adds 100 ms to the wait.
    let (name, metric, value, limit) = match rule {
        QueueRule::Backlog => ("backlog", "backlog", "5", 5.0),
        QueueRule::Delay => ("delay", "delay", "500", 5.0),
        QueueRule::WaitGoal => ("goal", "backlog", "5", 50.0),
    };
    let bed = Bed::connect().await?;
    let ns = format!("queue-{name}");
    bed.namespace(&ns).await?;
    let app = Workload {
        name: "prefork",
        kind: "Deployment",
        // Until more pods are ready, the queue of the first grows by 15 connections per second. It must hold them all,
        // because connections that meet a full queue may be reset.
        args: &["serve", "--service-ms", "100", "--backlog", "4096"],
        replicas: 1,
        cpu_request: Some("10m"),
    };
    // A goal removes a spare pod under the load. The server ends at SIGTERM, so its queue has to drain before that.
    let mut deployment = app.object();
    let pod = &mut deployment["spec"]["template"]["spec"];
    pod["containers"][0]["lifecycle"] = json!({"preStop": {"sleep": {"seconds": 20}}});
    pod["terminationGracePeriodSeconds"] = json!(25);
    bed.apply(&ns, &deployment).await?;
    bed.apply(&ns, &service("prefork")).await?;
    bed.await_ready("Deployment", &ns, "prefork", MINUTE)
        .await?;
    bed.await_answer(&ns, "prefork").await?;
    let trigger = json!([{"type": "node-accept-queue", "metadata": {"port": "8080", "metric": metric, "value": value}}]);
    let mut so = scaled_object(
        "prefork",
        "Deployment",
        "prefork",
        trigger,
        json!({"minReplicaCount": 1, "maxReplicaCount": 10}),
    );
    if rule == QueueRule::WaitGoal {
        so["metadata"]["annotations"] = json!({"neap.dev/max-wait": "5s"});
    }
    bed.apply(&ns, &so).await?;
    bed.await_condition(&ns, "prefork", "Ready", "True").await?;
    // Once there is a value for the trigger, the agent has received its directives.
    until("a first value of the trigger", 30 * SECOND, || async {
        let explained = bed.explain(&ns, "prefork").await?;
        ready_if(
            explained["latest"]["evaluation"]["why"]["triggers"][0]["outcome"].clone(),
            |outcome| outcome["Proposed"].is_object(),
        )
    })
    .await?;

    let load = bed.drive(&ns, "prefork", 25.0, 180 * SECOND).await?;
    let end = Timestamp::now();
    let writes = bed.audit.scale_writes(&ns, "prefork", load.began)?;
    let first = writes.first().context("no scale write during the load")?;
    ensure!(
        first.user_agent.starts_with("neap/"),
        "written by {}",
        first.user_agent
    );
    let mut counts = vec![1];
    counts.extend(writes.iter().filter(|w| w.at <= end).map(|w| w.replicas));
    println!(
        "observed: {name}: first PATCH {:.2} s after the start of the load, replicas {counts:?}, {} answered, {} failed",
        seconds(load.began, first.at),
        load.answered,
        load.failed
    );
    if rule == QueueRule::Backlog {
        let exceeded_at = load
            .crossing(2 * SECOND, 1.0, limit * 1.1)
            .context("the backlog never exceeded its target")?;
        let latency = seconds(exceeded_at, first.at);
        println!(
            "observed: {name}: PATCH {:.0} ms after the windowed backlog exceeded its target",
            latency * 1000.0
        );
        ensure!(
            latency <= 1.0,
            "PATCH {latency:.2} s after the windowed backlog exceeded its target"
        );
    }
    if rule == QueueRule::WaitGoal {
        // The verdict still covers the first seconds, in which one pod had all of the load.
        let goal = bed.condition(&ns, "prefork", "WaitGoal").await?;
        let (_, reason, message) = goal.context("no condition WaitGoal")?;
        ensure!(
            ["ScalingByRates", "GoalMissed"].contains(&reason.as_str()),
            "{reason}: {message}"
        );
        let explained = bed.explain(&ns, "prefork").await?;
        for change in explained["changes"].as_array().into_iter().flatten().rev() {
            let why = &change["evaluation"]["why"];
            println!(
                "observed: {name}: {} replicas at {} for {}",
                why["desired"], change["at"], why["queues"][0]
            );
        }
        // The threshold applies until the rate of a pod is known. Its first step may add four pods.
        ensure!(
            counts.iter().all(|n| *n <= 5),
            "more than 5 replicas for the work of 2.5: {counts:?}"
        );
        // Connections are spread at random, so the queues of three pods may call for a fourth.
        let earlier = writes.iter().filter(|w| w.at <= end - 30 * SECOND).count();
        ensure!(
            counts[earlier..].iter().all(|n| (3..=4).contains(n)),
            "not 3 or 4 replicas in the last 30 s: {counts:?}"
        );
    } else {
        ensure!(
            direction_changes(&counts) <= 1,
            "scaling changed its direction more than once under a steady load: {counts:?}"
        );
    }
    // The backlog must end below its target: the pods can process or queue all requests that are in flight at the end.
    let last = load.outstanding.last().map_or(0, |(_, n)| *n);
    let pods = *counts.last().unwrap_or(&1);
    println!("observed: {name}: {last} requests in flight on {pods} pods at the end of the load");
    ensure!(
        last as f64 <= pods as f64 * (limit + 1.0),
        "{last} requests in flight on {pods} pods"
    );
    ensure!(
        load.failed == 0,
        "{} requests failed, the first: {:?}",
        load.failed,
        load.first_failure
    );

    // With the HPA's default behaviour and a shorter window, the replicas return to the minimum.
    let shorter = json!({"spec": {"advanced": {"horizontalPodAutoscalerConfig": {"behavior": {"scaleDown": {"stabilizationWindowSeconds": 20}}}}}});
    let shortened_at = Timestamp::now();
    bed.merge("keda.sh/v1alpha1", "ScaledObject", &ns, "prefork", shorter)
        .await?;
    bed.await_replicas("Deployment", &ns, "prefork", 2 * MINUTE, |n| n == 1)
        .await?;
    println!(
        "observed: {name}: back at the minimum {:.1} s after the window was shortened to 20 s",
        seconds(shortened_at, Timestamp::now())
    );
    bed.drop_namespace(&ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --signals"]
async fn the_backlog_of_an_accept_queue_scales_a_deployment() -> Result<()> {
    accept_queue(QueueRule::Backlog).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --signals"]
async fn the_delay_of_an_accept_queue_scales_a_deployment() -> Result<()> {
    accept_queue(QueueRule::Delay).await
}

/// A threshold alone climbs to the maximum, because it does not count the pods that are starting.
///
/// It runs alone. While other tests start their pods, requests reach new ones late, and that backlog calls for more replicas.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --faults"]
async fn zz_a_goal_for_the_wait_gives_an_accept_queue_the_replicas_that_it_needs() -> Result<()> {
    accept_queue(QueueRule::WaitGoal).await
}

/// The load needs a fixed amount of CPU time per second, which the pods share, so that the formula has one solution.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --signals"]
async fn cpu_utilization_gives_the_replicas_of_the_hpa_formula() -> Result<()> {
    let bed = Bed::connect().await?;
    let ns = "cpu";
    bed.namespace(ns).await?;
    let app = Workload {
        name: "burner",
        kind: "Deployment",
        args: &["serve", "--cpu-ms", "12"],
        replicas: 1,
        cpu_request: Some("100m"),
    };
    bed.apply(ns, &app.object()).await?;
    bed.apply(ns, &service("burner")).await?;
    bed.await_ready("Deployment", ns, "burner", MINUTE).await?;
    bed.await_answer(ns, "burner").await?;
    let trigger =
        json!([{"type": "cpu", "metricType": "Utilization", "metadata": {"value": "60"}}]);
    let rest = json!({"minReplicaCount": 1, "maxReplicaCount": 8, "advanced": {"horizontalPodAutoscalerConfig":
        {"behavior": {"scaleUp": {"stabilizationWindowSeconds": 0}}}}});
    bed.apply(
        ns,
        &scaled_object("burner", "Deployment", "burner", trigger, rest),
    )
    .await?;
    bed.await_condition(ns, "burner", "Ready", "True").await?;

    // With the overhead of the server, 11 requests per second use 140 to 165 m. At 60 % of 100 m this needs 3 pods,
    // also if the 2 s that size a head start have one request more. It is outside the tolerance of 2 pods.
    let load = tokio::spawn({
        let bed = bed.clone();
        async move { bed.drive(ns, "burner", 11.0, 100 * SECOND).await }
    });
    let began = Timestamp::now();
    bed.await_replicas("Deployment", ns, "burner", 90 * SECOND, |n| n == 3)
        .await?;
    println!(
        "observed: cpu: 3 replicas {:.1} s after the start of the load",
        seconds(began, Timestamp::now())
    );
    let so = bed
        .objects("keda.sh/v1alpha1", "ScaledObject", ns)?
        .get("burner")
        .await?;
    ensure!(
        so.data["status"]["scaleTargetKind"] == "apps/v1.Deployment",
        "status: {}",
        so.data["status"]
    );
    load.await??;
    let writes = bed.audit.scale_writes(ns, "burner", began)?;
    let counts: Vec<i64> = writes.iter().map(|w| w.replicas).collect();
    println!("observed: cpu: replicas {counts:?} under the load");
    ensure!(
        counts.iter().all(|n| *n <= 3),
        "more replicas than the formula gives: {counts:?}"
    );
    bed.drop_namespace(ns).await;
    Ok(())
}

/// A cron window scales a Deployment from zero to three replicas and back.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --signals"]
async fn a_cron_window_scales_from_zero_and_back() -> Result<()> {
    let bed = Bed::connect().await?;
    let ns = "cron";
    bed.namespace(ns).await?;
    let app = Workload {
        name: "tide",
        kind: "Deployment",
        args: &["wait"],
        replicas: 0,
        cpu_request: None,
    };
    bed.apply(ns, &app.object()).await?;
    // The window starts at the next full minute that is at least ten seconds away, and lasts one minute.
    let start = (Zoned::now().with_time_zone(jiff::tz::TimeZone::UTC) + 70.seconds()).timestamp();
    let edge = |minutes: i64| {
        let at = (start + (60 * minutes).seconds()).to_zoned(jiff::tz::TimeZone::UTC);
        format!("{} {} * * *", at.minute(), at.hour())
    };
    let window_start = start.as_second() / 60 * 60;
    let trigger = json!([{"type": "cron", "metadata":
        {"timezone": "UTC", "start": edge(0), "end": edge(1), "desiredReplicas": "3"}}]);
    let rest = json!({"minReplicaCount": 0, "maxReplicaCount": 5, "cooldownPeriod": 2});
    bed.apply(
        ns,
        &scaled_object("tide", "Deployment", "tide", trigger, rest),
    )
    .await?;
    bed.await_condition(ns, "tide", "Ready", "True").await?;
    bed.await_replicas("Deployment", ns, "tide", 3 * MINUTE, |n| n == 3)
        .await?;
    let late = Timestamp::now().as_second() - window_start;
    println!("observed: cron: three replicas {late} s after the start of the window");
    ensure!(late >= 0, "scaled before the start of the window: {late} s");
    bed.await_replicas("Deployment", ns, "tide", 3 * MINUTE, |n| n == 0)
        .await?;
    println!(
        "observed: cron: no replicas {} s after the end of the window",
        Timestamp::now().as_second() - window_start - 60
    );
    bed.drop_namespace(ns).await;
    Ok(())
}

fn batch(replicas: i32) -> Value {
    Workload {
        name: "batch",
        kind: "Deployment",
        args: &["wait"],
        replicas,
        cpu_request: None,
    }
    .object()
}

fn workload_trigger(value: &str) -> Value {
    json!({"type": "kubernetes-workload", "metadata": {"podSelector": "app=batch", "value": value}})
}

/// The number of other pods scales a Deployment, a StatefulSet and a custom resource from zero to two replicas and
/// back.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --signals"]
async fn the_number_of_other_pods_scales_three_kinds() -> Result<()> {
    let bed = Bed::connect().await?;
    let ns = "workload";
    bed.namespace(ns).await?;
    bed.apply_crd().await?;
    bed.apply(ns, &batch(0)).await?;
    let rest = json!({"minReplicaCount": 0, "maxReplicaCount": 5, "cooldownPeriod": 3, "pollingInterval": 1});
    for kind in ["Deployment", "StatefulSet"] {
        let name = kind.to_lowercase();
        let app = Workload {
            name: &name,
            kind,
            args: &["wait"],
            replicas: 0,
            cpu_request: None,
        };
        bed.apply(ns, &app.object()).await?;
        // Kinds in lower case are accepted too.
        bed.apply(
            ns,
            &scaled_object(
                &name,
                &name,
                &name,
                json!([workload_trigger("2")]),
                rest.clone(),
            ),
        )
        .await?;
    }
    bed.apply(
        ns,
        &json!({"apiVersion": "e2e.neap.dev/v1", "kind": "Fleet", "metadata": {"name": "fleet"},
        "spec": {"replicas": 0}, "status": {"replicas": 0, "selector": "app=fleet"}}),
    )
    .await?;
    let mut fleet = scaled_object(
        "fleet",
        "Fleet",
        "fleet",
        json!([workload_trigger("2")]),
        rest,
    );
    fleet["spec"]["scaleTargetRef"]["apiVersion"] = json!("e2e.neap.dev/v1");
    bed.apply(ns, &fleet).await?;
    for name in ["deployment", "statefulset", "fleet"] {
        bed.await_condition(ns, name, "Ready", "True").await?;
    }
    let began = Timestamp::now();
    bed.apply(ns, &batch(4)).await?;
    bed.await_replicas("Deployment", ns, "deployment", 30 * SECOND, |n| n == 2)
        .await?;
    bed.await_replicas("StatefulSet", ns, "statefulset", 30 * SECOND, |n| n == 2)
        .await?;
    bed.await_fleet(ns, "fleet", 30 * SECOND, 2).await?;
    println!(
        "observed: kubernetes-workload: 0 -> 2 replicas on three kinds within {:.1} s",
        seconds(began, Timestamp::now())
    );
    let down = Timestamp::now();
    bed.apply(ns, &batch(0)).await?;
    bed.await_replicas("Deployment", ns, "deployment", MINUTE, |n| n == 0)
        .await?;
    bed.await_replicas("StatefulSet", ns, "statefulset", MINUTE, |n| n == 0)
        .await?;
    bed.await_fleet(ns, "fleet", MINUTE, 0).await?;
    println!(
        "observed: kubernetes-workload: 2 -> 0 replicas within {:.1} s, cooldown 3 s",
        seconds(down, Timestamp::now())
    );
    bed.drop_namespace(ns).await;
    Ok(())
}

/// The highest recommendation of all triggers applies. A failing trigger prevents scaling down, but not scaling up.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --signals"]
async fn a_failing_trigger_prevents_only_scaling_down() -> Result<()> {
    let bed = Bed::connect().await?;
    let ns = "two";
    bed.namespace(ns).await?;
    bed.apply(ns, &batch(4)).await?;
    let app = Workload {
        name: "app",
        kind: "Deployment",
        args: &["wait"],
        replicas: 1,
        cpu_request: None,
    };
    bed.apply(ns, &app.object()).await?;
    let rest = json!({"minReplicaCount": 1, "maxReplicaCount": 9, "pollingInterval": 1, "advanced":
        {"horizontalPodAutoscalerConfig": {"behavior": {"scaleDown": {"stabilizationWindowSeconds": 0}}}}});
    let pair =
        |a: Value, b: Value| scaled_object("app", "Deployment", "app", json!([a, b]), rest.clone());
    // The larger of 4/4 and 4/1.
    bed.apply(ns, &pair(workload_trigger("4"), workload_trigger("1")))
        .await?;
    bed.await_replicas("Deployment", ns, "app", 30 * SECOND, |n| n == 4)
        .await?;
    println!("observed: two triggers: the higher recommendation, 4, was used");
    // The pods of a head start would stay for a while in any case.
    bed.await_sync(ns, "app", 4).await?;
    // With one failing trigger, fewer pods no longer scale the target down ...
    let failing = json!({"type": "prometheus", "metadata":
        {"serverAddress": REFUSING_SOURCE, "query": "up", "threshold": "1"}});
    bed.apply(ns, &pair(workload_trigger("1"), failing)).await?;
    let (reason, message) = until(
        "an event about the failing trigger",
        30 * SECOND,
        || async {
            ready_if(bed.events(ns, "app").await?, |events| {
                events.iter().any(|(r, _)| r == "KEDAScalerFailed")
            })
        },
    )
    .await?
    .into_iter()
    .find(|(r, _)| r == "KEDAScalerFailed")
    .context("no event about the failing trigger")?;
    println!("observed: two triggers: {reason}: {message}");
    let since = Timestamp::now();
    bed.apply(ns, &batch(2)).await?;
    // Pods count until they have ended, which takes a while on a busy node.
    until("a proposal of 2 replicas", 2 * MINUTE, || async {
        let explained = bed.explain(ns, "app").await?;
        ready_if(
            explained["latest"]["evaluation"]["why"]["triggers"][0]["outcome"].clone(),
            |outcome| outcome["Proposed"]["replicas"] == 2,
        )
    })
    .await?;
    // Wait for longer than a sync period and two polling intervals.
    tokio::time::sleep(20 * SECOND).await;
    ensure!(
        bed.audit.scale_writes(ns, "app", since)?.is_empty(),
        "scaled down with a failing trigger"
    );
    ensure!(
        bed.replicas("Deployment", ns, "app").await? == 4,
        "scaled down with a failing trigger"
    );
    // ... and more pods still scale it up.
    bed.apply(ns, &batch(6)).await?;
    bed.await_replicas("Deployment", ns, "app", 30 * SECOND, |n| n == 6)
        .await?;
    println!("observed: two triggers: with one failing, stayed at 4 and was still scaled up to 6");
    bed.drop_namespace(ns).await;
    Ok(())
}

/// Returns the time of a target's last sync. On a busy machine, a test may notice it seconds later.
async fn last_sync(bed: &Bed, ns: &str, name: &str) -> Result<Timestamp> {
    let explained = bed.explain(ns, name).await?;
    let latest = &explained["latest"];
    let decided_at: Timestamp = latest["at"].as_str().context("no decision")?.parse()?;
    // These two are milliseconds on the decision clock.
    let why = &latest["evaluation"]["why"];
    let now = why["at"].as_i64().context("no time")?;
    let next = why["hpa_count"]["next_sync"].as_i64().context("no sync")?;
    Ok(decided_at + SignedDuration::from_millis(next - now) - SYNC_PERIOD)
}

/// A stabilisation window continues where it was when the coordinator is killed and restarted.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run main-path --faults"]
async fn zz_a_stabilisation_window_survives_a_killed_coordinator() -> Result<()> {
    let bed = Bed::connect().await?;
    let ns = "window";
    bed.namespace(ns).await?;
    bed.apply(ns, &batch(4)).await?;
    let app = Workload {
        name: "app",
        kind: "Deployment",
        args: &["wait"],
        replicas: 1,
        cpu_request: None,
    };
    bed.apply(ns, &app.object()).await?;
    let window = 75;
    let rest = json!({"minReplicaCount": 1, "maxReplicaCount": 9, "pollingInterval": 1, "advanced":
        {"horizontalPodAutoscalerConfig": {"behavior": {"scaleDown": {"stabilizationWindowSeconds": window}}}}});
    bed.apply(
        ns,
        &scaled_object(
            "app",
            "Deployment",
            "app",
            json!([workload_trigger("1")]),
            rest,
        ),
    )
    .await?;
    bed.await_replicas("Deployment", ns, "app", 30 * SECOND, |n| n == 4)
        .await?;
    bed.await_ready("Deployment", ns, "batch", MINUTE).await?;
    // The window runs from this sync. The pods are gone before the next.
    bed.await_sync(ns, "app", 4).await?;
    let synced_at = last_sync(&bed, ns, "app").await?;
    let lowered_at = Timestamp::now();
    bed.apply(ns, &batch(1)).await?;
    until("deletion of the pods", SYNC_PERIOD, || async {
        ready_if(bed.pods(ns, "app=batch").await?.len(), |n| *n == 1)
    })
    .await?;
    // Late in the window, so that one which started again would end much later.
    let kill_at = synced_at + Duration::from_secs(window * 2 / 3);
    tokio::time::sleep(
        Duration::try_from(kill_at.duration_since(Timestamp::now())).unwrap_or_default(),
    )
    .await;
    let pod = bed
        .pods(NEAP, COORDINATOR_PODS)
        .await?
        .into_iter()
        .next()
        .context("no coordinator")?;
    bed.kill(&pod, "neap-coordinator")?;
    let killed = Timestamp::now();
    until("the restarted coordinator", MINUTE, || async {
        ready_if(bed.explain(ns, "app").await.is_ok(), |back| *back)
    })
    .await?;
    let outage = seconds(killed, Timestamp::now());
    println!("observed: kill: the coordinator responds again after {outage:.1} s");
    ensure!(
        bed.replicas("Deployment", ns, "app").await? == 4,
        "scaled down inside the window"
    );
    bed.await_replicas("Deployment", ns, "app", 2 * MINUTE, |n| n == 1)
        .await?;
    let write = bed
        .audit
        .scale_writes(ns, "app", lowered_at)?
        .into_iter()
        .next()
        .context("no write")?;
    let elapsed = seconds(synced_at, write.at);
    println!(
        "observed: kill: scaled down {elapsed:.1} s after the last sync with the load, window {window} s, killed at {:.1} s",
        seconds(synced_at, killed)
    );
    ensure!(
        elapsed >= window as f64 - 1.0,
        "the window ended too early, after {elapsed:.1} s"
    );
    // The time from the last sync before the outage may not count, and the scale-down waits for a sync.
    let latest_end = window as f64 + outage + 2.0 * SYNC_PERIOD.as_secs_f64();
    ensure!(
        elapsed < latest_end,
        "the window started again: it ended after {elapsed:.1} s, expected less than {latest_end:.1} s"
    );
    bed.drop_namespace(ns).await;
    Ok(())
}
