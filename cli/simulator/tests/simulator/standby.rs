//! The independent HPA controller on standby, on noisy load.
//!
//! It runs on the replicas that Neap has set in a run of its own. Until its first write, that equals a run of both.

use std::time::Duration;

use neap_engine::hpa_spec::{Adoption, HpaSpec};
use neap_engine::{Settings, ZeroHandling};
use neap_simulator::load::{Point, Series};
use neap_simulator::{Change, Delivery, Environment, Input, Pace, Scenario, simulate};
use neap_units::{MilliValue, Timestamp};
use serde_json::json;

use crate::command::hpa_on;

enum Scaler<'a> {
    Neap,
    /// With the seconds between two scrapes of metrics-server, and the replicas that Neap sets.
    Controller(u64, Option<&'a Series>),
}

fn standby() -> HpaSpec {
    let mut spec = hpa_on(&["cpu"])["spec"].take();
    spec["behavior"] = json!({"scaleUp": {"stabilizationWindowSeconds": 180},
        "scaleDown": {"selectPolicy": "Disabled", "stabilizationWindowSeconds": 120}});
    serde_json::from_value::<HpaSpec>(spec)
        .unwrap()
        .with_defaults()
}

/// Half an hour with steps after every five minutes, and 30 % of noise.
fn noisy_load(mut state: u64) -> Series {
    let points = (0..360_i64).map(|row| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        let percent = 70 + ((state >> 33) % 61) as i64;
        let cores = [2, 12, 3, 4, 20, 1][row as usize / 60];
        Point {
            at: Timestamp::from_millis(row * 5000),
            value: Some(MilliValue::new(cores * percent * 10)),
        }
    });
    Series::new(points.collect()).unwrap()
}

fn writes(spec: &HpaSpec, total: &Series, scaler: Scaler<'_>) -> Vec<Change> {
    let (mut settings, mut environment) = (Settings::default(), Environment::default());
    let (pace, window, external_replicas) = match scaler {
        Scaler::Neap => (
            Pace::Events(vec![Delivery::Live]),
            settings.cpu_window,
            None,
        ),
        Scaler::Controller(scrape, by_neap) => {
            environment.uses_reference_hpa = true;
            environment.scrape_age = Some(Duration::from_secs(7));
            let pace = Pace::Every(std::mem::take(&mut settings.sync_period));
            (pace, Duration::from_secs(scrape), by_neap)
        }
    };
    let mut outcome = simulate(&Scenario {
        spec: &spec.to_scaling_spec("shop", ZeroHandling::Disabled, settings),
        need_by: None,
        schedule: &Default::default(),
        inputs: &[Input::PerPod { total, window }],
        external_replicas,
        pods: "cpu=1".parse().unwrap(),
        replicas: 1,
        pace,
        environment,
        start: total.start(),
        warm_up: Duration::ZERO,
        end: total.end(),
    });
    outcome.changes.retain(|change| change.why.is_some());
    outcome.changes
}

fn replicas_by_neap(spec: &HpaSpec, load: &Series) -> Series {
    let points = writes(spec, load, Scaler::Neap)
        .into_iter()
        .map(|change| Point {
            at: change.at,
            value: Some(MilliValue::from_units(i64::from(change.to))),
        });
    Series::new(points.collect()).unwrap()
}

#[test]
fn the_controller_writes_only_without_neap() {
    let written = standby();
    let own =
        Adoption::of(Some("scaleUp=Max,scaleDown=Max,standby"), &written).spec_for_neap(standby());
    for seed in 1..=5 {
        let load = noisy_load(seed);
        let by_neap = replicas_by_neap(&own, &load);
        for scrape in [15, 60] {
            let beside = writes(&written, &load, Scaler::Controller(scrape, Some(&by_neap)));
            assert!(beside.is_empty(), "seed {seed}, {scrape} s: {beside:?}");
            let alone = writes(&written, &load, Scaler::Controller(scrape, None));
            assert!(
                (180_000..300_000).contains(&alone[0].at.as_millis()),
                "{alone:?}"
            );
            assert!(alone.iter().all(|change| change.to > change.from));
        }
    }
}

#[test]
fn with_the_slow_policies_that_are_refused_both_would_write() {
    let mut slow = json!(standby());
    slow["behavior"]["scaleUp"]["policies"] =
        json!([{"type": "Pods", "value": 1, "periodSeconds": 60}]);
    let written: HpaSpec = serde_json::from_value(slow).unwrap();
    let policies = "scaleUp=Max,scaleDown=Max".parse().unwrap();
    assert!(written.check_standby(policies).is_err());
    let load = noisy_load(1);
    let by_neap = replicas_by_neap(
        &Adoption::Standby(policies).spec_for_neap(written.clone()),
        &load,
    );
    assert!(!writes(&written, &load, Scaler::Controller(15, Some(&by_neap))).is_empty());
}
