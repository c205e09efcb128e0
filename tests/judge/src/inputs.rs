//! Turns manifests and scenes into the engine's types, as the coordinator does.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use neap_decision::{CompileInput, References, compile, compile_hpa};
use neap_engine::hpa_spec::HpaSpec;
use neap_engine::{
    Failure, Observation, PodReadings, Reading, Ready, ReadyStatus, Sample, ScalingSpec, Settings,
    Timing, ValueReading,
};
use neap_triggers::TriggerContext;
use neap_units::{MilliValue, Timestamp};

use crate::world::{self, Kind, Manifest, Pod, SYNC_PERIOD, Scene, Seconds, World};

static TRIGGERS: LazyLock<TriggerContext> = LazyLock::new(TriggerContext::default);

pub(crate) fn timestamp(at: Seconds) -> Timestamp {
    Timestamp::from_millis((1_000_000 + at) * 1000)
}

/// Compiles each manifest of the world, with the default settings.
pub(crate) fn specs(world: &World) -> Result<Vec<Arc<ScalingSpec>>> {
    world.manifests.iter().map(spec).collect()
}

fn spec(manifest: &Manifest) -> Result<Arc<ScalingSpec>> {
    let settings = Settings::default();
    let compiled = match manifest.kind {
        Kind::Hpa => {
            let hpa: HpaSpec = serde_json::from_value(manifest.hpa_spec())?;
            compile_hpa(&hpa.with_defaults(), "shop", settings)
        }
        Kind::ScaledObject => {
            let object = serde_json::from_value(manifest.scaled_object())?;
            compile(&CompileInput {
                object: &object,
                target: None,
                pods: &[],
                references: &References::empty(&object),
                request_metrics: &[],
                context: &TRIGGERS,
                created_at: timestamp(0),
                settings,
            })
        }
    };
    let compiled = compiled.map_err(|invalid| anyhow!("Neap refuses the manifest: {invalid}"))?;
    if let Some(invalid) = compiled.trigger_errors {
        bail!("Neap refuses a trigger: {invalid}");
    }
    Ok(compiled.spec)
}

/// Calls `evaluate` with the observation of a scene, which borrows from local lists.
pub(crate) fn observe<T>(
    world: &World,
    scene: &Scene,
    replicas: i32,
    now: Seconds,
    evaluate: impl FnOnce(Observation<'_>) -> T,
) -> T {
    let pods: Vec<_> = scene.pods.iter().map(|one| pod(world, one)).collect();
    let lists: Vec<_> = scene
        .readings
        .iter()
        .map(|reading| reading.as_ref().map(Lists::of))
        .collect();
    let metrics = world.manifest(now).metrics.iter().zip(&lists);
    let readings = metrics.map(|(metric, lists)| match lists {
        None => Reading::Failed(Failure::source(
            "the source fails",
            timestamp(world.last_poll(now)),
        )),
        Some(lists) if metric.is_per_pod() => Reading::Pods(PodReadings {
            samples: &lists.samples,
            unknown: &[],
            arrival_rate: None,
            recent: &lists.recent,
        }),
        Some(lists) => Reading::Values(ValueReading {
            timing: world
                .polling
                .map_or(Timing::Live, |polling| Timing::Polled {
                    next: timestamp(lists.at + polling.interval),
                }),
            ..ValueReading::new(&lists.series, timestamp(lists.at))
        }),
    });
    evaluate(Observation {
        spec_replicas: replicas,
        status_replicas: scene.status_replicas,
        ready_replicas: None,
        pods: &pods.iter().collect::<Vec<_>>(),
        selector_error: None,
        readings: &readings.collect::<Vec<_>>(),
        queues: &[],
        latency: None,
    })
}

fn pod(world: &World, pod: &Pod) -> neap_engine::Pod {
    neap_engine::Pod {
        name: pod.id.to_string(),
        phase: pod.phase,
        deleting: pod.deleting,
        started: pod.started.map(timestamp),
        ready: pod.started.map(|_| Ready {
            status: if pod.ready {
                ReadyStatus::True
            } else {
                ReadyStatus::False
            },
            since: Some(timestamp(pod.since)),
        }),
        containers: world.templates[pod.template].containers(),
        foreign: pod.is_foreign(),
        ..neap_engine::Pod::default()
    }
}

/// The values of a reading, in each form that the engine may borrow.
struct Lists {
    at: Seconds,
    series: Vec<MilliValue>,
    samples: Vec<Option<Sample>>,
    recent: Vec<Option<MilliValue>>,
}

impl Lists {
    fn of(reading: &world::Reading) -> Self {
        let milli = |value: &Option<i64>| value.map(MilliValue::new);
        let sample = |value| Sample {
            value,
            at: timestamp(reading.at),
            window: Duration::from_secs(SYNC_PERIOD as u64),
        };
        Self {
            at: reading.at,
            series: reading.values.iter().filter_map(milli).collect(),
            samples: reading
                .values
                .iter()
                .map(|value| milli(value).map(sample))
                .collect(),
            recent: reading.recent.iter().map(milli).collect(),
        }
    }
}
