use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use neap_cluster::testing::pod;
use neap_cluster::{PodInfo, PodPhase, Readiness, StartProblem};

use super::*;

const START: Timestamp = Timestamp::UNIX_EPOCH;

fn unready(name: &str, problem: Option<StartProblem>) -> Arc<PodInfo> {
    let pod = pod("shop", name)
        .node("node1")
        .ready(Readiness::False, START);
    pod.with(|pod| pod.start_problem = problem.map(Box::new))
        .done()
}

fn crash() -> StartProblem {
    StartProblem::Crash {
        container: "app".into(),
        exit_code: Some(3),
        is_out_of_memory: false,
    }
}

fn in_cluster(pods: &[Arc<PodInfo>], now: Option<Timestamp>) -> Findings {
    of_pods(pods, now, Platform::Kubernetes)
}

fn health_after(minutes: i64, pods: &[Arc<PodInfo>]) -> Health {
    in_cluster(pods, Some(START + SignedDuration::from_mins(minutes))).worsen(Health::Healthy)
}

#[test]
fn a_starting_pod_counts_only_if_it_is_alone_or_takes_very_long() {
    let (ready, starting) = (pod("shop", "a").done(), unready("b", None));
    let both = [ready, starting];
    assert_eq!(health_after(1, &both), Health::Healthy);
    assert!(in_cluster(&both, Some(START)).may_change);
    assert_eq!(health_after(10, &both), Health::Warning);
    assert_eq!(health_after(1, &both[1..]), Health::Warning);
    assert_eq!(health_after(10, &both[1..]), Health::Failing);
}

#[test]
fn a_crash_fails_the_object_unless_a_pod_is_ready_or_it_is_paused() {
    let pods = [unready("a", Some(crash())), pod("shop", "b").done()];
    assert_eq!(health_after(0, &pods[..1]), Health::Failing);
    assert_eq!(health_after(0, &pods), Health::Warning);
    assert_eq!(
        in_cluster(&pods, None).worsen(Health::Paused),
        Health::Paused
    );
}

#[test]
fn a_known_cause_comes_before_the_errors_of_triggers_and_a_mere_start_after_them() {
    let messages = |pods: &[Arc<PodInfo>]| {
        let problems = in_cluster(pods, None).merge_with(vec![Problem::new("no CPU value", "")]);
        Vec::from_iter(problems.into_iter().map(|problem| problem.message))
    };
    let no_node = StartProblem::Unschedulable("Insufficient cpu".into());
    assert_eq!(
        messages(&[unready("a", Some(no_node)), unready("b", Some(crash()))]),
        [
            "2 pods cannot run: the container app keeps exiting with code 3 (CrashLoopBackOff)",
            "no CPU value"
        ]
    );
    assert_eq!(messages(&[unready("a", None)])[0], "no CPU value");
}

#[test]
fn the_remedies_of_neap_up_need_no_kubectl() {
    let remedy = |pod: &Arc<PodInfo>, platform| {
        let findings = of_pods(std::slice::from_ref(pod), None, platform);
        findings.merge_with(Vec::new()).remove(0).remedy
    };
    let mut pending = unready("a", None);
    Arc::make_mut(&mut pending).phase = PodPhase::Pending;
    let events = "If that lasts, read its Events: kubectl describe pod/a --namespace shop";
    for (pod, in_cluster, local) in [
        (
            pending,
            events,
            "If that lasts, read the messages of neap up",
        ),
        (
            unready("a", None),
            events,
            "If that lasts, read its output in logs/ of the state folder. A server has to listen on $PORT",
        ),
        (
            unready("a", Some(crash())),
            "Read its log: kubectl logs pod/a --namespace shop --container app",
            "Read its output in logs/ of the state folder. A server has to listen on $PORT",
        ),
    ] {
        assert_eq!(remedy(&pod, Platform::Kubernetes), in_cluster);
        let found = remedy(&pod, Platform::Local);
        assert!(found.starts_with(local), "{found}");
    }
}
