//! Replays recorded decisions of the HPA controller in simulations. The sequences are test vectors of the engine.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::time::Duration;

use neap_engine::hpa_spec::HpaSpec;
use neap_engine::{Settings, ZeroHandling};
use neap_simulator::load::{Point, Series};
use neap_simulator::{Change, Environment, Input, Pace, PodModel, Scenario, simulate};
use neap_units::{MilliValue, Timestamp};
use serde::Deserialize;

#[derive(Deserialize)]
struct Sequence {
    id: String,
    family: String,
    #[serde(default)]
    tags: Vec<String>,
    controller: Controller,
    spec_defaulted: HpaSpec,
    steps: Vec<Step>,
}

#[derive(Deserialize)]
struct Controller {
    tolerance: f64,
    downscale_stabilization_ms: u64,
    gate_hpa_configurable_tolerance: bool,
}

#[derive(Deserialize)]
struct Step {
    t_ms: i64,
    spec_replicas: i32,
    recommendation: Option<i32>,
    expect: Expect,
}

#[derive(Deserialize)]
struct Expect {
    scaled_to: Option<i32>,
}

/// Tags of sequences that a load cannot represent: changes of the spec or the controller, restarts, and failed
/// writes.
const UNSUPPORTED_TAGS: [&str; 4] = [
    "has_restart",
    "has_set_spec",
    "has_update_failure",
    "has_set_controller",
];

#[test]
fn simulations_reproduce_the_recorded_decisions() {
    replay_all(Environment::default());
}

#[test]
fn the_reference_hpa_reproduces_them_too() {
    replay_all(Environment {
        uses_reference_hpa: true,
        ..Environment::default()
    });
}

fn replay_all(environment: Environment<'_>) {
    let folder = Path::new("../../lib/engine/tests/vectors");
    let path = folder.join("behavior_sequences.open.jsonl.gz");
    let file = File::open(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let lines = BufReader::new(flate2::read::MultiGzDecoder::new(file)).lines();
    let (mut sequences, mut total_changes) = (0, 0);
    for line in lines {
        let sequence: Sequence = serde_json::from_str(&line.unwrap()).unwrap();
        let supported = !sequence
            .tags
            .iter()
            .any(|tag| UNSUPPORTED_TAGS.contains(&tag.as_str()));
        if sequence.family != "rec" || !supported {
            continue;
        }
        let changes = replay(&sequence, environment);
        let decided = changes.iter().filter(|change| change.why.is_some());
        let decided: Vec<(i64, i32)> = decided
            .map(|change| (change.at.as_millis(), change.to))
            .collect();
        let recorded: Vec<(i64, i32)> = sequence
            .steps
            .iter()
            .filter_map(|step| Some((step.t_ms, step.expect.scaled_to?)))
            .collect();
        assert_eq!(decided, recorded, "{}", sequence.id);
        sequences += 1;
        total_changes += decided.len();
    }
    assert!(
        sequences > 50 && total_changes > 500,
        "{sequences} sequences with {total_changes} changes"
    );
}

fn replay(sequence: &Sequence, environment: Environment<'_>) -> Vec<Change> {
    let settings = Settings {
        tolerance: sequence.controller.tolerance,
        downscale_stabilization: Duration::from_millis(
            sequence.controller.downscale_stabilization_ms,
        ),
        configurable_tolerance: sequence.controller.gate_hpa_configurable_tolerance,
        reversal_hold: Duration::ZERO,
        sync_period: Duration::ZERO,
        ..Settings::default()
    };
    let spec = sequence
        .spec_defaulted
        .to_scaling_spec("ns", ZeroHandling::Disabled, settings);
    let series = |value: &dyn Fn(&Step) -> Option<i32>| {
        let points = sequence.steps.iter().map(|step| Point {
            at: Timestamp::from_millis(step.t_ms),
            value: value(step).map(|value| MilliValue::from_units(i64::from(value))),
        });
        Series::new(points.collect()).unwrap()
    };
    // The target is one unit per pod, so the load equals the recorded recommendation.
    let load = series(&|step| step.recommendation);
    let external_replicas = series(&|step| Some(step.spec_replicas));
    simulate(&Scenario {
        spec: &spec,
        need_by: None,
        schedule: &Default::default(),
        inputs: &[Input::Value(&load)],
        external_replicas: Some(&external_replicas),
        pods: PodModel {
            ready_after: Duration::ZERO,
            ..PodModel::default()
        },
        replicas: sequence.steps[0].spec_replicas,
        pace: Pace::Rows,
        environment,
        start: load.start(),
        warm_up: Duration::ZERO,
        end: load.end(),
    })
    .changes
}
