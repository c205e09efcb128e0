//! A workload and all that happens to it. Nothing here knows an autoscaler.
//!
//! A [`World`] is the script. A [`Cluster`] follows it with the replicas that one autoscaler sets, and a [`Scene`] is what
//! that autoscaler sees at one time.

mod cluster;
mod generate;
mod manifest;
mod scene;
mod template;

use std::ops::Range;

pub(crate) use cluster::{Cluster, Pod};
pub(crate) use manifest::{Kind, Manifest, Metric, Source, Target};
pub(crate) use scene::{Reading, Scene};
pub(crate) use template::Template;

/// A duration, or the time since the world began.
pub(crate) type Seconds = i64;

pub(crate) const SYNC_PERIOD: Seconds = 15;
pub(crate) const DURATION: Seconds = 900;

/// When a world may change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pace {
    AtSyncs,
    AnyTime,
}

impl Pace {
    pub(crate) fn step(self) -> Seconds {
        match self {
            Self::AtSyncs => SYNC_PERIOD,
            Self::AnyTime => 1,
        }
    }
}

#[derive(Debug)]
pub(crate) struct World {
    pub(crate) pace: Pace,
    pub(crate) initial_replicas: i32,
    /// The first one, and that after each edit.
    pub(crate) manifests: Vec<Manifest>,
    pub(crate) templates: Vec<Template>,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) signals: Vec<Signal>,
    /// `None` if all values are pushed.
    pub(crate) polling: Option<Polling>,
    /// In the order in which they begin.
    pub(crate) events: Vec<(Range<Seconds>, Event)>,
}

#[derive(Debug)]
pub(crate) struct Lifecycle {
    pub(crate) pending_for: Seconds,
    /// From the start of the containers, like the next.
    pub(crate) ready_after: Seconds,
    pub(crate) sampled_after: Seconds,
    /// From when it is ready until it gets load.
    pub(crate) serving_after: Seconds,
    /// Every other pod takes this much longer to become ready.
    pub(crate) jitter: Seconds,
    pub(crate) terminating_for: Seconds,
    pub(crate) is_ready_while_terminating: bool,
    /// The CPU usage of a running pod that is not ready, as a multiple of the target.
    pub(crate) cpu_at_start: f64,
}

/// What one metric measures.
#[derive(Debug)]
pub(crate) struct Signal {
    /// The value that meets the first manifest's target, in thousandths.
    pub(crate) unit: f64,
    /// The part of the value that falls in proportion to the pods. Each pod has the rest anyway, like a heap.
    pub(crate) shared: f64,
    /// By how much single pods are above or below the mean.
    pub(crate) skew: f64,
    /// For each second, the value with the initial replicas, in units.
    pub(crate) levels: Vec<f64>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Polling {
    pub(crate) interval: Seconds,
    pub(crate) offset: Seconds,
    /// Whether CPU and memory come from metrics-server, and not from agents.
    pub(crate) includes_resources: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Event {
    /// Sets the level of a signal.
    Load {
        signal: usize,
        level: f64,
    },
    /// Sets it for the first seconds of each period.
    Bursts {
        signal: usize,
        level: f64,
        length: Seconds,
        period: Seconds,
    },
    Rollout(Rollout),
    /// Pods of another owner that match the selector, and take load.
    Canaries(usize),
    /// Such pods that take none. They stay for two minutes after they have succeeded.
    Job {
        pods: usize,
        template: usize,
    },
    /// New pods stay pending.
    NoNodes,
    /// No pod is created beyond this number.
    Quota(usize),
    /// The oldest pods are not ready.
    Crash {
        pods: usize,
        has_samples: bool,
    },
    /// The oldest pods fail, and stay until the event ends.
    Eviction(usize),
    ManualScale(i32),
    /// The next manifest applies.
    Edit,
    /// One source fails, or all do.
    Outage(Option<usize>),
    /// A source answers only one of so many queries.
    RateLimit {
        signal: usize,
        one_of: i64,
    },
    /// The autoscaler restarts, and has no leader until the event ends.
    Failover,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Rollout {
    pub(crate) surge_percent: usize,
    pub(crate) unavailable_percent: usize,
    pub(crate) template: usize,
    /// Why it is stuck until the event ends.
    pub(crate) stall: Option<Stall>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stall {
    ImageMissing,
    NeverReady,
    /// The new pods serve, and all old ones stay.
    NotPromoted,
}

impl World {
    pub(crate) fn events_during(&self, now: Seconds) -> impl Iterator<Item = Event> {
        let lasting = self
            .events
            .iter()
            .filter(move |(time, _)| time.contains(&now));
        lasting.map(|(_, event)| *event)
    }

    /// Returns the events that begin now, each with its end.
    pub(crate) fn events_from(&self, now: Seconds) -> impl Iterator<Item = (Event, Seconds)> {
        let beginning = self
            .events
            .iter()
            .filter(move |(time, _)| time.start == now);
        beginning.map(|(time, event)| (*event, time.end))
    }

    /// Returns the position of the manifest that applies.
    pub(crate) fn version(&self, now: Seconds) -> usize {
        let past = self.events.iter().filter(|(time, _)| time.start <= now);
        past.filter(|(_, event)| *event == Event::Edit).count()
    }

    pub(crate) fn manifest(&self, now: Seconds) -> &Manifest {
        &self.manifests[self.version(now)]
    }

    fn fails(&self, signal: usize, at: Seconds) -> bool {
        let interval = self.polling.map_or(SYNC_PERIOD, |polling| polling.interval);
        self.events_during(at).any(|event| match event {
            Event::Outage(failing) => failing.is_none_or(|failing| failing == signal),
            Event::RateLimit {
                signal: limited,
                one_of,
            } => limited == signal && at / interval % one_of != 0,
            _ => false,
        })
    }

    pub(crate) fn has_leader(&self, now: Seconds) -> bool {
        self.events_during(now)
            .all(|event| event != Event::Failover)
    }

    pub(crate) fn is_readable(&self, signal: usize, now: Seconds) -> bool {
        self.has_leader(now) && !self.fails(signal, now)
    }

    pub(crate) fn is_polled(&self, metric: &Metric) -> bool {
        self.polling
            .is_some_and(|polling| polling.includes_resources || metric.resource().is_none())
    }

    /// Returns when the latest value of a metric was measured.
    pub(crate) fn read_at(&self, metric: &Metric, now: Seconds) -> Seconds {
        if self.is_polled(metric) {
            self.last_poll(now)
        } else {
            now
        }
    }

    pub(crate) fn last_poll(&self, now: Seconds) -> Seconds {
        self.polling.map_or(now, |polling| {
            now - (now - polling.offset).rem_euclid(polling.interval)
        })
    }
}
