//! Prints the course of one world.

use neap_engine::PodPhase;

use crate::controller::Answer;
use crate::neap::Turn;
use crate::record::Record;
use crate::world::{Cluster, Event, Manifest, Pod, Seconds, World};

pub(crate) fn introduce(world: &World) {
    println!("{}", describe(&world.manifests[0]));
    let shared: Vec<f64> = world.signals.iter().map(|signal| signal.shared).collect();
    println!(
        "changes: {:?}; part of each metric that falls with more pods: {shared:?}; polls: {:?}",
        world.pace, world.polling
    );
    println!("{:?}", world.lifecycle);
    println!(
        "Pods: R ready, u unready, p pending, T/t terminating and ready/unready, x ended. Values are multiples of the first target."
    );
}

fn describe(manifest: &Manifest) -> String {
    let metrics = manifest.metrics.iter();
    let metrics: Vec<_> = metrics
        .map(|metric| {
            format!(
                "{:?} {:?} {}",
                metric.source, metric.target, metric.threshold
            )
        })
        .collect();
    let Manifest {
        kind,
        min,
        max,
        behavior,
        ..
    } = manifest;
    format!(
        "{kind:?}, {min} to {max} replicas; {}; behavior: {behavior}",
        metrics.join(", ")
    )
}

pub(crate) fn event(record: &Record, world: &World, event: Event, until: Seconds) {
    match event {
        Event::Edit => record.trace(format_args!(
            "edit: {}",
            describe(world.manifest(record.now))
        )),
        _ => record.trace(format_args!("event until {until} s: {event:?}")),
    }
}

/// `cluster` still has the replicas from before the sync.
pub(crate) fn sync(record: &Record, cluster: &Cluster<'_>, answer: Answer) {
    if record.is_traced {
        let step = step(
            cluster,
            cluster.replicas,
            answer.replicas,
            answer.recommendation,
        );
        record.trace(format_args!("HPA  {step}"));
    }
}

pub(crate) fn turn(record: &Record, cluster: &Cluster<'_>, turn: Turn) {
    if record.is_traced && (turn.before != turn.after || turn.recommendation.is_some()) {
        let step = step(cluster, turn.before, turn.after, turn.recommendation);
        let count = turn.hpa_count.filter(|count| *count != turn.after);
        let lead = count
            .map(|count| format!(", ahead of {count}"))
            .unwrap_or_default();
        record.trace(format_args!("Neap {step}{lead}"));
    }
}

fn step(cluster: &Cluster<'_>, from: i32, to: i32, recommendation: Option<i32>) -> String {
    let (scene, world) = (cluster.scene(), cluster.world);
    let value = |index: usize| match &scene.readings[index] {
        None => "fails".to_owned(),
        Some(reading) => {
            let total = reading.total() as f64 / world.signals[index].unit;
            let samples = reading.values.iter().flatten().count();
            if world.manifests[0].metrics[index].is_per_pod() {
                format!("{:.2} on {samples}", total / samples.max(1) as f64)
            } else {
                format!("{total:.2}")
            }
        }
    };
    let values: Vec<String> = (0..scene.readings.len()).map(value).collect();
    let pods: String = scene.pods.iter().map(letter).collect();
    let recommendation = recommendation.map_or("-".to_owned(), |replicas| replicas.to_string());
    format!(
        "{from:2} -> {to:2}, recommends {recommendation:>2}, reads {}, pods {pods}",
        values.join(" | ")
    )
}

fn letter(pod: &Pod) -> char {
    match (pod.phase, pod.deleting, pod.ready) {
        (_, true, true) => 'T',
        (_, true, false) => 't',
        (PodPhase::Pending, ..) => 'p',
        (PodPhase::Running, _, true) => 'R',
        (PodPhase::Running, _, false) => 'u',
        _ => 'x',
    }
}
