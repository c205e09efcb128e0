//! What holds whichever features and faults meet.

use neap_simulator::Fault;
use serde_json::json;

use super::case::Trigger::{Cpu, Gauge, Http, Polled, Ratio};
use super::case::{Case, Twins, cases, replicas_at, seconds};

/// From this time on nothing fails, and the load is steady.
const CALM_FROM: i64 = 480;

#[test]
fn limits_hold_and_the_replicas_end_near_those_of_the_hpa() {
    for mut case in cases(40, 1_080) {
        let trigger = case.in_turn(&[Cpu, Gauge, Polled, Ratio, Cpu, Gauge, Polled, Http]);
        case.is_noisy = false;
        case.add(trigger);
        case.generate_behavior();
        let paused = case.generate_pause();
        let min = if trigger == Cpu {
            2
        } else {
            case.one_of(&[0, 0, 2])
        };
        let max = case.replicas + case.random.i32(4..10);
        case.set("minReplicaCount", min);
        case.set("maxReplicaCount", max);
        case.set("cooldownPeriod", 45);
        let has_fallback = trigger != Cpu && case.one_in(2);
        if has_fallback {
            case.set("fallback", json!({"failureThreshold": 2, "replicas": 6}));
        }
        if case.one_in(3) {
            let metadata = json!({"timezone": "UTC", "start": "2 * * * *", "end": "5 * * * *", "desiredReplicas": "14"});
            case.push_trigger(json!({"type": "cron", "metadata": metadata}));
        }
        if case.one_in(3) {
            case.add_goal(1);
        }
        for fault in [Fault::Source(0), Fault::UnreadPods(2), Fault::Outage] {
            let (start, length) = (
                case.random.i64(20..CALM_FROM - 120),
                case.random.i64(1..120),
            );
            if case.one_in(2) {
                case.fail(fault, start..start + length);
            }
        }
        let levels = [
            1.0,
            case.one_of(&[0.0, 2.0]),
            case.one_of(&[0.0, 0.4, 2.0]),
            case.one_of(&[0.0, 1.3]),
        ];
        case.set_load(|second| {
            *levels
                .get((second * 4 / CALM_FROM) as usize)
                .unwrap_or(&0.8)
        });

        let twins = case.run();
        for change in &twins.neap.changes {
            assert!((min..=max).contains(&change.to), "{twins}");
            assert_ne!((change.to - change.from).signum(), paused, "{twins}");
        }
        if !has_fallback {
            assert_no_scale_down_while_failing(&case, &twins);
        }
        // A pause keeps every difference, and requests that have piled up take long to drain.
        if paused == 0 && trigger != Http {
            let [neap, hpa] =
                [&twins.neap, &twins.hpa].map(|one| f64::from(replicas_at(one, case.length)));
            // The tolerance allows a range of counts for one load.
            let need = 0.8 * f64::from(case.replicas);
            let allowed = hpa.min(need / 1.1)..=hpa.max((need / 0.9).ceil());
            assert!(allowed.contains(&neap), "{twins}");
        }
    }
}

fn assert_no_scale_down_while_failing(case: &Case, twins: &Twins) {
    let failures = case
        .faults
        .iter()
        .filter(|(fault, _)| matches!(fault, Fault::Source(_)));
    for (_, time) in failures {
        // The next poll shows the failure.
        let known = time.start + std::time::Duration::from_secs(15)..time.end;
        let mut changes = twins.neap.changes.iter();
        let down = changes.find(|change| change.to < change.from && known.contains(&change.at));
        assert_eq!(down.map(seconds), None, "{twins}");
    }
}
