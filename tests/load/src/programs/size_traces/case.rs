//! The scenario: one service on one trace.
//!
//! CPU usage is proportional to the arrivals. Pods request one core, have no limit, and always find room on a node.
//! Memory is left out, because the traces say nothing about it. All histories start empty, and all time counts.

use std::time::Duration;

use anyhow::{Context, Result};
use neap_engine::{
    Behavior, MetricSpec, Resource, ResourceTarget, ScalingSpec, Settings, TriggerSpec,
    ValueTarget, ZeroHandling,
};
use neap_simulator::load::{Point, Series};
use neap_units::MilliValue;

/// Each trace is scaled so that it needs so many pods on average. They run at the start.
pub(crate) const MEAN_PODS: i32 = 10;
/// In millicores.
pub(crate) const REQUEST: i64 = 1000;
pub(crate) const READY_AFTER: Duration = Duration::from_secs(30);
const MIN_REPLICAS: i32 = 2;
const MAX_REPLICAS: i32 = 200;
/// Shorter traces are repeated, because sizes follow days of history. That makes them easy to predict.
const MIN_LENGTH: Duration = Duration::from_hours(72);

/// What the service scales on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    /// 70 % of the requested CPU.
    Utilisation,
    /// So many requests per second that a pod uses 25 % of its request.
    Rate,
}

impl Target {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Utilisation => "cpu",
            Self::Rate => "rps",
        }
    }

    /// Returns the millicores that a pod uses at the target.
    pub(crate) fn per_pod(self) -> i32 {
        match self {
            Self::Utilisation => 700,
            Self::Rate => 250,
        }
    }
}

pub(crate) struct Case {
    pub(crate) target: Target,
    /// The cores that all pods need.
    pub(crate) cpu: Series,
    /// The requests per second over the last minute, as from `rate(...[1m])` with a scrape every 15 s. The unit is so
    /// many requests as need one core.
    pub(crate) rate: Series,
}

impl Case {
    pub(crate) fn new(arrivals: &Series, target: Target) -> Result<Self> {
        let length = arrivals.end().since(arrivals.start());
        let mean = arrivals.mean(arrivals.points().len() - 1, arrivals.end(), length);
        let mean = mean
            .filter(|mean| mean.get() > 0)
            .context("it has no mean rate")?;
        let millicores = i64::from(MEAN_PODS * target.per_pod());
        let rounds = 0..MIN_LENGTH.div_duration_f64(length).ceil() as u32;
        let points = rounds.flat_map(|round| {
            arrivals.points().iter().map(move |point| Point {
                at: point.at + length * round,
                value: point.value.map(|rate| {
                    MilliValue::new(rate.get().saturating_mul(millicores) / mean.get())
                }),
            })
        });
        let cpu = Series::new(points.collect())?;

        let mut index = 0;
        let scrapes = (0..).map(|scrape| cpu.start() + Duration::from_secs(15 * scrape));
        let rate = scrapes.take_while(|at| *at < cpu.end()).map(|at| {
            index = cpu.index_at(at, index).unwrap_or(0);
            Point {
                at,
                value: cpu.mean(index, at, Duration::from_mins(1)),
            }
        });
        let rate = Series::new(rate.collect())?;
        Ok(Self { target, cpu, rate })
    }

    /// Returns the HPA, with the default `behavior`. Neap adopts the same one.
    pub(crate) fn spec(&self, settings: Settings) -> ScalingSpec {
        let per_pod = self.target.per_pod();
        let metric = match self.target {
            Target::Utilisation => MetricSpec::Resource {
                resource: Resource::Cpu,
                container: None,
                target: ResourceTarget::Utilization(per_pod * 100 / REQUEST as i32),
            },
            Target::Rate => MetricSpec::External {
                selector: None,
                target: ValueTarget::AverageValue(MilliValue::new(per_pod.into())),
                activation: MilliValue::ZERO,
            },
        };
        let name = self.target.name().to_owned();
        ScalingSpec {
            min_replicas: MIN_REPLICAS,
            max_replicas: MAX_REPLICAS,
            triggers: vec![TriggerSpec {
                metric_name: name.clone(),
                name: None,
                kind: name,
                metric,
            }],
            behavior: Some(Behavior::default()),
            zero: ZeroHandling::Disabled,
            settings,
            ..ScalingSpec::default()
        }
    }
}
