//! The entry `#latency`: [`StoredLatency`] in postcard format, with eight bytes in each slot.
//!
//! The stored fields and their order are released. If the rule loses a field, write its initial value in its place.

use neap_units::{MilliValue, Timestamp};
use serde::{Deserialize, Serialize};

use crate::codec::numbering::LATENCY_STATUSES;
use crate::latency::{
    Brake, Ceiling, LatencyStatus, Learnt, RequestCounts, Savings, Search, Steering, Totals, Trial,
    Window,
};
use crate::state::Rate;

pub(super) fn to_slots(learnt: &Learnt) -> Vec<Rate> {
    // Serializing plain data into memory cannot fail.
    let bytes = postcard::to_extend(&StoredLatency::new(learnt), Vec::new()).unwrap_or_default();
    let slot = |chunk: &[u8]| {
        let mut number = [0; 8];
        number[..chunk.len()].copy_from_slice(chunk);
        Rate {
            per_pod: MilliValue::new(i64::from_le_bytes(number)),
            at: Timestamp::default(),
        }
    };
    bytes.chunks(8).map(slot).collect()
}

/// Returns `None` if the entry is not understood. It then has to be learnt again.
pub(super) fn from_slots(slots: &[Rate]) -> Option<Learnt> {
    let bytes: Vec<u8> = slots
        .iter()
        .flat_map(|slot| slot.per_pod.get().to_le_bytes())
        .collect();
    let stored: StoredLatency = postcard::from_bytes(&bytes).ok()?;
    stored.load().validated()
}

#[derive(Serialize, Deserialize)]
struct StoredLatency {
    fingerprint: u64,
    revision: Option<u32>,
    ended_at: Option<Timestamp>,
    totals: Option<StoredTotals>,
    missing_seconds: f64,
    evidence: f64,
    finished: f64,
    late: f64,
    status: Option<u32>,
    level: f64,
    relief: f64,
    lateness: f64,
    aftermath: f64,
    search_certainty: f64,
    window_shortening: f64,
    window_most_ready: f64,
    window_age: f64,
    last_ready: f64,
    last_burst: f64,
    incident_seconds: f64,
    peak_load: f64,
    traffic: f64,
    brake: StoredBrake,
    ceiling_pods: Option<i32>,
    ceiling_usual: Option<(f64, f64)>,
    ceiling_seconds: f64,
    savings_pod_seconds: f64,
    savings_highest: [i32; 5],
    savings_seconds: f64,
}

#[derive(Serialize, Deserialize)]
struct StoredTotals {
    since: Timestamp,
    until: Timestamp,
    finished: u64,
    late: u64,
}

#[derive(Serialize, Deserialize)]
enum StoredBrake {
    Off,
    Trial(StoredTrial),
    On { lateness: f64, seconds: f64 },
}

#[derive(Serialize, Deserialize)]
struct StoredTrial {
    level: f64,
    factor: f64,
    ready: f64,
    lateness: f64,
    worst_lateness: f64,
    weight: f64,
}

impl StoredLatency {
    fn new(learnt: &Learnt) -> Self {
        let steering = &learnt.steering;
        Self {
            fingerprint: learnt.fingerprint,
            revision: learnt.revision,
            ended_at: learnt.ended_at,
            totals: learnt.totals.map(|totals| StoredTotals {
                since: totals.since,
                until: totals.until,
                finished: totals.counts.finished,
                late: totals.counts.late,
            }),
            missing_seconds: learnt.missing_seconds,
            evidence: learnt.evidence,
            finished: learnt.finished,
            late: learnt.late,
            status: learnt
                .status
                .and_then(|status| LATENCY_STATUSES.number(status)),
            level: steering.level,
            relief: steering.relief,
            lateness: steering.lateness,
            aftermath: steering.aftermath,
            search_certainty: steering.search.certainty,
            window_shortening: steering.window.shortening,
            window_most_ready: steering.window.most_ready,
            window_age: steering.window.age,
            last_ready: steering.last_ready,
            last_burst: steering.last_burst,
            incident_seconds: steering.incident_seconds,
            peak_load: steering.peak_load,
            traffic: steering.traffic,
            brake: match learnt.brake {
                Brake::Off => StoredBrake::Off,
                Brake::Trial(trial) => StoredBrake::Trial(StoredTrial {
                    level: trial.level,
                    factor: trial.factor,
                    ready: trial.ready,
                    lateness: trial.lateness,
                    worst_lateness: trial.worst_lateness,
                    weight: trial.weight,
                }),
                Brake::On { lateness, seconds } => StoredBrake::On { lateness, seconds },
            },
            ceiling_pods: learnt.ceiling.pods,
            ceiling_usual: learnt.ceiling.usual,
            ceiling_seconds: learnt.ceiling.seconds,
            savings_pod_seconds: learnt.savings.pod_seconds,
            savings_highest: learnt.savings.highest,
            savings_seconds: learnt.savings.seconds,
        }
    }

    fn load(self) -> Learnt {
        Learnt {
            fingerprint: self.fingerprint,
            revision: self.revision,
            ended_at: self.ended_at,
            totals: self.totals.map(|totals| Totals {
                since: totals.since,
                until: totals.until,
                counts: RequestCounts {
                    finished: totals.finished,
                    late: totals.late,
                },
            }),
            missing_seconds: self.missing_seconds,
            evidence: self.evidence,
            finished: self.finished,
            late: self.late,
            status: self.status.map(|number| {
                LATENCY_STATUSES
                    .value(number)
                    .unwrap_or(LatencyStatus::Other)
            }),
            steering: Steering {
                level: self.level,
                relief: self.relief,
                lateness: self.lateness,
                aftermath: self.aftermath,
                search: Search {
                    certainty: self.search_certainty,
                },
                window: Window {
                    shortening: self.window_shortening,
                    most_ready: self.window_most_ready,
                    age: self.window_age,
                },
                last_ready: self.last_ready,
                last_burst: self.last_burst,
                incident_seconds: self.incident_seconds,
                peak_load: self.peak_load,
                traffic: self.traffic,
            },
            brake: match self.brake {
                StoredBrake::Off => Brake::Off,
                StoredBrake::Trial(trial) => Brake::Trial(Trial {
                    level: trial.level,
                    factor: trial.factor,
                    ready: trial.ready,
                    lateness: trial.lateness,
                    worst_lateness: trial.worst_lateness,
                    weight: trial.weight,
                }),
                StoredBrake::On { lateness, seconds } => Brake::On { lateness, seconds },
            },
            ceiling: Ceiling {
                pods: self.ceiling_pods,
                usual: self.ceiling_usual,
                seconds: self.ceiling_seconds,
            },
            savings: Savings {
                pod_seconds: self.savings_pod_seconds,
                highest: self.savings_highest,
                seconds: self.savings_seconds,
            },
        }
    }
}
