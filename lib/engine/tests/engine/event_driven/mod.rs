//! Compares the engine with the HPA when it evaluates a target whenever a reading changes.
//!
//! Every recorded sequence is replayed twice with the same load: with an evaluation every 15 s and the HPA's
//! settings, and with an evaluation every second and the engine's defaults. Each replay scales its own replicas.
//! A reversal is a change in the opposite direction of the last one.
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

/// A false start is a reversal that the HPA does not have, so single sequences can have more.
#[test]
fn the_sequences_have_at_most_a_tenth_more_reversals_than_with_the_hpa() {
    let sequences = sequences();
    for load in [Load::Constant, Load::Noisy(1)] {
        let [hpa, neap]: [usize; 2] = [Run::Hpa(load), Run::EverySecond(load)].map(|run| {
            sequences
                .iter()
                .map(|sequence| replay(sequence, run).reversals)
                .sum()
        });
        assert!(
            hpa > 0 && neap <= hpa + hpa / 10,
            "{load:?}: {neap}, HPA {hpa}"
        );
    }
}

/// Holds if the load is constant between syncs, and windows and periods are multiples of the sync period. It ends with the
/// first gap in the readings, which counts for the HPA's windows and not for Neap's.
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
        let neap = replay(&sequence, Run::Deadlines);
        let neap = &neap.replicas[..neap.first_gap.unwrap_or(hpa.len())];
        let differs = hpa.iter().zip(neap).position(|(hpa, neap)| hpa != neap);
        assert!(
            differs.is_none(),
            "{} at sync {differs:?}: {neap:?}, not {hpa:?}",
            sequence.id
        );
        compared += neap.len();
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
