//! The messages for what has been learnt about the latency.

use neap_units::Timestamp;

use super::optional_time;
use crate::codec::numbering::LATENCY_STATUSES;
use crate::latency::{
    Brake, Ceiling, LatencyStatus, Learnt, RequestCounts, Savings, Search, Steering, Totals, Trial,
    Window,
};

#[derive(prost::Message)]
pub(super) struct StoredLatency {
    #[prost(fixed64, tag = "1")]
    fingerprint: u64,
    #[prost(uint32, optional, tag = "2")]
    revision: Option<u32>,
    #[prost(sint64, optional, tag = "3")]
    ended_at: Option<i64>,
    #[prost(message, optional, tag = "4")]
    totals: Option<StoredTotals>,
    #[prost(double, tag = "5")]
    missing_seconds: f64,
    #[prost(double, tag = "6")]
    evidence: f64,
    #[prost(double, tag = "7")]
    finished: f64,
    #[prost(double, tag = "8")]
    late: f64,
    #[prost(uint32, optional, tag = "9")]
    status: Option<u32>,
    #[prost(message, required, tag = "10")]
    steering: StoredSteering,
    #[prost(message, required, tag = "11")]
    brake: StoredBrake,
    #[prost(message, required, tag = "12")]
    ceiling: StoredCeiling,
    #[prost(message, required, tag = "13")]
    savings: StoredSavings,
}

impl StoredLatency {
    pub(super) fn new(learnt: &Learnt) -> Self {
        Self {
            fingerprint: learnt.fingerprint,
            revision: learnt.revision,
            ended_at: learnt.ended_at.map(Timestamp::as_millis),
            totals: learnt.totals.map(StoredTotals::new),
            missing_seconds: learnt.missing_seconds,
            evidence: learnt.evidence,
            finished: learnt.finished,
            late: learnt.late,
            status: learnt
                .status
                .and_then(|status| LATENCY_STATUSES.number(status)),
            steering: StoredSteering::new(learnt.steering),
            brake: StoredBrake::new(learnt.brake),
            ceiling: StoredCeiling::new(learnt.ceiling),
            savings: StoredSavings::new(learnt.savings),
        }
    }

    pub(super) fn load(self) -> Option<Learnt> {
        Learnt {
            fingerprint: self.fingerprint,
            revision: self.revision,
            ended_at: optional_time(self.ended_at),
            totals: self.totals.map(StoredTotals::load),
            missing_seconds: self.missing_seconds,
            evidence: self.evidence,
            finished: self.finished,
            late: self.late,
            status: self.status.map(|number| {
                LATENCY_STATUSES
                    .value(number)
                    .unwrap_or(LatencyStatus::Other)
            }),
            steering: self.steering.load(),
            brake: self.brake.load(),
            ceiling: self.ceiling.load(),
            savings: self.savings.load(),
        }
        .validated()
    }
}

#[derive(prost::Message)]
struct StoredTotals {
    #[prost(sint64, tag = "1")]
    since: i64,
    #[prost(sint64, tag = "2")]
    until: i64,
    #[prost(uint64, tag = "3")]
    finished: u64,
    #[prost(uint64, tag = "4")]
    late: u64,
}

impl StoredTotals {
    fn new(totals: Totals) -> Self {
        Self {
            since: totals.since.as_millis(),
            until: totals.until.as_millis(),
            finished: totals.counts.finished,
            late: totals.counts.late,
        }
    }

    fn load(self) -> Totals {
        Totals {
            since: Timestamp::from_millis(self.since),
            until: Timestamp::from_millis(self.until),
            counts: RequestCounts {
                finished: self.finished,
                late: self.late,
            },
        }
    }
}

#[derive(prost::Message)]
struct StoredSteering {
    #[prost(double, tag = "1")]
    level: f64,
    #[prost(double, tag = "2")]
    relief: f64,
    #[prost(double, tag = "3")]
    lateness: f64,
    #[prost(double, tag = "4")]
    aftermath: f64,
    #[prost(double, tag = "5")]
    search_certainty: f64,
    #[prost(double, tag = "6")]
    window_shortening: f64,
    #[prost(double, tag = "7")]
    window_most_ready: f64,
    #[prost(double, tag = "8")]
    window_age: f64,
    #[prost(double, tag = "9")]
    last_ready: f64,
    #[prost(double, tag = "10")]
    last_burst: f64,
    #[prost(double, tag = "11")]
    incident_seconds: f64,
    #[prost(double, tag = "12")]
    peak_load: f64,
    #[prost(double, tag = "13")]
    traffic: f64,
}

impl StoredSteering {
    fn new(steering: Steering) -> Self {
        Self {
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
        }
    }

    fn load(self) -> Steering {
        Steering {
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
        }
    }
}

/// At most one field is set. Without any, the brake is off.
#[derive(prost::Message)]
struct StoredBrake {
    #[prost(message, optional, tag = "1")]
    trial: Option<StoredTrial>,
    #[prost(message, optional, tag = "2")]
    on: Option<StoredBrakeOn>,
}

#[derive(prost::Message)]
struct StoredBrakeOn {
    #[prost(double, tag = "1")]
    lateness: f64,
    #[prost(double, tag = "2")]
    seconds: f64,
}

impl StoredBrake {
    fn new(brake: Brake) -> Self {
        let (trial, on) = match brake {
            Brake::Off => (None, None),
            Brake::Trial(trial) => (Some(StoredTrial::new(trial)), None),
            Brake::On { lateness, seconds } => (None, Some(StoredBrakeOn { lateness, seconds })),
        };
        Self { trial, on }
    }

    fn load(self) -> Brake {
        match (self.trial, self.on) {
            (None, None) => Brake::Off,
            (Some(trial), None) => Brake::Trial(trial.load()),
            (_, Some(StoredBrakeOn { lateness, seconds })) => Brake::On { lateness, seconds },
        }
    }
}

#[derive(prost::Message)]
struct StoredTrial {
    #[prost(double, tag = "1")]
    level: f64,
    #[prost(double, tag = "2")]
    factor: f64,
    #[prost(double, tag = "3")]
    ready: f64,
    #[prost(double, tag = "4")]
    lateness: f64,
    #[prost(double, tag = "5")]
    worst_lateness: f64,
    #[prost(double, tag = "6")]
    weight: f64,
}

impl StoredTrial {
    fn new(trial: Trial) -> Self {
        Self {
            level: trial.level,
            factor: trial.factor,
            ready: trial.ready,
            lateness: trial.lateness,
            worst_lateness: trial.worst_lateness,
            weight: trial.weight,
        }
    }

    fn load(self) -> Trial {
        Trial {
            level: self.level,
            factor: self.factor,
            ready: self.ready,
            lateness: self.lateness,
            worst_lateness: self.worst_lateness,
            weight: self.weight,
        }
    }
}

#[derive(prost::Message)]
struct StoredCeiling {
    #[prost(sint32, optional, tag = "1")]
    pods: Option<i32>,
    #[prost(double, optional, tag = "2")]
    usual_replicas: Option<f64>,
    #[prost(double, optional, tag = "3")]
    usual_traffic: Option<f64>,
    #[prost(double, tag = "4")]
    seconds: f64,
}

impl StoredCeiling {
    fn new(ceiling: Ceiling) -> Self {
        let (usual_replicas, usual_traffic) = ceiling.usual.unzip();
        Self {
            pods: ceiling.pods,
            usual_replicas,
            usual_traffic,
            seconds: ceiling.seconds,
        }
    }

    fn load(self) -> Ceiling {
        Ceiling {
            pods: self.pods,
            usual: self.usual_replicas.zip(self.usual_traffic),
            seconds: self.seconds,
        }
    }
}

#[derive(prost::Message)]
struct StoredSavings {
    #[prost(double, tag = "1")]
    pod_seconds: f64,
    #[prost(sint32, repeated, tag = "2")]
    highest: Vec<i32>,
    #[prost(double, tag = "3")]
    seconds: f64,
}

impl StoredSavings {
    fn new(savings: Savings) -> Self {
        Self {
            pod_seconds: savings.pod_seconds,
            highest: savings.highest.to_vec(),
            seconds: savings.seconds,
        }
    }

    fn load(self) -> Savings {
        Savings {
            pod_seconds: self.pod_seconds,
            highest: self.highest.try_into().unwrap_or_default(),
            seconds: self.seconds,
        }
    }
}
