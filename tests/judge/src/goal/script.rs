//! A world whose pods serve requests. Its events come in rounds, with calm hours in which a goal saves pods.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use fastrand::Rng;
use neap_engine::{LatencyGoal, Resource};
use neap_models::service::{Balancing, Serving, Traffic, Work};

use crate::world::{DURATION, Event, Metric, Seconds, Source, Target, World};

const ROUND: Seconds = 2 * 3600;
/// The time before the events of a round.
const CALM: Seconds = 2700;
pub(super) const LENGTH: Seconds = 4 * ROUND;
/// Requests per second that keep a pod busy. The manifest's target is half of that.
const POD_RATE: f64 = 4.0;

/// Saved pods are lacking for one start. In a larger surge, that time alone can have more requests than a goal allows.
const MAX_LEVEL: f64 = 4.0;

/// What the only trigger measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Measure {
    Cpu,
    Rate,
    InFlight,
}

#[derive(Clone, Copy, Debug)]
enum Trouble {
    /// Requests become so many times the work.
    Heavier(f64),
    MoreStreams,
    SlowDependency,
    /// This share fails, in the first so many seconds of each minute.
    Errors(f64, Seconds),
}

pub(super) struct Script {
    pub(super) seed: u64,
    pub(super) world: World,
    pub(super) goal: LatencyGoal,
    pub(super) measure: Measure,
    pub(super) serving: Serving,
    usual: Traffic,
    troubles: Vec<(Range<Seconds>, Trouble)>,
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.u32(..choices.len() as u32) as usize]
}

impl Script {
    pub(super) fn generate(seed: u64) -> Self {
        let rng = &mut Rng::with_seed(!seed);
        let measure = pick(rng, &[Measure::Cpu, Measure::Rate, Measure::InFlight]);
        let concurrency = pick(rng, &[1, 4]);
        let places = f64::from(concurrency);
        let (source, target, threshold) = match measure {
            Measure::Cpu => (Source::Resource(Resource::Cpu), Target::AverageValue, 0.5),
            Measure::Rate => (Source::External, Target::AverageValue, POD_RATE / 2.0),
            Measure::InFlight => (Source::External, Target::AverageValue, 0.75 * places),
        };
        let threshold = (threshold * 1000.0) as i64;
        let world = in_rounds(
            seed,
            Metric {
                source,
                target,
                threshold,
            },
        );
        let (pods, work) = (f64::from(world.initial_replicas), places / POD_RATE);
        // The other triggers would not give streams their pods without the goal either.
        let has_streams = measure == Measure::InFlight && rng.bool();
        let kinds = [
            Trouble::Heavier(1.5),
            Trouble::Heavier(4.0),
            Trouble::MoreStreams,
            Trouble::SlowDependency,
            Trouble::Errors(0.6, 10),
            Trouble::Errors(0.05, 60),
        ];
        let trouble = |_| {
            let start = rng.i64(CALM..LENGTH - ROUND);
            (
                start..start + pick(rng, &[120, 600, 1800]),
                pick(rng, &kinds),
            )
        };
        Self {
            seed,
            world,
            measure,
            troubles: (0..4).map(trouble).collect(),
            goal: LatencyGoal {
                max_latency: Duration::from_secs_f64(pick(rng, &[12.0, 30.0]) * work),
                percentile: LatencyGoal::DEFAULT_PERCENTILE,
                triggers: vec![0],
            },
            serving: Serving {
                concurrency,
                balancing: pick(rng, &[Balancing::Random, Balancing::LeastBusy]),
                max_wait: pick(rng, &[8.0, 40.0]) * work,
                streams_per_pod: places,
                ..Serving::default()
            },
            usual: Traffic {
                rate: pods * POD_RATE / 2.0,
                work,
                distribution: pick(rng, &[Work::Even, Work::Varied, Work::Mixed]),
                streams: if has_streams {
                    pods * places / 2.0
                } else {
                    0.0
                },
                ..Traffic::default()
            },
        }
    }

    pub(super) fn traffic(&self, now: Seconds) -> Traffic {
        let (mut traffic, levels) = (self.usual, &self.world.signals[0].levels);
        let second = Some(now % ROUND - CALM).filter(|second| (0..DURATION).contains(second));
        traffic.rate *= levels[second.unwrap_or(0) as usize].min(MAX_LEVEL);
        for (_, trouble) in self.troubles.iter().filter(|(time, _)| time.contains(&now)) {
            match *trouble {
                Trouble::Heavier(times) => traffic.work = times * self.usual.work,
                Trouble::MoreStreams => traffic.streams = 5.0 * self.usual.streams,
                Trouble::SlowDependency => traffic.dependency = 15.0 * self.usual.work,
                Trouble::Errors(share, seconds) if now % 60 < seconds => {
                    traffic.failing_share = share
                }
                Trouble::Errors(..) => {}
            }
        }
        traffic
    }
}

/// Returns a world that changes at any second, with `metric` in place of its own, and its events in each round.
fn in_rounds(seed: u64, metric: Metric) -> World {
    let mut world = World::generate(seed << 1 | 1);
    world.polling = None;
    world.manifests.truncate(1);
    let manifest = &mut world.manifests[0];
    (manifest.metrics, manifest.min) = (vec![metric], manifest.min.max(1));
    let mut events = std::mem::take(&mut world.events);
    events.retain(|(_, event)| !matches!(event, Event::Edit | Event::ManualScale(_)));
    for start in (CALM..LENGTH).step_by(ROUND as usize) {
        for (time, event) in &events {
            world
                .events
                .push((start + time.start..start + time.end, *event));
        }
    }
    world
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let world = &self.world;
        writeln!(f, "{:?}: {}", self.measure, world.manifests[0].hpa_spec())?;
        writeln!(f, "{:?}\n{:?}", world.lifecycle, self.serving)?;
        writeln!(f, "{:?}\n{:?}", self.goal, self.usual)?;
        for (time, event) in world.events.iter().filter(|(time, _)| time.start < ROUND) {
            writeln!(f, "{time:?} of each round: {event:?}")?;
        }
        write!(f, "{:?}", self.troubles)
    }
}
