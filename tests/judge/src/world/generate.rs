//! Draws a world from a seed.

use std::ops::Range;

use fastrand::Rng;
use neap_engine::{ContainerKind, Resource};
use serde_json::{Value, json};

use super::{
    DURATION, Event, Kind, Lifecycle, Manifest, Metric, Pace, Polling, Rollout, Seconds, Signal,
    Source, Stall, Target, Template, World,
};

impl World {
    /// The worlds of even seeds change only at the syncs.
    pub(crate) fn generate(seed: u64) -> Self {
        let pace = if seed.is_multiple_of(2) {
            Pace::AtSyncs
        } else {
            Pace::AnyTime
        };
        let mut dice = Dice {
            rng: Rng::with_seed(seed),
            pace,
        };
        let initial_replicas = dice.pick(&[1, 2, 3, 4, 4, 6, 8, 12]);
        let first = dice.manifest(initial_replicas);
        let second = dice.pick(&[
            None,
            None,
            Some(ContainerKind::Main),
            Some(ContainerKind::Sidecar),
            Some(ContainerKind::Init),
        ]);
        let templates = [Some(1000), Some(1500), None].map(|size| Template { size, second });
        let events = dice.events(&first);
        let signal = |(index, metric)| Signal {
            unit: unit(metric, templates[0]),
            shared: dice.pick(&[1.0, 1.0, 0.5, 0.0]),
            skew: dice.pick(&[0.0, 0.0, 0.05]),
            levels: levels(index, dice.calm_level(), &events),
        };
        let signals = first.metrics.iter().enumerate().map(signal).collect();
        let mut manifests = vec![first.clone()];
        for _ in events.iter().filter(|(_, event)| *event == Event::Edit) {
            manifests.push(dice.edit(manifests[manifests.len() - 1].clone(), &first));
        }
        Self {
            pace,
            initial_replicas,
            manifests,
            templates: templates.into(),
            lifecycle: dice.lifecycle(),
            signals,
            polling: dice.polling(),
            events,
        }
    }
}

fn unit(metric: &Metric, template: Template) -> f64 {
    let Some(resource) = metric
        .resource()
        .filter(|_| metric.target == Target::Utilization)
    else {
        return metric.threshold as f64;
    };
    let mut containers = template.containers();
    containers.retain(|container| container.kind != ContainerKind::Init);
    if metric.source == Source::ContainerResource(resource) {
        containers.truncate(1);
    }
    let requests = containers
        .iter()
        .filter_map(|container| container.requests.of(resource));
    (requests.map(|request| request.get()).sum::<i64>() * metric.threshold) as f64 / 100.0
}

fn levels(index: usize, usual: f64, events: &[(Range<Seconds>, Event)]) -> Vec<f64> {
    let mut levels = vec![usual; DURATION as usize];
    for (time, event) in events {
        let (level, length, period) = match *event {
            Event::Load { signal, level } if signal == index => (level, 1, 1),
            Event::Bursts {
                signal,
                level,
                length,
                period,
            } if signal == index => (level, length, period),
            _ => continue,
        };
        for at in time
            .clone()
            .filter(|at| (at - time.start) % period < length)
        {
            levels[at as usize] = level;
        }
    }
    levels
}

struct Dice {
    rng: Rng,
    pace: Pace,
}

impl Dice {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// Unlike `Rng::usize`, this is the same on every platform.
    fn below(&mut self, end: usize) -> usize {
        self.rng.u32(..end as u32) as usize
    }

    fn one_in(&mut self, cases: usize) -> bool {
        self.below(cases) == 0
    }

    /// Rounds up to whole steps of the world.
    fn in_steps(&self, time: Seconds) -> Seconds {
        time + (-time).rem_euclid(self.pace.step())
    }

    fn time(&mut self, choices: &[Seconds]) -> Seconds {
        let time = self.pick(choices);
        self.in_steps(time)
    }

    fn percent(&mut self, range: Range<i32>) -> f64 {
        f64::from(self.rng.i32(range)) / 100.0
    }

    fn calm_level(&mut self) -> f64 {
        match self.below(5) {
            0 => 1.0,
            1 => self.percent(40..90),
            _ => self.percent(88..111),
        }
    }

    fn level(&mut self) -> f64 {
        match self.below(12) {
            0 => 0.0,
            1 => 25.0,
            2..4 => self.percent(5..60),
            4..6 => self.calm_level(),
            6..9 => self.percent(110..160),
            _ => self.percent(160..400),
        }
    }

    fn lifecycle(&mut self) -> Lifecycle {
        Lifecycle {
            pending_for: self.time(&[0, 0, 2, 20]),
            ready_after: self.time(&[0, 3, 10, 25, 70]),
            sampled_after: self.time(&[0, 2, 15, 30]),
            serving_after: self.time(&[0, 0, 0, 2]),
            jitter: self.time(&[0, 0, 4]),
            terminating_for: self.time(&[0, 5, 30, 90]),
            is_ready_while_terminating: self.one_in(2),
            cpu_at_start: self.pick(&[0.1, 1.0, 4.0]),
        }
    }

    fn polling(&mut self) -> Option<Polling> {
        let polling = Polling {
            interval: self.time(&[5, 15, 15, 15, 30, 60]),
            includes_resources: self.one_in(3),
            offset: self.time(&[0, 1, 7, 13]),
        };
        (!self.one_in(3)).then_some(polling)
    }

    fn manifest(&mut self, replicas: i32) -> Manifest {
        let kind = self.pick(&[Kind::Hpa, Kind::ScaledObject]);
        let mut metrics: Vec<Metric> = Vec::new();
        for _ in 0..self.pick(&[1, 1, 1, 2, 2, 3]) {
            let metric = self.metric(kind);
            if metric.resource().is_none()
                || metrics
                    .iter()
                    .all(|other| other.resource() != metric.resource())
            {
                metrics.push(metric);
            }
        }
        // For a ScaledObject, zero is the business of KEDA's operator, on which the controller has no opinion.
        let may_be_zero = kind == Kind::Hpa && !metrics[0].is_per_pod() && self.one_in(4);
        Manifest {
            kind,
            min: if may_be_zero {
                0
            } else {
                self.pick(&[1, 1, 2, 3]).min(replicas)
            },
            max: self.pick(&[8, 15, 16, 24, 40]).max(replicas),
            metrics,
            behavior: self.behavior(),
        }
    }

    fn metric(&mut self, kind: Kind) -> Metric {
        let (resource, size) =
            self.pick(&[(Resource::Cpu, 10), (Resource::Memory, 10_000_000_000)]);
        let source = match self.below(6) {
            0 | 1 => Source::Resource(resource),
            2 => Source::ContainerResource(resource),
            _ if kind == Kind::ScaledObject => Source::External,
            _ => self.pick(&[Source::Pods, Source::Object, Source::External]),
        };
        let (target, scale) = match source {
            Source::Pods => (Target::AverageValue, 1000),
            Source::Object | Source::External => {
                (self.pick(&[Target::Value, Target::AverageValue]), 1000)
            }
            _ if self.one_in(3) => (Target::AverageValue, size),
            _ => (Target::Utilization, 1),
        };
        Metric {
            source,
            target,
            threshold: self.rng.i64(40..120) * scale,
        }
    }

    fn behavior(&mut self) -> Value {
        if self.one_in(2) {
            return Value::Null;
        }
        let mut behavior = json!({});
        for (direction, windows) in [("scaleUp", [0, 0, 20, 60]), ("scaleDown", [0, 40, 60, 180])] {
            if !self.one_in(3) {
                behavior[direction]["stabilizationWindowSeconds"] = self.time(&windows).into();
            }
            if self.one_in(3) {
                behavior[direction]["policies"] =
                    (0..=self.below(2)).map(|_| self.policy()).collect();
            }
            if self.one_in(4) {
                behavior[direction]["selectPolicy"] =
                    self.pick(&["Max", "Min", "Min", "Disabled"]).into();
            }
            if self.one_in(6) {
                behavior[direction]["tolerance"] = self.pick(&["0", "0.05", "0.25"]).into();
            }
        }
        behavior
    }

    fn policy(&mut self) -> Value {
        let (kind, values) = self.pick(&[("Pods", [1, 2, 5]), ("Percent", [10, 50, 100])]);
        json!({"type": kind, "value": self.pick(&values), "periodSeconds": self.time(&[10, 15, 40, 60, 120])})
    }

    fn edit(&mut self, mut manifest: Manifest, first: &Manifest) -> Manifest {
        match self.below(5) {
            0 => manifest.min = self.rng.i32(1..=manifest.max.min(10)),
            1 => manifest.max = self.rng.i32(manifest.min.max(1)..=24),
            2 => manifest.behavior = self.behavior(),
            3 => manifest.metrics = first.metrics[..=self.below(first.metrics.len())].to_vec(),
            _ => {
                manifest.metrics[0].threshold =
                    first.metrics[0].threshold * self.rng.i64(6..15) / 10
            }
        }
        manifest
    }

    fn events(&mut self, manifest: &Manifest) -> Vec<(Range<Seconds>, Event)> {
        let mut events: Vec<(Range<Seconds>, Event)> = Vec::new();
        for _ in 0..self.rng.u32(3..12) {
            // Troubles seldom come alone.
            let start = match (events.last(), self.below(4)) {
                (Some((last, _)), 0) if last.end < DURATION => last.end,
                (Some((last, _)), 1) => last.start + self.rng.i64(0..30),
                _ => self.rng.i64(1..DURATION - 200),
            };
            let (start, event) = (self.in_steps(start), self.event(manifest));
            let length = match event {
                Event::Edit | Event::ManualScale(_) => 0,
                Event::Failover => self.time(&[0, 0, 3, 10, 50]),
                Event::Load { .. } => self.time(&[3, 8, 20, 30, 100, DURATION, DURATION]),
                _ => self.time(&[10, 45, 120, 200, 360]),
            };
            events.push((start..DURATION.min(start + length), event));
        }
        events.sort_by_key(|(time, _)| time.start);
        events
    }

    fn event(&mut self, manifest: &Manifest) -> Event {
        let (signal, pods) = (self.below(manifest.metrics.len()), self.pick(&[1, 1, 2, 4]));
        match self.below(28) {
            0..9 => Event::Load {
                signal,
                level: self.level(),
            },
            9..11 => Event::Bursts {
                signal,
                level: self.level(),
                length: self.time(&[2, 5, 12]),
                period: self.time(&[17, 45, 70]),
            },
            11..15 => Event::Rollout(self.rollout()),
            15 => Event::Canaries(pods),
            16 => Event::Job {
                pods,
                template: self.below(3),
            },
            17 => Event::NoNodes,
            18 => Event::Quota(2 + self.below(10)),
            19 => Event::Crash {
                pods,
                has_samples: self.one_in(2),
            },
            20 => Event::Eviction(pods),
            21 => Event::ManualScale(
                self.rng
                    .i32(i32::from(manifest.kind == Kind::ScaledObject)..20),
            ),
            22..24 => Event::Edit,
            24 => Event::Outage(None),
            25 => Event::Outage(Some(signal)),
            26 => Event::RateLimit {
                signal,
                one_of: self.pick(&[2, 2, 3]),
            },
            _ => Event::Failover,
        }
    }

    fn rollout(&mut self) -> Rollout {
        let any_surge = self.below(101);
        let stall = self.pick(&[Stall::ImageMissing, Stall::NeverReady, Stall::NotPromoted]);
        Rollout {
            surge_percent: self.pick(&[0, 25, 25, 100, any_surge]),
            unavailable_percent: self.pick(&[0, 0, 25, 25, 100]),
            template: self.pick(&[0, 0, 0, 1]),
            stall: self.one_in(2).then_some(stall),
        }
    }
}
