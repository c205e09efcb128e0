//! Properties of the calculation that hold for all loads.

use std::time::Duration;

use neap_capacity::{Pace, Planner, Settings, TargetObservation};
use neap_units::{ObjectKey, Timestamp};
use proptest::prelude::*;

fn settings() -> impl Strategy<Value = Settings> {
    let horizon = (30_u64..=600).prop_map(Duration::from_secs);
    let after = (0_u64..=600).prop_map(Duration::from_secs);
    (horizon, 0_u32..10, 0_u32..50, after, 1_u32..=100, 0.0..=1.0).prop_map(
        |(horizon, min, max, after, percent_per_minute, quantile)| Settings {
            quantile,
            horizon,
            min,
            max,
            pace: Pace {
                after,
                percent_per_minute,
            },
        },
    )
}

/// One target: its class, its limit, and what is wanted, without a node and leaving.
fn target() -> impl Strategy<Value = (u8, u32, u32, u32, u32)> {
    (0_u8..3, 0_u32..100).prop_flat_map(|(class, max)| {
        (0..=max).prop_flat_map(move |wanted| {
            (Just(class), Just(max), Just(wanted), 0..=wanted, 0..=wanted)
        })
    })
}

/// Steps with the seconds since the previous one, and the targets.
fn steps() -> impl Strategy<Value = Vec<(i64, Vec<TargetObservation>)>> {
    let targets = prop::collection::vec((target(), 0_u32..20), 0..5).prop_map(|targets| {
        let observed = targets.into_iter().enumerate();
        observed
            .map(
                |(index, ((class, max_replicas, wanted, unscheduled, leaving), hot))| {
                    TargetObservation {
                        key: ObjectKey::new("shop", index.to_string()),
                        class: class.to_string().into(),
                        wanted,
                        max_replicas,
                        unscheduled,
                        leaving,
                        hot,
                        may_surge: index % 2 == 0,
                    }
                },
            )
            .collect()
    });
    prop::collection::vec((prop_oneof![0_i64..100, 0_i64..50_000], targets), 1..60)
}

proptest! {
    #[test]
    fn buffers_and_replicas_stay_within_the_limits(settings in settings(), steps in steps()) {
        let mut planner = Planner::default();
        let mut seconds = 0;
        for (elapsed, targets) in steps {
            seconds += elapsed;
            let now = Timestamp::from_millis(seconds * 1_000);
            let plan = planner.plan(&targets, &settings, now);
            for target in &targets {
                if let Some(min) = plan.min_replicas.get(&target.key) {
                    prop_assert!(target.may_surge && *min <= target.max_replicas);
                }
            }
            for (class, plan) in plan.classes {
                prop_assert!(plan.buffer <= settings.max);
                let allowed: u32 = targets
                    .iter()
                    .filter(|target| target.class == class)
                    .map(|target| target.max_replicas)
                    .sum();
                prop_assert!(plan.wanted - plan.leaving + plan.buffer <= allowed, "{class}: {plan:?}");
            }
        }
    }

    #[test]
    fn a_replay_gives_the_same_buffers(settings in settings(), steps in steps()) {
        let run = || {
            let mut planner = Planner::default();
            let mut seconds = 0;
            let mut plans = Vec::new();
            for (elapsed, targets) in &steps {
                seconds += elapsed;
                plans.push(planner.plan(targets, &settings, Timestamp::from_millis(seconds * 1_000)));
            }
            (plans, planner)
        };
        prop_assert_eq!(run(), run());
    }
}
