//! Tests recommendations, and that their history outlives leaders, processes and disks.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::http::StatusCode;
use neap_cluster::{OomKill, PodSizing};
use neap_recommender::{Prometheus, PrometheusConfig, SizeSettings, WorkloadKey, write_file};
use neap_signals::{NodeTime, SeriesKey, Signal, StreamWriter};
use neap_size::ContainerHistory;
use neap_size::answers::VpaVerdict;
use neap_units::clock::BootClock;
use neap_units::{BootId, NodeName, Timestamp};
use serde_json::{Value, json};

use super::bench::Bench;
use crate::objects::{NODE, NS, pod, wall};

const WEB: &str = "/api/v1/sizes/ns/deployment/web";
const SECOND: Duration = Duration::from_secs(1);

fn web() -> WorkloadKey {
    WorkloadKey::new(NS, "Deployment", "web")
}

fn settings() -> SizeSettings {
    SizeSettings {
        interval: SECOND,
        ..SizeSettings::default()
    }
}

fn bench() -> Bench {
    let mut bench = Bench::empty();
    bench.sizes = Some(Box::new(settings));
    bench
}

async fn open_all(bench: &mut Bench) {
    for index in 0..3 {
        bench.open(index).await;
    }
    bench.wait_for_voters().await;
    bench.deployment("web", 2);
}

/// Lets time pass until `is_done`.
async fn wait(bench: &Bench, what: &str, is_done: impl AsyncFn() -> bool) {
    let check = async |bench: &Bench| {
        bench.advance_one_second().await;
        is_done().await.then_some(())
    };
    bench.until(what, check).await;
}

fn samples(bench: &Bench, index: usize) -> u64 {
    let histories = bench.recommender(index).histories(&[web()]);
    histories.get("app").map_or(0, |app| app.evidence().samples)
}

/// Connects an agent that measures one pod: CPU in series 1, and memory in series 2.
fn fake_agent(bench: &Bench, index: usize) -> RefCell<StreamWriter> {
    let (node, boot) = (NodeName::new(NODE).unwrap(), BootId::new("boot").unwrap());
    let (now, pod) = (bench.clock.boottime(), pod("web", 0));
    let mut stream = bench
        .store(index)
        .connect(node, boot, now.as_nanos(), now)
        .unwrap();
    for (id, signal) in [(1, Signal::CpuUsage), (2, Signal::MemoryWorkingSet)] {
        let key = SeriesKey::container(&pod.cgroup_uid, &pod.started_containers[0].id, signal);
        let mut batch = stream.batch().unwrap();
        batch.define_series(id, key, SECOND, false).unwrap();
    }
    RefCell::new(stream)
}

/// Reports 500m and this much memory for a while. Returns the number of samples that all running replicas then have.
async fn measure(bench: &Bench, memory: u64) -> u64 {
    // All get the readings, because the leader may change on a busy machine.
    let running = bench.running();
    let agents = Vec::from_iter(running.iter().map(|index| fake_agent(bench, *index)));
    let (before, started) = (samples(bench, running[0]), bench.clock.boottime());
    let report = async || {
        let now = bench.clock.boottime();
        let at = NodeTime::from_nanos(now.as_nanos());
        let integral = memory as f64 * now.since(started).as_secs_f64();
        for mut agent in agents.iter().map(RefCell::borrow_mut) {
            let mut batch = agent.batch().unwrap();
            batch.append_counter(1, at, now.as_nanos() / 2_000, 0);
            batch.append_gauge(2, at, integral, memory);
            batch.heartbeat(at, now);
        }
        samples(bench, running[0]) >= before + 3
    };
    wait(bench, "samples", report).await;
    // The node becomes stale. After a visit without readings, the count is final.
    bench.advance(5 * SECOND);
    let histories = |index: &usize| bench.recommender(*index).histories(&[web()]);
    wait(bench, "the same history on all replicas", async || {
        let detail = bench.get(running[0], WEB).await;
        detail.is_some_and(|detail| detail["workload"]["containers"][0]["heldMemory"].is_null())
            && running
                .iter()
                .all(|index| histories(index) == histories(&running[0]))
    })
    .await;
    samples(bench, running[0])
}

/// Repeats a request while there is no leader.
async fn ask(bench: &Bench, index: usize, path: &str) -> (u16, Value) {
    let answer = async |bench: &Bench| {
        Some(bench.answer(index, path).await).filter(|(code, _)| *code != 503)
    };
    bench.until("an answer", answer).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_replica_answers_with_the_recommendation_beside_the_requests() {
    let mut bench = bench();
    open_all(&mut bench).await;
    bench.deployment("unmeasured", 1);
    measure(&bench, 1 << 30).await;
    let verdict = VpaVerdict {
        wait_seconds: Some(300),
        ..VpaVerdict::default()
    };
    for index in 0..3 {
        bench
            .recommender(index)
            .set_verdict(&web(), Some(verdict.clone()));
    }
    bench.advance(10 * SECOND);
    for index in 0..3 {
        let (_, detail) = ask(&bench, index, WEB).await;
        let (workload, app) = (&detail["workload"], &detail["workload"]["containers"][0]);
        assert_eq!(app["resources"]["cpu"]["recommendation"]["target"], 587);
        assert_eq!(
            app["resources"]["memory"]["recommendation"]["target"],
            1_238_659_775
        );
        assert_eq!(app["enoughData"], false);
        assert!(app["usage"]["timeline"]["points"][0].is_object());
        assert_eq!(workload["vpa"]["waitSeconds"], 290);

        let (_, page) = ask(&bench, index, "/api/v1/sizes?limit=1").await;
        assert_eq!(
            page["total"]["cpu"],
            json!({"requested": 300, "saved": 0, "missing": 974})
        );
        let [unmeasured] = &page["workloads"].as_array().unwrap()[..] else {
            panic!("{page}")
        };
        assert_eq!(unmeasured["name"], "unmeasured");
        assert!(unmeasured["containers"][0]["resources"]["cpu"]["recommendation"].is_null());
        for (query, matching) in [("offset=9", 2), ("search=NS/w", 1), ("namespace=other", 0)] {
            let (_, page) = ask(&bench, index, &format!("/api/v1/sizes?{query}")).await;
            assert_eq!(page["matching"], matching, "{query}");
        }
        for (path, code, error) in [
            (
                "sizes/ns/Job/web",
                404,
                "Job ns/web has neither pods nor a history",
            ),
            (
                "sizes?limit=x",
                400,
                r#"limit: "x" is not allowed; allowed: 0 to 500"#,
            ),
            (
                "size-histories?after=x",
                400,
                r#"after: "x" is not allowed; allowed: NAMESPACE/KIND/NAME"#,
            ),
        ] {
            let answer = ask(&bench, index, &format!("/api/v1/{path}")).await;
            assert_eq!(answer, (code, json!({"error": error})));
        }
    }
    bench.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_history_outlives_a_failover_and_a_restart_of_all() {
    let mut bench = bench();
    open_all(&mut bench).await;
    let first = measure(&bench, 1 << 30).await;
    let killed = bench.leader().await;
    bench.kill(killed).await;
    assert_eq!(samples(&bench, bench.leader().await), first);
    measure(&bench, 1 << 20).await;
    let before = bench.recommender(bench.leader().await).histories(&[web()]);
    assert_eq!(before["app"].memory_peak(), Some(1 << 30));

    for index in 0..3 {
        bench.stop_one(index).await;
    }
    open_all(&mut bench).await;
    let is_unchanged =
        async || (0..3).all(|index| bench.recommender(index).histories(&[web()]) == before);
    wait(&bench, "the same history", is_unchanged).await;
    bench.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_oom_kill_counts_once_although_each_leader_finds_it() {
    let mut bench = bench();
    open_all(&mut bench).await;
    let mut killed = pod("web", 1);
    let kill = OomKill {
        container: "app".into(),
        at: wall(0),
        started: None,
    };
    killed.sizing = Some(
        PodSizing {
            oom_kills: [kill].into(),
            ..PodSizing::default()
        }
        .into(),
    );
    bench.apply_pod(killed);
    measure(&bench, 1 << 20).await;
    bench.kill(bench.leader().await).await;
    measure(&bench, 1 << 20).await;
    let app = bench.recommender(bench.leader().await).histories(&[web()])["app"].clone();
    assert_eq!(app.evidence().oom_kills, 1);
    assert!(app.recommend(Default::default()).memory.unwrap().target > 100 << 20);
    bench.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_leader_adds_the_history_of_a_replica_that_returns() {
    // More than one page.
    const OTHERS: u64 = 1_000;
    let mut bench = bench();
    open_all(&mut bench).await;
    bench.stop_one(2).await;
    let mut past = ContainerHistory::default();
    for second in -1_000..-900 {
        past.add_cpu(
            Timestamp::from_millis(wall(second).as_millisecond()),
            500,
            SECOND,
        );
    }
    let others =
        (0..OTHERS).map(|number| WorkloadKey::new("a", "Deployment", &format!("{number:0250}")));
    let workloads = others
        .chain([web()])
        .map(|key| (key, vec![("app".into(), past.clone())]));
    write_file(&bench.data_dir(2).join("history"), workloads).unwrap();
    let own = measure(&bench, 1 << 30).await;

    bench.open(2).await;
    wait(&bench, "the sum on all replicas", async || {
        bench.advance(20 * SECOND);
        (0..3).all(|index| {
            samples(&bench, index) == 100 + own
                && bench.metric(index, "neap_size_workloads") == OTHERS + 1
        })
    })
    .await;
    let (_, page) = bench
        .bytes(0, "/api/v1/size-histories?namespace=b&after=a//")
        .await;
    assert_eq!(page, b"NEAPSIZE\x01", "a page stays in its namespace");
    bench.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_whose_file_cannot_be_used_is_ready_with_the_leaders_history() {
    let mut bench = bench();
    open_all(&mut bench).await;
    bench.stop_one(2).await;
    let measured = measure(&bench, 1 << 30).await;
    let file = bench.data_dir(2).join("history/sizes");
    std::fs::create_dir(&file).unwrap();
    bench.open(2).await;
    let is_ready = async |bench: &Bench| {
        // Failed copies are repeated.
        bench.advance(Duration::from_millis(5));
        (bench.status_code(2, "/readyz").await == 200).then_some(())
    };
    bench.until("a ready replica", is_ready).await;
    assert_eq!(samples(&bench, 2), measured);
    assert!(bench.metric(2, r#"neap_size_failures_total{operation="save"}"#) > 0);
    std::fs::remove_dir(&file).unwrap();
    wait(&bench, "a file", async || file.is_file()).await;
    bench.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_import_is_shown_and_repeated() {
    let is_up = Arc::new(AtomicBool::new(false));
    let fake_prometheus = axum::Router::new().fallback({
        let is_up = is_up.clone();
        async move || {
            let labels = json!({"pod": "web-5d8f7c9b6d-x7k2p", "container": "app"});
            let series = json!({"metric": labels, "values": [[wall(-3_600).as_second(), "1"]]});
            let answer =
                json!({"status": "success", "data": {"resultType": "matrix", "result": [series]}});
            is_up
                .load(Ordering::Relaxed)
                .then_some(axum::Json(answer))
                .ok_or(StatusCode::BAD_GATEWAY)
        }
    });
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = PrometheusConfig {
        url: format!("http://{}", listener.local_addr().unwrap()),
        matchers: String::new(),
        credentials: None,
    };
    tokio::spawn(axum::serve(listener, fake_prometheus).into_future());
    let mut bench = Bench::empty();
    bench.sizes = Some(Box::new(move || SizeSettings {
        prometheus: Some(Prometheus::new(config.clone()).unwrap()),
        ..settings()
    }));
    open_all(&mut bench).await;
    measure(&bench, 1 << 30).await;
    let list = async || bench.get(0, "/api/v1/sizes").await.unwrap_or_default();
    wait(&bench, "the error", async || {
        list().await["status"]["importError"]
            .to_string()
            .contains("502")
    })
    .await;
    is_up.store(true, Ordering::Relaxed);
    wait(&bench, "imported time", async || {
        let list = list().await;
        let imported = list["workloads"][0]["containers"][0]["data"]["importedSeconds"].as_u64();
        imported > Some(0) && list["status"]["importError"].is_null()
    })
    .await;
    bench.stop().await;
}
