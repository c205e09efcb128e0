//! Writes decision states with the pacing and with what both goals learn. It is compiled as a module of the release's
//! neap-engine, whose private types it needs. See ../README.md.
//!
//! Usage: states STATES.JSON FOLDER

use std::time::Duration;

use neap_units::{MilliValue, Timestamp};
use serde_json::{Value, json};

use crate::leads::Leads;
use crate::pacing::{CooldownWatch, Counts, HeadStart, Pacing, RatioBase};
use crate::queue::{self, Basis, PodRate, Slowdown};
use crate::state::DecisionState;

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_millis(seconds * 1_000)
}

fn pacing() -> Pacing {
    Pacing {
        counts: Some(Counts {
            replicas: 7,
            hpa: 5,
            decided: Some(6),
        }),
        head_start: HeadStart {
            since: Some(at(50)),
            needed_at: Some(at(51)),
            repaid_at: Some(at(52)),
            high_since: Some(at(53)),
            noise: MilliValue::new(120),
            peak: MilliValue::new(6_800),
            fall: MilliValue::new(300),
        },
        leads: Leads(vec![(3, at(20)), (2, at(49))]),
        ratio_base: Some(RatioBase {
            pods: 4,
            at: at(54),
        }),
        cooldown: Some(CooldownWatch {
            at: at(55),
            extension: Duration::from_millis(8_500),
        }),
    }
}

fn queue(basis: Basis) -> queue::Learnt {
    queue::Learnt {
        pod_rate: Some(PodRate {
            per_second: 12.5,
            basis,
            trial_limit: Some(18.75),
            at: at(41),
        }),
        start_time: Some(Duration::from_millis(4_200)),
        first_start: Some(at(42)),
        revision: Some(9),
        ceiling: Some(queue::Ceiling {
            pods: 11,
            throughput: 130.5,
            at: at(43),
        }),
        slowdown: Some(Slowdown {
            former_rate: 40.25,
            since: at(44),
        }),
        is_stalled: true,
    }
}

/// Most of these fields are private, so they are set through serde.
fn latency(brake: Value, status: &str) -> Value {
    json!({
        "fingerprint": 0xf1c9_a0b7_d2e6_3584_u64, "revision": 3, "ended_at": 60_000,
        "totals": {"since": 1_000, "until": 59_000, "counts": {"finished": 9_000, "late": 70}},
        "missing_seconds": 15.0, "evidence": 7.5, "finished": 8_500.5, "late": 66.5, "status": status,
        "steering": {
            "level": 0.3, "relief": 0.05, "lateness": 0.7, "aftermath": 0.2, "search": {"certainty": 0.9},
            "window": {"shortening": -0.4, "most_ready": 8.0, "age": 45.0},
            "last_ready": 6.0, "last_burst": 0.6, "incident_seconds": 30.0, "peak_load": 9.25, "traffic": 1.5,
        },
        "brake": brake,
        "ceiling": {"pods": 10, "usual": [6.25, 1.75], "seconds": 75.0},
        "savings": {"pod_seconds": 360.0, "highest": [9, 8, 7, 6, 5], "seconds": 12.0},
    })
}

pub(crate) fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let mut states: Value = serde_json::from_slice(&std::fs::read(&arguments[1]).unwrap()).unwrap();
    let mut state: DecisionState = serde_json::from_value(states["full"].take()).unwrap();
    state.pacing = pacing();

    let bases = [
        Basis::Estimated,
        Basis::Measured,
        Basis::Trial,
        Basis::Confirmed,
        Basis::FormerRevision,
        Basis::Guess,
    ];
    let queues = bases.map(|basis| (format!("{basis:?}"), queue(basis)));
    let unknown = ("unknown".to_owned(), queue::Learnt::default());
    for (name, learnt) in queues.into_iter().chain([unknown]) {
        let key = crate::learnt_entry::key(&name);
        state.rates.insert(key, learnt.slots().to_vec());
    }

    let trial = json!({"Trial": {"level": 0.35, "factor": 1.4, "ready": 4.0, "lateness": 2.5, "worst_lateness": 3.5, "weight": 1.25}});
    let on = json!({"On": {"lateness": 9.5, "seconds": 105.0}});
    for (name, brake, status) in [
        ("off", json!("Off"), "Met"),
        ("trial", trial, "Adjusting"),
        ("on", on, "PodsDoNotHelp"),
    ] {
        state.latency = serde_json::from_value(latency(brake, status)).unwrap();
        let path = format!("{}/{name}", arguments[2]);
        std::fs::write(format!("{path}.bin"), state.encode()).unwrap();
        std::fs::write(format!("{path}.json"), json!(state).to_string()).unwrap();
    }
}
