//! Compares the engine with the HPA when it evaluates a target whenever a reading changes.
//!
//! Every recorded sequence is replayed twice with the same load: with an evaluation every 15 s and the HPA's
//! settings, and with an evaluation every second and the engine's defaults. Each replay scales its own replicas.
//! The number of reversals, changes in the opposite direction of the last one, must not be higher than for the HPA.
//! `NEAP_VECTORS` sets another folder of sequences.

mod replay;

use std::path::PathBuf;

use neap_engine::hpa_spec::{HpaScalingRules, HpaSpec};
use replay::{Load, Run, replay};

use crate::conformance::sequences::Sequence;
use crate::conformance::vectors;

fn sequences() -> Vec<Sequence> {
    let default = || PathBuf::from("tests/vectors");
    let folder = std::env::var_os("NEAP_VECTORS").map_or_else(default, PathBuf::from);
    let files = vectors::files(&folder);
    let files = files
        .iter()
        .filter(|file| matches!(file.schema(), Some(vectors::Schema::Sequences)));
    files
        .flat_map(|file| file.cases::<Sequence>().collect::<Vec<_>>())
        .collect()
}

/// Numbers of reversals over all sequences.
struct Comparison {
    sequences: usize,
    neap: usize,
    hpa: usize,
    /// Sequences with more reversals than for the HPA.
    more: Vec<String>,
}

fn compare(load: Load) -> Comparison {
    let mut comparison = Comparison {
        sequences: 0,
        neap: 0,
        hpa: 0,
        more: Vec::new(),
    };
    for sequence in sequences() {
        let hpa = replay(&sequence, Run::Hpa(load)).reversals;
        let neap = replay(&sequence, Run::EverySecond(load)).reversals;
        comparison.sequences += 1;
        comparison.hpa += hpa;
        comparison.neap += neap;
        if neap > hpa {
            comparison
                .more
                .push(format!("{}: {neap} instead of {hpa}", sequence.id));
        }
    }
    println!(
        "{load:?}: {} reversals in {} sequences, HPA {}; more than the HPA in {}: {}",
        comparison.neap,
        comparison.sequences,
        comparison.hpa,
        comparison.more.len(),
        comparison.more.join(", ")
    );
    comparison
}

#[test]
fn with_a_constant_load_no_sequence_has_more_reversals_than_the_hpa() {
    let comparison = compare(Load::Constant);
    assert!(comparison.sequences > 0);
    assert!(comparison.more.is_empty(), "{:?}", comparison.more);
}

/// Between two steps the load changes linearly, with noise of up to 10 % every second. `NEAP_NOISE_SEEDS` sets the
/// number of seeds.
#[test]
fn with_a_noisy_load_no_sequence_has_more_reversals_than_the_hpa() {
    let seeds = std::env::var("NEAP_NOISE_SEEDS").map_or(5, |seeds| seeds.parse().unwrap());
    for seed in 1..=seeds {
        let comparison = compare(Load::Noisy(seed));
        assert!(comparison.sequences > 0);
        assert!(comparison.more.is_empty(), "{:?}", comparison.more);
    }
}

/// Holds if the load is constant between syncs, and windows and periods are multiples of the sync period.
#[test]
fn the_replicas_at_each_sync_of_the_hpa_are_the_same() {
    let mut compared = 0;
    for mut sequence in sequences() {
        if sequence.family != "rec" {
            continue;
        }
        for (sync, step) in sequence.steps.iter_mut().enumerate() {
            step.t_ms = i64::try_from(sync).unwrap() * 15_000;
        }
        round_to_sync_periods(&mut sequence.spec_defaulted);
        let hpa = replay(&sequence, Run::Hpa(Load::Constant)).replicas;
        let neap = replay(&sequence, Run::Deadlines).replicas;
        let differs = hpa.iter().zip(&neap).position(|(hpa, neap)| hpa != neap);
        assert!(
            differs.is_none(),
            "{} at sync {differs:?}: {neap:?}, not {hpa:?}",
            sequence.id
        );
        compared += hpa.len();
    }
    println!("{compared} syncs compared");
    assert!(compared > 0);
}

fn round_to_sync_periods(hpa: &mut HpaSpec) {
    let round_up = |seconds: i32| (seconds + 14) / 15 * 15;
    let round = |rules: &mut Option<HpaScalingRules>| {
        let Some(rules) = rules else { return };
        rules.stabilization_window_seconds = rules.stabilization_window_seconds.map(round_up);
        for policy in rules.policies.iter_mut().flatten() {
            policy.period_seconds = round_up(policy.period_seconds);
        }
    };
    if let Some(behavior) = &mut hpa.behavior {
        round(&mut behavior.scale_up);
        round(&mut behavior.scale_down);
    }
}
