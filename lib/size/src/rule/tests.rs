//! The rule by example.

use std::cmp::Ordering;
use std::time::Duration;

use super::*;
use crate::{PerResource, Recommendation, Requirements, Resource};

pub(super) const MIB: u64 = 1 << 20;
pub(super) const MINUTE: Duration = Duration::from_mins(1);
pub(super) const DAY: Duration = Duration::from_hours(24);

pub(super) fn around(target: u64) -> Option<Recommendation> {
    Some(Recommendation {
        lower_bound: target - target / 4,
        target,
        upper_bound: target.saturating_add(target / 4),
    })
}

/// Returns pods that request 1000m and 1000Mi, with twice that as limits, and use a tenth.
pub(super) fn workload(pods: usize, cpu_target: u64, memory_target_mib: u64) -> Workload {
    let unit = PerResource {
        cpu: 1,
        memory: MIB,
    };
    let container = Container {
        name: "app".to_owned(),
        spec: Size::from_fn(|of| Requirements {
            request: Some(1000 * unit[of]),
            limit: Some(2000 * unit[of]),
        }),
        original: PerResource::from_fn(|of| Some(1000 * unit[of])),
        usage: PerResource::from_fn(|of| Some(100 * unit[of])),
        ..Container::default()
    };
    let pod = |number| Pod {
        name: format!("web-{number}"),
        age: DAY,
        ready: true,
        containers: vec![container.clone()],
        ..Pod::default()
    };
    Workload {
        recommended: vec![Recommended {
            container: "app".to_owned(),
            resources: PerResource {
                cpu: around(cpu_target),
                memory: around(memory_target_mib * MIB),
            },
            history: DAY,
            memory_peak: None,
        }],
        pods: (0..pods).map(pod).collect(),
        ..Workload::default()
    }
}

/// Plans, applies the resizes, and lets two minutes pass.
pub(super) fn apply(workload: &mut Workload) -> Plan {
    let plan = plan(workload, Settings::default());
    for resize in &plan.resizes {
        let pod = &mut workload.pods[resize.pod];
        (pod.resized_ago, pod.pending) = (Some(Duration::ZERO), None);
        pod.refused.clone_from(&resize.takes_back);
        for (container, size) in pod.containers.iter_mut().zip(&resize.sizes) {
            (container.spec, container.actual) = (*size, None);
        }
    }
    for pod in &mut workload.pods {
        let kills = pod
            .containers
            .iter_mut()
            .flat_map(|one| &mut one.oom_killed_ago);
        kills
            .chain(&mut pod.resized_ago)
            .for_each(|ago| *ago += 2 * MINUTE);
    }
    plan
}

/// Applies the next plan. It must have these resizes, or none and this reason.
#[track_caller]
fn expect(workload: &mut Workload, expected: &str) -> Plan {
    let plan = apply(workload);
    let resizes: Vec<_> = plan
        .resizes
        .iter()
        .map(|one| one.message.replace("app: ", ""))
        .collect();
    let found = if resizes.is_empty() {
        plan.verdict.reason.to_string()
    } else {
        resizes.join("; ")
    };
    assert_eq!(found, expected, "{:?}", plan.verdict);
    plan
}

fn app(workload: &mut Workload) -> &mut Container {
    &mut workload.pods[0].containers[0]
}

pub(super) fn scale_on(workload: &mut Workload, resource: Resource, threshold: Threshold) {
    workload.horizontal.push(Horizontal {
        resource,
        container: None,
        threshold,
        tolerance: 0.1,
    });
}

/// Writes the next resize, and lets the kubelet report `progress`.
fn leave_pending(workload: &mut Workload, progress: Progress) {
    let before = app(workload).spec;
    apply(workload);
    app(workload).actual = Some(before);
    workload.pods[0].pending = Some(Pending {
        progress,
        ..Pending::default()
    });
}

const SHRUNK: &str = "cpu 1 -> 200m (limit 2 -> 400m)";
const GROWN_AFTER_KILL: &str = "memory 1000Mi -> 1200Mi (limit 2000Mi -> 2400Mi)";

#[test]
fn half_of_the_pods_shrink_and_the_rest_follow_if_those_stay_ready() {
    let web = &mut workload(2, 200, 1000);
    expect(web, SHRUNK);
    web.pods[0].ready = false;
    expect(web, "InProgress");
    web.pods[0].ready = true;
    expect(web, SHRUNK);
    expect(web, "Applied");
}

#[test]
fn within_the_bounds_a_request_follows_every_twelve_hours() {
    expect(&mut workload(1, 950, 1000), "Applied");
    let web = &mut workload(1, 900, 1000);
    expect(web, "cpu 1 -> 900m (limit 2 -> 1800m)");
    web.recommended[0].resources.cpu = around(800);
    expect(web, "Applied");
    web.pods[0].resized_ago = Some(DAY / 2);
    expect(web, "cpu 900m -> 800m (limit 1800m -> 1600m)");
}

#[test]
fn each_obstacle_has_its_reason() {
    type Change = fn(&mut Workload);
    let cases: [(Change, &str, bool); 15] = [
        (|web| web.policy.mode = Mode::Off, "ModeOff", false),
        (|web| web.policy.mode = Mode::Initial, "Applied", false),
        (|web| web.policy.min_replicas = 2, "UpdatePolicy", false),
        (|web| web.policy.others.off = true, "Applied", false),
        (|web| web.pods.clear(), "NoPods", false),
        (|web| web.recommended.clear(), "NotEnoughData", false),
        (
            |web| web.recommended[0].history /= 2,
            "NotEnoughData",
            false,
        ),
        (|web| web.outdated = true, "NotEnoughData", false),
        (|web| app(web).usage.cpu = None, "NotEnoughData", false),
        (|web| app(web).usage.cpu = Some(900), "CpuInUse", false),
        (|web| web.pods[0].ready = false, "NotSettled", false),
        (|web| app(web).stopped = true, "NotRunning", true),
        (|web| app(web).restarts.cpu = true, "RestartRequired", true),
        (|web| web.pods[0].qos = Qos::BestEffort, "QosClass", true),
        (
            |web| web.pods[0].unsupported = Some("it is static".to_owned()),
            "ResizeUnsupported",
            true,
        ),
    ];
    for (change, reason, vpa_recreates) in cases {
        let web = &mut workload(1, 200, 1000);
        change(web);
        assert_eq!(
            expect(web, reason).recreation_skipped.is_some(),
            vpa_recreates,
            "{reason}"
        );
    }
}

#[test]
fn in_a_surge_only_new_pods_are_sized_and_no_smaller_than_their_siblings() {
    let web = &mut workload(2, 200, 1000);
    web.surge = Some((Surge::ScaleOut, MINUTE));
    let verdict = expect(web, "NotSettled").verdict;
    assert_eq!(verdict.wait, Some(4 * MINUTE));
    assert!(
        verdict
            .message
            .starts_with("pod web-0: cpu of app does not shrink: the target scales out first")
    );
    app(web).spec.cpu.request = Some(400);
    web.pods[1].age = MINUTE;
    let mut rollout = Workload {
        surge: Some((Surge::Rollout, MINUTE)),
        ..web.clone()
    };
    expect(&mut rollout, "NotSettled");
    expect(web, "cpu 1 -> 400m (limit 2 -> 800m)");
}

#[test]
fn a_pod_can_always_reach_its_threshold_and_its_limit_does_not_creep() {
    for threshold in [Threshold::Utilization(50), Threshold::AverageValue(500)] {
        let web = &mut workload(1, 200, 1000);
        scale_on(web, Resource::Cpu, threshold);
        expect(web, "cpu 1 -> 560m");
        expect(web, "HorizontalAutoscaler");
        web.recommended[0].resources.cpu = around(1500);
        expect(web, "cpu 560m -> 1500m (limit 2 -> 3)");
        web.recommended[0].resources.cpu = around(200);
        expect(web, "cpu 1500m -> 560m (limit 3 -> 2)");
    }
}

#[test]
fn the_base_of_a_utilisation_target_never_changes() {
    let web = &mut workload(1, 3000, 500);
    scale_on(web, Resource::Cpu, Threshold::ForeignUtilization);
    expect(web, "memory 1000Mi -> 500Mi (limit 2000Mi -> 1000Mi)");
    web.horizontal[0].threshold = Threshold::Utilization(50);
    app(web).original.cpu = None;
    expect(web, "HorizontalAutoscaler");
}

#[test]
fn memory_in_use_stays_whatever_the_policy_says() {
    let web = &mut workload(1, 1000, 500);
    web.policy.others.max_allowed.memory = Some(50 * MIB);
    web.recommended[0].memory_peak = Some(800 * MIB);
    expect(web, "memory 1000Mi -> 460Mi (limit 2000Mi -> 920Mi)");
    web.recommended[0].memory_peak = None;
    expect(web, "memory 460Mi -> 115Mi (limit 920Mi -> 230Mi)");
    expect(web, "MemoryInUse");
}

#[test]
fn a_killed_container_grows_once_for_each_kill_even_in_a_surge() {
    let web = &mut workload(3, 1000, 500);
    web.surge = Some((Surge::ScaleOut, Duration::ZERO));
    app(web).usage = PerResource::default();
    app(web).oom_killed_ago = Some(MINUTE);
    expect(web, GROWN_AFTER_KILL);
    web.surge = None;
    app(web).usage.memory = Some(MIB);
    expect(web, "MemoryInUse");
    web.policy.others.max_allowed.memory = Some(1250 * MIB);
    for expected in [
        "memory 1200Mi -> 1250Mi (limit 2400Mi -> 2500Mi)",
        "ResourcePolicy",
    ] {
        web.pods.truncate(1);
        app(web).oom_killed_ago = Some(MINUTE);
        expect(web, expected);
    }
}

#[test]
fn kills_alone_do_not_grow_a_container_without_end() {
    let web = &mut workload(1, 1000, 1000);
    web.recommended.clear();
    for _ in 0..20 {
        app(web).oom_killed_ago = Some(MINUTE);
        apply(web);
    }
    assert_eq!(app(web).spec.memory.request, Some(4000 * MIB));
}

#[test]
fn a_named_policy_replaces_the_wildcard() {
    let spec = serde_json::json!({
        "targetRef": {"kind": "Deployment", "name": "web"},
        "resourcePolicy": {"containerPolicies": [
            {"containerName": "*", "mode": "Off"},
            {
                "containerName": "app", "controlledResources": ["cpu"], "controlledValues": "RequestsOnly",
                "minAllowed": {"cpu": "0.3"}, "maxAllowed": {"cpu": "0"},
            },
        ]},
    });
    let spec: neap_api::vpa::VerticalPodAutoscalerSpec = serde_json::from_value(spec).unwrap();
    let web = &mut workload(1, 200, 200);
    web.policy = Policy::from(&spec);
    assert!(web.policy.container("proxy").is_off());
    expect(web, "cpu 1 -> 300m");
}

#[test]
fn a_limit_range_shortens_a_move() {
    let mut range = LimitRange::default();
    (range.min.cpu, range.max.cpu) = (Some(300), Some(3000));
    for (target, expected) in [
        (200, "cpu 1 -> 300m (limit 2 -> 600m)"),
        (5000, "cpu 1 -> 1500m (limit 2 -> 3)"),
    ] {
        let web = &mut workload(1, target, 1000);
        web.limit_ranges.push(range);
        expect(web, expected);
        expect(web, "LimitRange");
    }
    let web = &mut workload(1, 200, 1000);
    range.max_ratio.cpu = Some(4000);
    web.limit_ranges.push(range);
    web.policy.others.requests_only = true;
    expect(web, "cpu 1 -> 500m");
}

#[test]
fn eviction_requirements_filter_resizes() {
    for (direction, expected) in [
        (Ordering::Greater, "UpdatePolicy"),
        (Ordering::Less, SHRUNK),
    ] {
        let web = &mut workload(1, 200, 1000);
        let resources = PerResource::from_fn(|_| true);
        web.policy.requirements.push(ChangeRequirement {
            resources,
            direction,
        });
        expect(web, expected);
    }
}

#[test]
fn an_infeasible_resize_is_taken_back_and_only_a_smaller_one_follows() {
    let web = &mut workload(1, 8000, 1000);
    leave_pending(web, Progress::Infeasible);
    expect(web, "cpu 8 -> 1 (limit 16 -> 2)");
    assert!(expect(web, "Infeasible").recreation_skipped.is_some());
    web.recommended[0].resources.cpu = around(2000);
    expect(web, "cpu 1 -> 2 (limit 2 -> 4)");
}

#[test]
fn a_deferred_resize_waits_until_it_is_outdated_or_in_the_way() {
    let web = &mut workload(1, 8000, 1000);
    leave_pending(web, Progress::Deferred);
    expect(web, "Deferred");
    let killed = &mut web.clone();
    app(killed).oom_killed_ago = Some(MINUTE);
    expect(
        killed,
        &format!("cpu 8 -> 1 (limit 16 -> 2), {GROWN_AFTER_KILL}"),
    );
    web.recommended[0].resources.cpu = around(2000);
    expect(web, "cpu 8 -> 1 (limit 16 -> 2)");
}

#[test]
fn a_stuck_limit_is_taken_back_when_the_container_outgrows_it() {
    let web = &mut workload(1, 1000, 200);
    leave_pending(web, Progress::InProgress);
    expect(web, "InProgress");
    web.pods[0].pending.as_mut().unwrap().age = 5 * MINUTE;
    expect(web, "Stuck");
    app(web).usage.memory = Some(500 * MIB);
    expect(web, "memory 200Mi -> 1000Mi (limit 400Mi -> 2000Mi)");
}
