//! Computes the proposal and the load of a metric that has a value for each pod.

use std::time::Duration;

use neap_units::Timestamp;

use super::{Load, tolerances};
use crate::evaluation_builder::EvaluationBuilder;
use crate::messages::{self, MetricError};
use crate::observation::{PodReadings, ReadyStatus, Sample};
use crate::pods::{StartPeriods, ready_pods};
use crate::replica_calculator::{self as calculator, Calculation, PodMetrics, PodTarget};
use crate::spec::{Resource, TriggerSpec};

pub(super) fn compute_pods(
    builder: &EvaluationBuilder<'_>,
    trigger: &TriggerSpec,
    target: PodTarget<'_>,
    readings: PodReadings<'_>,
    current: i32,
) -> Result<(Calculation, Load), MetricError> {
    let metrics = PodMetrics {
        pods: builder.observation.pods,
        samples: readings.samples,
        unknown: readings.unknown,
    };
    let settings = &builder.spec.settings;
    let periods = StartPeriods {
        cpu_initialization: settings.cpu_initialization_period,
        initial_readiness_delay: settings.initial_readiness_delay,
    };
    let tolerances = tolerances(builder.spec);
    let calculate = |metrics: PodMetrics<'_>| {
        calculator::pod_replicas(current, target, metrics, tolerances, periods, builder.now)
    };
    let calculation =
        calculate(metrics).map_err(|error| messages::calculation_error(trigger, &error))?;

    let pods = calculation.pods.unwrap_or_default();
    let (read, missing) = (f64::from(pods.ready), f64::from(pods.missing));
    let mut load = Load::of(calculation.ratio * read);
    load.most += match target {
        PodTarget::Utilization { percent, .. } => missing * (100.0 / f64::from(percent)).max(1.0),
        PodTarget::Average { .. } => missing,
    };
    if pods.unready > 0 {
        // A pod that has just become ready takes load from the others, but its own sample does not count yet.
        let serving = ready_pods(metrics.pods).unwrap_or(0) as f64;
        load.most += (serving - read).clamp(0.0, pods.unready.into()) * calculation.ratio;
    }
    let mut latest = calculation;
    if !readings.recent.is_empty() {
        let samples = &recent_samples(&readings);
        latest = calculate(PodMetrics { samples, ..metrics }).unwrap_or(calculation);
    }
    // Surge pods and canaries raise the product, although the HPA's formula may keep the replicas.
    load.latest = (latest.ratio * read).min(latest.replicas.into());
    if builder.counts().is_ahead() && read > 0.0 {
        // The HPA's own pods would have had that load. At most the target is assumed, in case it is spread unevenly.
        let per_pod = (load.latest.min(load.least) / read).min(1.0);
        let assumed = load.least + uncounted_head_start(builder, target, &readings) * per_pod;
        // Long connections may keep all load on the old pods. So only a load that was really seen asks for further pods.
        let seen = builder.state.pacing.head_start.peak.as_f64();
        let limit = seen.max(builder.counts().replicas.into());
        load.least = load.least.max(assumed.min(limit));
        load.most = load.most.max(load.least);
    }
    Ok((calculation, load))
}

/// Returns how many pods of the head start took load although their CPU usage does not count yet, as a mean over the window.
fn uncounted_head_start(
    builder: &EvaluationBuilder<'_>,
    target: PodTarget<'_>,
    readings: &PodReadings<'_>,
) -> f64 {
    let is_cpu = matches!(
        target,
        PodTarget::Utilization {
            resource: Resource::Cpu,
            ..
        } | PodTarget::Average {
            resource: Some(Resource::Cpu),
            ..
        }
    );
    let Some(sample) = readings.samples.iter().flatten().next().filter(|_| is_cpu) else {
        return 0.0;
    };
    let conditions = builder
        .observation
        .pods
        .iter()
        .filter(|pod| !pod.deleting)
        .map(|pod| pod.ready);
    let mut ready_times: Vec<Duration> = conditions
        .map(|ready| ready.filter(|ready| ready.status == ReadyStatus::True))
        .map(|ready| {
            ready.map_or(Duration::ZERO, |ready| {
                sample.at.since(ready.since.unwrap_or(Timestamp::MIN))
            })
        })
        .collect();
    // The pods that are ahead are the newest.
    ready_times.sort_unstable();
    let counts = builder.counts();
    ready_times.truncate(usize::try_from(counts.replicas - counts.hpa).unwrap_or(0));
    let within_window = ready_times.iter().filter(|time| **time < sample.window);
    within_window
        .map(|time| time.div_duration_f64(sample.window))
        .sum()
}

/// Returns the samples with their recent values. They keep their windows, so the same pods count.
fn recent_samples(readings: &PodReadings<'_>) -> Vec<Option<Sample>> {
    let mut samples = readings.samples.to_vec();
    for (sample, recent) in samples.iter_mut().zip(readings.recent) {
        if let (Some(sample), Some(recent)) = (sample, recent) {
            sample.value = *recent;
        }
    }
    samples
}
