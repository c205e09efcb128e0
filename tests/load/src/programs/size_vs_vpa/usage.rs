//! The usage that both recommenders get: one sample per pod and minute.

use std::f64::consts::TAU;

use anyhow::{Context, Result, bail, ensure};
use fastrand::Rng;
use neap_units::Timestamp;

const DAY: u64 = 1440;
const MIB: f64 = 1_048_576.0;
const START_MILLIS: i64 = 1_800_000_000_000;
const RECORDED_HEADER: &str = "seconds,millicores,bytes";

pub(crate) struct Sample {
    pub(crate) pod: u64,
    pub(crate) at: Timestamp,
    pub(crate) millicores: u64,
    pub(crate) bytes: u64,
    /// The container was OOM-killed, and had this request.
    pub(crate) killed_with: Option<u64>,
}

/// The samples of each minute that has any.
pub(crate) type Usage = Vec<Vec<Sample>>;

#[derive(Clone, Copy)]
struct Pods {
    replicas: u64,
    /// In minutes.
    lifetime: u64,
    kills_per_day: f64,
}

const THREE: Pods = Pods {
    replicas: 3,
    lifetime: 1000 * DAY,
    kills_per_day: 0.0,
};

/// At a `load` of 1, a pod uses about 500m and 800 MiB. `None` is a gap.
fn generate(
    seed: u64,
    minutes: u64,
    pods: Pods,
    load: impl Fn(u64, &mut Rng) -> Option<f64>,
) -> Usage {
    let mut random = Rng::with_seed(seed);
    let minute = |minute: u64| {
        let load = load(minute, &mut random)?;
        let sample = |slot: u64| {
            let generation = (minute + slot * pods.lifetime / pods.replicas) / pods.lifetime;
            let pod = generation * pods.replicas + slot;
            let share = 0.7 + 0.6 * Rng::with_seed(seed ^ (pod << 32)).f64();
            let load = load * share * (0.9 + 0.2 * random.f64());
            let millis = minute * 60_000 + slot * 60_000 / pods.replicas;
            let is_killed = random.f64() * (DAY as f64) < pods.kills_per_day;
            Sample {
                pod,
                at: Timestamp::from_millis(START_MILLIS + millis as i64),
                millicores: (500.0 * load) as u64,
                bytes: ((300.0 + 500.0 * load) * MIB) as u64,
                killed_with: is_killed.then(|| random.u64(256..2048) << 20),
            }
        };
        Some((0..pods.replicas).map(sample).collect())
    };
    (0..minutes).filter_map(minute).collect()
}

/// Rises from 0.1 to 1.9 and falls again.
fn wave(minute: u64, period: u64) -> f64 {
    1.0 - 0.9 * (TAU * minute as f64 / period as f64).cos()
}

pub(crate) fn seeded(seed: u64) -> Vec<(String, Usage)> {
    let daily = |days, pods| generate(seed, days * DAY, pods, |minute, _| Some(wave(minute, DAY)));
    let drifting = |minute| wave(minute, DAY) * wave(minute, 11 * DAY);
    let bursts = |_, random: &mut Rng| Some(0.2 / (random.f64() + 0.001).powf(0.7));
    let gaps = |minute| (minute % 2500 < 1300).then(|| drifting(minute));
    let cases = [
        ("steady", generate(seed, 8 * DAY, THREE, |_, _| Some(1.0))),
        ("idle", generate(seed, 2 * DAY, THREE, |_, _| Some(0.0))),
        ("daily", daily(8, THREE)),
        ("bursts", generate(seed, 8 * DAY, THREE, bursts)),
        (
            "100 replicas",
            daily(
                3,
                Pods {
                    replicas: 100,
                    ..THREE
                },
            ),
        ),
        (
            "short-lived replicas",
            daily(
                8,
                Pods {
                    replicas: 10,
                    lifetime: 20,
                    ..THREE
                },
            ),
        ),
        (
            "OOM kills",
            daily(
                16,
                Pods {
                    kills_per_day: 1.0,
                    ..THREE
                },
            ),
        ),
        (
            "gaps of 20 hours",
            generate(seed, 16 * DAY, THREE, |minute, _| gaps(minute)),
        ),
        (
            "120 half-lives",
            generate(seed, 120 * DAY, THREE, |minute, _| Some(drifting(minute))),
        ),
    ];
    cases.map(|(name, usage)| (name.to_owned(), usage)).into()
}

/// Three days of a daily wave, a week without data, and one more day.
pub(crate) fn outage(seed: u64) -> Usage {
    generate(seed, 11 * DAY, THREE, |minute, _| {
        (!(3 * DAY..10 * DAY).contains(&minute)).then(|| wave(minute, DAY))
    })
}

/// Reads what one container has used. Returns `None` if the file has another header.
pub(crate) fn recorded(csv: &str) -> Option<Result<Usage>> {
    let mut lines = csv.lines();
    let sample = |line: &str| {
        let numbers: Option<Vec<u64>> = line.split(',').map(|one| one.parse().ok()).collect();
        let Some(&[seconds, millicores, bytes]) = numbers.as_deref() else {
            bail!("{line:?} is not {RECORDED_HEADER}, in whole numbers");
        };
        Ok(vec![Sample {
            pod: 0,
            at: Timestamp::from_millis(START_MILLIS + 1000 * seconds as i64),
            millicores,
            bytes,
            killed_with: None,
        }])
    };
    (lines.next()? == RECORDED_HEADER).then(|| lines.map(sample).collect())
}

/// The load follows the arrivals. Each row counts as a minute, so that an hour of seconds spans some half-lives.
pub(crate) fn from_arrivals(seed: u64, csv: &str) -> Result<Usage> {
    let number = |line: &str| line.split_once(',')?.1.parse::<f64>().ok();
    let arrivals: Vec<f64> = csv
        .lines()
        .skip(1)
        .map(|line| number(line).with_context(|| format!("{line:?} is not TIME,ARRIVALS")))
        .collect::<Result<_>>()?;
    let mean = arrivals.iter().sum::<f64>() / arrivals.len() as f64;
    ensure!(mean > 0.0, "there are no arrivals");
    Ok(generate(seed, arrivals.len() as u64, THREE, |minute, _| {
        Some(arrivals[minute as usize] / mean)
    }))
}
