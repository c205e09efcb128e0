//! Measures a cluster: how the load and the pods make the values of the metrics.

use neap_engine::{PodPhase, RECENT_WINDOW, Resource};
use serde::Serialize;

use super::cluster::Owner;
use super::{Cluster, Kind, Metric, Pace, Pod, SYNC_PERIOD, Seconds, Source, Target};

/// The usage of a Job's pod, as a multiple of the target.
const JOB_USAGE: f64 = 0.8;

/// What an autoscaler sees, besides `spec.replicas`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scene {
    pub(crate) status_replicas: i32,
    pub(crate) pods: Vec<Pod>,
    /// One for each metric. `None` if its source fails.
    pub(crate) readings: Vec<Option<Reading>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Reading {
    pub(crate) at: Seconds,
    /// In thousandths, for each series or for each pod.
    pub(crate) values: Vec<Option<i64>>,
    /// For CPU, the same over the short window that only Neap's agents measure.
    #[serde(skip)]
    pub(crate) recent: Vec<Option<i64>>,
}

impl Reading {
    pub(crate) fn total(&self) -> i64 {
        self.values.iter().flatten().sum()
    }
}

impl Scene {
    /// Whether a source fails, or a pod that has started lacks a sample.
    pub(crate) fn has_unread(&self) -> bool {
        let is_unread = |(pod, value): (&Pod, &Option<i64>)| {
            value.is_none()
                && !pod.deleting
                && matches!(pod.phase, PodPhase::Running | PodPhase::Succeeded)
        };
        self.readings.iter().any(|reading| {
            reading
                .as_ref()
                .is_none_or(|reading| self.pods.iter().zip(&reading.values).any(is_unread))
        })
    }

    /// Whether more than the times of the readings has changed.
    pub(crate) fn differs_from(&self, earlier: &Self) -> bool {
        self.pods != earlier.pods || !self.values().eq(earlier.values())
    }

    fn values(&self) -> impl Iterator<Item = Option<[&Vec<Option<i64>>; 2]>> {
        let readings = self.readings.iter().map(Option::as_ref);
        readings.map(|reading| reading.map(|reading| [&reading.values, &reading.recent]))
    }
}

impl Cluster<'_> {
    pub(crate) fn scene(&self) -> Scene {
        let metrics = self.world.manifest(self.now).metrics.iter().enumerate();
        let readings = metrics.map(|(signal, metric)| self.read(signal, metric));
        self.scene_with(readings.collect())
    }

    pub(crate) fn scene_with(&self, readings: Vec<Option<Reading>>) -> Scene {
        Scene {
            status_replicas: self.count(Pod::is_replica) as i32,
            pods: self.pods.clone(),
            readings,
        }
    }

    fn read(&self, signal: usize, metric: &Metric) -> Option<Reading> {
        let at = self.world.read_at(metric, self.now);
        if self.world.fails(signal, at) {
            return None;
        }
        let (values, recent) = if metric.resource() == Some(Resource::Cpu) {
            let (window, recent) = match self.world.pace {
                Pace::AtSyncs => (1, 1),
                Pace::AnyTime => (SYNC_PERIOD, RECENT_WINDOW.as_secs() as Seconds),
            };
            let unready = self.world.lifecycle.cpu_at_start;
            let recent =
                (!self.world.is_polled(metric)).then(|| self.samples(signal, at, recent, unready));
            (
                self.samples(signal, at, window, unready),
                recent.unwrap_or_default(),
            )
        } else if metric.is_per_pod() {
            (
                self.samples(signal, at, 1, self.load(signal, at).own),
                Vec::new(),
            )
        } else {
            (self.series(signal, metric, at), Vec::new())
        };
        Some(Reading { at, values, recent })
    }

    fn load(&self, signal: usize, at: Seconds) -> Load {
        let signal = &self.world.signals[signal];
        let level = signal.levels[at.max(0) as usize];
        Load {
            shared: level * signal.shared * f64::from(self.world.initial_replicas),
            own: level * (1.0 - signal.shared),
            pods: self.census(at).serving.max(1) as f64,
        }
    }

    /// Returns the mean of each pod over a window. A pod uses `unready` while it does not serve.
    fn samples(
        &self,
        signal: usize,
        at: Seconds,
        window: Seconds,
        unready: f64,
    ) -> Vec<Option<i64>> {
        // The sums of the last 0, 1, 2 and more seconds.
        let mut sums = vec![0.0];
        for ago in 0..window {
            sums.push(sums[ago as usize] + self.load(signal, at - ago).per_pod());
        }
        let signal = &self.world.signals[signal];
        let sample = |(position, pod): (usize, &Pod)| {
            let served = pod
                .serving_from(self.world)
                .map_or(0, |from| (at - from + 1).clamp(0, window));
            let mean = match pod.owner {
                Owner::Job { .. } => JOB_USAGE,
                _ => (sums[served as usize] + unready * (window - served) as f64) / window as f64,
            };
            let skew = 1.0 + signal.skew * [0.0, 1.0, -1.0][position % 3];
            (pod.phase == PodPhase::Running && at >= pod.sampled_from)
                .then(|| (mean * skew * signal.unit).round() as i64)
        };
        self.pods.iter().enumerate().map(sample).collect()
    }

    fn series(&self, signal: usize, metric: &Metric, at: Seconds) -> Vec<Option<i64>> {
        let load = self.load(signal, at);
        let units = if metric.target == Target::Value {
            load.per_pod()
        } else {
            load.total()
        };
        let value = (units * self.world.signals[signal].unit).round() as i64;
        // An adapter may answer with several series.
        if metric.source == Source::External && self.world.manifests[0].kind == Kind::Hpa {
            vec![Some(value / 3), Some(value - value / 3)]
        } else {
            vec![Some(value)]
        }
    }
}

/// In the units of a signal.
struct Load {
    /// What the serving pods divide among them.
    shared: f64,
    /// What each pod has besides.
    own: f64,
    pods: f64,
}

impl Load {
    fn per_pod(&self) -> f64 {
        self.shared / self.pods + self.own
    }

    fn total(&self) -> f64 {
        self.shared + self.own * self.pods
    }
}
