//! Sums up many worlds.

use crate::record::{Outcome, Record};
use crate::rule::Rule;

pub(crate) fn print_rules(records: &[Record]) {
    for rule in Rule::ALL {
        let counts = records.iter().filter_map(|record| record.rules.get(&rule));
        let (times, worlds) = (counts.clone().sum::<u64>(), counts.count());
        let lowered = records
            .iter()
            .filter_map(|record| record.lowered.get(&rule))
            .copied()
            .reduce(|sum, times| sum + times);
        let lowered = lowered
            .map(|times| format!("; Neap recommended less {times} times"))
            .unwrap_or_default();
        println!(
            "rule {:16} applied {times:5} times, in {worlds:4} worlds{lowered}",
            rule.name()
        );
    }
}

/// Takes the outcomes beside a controller that runs free, each with its seed.
pub(crate) fn print_outcomes(outcomes: &[(u64, Outcome)]) {
    if outcomes.is_empty() {
        return;
    }
    print_share("pod_time", outcomes, |outcome| outcome.neap_replicas);
    print_share("shortfall", outcomes, |outcome| outcome.shortfall);
    let short = outcomes
        .iter()
        .filter(|(_, outcome)| outcome.shortfall > 0.0);
    println!("figure judge_free_worlds {} worlds", outcomes.len());
    println!(
        "figure judge_free_worlds_with_shortfall {} worlds",
        short.count()
    );
}

/// Prints a part of the outcomes as a percentage of the controller's pod time.
fn print_share(name: &str, outcomes: &[(u64, Outcome)], part: fn(&Outcome) -> f64) {
    let sum = |part: fn(&Outcome) -> f64| {
        outcomes
            .iter()
            .map(|(_, outcome)| part(outcome))
            .sum::<f64>()
    };
    let mut shares: Vec<_> = outcomes
        .iter()
        .map(|(seed, outcome)| (part(outcome) / outcome.hpa_replicas, *seed))
        .collect();
    shares.sort_by(|one, other| other.0.total_cmp(&one.0));
    for (measure, share) in [
        ("total", sum(part) / sum(|outcome| outcome.hpa_replicas)),
        ("median", shares[shares.len() / 2].0),
        ("p99", shares[shares.len() / 100].0),
        ("max", shares[0].0),
    ] {
        println!("figure judge_free_{name}_{measure} {:.2} %", 100.0 * share);
    }
    let worst: Vec<u64> = shares.iter().take(5).map(|(_, seed)| *seed).collect();
    println!("seeds with the highest {name}: {worst:?}");
}
