//! Tests of three coordinators in this process. They have real logs on temporary disks and mutual TLS, but share a manual
//! clock and a fake scaler.

mod bench;
mod history;
mod overview;
mod peers;
mod raft_metrics;
mod sizes;
mod status_writes;
mod values;

use std::time::Duration;

use bench::Bench;
use neap_consensus::HandOverError;
use neap_engine::Evaluation;
use serde_json::{Value, json};

/// Longer steps of the clock would be outages, in which windows do not run out.
const SYNC_PERIOD: Duration = Duration::from_secs(15);

fn spec() -> Value {
    json!({
        "minReplicaCount": 1,
        "maxReplicaCount": 50,
        "advanced": {"horizontalPodAutoscalerConfig": {"behavior": {
            "scaleUp": {"policies": [{"type": "Pods", "value": 100, "periodSeconds": 15}]},
            "scaleDown": {"stabilizationWindowSeconds": 300},
        }}},
        "triggers": [{"type": "kubernetes-workload", "metadata": {"podSelector": "app=producer", "value": "1"}}],
    })
}

/// Creates a target and waits until it is scaled from one to five replicas.
async fn scale_to_five(bench: &Bench) {
    bench.deployment("web", 1);
    (0..5).for_each(|n| bench.pod("producer", n));
    bench.scaled_object("web", spec());
    bench.advance(Duration::from_millis(50));
    assert_eq!(bench.written_replicas(0).await, 5);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_leader_continues_the_stabilization_window() {
    let mut bench = Bench::start().await;
    scale_to_five(&bench).await;
    // Without load one replica is recommended. The stabilization window keeps five for 300 s.
    (1..5).for_each(|n| bench.remove_pod("producer", n));
    for _ in 0..13 {
        bench.advance(SYNC_PERIOD);
        bench.evaluate_again("web").await;
    }
    let writes = bench.scaler.writes().len();
    let former = bench.leader().await;
    bench.kill(former).await;
    let next = bench.leader().await;
    assert_ne!(next, former);
    // The remaining 100 s of the window apply under the next leader.
    for _ in 0..5 {
        bench.advance(SYNC_PERIOD);
        bench.evaluate_again("web").await;
        assert_eq!(bench.scaler.writes().len(), writes, "inside the window");
    }
    let down = async {
        while bench.scaler.writes().len() == writes {
            bench.advance(Duration::from_secs(1));
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), down)
        .await
        .expect("the window ends");
    assert_eq!(bench.scaler.writes()[writes].replicas, 1);
    bench.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_leader_knows_how_many_replicas_are_a_head_start() {
    let mut bench = Bench::start().await;
    scale_to_five(&bench).await;
    bench.advance(SYNC_PERIOD);
    bench.evaluate_again("web").await;
    bench.advance(Duration::from_secs(2));
    bench.pod("producer", 5);
    assert_eq!(bench.written_replicas(1).await, 6);
    // The load is gone before the next sync.
    bench.remove_pod("producer", 5);
    bench.kill(bench.leader().await).await;
    bench.advance(SYNC_PERIOD);
    bench.evaluate_again("web").await;
    let shown = bench
        .get(bench.leader().await, "/api/v1/targets/ns/web")
        .await
        .unwrap();
    let evaluation: Evaluation =
        serde_json::from_value(shown["latest"]["evaluation"].clone()).unwrap();
    let count = evaluation.explanation.hpa_count.unwrap();
    assert_eq!((count.replicas, evaluation.desired), (5, 6));
    bench.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_replica_with_a_wrong_clock_does_not_end_the_window_when_it_leads() {
    let mut bench = Bench::start().await;
    scale_to_five(&bench).await;
    (1..5).for_each(|n| bench.remove_pod("producer", n));
    bench.advance(Duration::from_secs(10));
    bench.evaluate_again("web").await;
    // The clock stands still from here on. So the last time in the log is one that the replica has on its disk.
    let restarted = (bench.leader().await + 1) % 3;
    bench.kill(restarted).await;
    bench.clock.set_wall(crate::objects::wall(3_600));
    bench.open(restarted).await;
    bench.wait_until_following(restarted).await;
    bench.pod("producer", 0);
    (0..5).for_each(|n| bench.pod("web", n));
    bench.scaled_object("web", spec());
    let other = 3 - restarted - bench.leader().await;
    bench.kill(other).await;
    bench
        .until("the restarted replica leads", async |bench| {
            let leader = bench.leader().await;
            if leader != restarted {
                let _ = bench.try_hand_over(leader).await;
            }
            (leader == restarted).then_some(())
        })
        .await;
    for _ in 0..4 {
        bench.advance(Duration::from_secs(10));
        bench.evaluate_again("web").await;
        assert_eq!(bench.scaler.writes().len(), 1, "inside the window");
    }
    bench.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_that_take_longer_than_the_lease_succeed_at_the_first_attempt() {
    const TARGETS: usize = 10;
    let bench = Bench::start().await;
    (0..5).for_each(|n| bench.pod("producer", n));
    for (round, millis) in [700, 2_000].into_iter().enumerate() {
        bench.scaler.set_latency(Duration::from_millis(millis));
        for n in 0..TARGETS {
            let name = format!("web-{millis}-{n}");
            bench.deployment(&name, 1);
            bench.scaled_object(&name, spec());
        }
        bench
            .until("all targets are scaled", async |bench| {
                // The clock follows real time, in which the leases are renewed.
                bench.advance(Duration::from_millis(5));
                (bench.scaler.writes().len() == (round + 1) * TARGETS).then_some(())
            })
            .await;
    }
    assert_eq!(bench.scaler.refused(), []);
    bench.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_serve_the_leaders_report_with_its_age() {
    let mut bench = Bench::start().await;
    scale_to_five(&bench).await;
    let leader = bench.leader().await;
    let follower = (leader + 1) % 3;
    let path = "/api/v1/targets/ns/web";
    // The leader replicates its report every second.
    let report = bench
        .until("the follower serves the change", async |bench| {
            bench.advance_one_second().await;
            let report = bench.get(follower, path).await?;
            (!report["changes"].as_array()?.is_empty()).then_some(report)
        })
        .await;
    let own = bench.get(leader, path).await.unwrap();
    assert_eq!(report["changes"], own["changes"]);
    assert_eq!(report["owner"], own["owner"]);
    assert_eq!(own["asOf"]["ageMillis"], 0);
    assert_eq!(report["asOf"]["leader"], own["asOf"]["leader"]);
    assert!(
        report["asOf"]["ageMillis"].as_u64().unwrap() <= 2_000,
        "{report}"
    );
    let list = bench.get(follower, "/api/v1/targets").await.unwrap();
    let line = &list["targets"][0];
    assert_eq!(line["desired"], 5, "{list}");
    // The leader's decision is combined with the replica's own cache.
    assert_eq!(
        (&line["triggers"][0]["target"], &line["maxReplicas"]),
        (&json!("1"), &json!(50)),
        "{list}"
    );
    let own_status = bench.get(leader, "/api/v1/status").await.unwrap();
    assert!(own_status["name"].is_string(), "{own_status}");
    assert_eq!(list["asOf"]["name"], own_status["name"], "{list}");
    let status = bench.get(follower, "/api/v1/status").await.unwrap();
    assert_eq!(
        (&status["leads"], &status["role"]),
        (&json!(false), &json!("follower"))
    );
    let lags: Vec<&Value> = status["members"]
        .as_array()
        .unwrap()
        .iter()
        .map(|member| &member["lag"])
        .collect();
    assert!(
        lags.iter().any(|lag| lag.is_u64()),
        "only the leader knows: {status}"
    );
    let (code, refusal) = bench.answer(follower, "/api/v1/top/pods").await;
    let error = refusal["error"].as_str().unwrap();
    let name = own_status["name"].as_str().unwrap();
    assert_eq!(code, 503);
    assert!(
        error.ends_with(&format!("ask the leader {name}")),
        "{error}"
    );
    let (code, seen) = bench.answer(leader, "/api/v1/top/pods?limit=2").await;
    assert_eq!((code, &seen["omitted"]), (200, &json!(4)), "{seen}");

    // Without a leader, the last report stays and its age grows.
    for index in (0..3).filter(|index| *index != follower) {
        bench.kill(index).await;
    }
    bench.advance(Duration::from_secs(30));
    let late = bench.get(follower, path).await.unwrap();
    assert_eq!(late["changes"], report["changes"]);
    assert!(
        late["asOf"]["ageMillis"].as_u64().unwrap() >= 30_000,
        "{late}"
    );
    assert_eq!(
        bench.status_code(follower, "/readyz").await,
        200,
        "readiness does not need a quorum"
    );
    bench.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_a_lease_stops_deciding_and_reports_the_age_of_its_answers() {
    let mut bench = Bench::start().await;
    scale_to_five(&bench).await;
    bench.evaluate_again("web").await;
    let leader = bench.leader().await;
    assert_eq!(bench.metric(leader, "neap_leader"), 1);
    let path = "/api/v1/targets/ns/web";
    // A leader keeps its decisions after it has reported them once.
    bench
        .until("a report of the leader", async |bench| {
            bench.advance_one_second().await;
            bench.get((leader + 1) % 3, path).await
        })
        .await;
    for index in (0..3).filter(|index| *index != leader) {
        bench.kill(index).await;
    }
    bench.wait_for_lost_leadership(leader).await;
    // Wait for messages that were sent before.
    bench.advance_one_second().await;
    let before = bench.activity(leader);
    let writes = bench.scaler.writes().len();
    // A leader would react to these changes at once.
    (5..9).for_each(|n| bench.pod("producer", n));
    bench.remove_pod("web", 0);
    for _ in 0..5 {
        bench.advance_one_second().await;
    }
    assert_eq!(bench.activity(leader), before);
    assert_eq!(bench.scaler.writes().len(), writes);
    assert_eq!(bench.metric(leader, "neap_leader"), 0);
    let own = bench.get(leader, path).await.unwrap();
    assert!(own["asOf"]["ageMillis"].as_u64().unwrap() >= 5_000, "{own}");
    let changes = own["changes"].as_array().unwrap();
    assert!(
        changes
            .iter()
            .any(|change| change["evaluation"]["write"] == 5),
        "its own decisions are kept: {own}"
    );
    let status = bench.get(leader, "/api/v1/status").await.unwrap();
    assert_eq!(
        (&status["leads"], &status["leader"]),
        (&json!(false), &Value::Null)
    );
    bench.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_is_ready_once_it_has_been_a_voter_even_without_a_quorum() {
    let mut bench = Bench::empty();
    bench.open(0).await;
    // All objects are listed, but without the other replicas there is no cluster yet.
    let report = bench
        .until("a single reason for not being ready", async |bench| {
            let (code, text) = bench.text(0, "/readyz").await;
            assert_eq!(code, 503, "{text}");
            (text.lines().count() == 1).then_some(text)
        })
        .await;
    assert_eq!(
        report,
        "membership: no voter yet, this replica is joining\n"
    );
    bench.open(1).await;
    bench.open(2).await;
    bench.wait_for_voters().await;
    for index in 0..3 {
        bench
            .until("a ready replica", async |bench| {
                (bench.status_code(index, "/readyz").await == 200).then_some(())
            })
            .await;
    }
    // A replica that restarts alone reads from its disk that it is a voter.
    for index in 0..3 {
        bench.kill(index).await;
    }
    bench.open(2).await;
    bench
        .until("a ready replica without a quorum", async |bench| {
            (bench.status_code(2, "/readyz").await == 200).then_some(())
        })
        .await;
    bench.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_keeps_the_decisions_of_the_former_one() {
    let bench = Bench::start().await;
    scale_to_five(&bench).await;
    let leader = bench.leader().await;
    bench
        .until("all replicas have the report", async |bench| {
            bench.advance_one_second().await;
            for index in 0..3 {
                let report = bench.get(index, "/api/v1/targets/ns/web").await?;
                (!report["changes"].as_array()?.is_empty()).then_some(())?;
            }
            Some(())
        })
        .await;
    bench.hand_over(leader).await;
    let next = bench.leader().await;
    assert_ne!(next, leader);
    let shown = bench
        .until("the next leader's own decision", async |bench| {
            bench.advance_one_second().await;
            bench.get(next, "/api/v1/targets/ns/web").await
        })
        .await;
    let changes = shown["changes"].as_array().unwrap();
    assert!(
        changes
            .iter()
            .any(|change| change["evaluation"]["write"] == 5),
        "the former leader's change is kept: {shown}"
    );
    assert_eq!(shown["asOf"]["ageMillis"], 0);
    bench.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_is_stopping_is_no_successor() {
    let bench = Bench::start().await;
    let leader = bench.leader().await;
    bench.holds_stops.send_replace(true);
    (1..3).for_each(|offset| bench.begin_stop((leader + offset) % 3));
    let are_stopping =
        async |bench: &Bench| (bench.holds_stops.receiver_count() == 2).then_some(());
    bench
        .until("both followers are stopping", are_stopping)
        .await;
    assert_eq!(
        bench.try_hand_over(leader).await,
        Err(HandOverError::NoSuccessor)
    );
    bench.holds_stops.send_replace(false);
    bench.stop().await;
}
