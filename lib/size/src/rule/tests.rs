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
pub(super) fn workload(pods: usize, cpu_target: u64, memory_target_mib: u64) -> SizedWorkload {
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
    SizedWorkload {
        recommended: vec![Recommended {
            container: "app".to_owned(),
            resources: PerResource {
                cpu: around(cpu_target),
                memory: around(memory_target_mib * MIB),
            },
            history: DAY,
            floor: PerResource::default(),
            peak: PerResource::default(),
        }],
        pods: (0..pods).map(pod).collect(),
        ..SizedWorkload::default()
    }
}

fn guaranteed(pods: usize, cpu_target: u64, memory_target_mib: u64) -> SizedWorkload {
    let mut workload = workload(pods, cpu_target, memory_target_mib);
    workload.policy.mode = Mode::InPlaceOrRecreate;
    for pod in &mut workload.pods {
        pod.qos = Qos::Guaranteed;
        let Size { cpu, memory } = &mut pod.containers[0].spec;
        (cpu.limit, memory.limit) = (cpu.request, memory.request);
    }
    workload
}

type Change = fn(&mut SizedWorkload);

/// Plans, applies the resizes, and lets two minutes pass.
pub(super) fn apply(workload: &mut SizedWorkload) -> Plan {
    let plan = plan(workload, Settings::default());
    for resize in &plan.resizes {
        let pod = &mut workload.pods[resize.pod];
        (pod.resized_ago, pod.pending) = (Some(Duration::ZERO), None);
        pod.refused.extend(resize.takes_back.clone());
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
fn expect(workload: &mut SizedWorkload, expected: &str) -> Plan {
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

fn app(workload: &mut SizedWorkload) -> &mut Container {
    &mut workload.pods[0].containers[0]
}

pub(super) fn scale_on(workload: &mut SizedWorkload, resource: Resource, threshold: Threshold) {
    workload.horizontal.push(Horizontal {
        resource,
        container: None,
        threshold,
        tolerance: 0.1,
    });
}

/// Writes the next resize, and lets the kubelet report `progress`.
fn leave_pending(workload: &mut SizedWorkload, progress: Progress) {
    let before = app(workload).spec;
    apply(workload);
    app(workload).actual = Some(before);
    workload.pods[0].pending = Some(Pending {
        progress,
        ..Pending::default()
    });
}

const SHRUNK: &str = "cpu 1 -> 200m";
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
    expect(web, "cpu 1 -> 900m");
    web.recommended[0].resources.cpu = around(800);
    expect(web, "Applied");
    web.pods[0].resized_ago = Some(DAY / 2);
    expect(web, "cpu 900m -> 800m");
}

#[test]
fn each_obstacle_has_its_reason() {
    let cases: [(Change, &str, bool); 14] = [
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
            .starts_with("pod web-0: cpu of app does not shrink: the workload scales out first")
    );
    app(web).spec.cpu.request = Some(400);
    web.pods[1].age = MINUTE;
    expect(web, "cpu 1 -> 400m");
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
    expect(web, "memory 1000Mi -> 500Mi");
    web.horizontal[0].threshold = Threshold::Utilization(50);
    app(web).original.cpu = None;
    expect(web, "HorizontalAutoscaler");
}

#[test]
fn memory_in_use_stays_whatever_the_policy_says() {
    let web = &mut guaranteed(1, 1000, 500);
    web.policy.others.max_allowed.memory = Some(50 * MIB);
    web.recommended[0].peak.memory = Some(400 * MIB);
    expect(web, "memory 1000Mi -> 460Mi (limit 1000Mi -> 460Mi)");
    web.recommended[0].peak.memory = None;
    expect(web, "memory 460Mi -> 115Mi (limit 460Mi -> 115Mi)");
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
        (200, "cpu 1 -> 300m"),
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
fn a_stuck_limit_is_taken_back_when_the_container_may_need_it() {
    let web = &mut guaranteed(1, 1000, 200);
    leave_pending(web, Progress::InProgress);
    expect(web, "InProgress");
    web.pods[0].pending.as_mut().unwrap().age = 5 * MINUTE;
    expect(web, "Stuck");
    let changes: [Change; 6] = [
        |web| web.policy.mode = Mode::Recreate,
        |web| web.pods[0].pending.as_mut().unwrap().progress = Progress::Error,
        |web| app(web).usage.memory = Some(190 * MIB),
        |web| app(web).usage.memory = None,
        |web| app(web).oom_killed_ago = Some(DAY / 2),
        |web| web.recommended[0].peak.memory = Some(500 * MIB),
    ];
    for change in changes {
        let web = &mut web.clone();
        change(web);
        expect(web, "memory 200Mi -> 1000Mi (limit 200Mi -> 1000Mi)");
    }
}

#[test]
fn the_resize_of_somebody_else_is_not_taken_back() {
    let web = &mut workload(1, 8000, 1000);
    leave_pending(web, Progress::Infeasible);
    web.pods[0].pending.as_mut().unwrap().is_foreign = true;
    expect(web, "Infeasible");
}

#[test]
fn the_limit_of_a_burstable_pod_neither_sinks_nor_creeps_up() {
    for original in [Some(1000), Some(0), None] {
        let web = &mut workload(1, 1000, 1000);
        (app(web).original.cpu, app(web).spec.cpu.limit) = (original, Some(1777));
        for target in [200, 1501, 200, 1333, 200] {
            web.recommended[0].resources.cpu = around(target);
            apply(web);
            assert_eq!(app(web).spec.cpu.request, Some(target));
        }
        assert_eq!(app(web).spec.cpu.limit, Some(1777));
    }
}

#[test]
fn a_guaranteed_pod_shrinks_to_the_peak_once_its_revision_is_known() {
    let web = &mut guaranteed(2, 200, 1000);
    web.recommended[0].peak.cpu = Some(400);
    web.pods[0].revision = Some("old".to_owned());
    (web.pods[1].revision, web.pods[1].age) = (Some("new".to_owned()), MINUTE);
    expect(web, "cpu 1 -> 460m (limit 1 -> 460m)");
    expect(web, "NotEnoughData");
    web.pods[1].revision = Some("old".to_owned());
    expect(web, "cpu 1 -> 460m (limit 1 -> 460m)");
    expect(web, "CpuInUse");
}

#[test]
fn a_lowered_limit_is_restored_when_it_may_do_harm() {
    let changes: [Change; 3] = [
        |web| web.pods[0].ready = false,
        |web| app(web).usage.cpu = Some(195),
        |web| scale_on(web, Resource::Cpu, Threshold::Utilization(70)),
    ];
    for change in changes {
        let web = &mut guaranteed(1, 200, 1000);
        expect(web, "cpu 1 -> 200m (limit 1 -> 200m)");
        change(web);
        web.recommended.clear();
        (web.surge, web.outdated) = (Some((Surge::ScaleOut, MINUTE)), true);
        (web.policy.mode, web.policy.min_replicas) = (Mode::Initial, 2);
        web.policy.others.max_allowed.cpu = Some(200);
        expect(web, "cpu 200m -> 1 (limit 200m -> 1)");
    }
    let starting = &mut guaranteed(1, 200, 1000);
    starting.pods[0].ready = false;
    expect(starting, "NotSettled");
}

#[test]
fn a_request_grows_back_for_a_later_horizontal_target() {
    let web = &mut workload(1, 200, 1000);
    expect(web, SHRUNK);
    scale_on(web, Resource::Cpu, Threshold::Utilization(50));
    expect(web, "cpu 200m -> 560m");
    web.horizontal[0].threshold = Threshold::ForeignUtilization;
    let deferred = &mut web.clone();
    leave_pending(deferred, Progress::Deferred);
    expect(deferred, "Deferred");
    expect(web, "cpu 560m -> 1");
    expect(web, "HorizontalAutoscaler");
}

#[test]
fn in_doubt_a_request_grows_only_to_its_original() {
    let cases: [(Change, &str); 3] = [
        (|web| web.recommended[0].history = MINUTE, "NotEnoughData"),
        (|web| web.outdated = true, "NotEnoughData"),
        (
            |web| web.surge = Some((Surge::Rollout, MINUTE)),
            "NotSettled",
        ),
    ];
    for (change, reason) in cases {
        let web = &mut workload(1, 3000, 1000);
        app(web).spec.cpu.request = Some(200);
        change(web);
        expect(web, "cpu 200m -> 1");
        expect(web, reason);
    }
}

#[test]
fn requests_return_to_their_limits_if_an_init_container_makes_the_pod_burstable() {
    let web = &mut guaranteed(1, 1000, 200);
    web.pods[0].qos = Qos::Burstable;
    expect(web, "memory 1000Mi -> 200Mi");
    app(web).oom_killed_ago = Some(MINUTE);
    expect(web, "memory 200Mi -> 1200Mi (limit 1000Mi -> 1200Mi)");
}

#[test]
fn no_other_resize_passes_for_the_answer_to_a_kill() {
    let web = &mut workload(1, 200, 1000);
    let killed = Container {
        name: "proxy".to_owned(),
        stopped: true,
        oom_killed_ago: Some(MINUTE),
        ..app(web).clone()
    };
    web.pods[0].containers.push(killed);
    expect(web, "NotRunning");
    web.pods[0].containers[1].stopped = false;
    expect(web, &format!("proxy: {GROWN_AFTER_KILL}"));

    let web = &mut workload(1, 1000, 1000);
    app(web).oom_killed_ago = Some(MINUTE);
    leave_pending(web, Progress::Infeasible);
    assert_eq!(apply(web).resizes[0].cause, Cause::TakeBack);
    assert!(expect(web, "Infeasible").recreation_skipped.is_some());
}

#[test]
fn min_replicas_does_not_hold_a_new_pod() {
    let web = &mut workload(1, 200, 1000);
    (web.policy.min_replicas, web.pods[0].age) = (2, MINUTE);
    expect(web, SHRUNK);
}

#[test]
fn after_a_refusal_each_resource_is_tried_alone_once() {
    let web = &mut workload(1, 200, 500);
    for taken_back in [
        "cpu 200m -> 1, memory 500Mi -> 1000Mi",
        "cpu 200m -> 1",
        "memory 500Mi -> 1000Mi",
    ] {
        leave_pending(web, Progress::Infeasible);
        expect(web, taken_back);
    }
    expect(web, "Infeasible");
}

#[test]
fn no_resize_adds_the_default_limit_of_a_limit_range() {
    let web = &mut workload(1, 200, 1000);
    let mut range = LimitRange::default();
    range.defaults.memory.limit = Some(1000 * MIB);
    web.limit_ranges.push(range);
    expect(&mut web.clone(), SHRUNK);
    app(web).spec.memory.limit = None;
    expect(web, "LimitRange");
}

const LOWERED: &str = "cpu 1 -> 200m (limit 1 -> 200m)";
const RESTORED: &str = "cpu 200m -> 1 (limit 200m -> 1)";

#[test]
fn a_deferred_growth_gives_way_to_a_restore() {
    let web = &mut guaranteed(1, 200, 1000);
    expect(web, LOWERED);
    web.recommended[0].resources.memory = around(3000 * MIB);
    leave_pending(web, Progress::Deferred);
    expect(web, "Deferred");
    app(web).usage.cpu = Some(195);
    let waiting = (app(web).actual, web.pods[0].pending.clone());
    expect(
        web,
        &format!("{RESTORED}, memory 3000Mi -> 1000Mi (limit 3000Mi -> 1000Mi)"),
    );
    (app(web).actual, web.pods[0].pending) = waiting;
    expect(web, "Deferred");
}

#[test]
fn a_refused_answer_to_a_kill_is_followed_by_the_plain_step_and_then_by_restores() {
    let web = &mut guaranteed(1, 200, 1000);
    expect(web, LOWERED);
    web.recommended[0].resources.memory = around(3000 * MIB);
    (app(web).oom_killed_ago, web.pods[0].ready) = (Some(MINUTE), false);
    for expected in [
        "memory 1000Mi -> 3000Mi (limit 1000Mi -> 3000Mi)",
        "memory 1000Mi -> 1200Mi (limit 1000Mi -> 1200Mi)",
        RESTORED,
    ] {
        let sizes = expect(&mut web.clone(), expected).resizes.remove(0).sizes;
        web.pods[0].refused.push(Refusal {
            reason: Reason::QuotaExceeded,
            message: String::new(),
            sizes,
        });
    }
    expect(web, "QuotaExceeded");
}

#[test]
fn a_killed_container_gets_at_least_its_original_request() {
    let web = &mut guaranteed(1, 1000, 200);
    apply(web);
    app(web).oom_killed_ago = Some(MINUTE);
    expect(web, "memory 200Mi -> 1000Mi (limit 200Mi -> 1000Mi)");
}

#[test]
fn a_restored_limit_stays_for_twelve_hours() {
    let web = &mut guaranteed(1, 200, 200);
    apply(web);
    app(web).usage.cpu = Some(195);
    expect(web, RESTORED);
    app(web).usage.cpu = Some(100);
    assert_eq!(expect(web, "NotSettled").verdict.wait, Some(718 * MINUTE));
    let hasty = Settings {
        min_history: MINUTE,
        ..Settings::default()
    };
    assert_eq!(plan(web, hasty).resizes.len(), 1);
    web.pods[0].resized_ago = Some(DAY / 2);
    expect(web, LOWERED);
}

#[test]
fn memory_does_not_run_away_without_a_visible_kill_but_reaches_the_floor() {
    let web = &mut workload(1, 1000, 9000);
    expect(web, "memory 1000Mi -> 4000Mi (limit 2000Mi -> 8000Mi)");
    expect(web, "NotEnoughData");
    web.recommended[0].floor.memory = 6000 * MIB - 1;
    expect(web, "memory 4000Mi -> 6000Mi (limit 8000Mi -> 12000Mi)");
}

#[test]
fn a_restore_does_not_pass_for_the_answer_to_a_kill() {
    let web = &mut guaranteed(1, 200, 1000);
    expect(web, LOWERED);
    (app(web).oom_killed_ago, web.pods[0].ready) = (Some(MINUTE), false);
    app(web).request_at_kill = web.pods[0].request_at_new_kill(0);
    leave_pending(web, Progress::Deferred);
    expect(
        web,
        &format!("{RESTORED}, memory 1200Mi -> 1000Mi (limit 1200Mi -> 1000Mi)"),
    );
    expect(web, "memory 1000Mi -> 1200Mi (limit 1000Mi -> 1200Mi)");
    assert_eq!(apply(web).resizes.len(), 0);
}

#[test]
fn a_deferred_restore_outlasts_a_dip_and_a_missing_reading() {
    for usage in [Some(100), None] {
        let web = &mut guaranteed(1, 200, 1000);
        expect(web, LOWERED);
        app(web).usage.cpu = Some(195);
        leave_pending(web, Progress::Deferred);
        app(web).usage.cpu = usage;
        expect(web, "Deferred");
    }
}

#[test]
fn the_refused_growth_of_one_container_does_not_block_the_restore_of_another() {
    let web = &mut guaranteed(1, 200, 1000);
    let proxy = Container {
        name: "proxy".to_owned(),
        ..app(web).clone()
    };
    expect(web, LOWERED);
    web.pods[0].containers.push(proxy);
    let mut recommended = web.recommended[0].clone();
    (recommended.container, recommended.resources.cpu) = ("proxy".to_owned(), around(2000));
    web.recommended.push(recommended);
    let growth = "proxy: cpu 1 -> 2 (limit 1 -> 2)";
    let sizes = expect(&mut web.clone(), growth).resizes.remove(0).sizes;
    web.pods[0].refused.push(Refusal {
        reason: Reason::QuotaExceeded,
        message: String::new(),
        sizes,
    });
    app(web).usage.cpu = Some(195);
    expect(web, RESTORED);
}

#[test]
fn a_refused_take_back_is_named_and_does_not_block_the_answer_to_a_kill() {
    let web = &mut workload(1, 1000, 1500);
    leave_pending(web, Progress::Infeasible);
    let sizes = apply(&mut web.clone()).resizes.remove(0).sizes;
    web.pods[0].refused.push(Refusal {
        reason: Reason::ResizeUnsupported,
        message: "memory limits cannot be decreased".to_owned(),
        sizes,
    });
    let verdict = expect(web, "Infeasible").verdict;
    assert!(verdict.message.contains("cannot be decreased"));

    web.recommended[0].resources.memory = around(2000 * MIB);
    app(web).oom_killed_ago = Some(MINUTE);
    assert_eq!(apply(web).resizes[0].cause, Cause::OomKill);
}

#[test]
fn a_memory_limit_falls_only_in_a_mode_that_says_in_place_and_never_under_a_fixed_heap() {
    for (mode, has_fixed_heap, advice) in [
        (Mode::Recreate, false, "updateMode InPlaceOrRecreate"),
        (Mode::Initial, false, "neap size --patch"),
        (Mode::InPlaceOrRecreate, true, "the heap in its template"),
        (Mode::InPlace, true, "the heap in its template"),
    ] {
        // An earlier mode or release has lowered it.
        let web = &mut guaranteed(1, 1000, 200);
        expect(web, "memory 1000Mi -> 200Mi (limit 1000Mi -> 200Mi)");
        (web.policy.mode, app(web).has_fixed_heap) = (mode, has_fixed_heap);
        expect(web, "memory 200Mi -> 1000Mi (limit 200Mi -> 1000Mi)");

        (web.pods[0].age, web.pods[0].resized_ago) = (MINUTE, None);
        let plan = expect(web, "MemoryLimit");
        assert!(plan.verdict.message.contains(advice), "{plan:?}");
        assert_eq!(plan.recreation_skipped.is_some(), mode == Mode::Recreate);
    }
}

#[test]
fn a_memory_limit_that_stays_holds_back_neither_cpu_nor_a_burstable_request() {
    let web = &mut guaranteed(1, 200, 200);
    web.policy.mode = Mode::Recreate;
    expect(web, LOWERED);
    expect(web, "MemoryLimit");
    let web = &mut workload(1, 1000, 200);
    app(web).has_fixed_heap = true;
    expect(web, "memory 1000Mi -> 200Mi");
}

#[test]
fn a_raised_memory_limit_stays_because_the_container_may_have_restarted_with_it() {
    let web = &mut workload(1, 1000, 2000);
    expect(web, "memory 1000Mi -> 2000Mi (limit 2000Mi -> 4000Mi)");
    web.recommended[0].resources.memory = around(1000 * MIB);
    expect(web, "MemoryLimit");
    web.policy.mode = Mode::InPlace;
    expect(web, "memory 2000Mi -> 1000Mi (limit 4000Mi -> 2000Mi)");
}

#[test]
fn after_an_eviction_a_request_grows_but_shrinks_only_to_its_template() {
    let web = &mut workload(1, 2000, 1000);
    web.was_evicted = true;
    expect(web, "cpu 1 -> 2 (limit 2 -> 4)");
    web.recommended[0].resources.cpu = around(200);
    expect(web, "cpu 2 -> 1 (limit 4 -> 2)");
    expect(web, "NodeAutoscaler");

    let unrecorded = &mut web.clone();
    app(unrecorded).original = PerResource::default();
    expect(unrecorded, "NodeAutoscaler");
    // The template requests only memory.
    app(web).original.cpu = None;
    expect(web, SHRUNK);
}
