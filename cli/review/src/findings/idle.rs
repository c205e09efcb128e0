//! Pods that the load did not need. They are valued at the proposed requests, so that nothing counts twice.

use neap_size::Resource;

use super::edits::Field;
use super::routes::routes;
use super::subject::{
    Episodes, HOUR, Outcome, Requests, Subject, at, field, finding, mean, quantile, recorded_at,
    require_week, reserved,
};
use super::utilization::Utilization;
use crate::history::{Autoscaler, Recorded};
use crate::report::{Chart, Finding, Rule};

/// What a pod uses at most while it has no work.
#[derive(Clone, Copy)]
pub(super) struct Quiet {
    pub(super) cores: f64,
    pub(super) bytes_per_second: f64,
}

/// Probes stay below both.
pub(super) const QUIET: Quiet = Quiet {
    cores: 0.005,
    bytes_per_second: 200.0,
};
pub(super) const MIN_IDLE_SHARE: f64 = 0.5;
/// The beginnings of the trigger types that see work while no pod runs. A query may read the pods' own metrics.
const QUEUES: [&str; 22] = [
    "activemq",
    "apache-kafka",
    "artemis-queue",
    "aws-sqs-queue",
    "azure-eventhub",
    "azure-pipelines",
    "azure-queue",
    "azure-servicebus",
    "beanstalkd",
    "forgejo-runner",
    "gcp-cloudtasks",
    "gcp-pubsub",
    "github-runner",
    "ibmmq",
    "kafka",
    "nats-jetstream",
    "nsq",
    "pulsar",
    "rabbitmq",
    "redis",
    "solace-event-queue",
    "temporal",
];
/// An ordinary daily cycle rests at the minimum for nights and weekends.
const MIN_PINNED_SHARE: f64 = 0.9;
/// A second pod is there for availability, whatever the load.
const LOWEST_MINIMUM: f64 = 2.0;

pub(super) fn could_be_zero(subject: &Subject, proposed: &Requests) -> Outcome {
    let autoscaler = subject.autoscaler()?;
    if autoscaler.map_or(subject.workload.replicas, |of| of.min_replicas) == 0 {
        return Ok(None);
    }
    let scaled_object = autoscaler.and_then(|of| of.scaled_object.as_ref());
    if scaled_object.is_some_and(|object| object["spec"]["idleReplicaCount"] == 0) {
        return Ok(None);
    }
    let pods = subject.history.pods.as_ref()?;
    let keda = autoscaler.filter(|of| only_serves_queues(of) && !subject.workload.may_get_requests);
    // Its operator would start it again.
    if keda.is_none() && subject.workload.template.owner.is_some() {
        return Ok(None);
    }
    let (idle, state) = match (keda, &subject.history.trigger_active) {
        (Some(_), Ok(active)) => (
            inactive(subject, pods, active),
            "while no trigger was active",
        ),
        _ => (
            subject.episodes(HOUR, quiet(subject, QUIET)?),
            "with hardly any CPU usage or traffic",
        ),
    };
    require_week(idle.recorded)?;
    if idle.share() < MIN_IDLE_SHARE {
        return Ok(None);
    }
    let evidence = format!("For {}, pods ran {state}.", idle.describe());
    let edit = match keda {
        Some(autoscaler) => format!(
            "Set {} to 0, if its work can wait for a pod to start.",
            field(autoscaler, "minReplicas", "minReplicaCount")
        ),
        None => "If it only serves requests, and they can wait for a pod to start, let Neap scale it to zero and wake it.".to_owned(),
    };
    let idle_pods = mean(idle.steps().filter_map(|step| at(pods, step))).unwrap_or_default();
    let found = Finding {
        needs_neap: keda.is_none(),
        frees: Some(reserved(
            proposed,
            (idle_pods * idle.share()).min(subject.mean_pods()),
        )),
        chart: Some(Chart::of(subject.window, "pods", pods, &idle.runs)),
        ..finding(Rule::CouldBeZero, evidence, edit)
    };
    Ok(Some(match keda {
        Some(autoscaler) => found.with_field_patch(
            subject,
            autoscaler,
            Field::Minimum,
            autoscaler.min_replicas.into(),
            0,
        ),
        None if subject.workload.may_get_route() => Finding {
            patch: routes(&[subject.workload], false),
            ..found
        },
        None => found,
    }))
}

/// Other triggers may be inactive under load, as `cron` is outside its window. Nothing would wake the workload then.
fn only_serves_queues(autoscaler: &Autoscaler) -> bool {
    let objects = autoscaler.scaled_object.iter();
    let triggers = objects
        .filter_map(|object| object["spec"]["triggers"].as_array())
        .flatten();
    let mut types = triggers
        .filter_map(|trigger| trigger["type"].as_str())
        .filter(|name| *name != "cron")
        .peekable();
    types.peek().is_some() && types.all(|name| QUEUES.iter().any(|queue| name.starts_with(queue)))
}

fn inactive(subject: &Subject, pods: &[Option<f64>], active: &[Option<f64>]) -> Episodes {
    let history = subject.history;
    subject.episodes(HOUR, |step| {
        // A trigger that fails is inactive too, whatever work is waiting.
        let failures = [&history.trigger_errors, &history.scaling_inactive]
            .into_iter()
            .filter_map(|series| recorded_at(series, step))
            .reduce(f64::max);
        Some(at(active, step)? == 0.0 && at(pods, step)? > 0.0 && failures? == 0.0)
    })
}

/// Returns a test of whether the pods stayed below `limits` in a step.
pub(super) fn quiet<'a>(
    subject: &'a Subject,
    limits: Quiet,
) -> Recorded<impl Fn(usize) -> Option<bool> + 'a> {
    let (pods, received) = (
        subject.history.pods.as_ref()?,
        subject.history.received_bytes.as_ref()?,
    );
    let containers = subject.workload.containers.iter();
    let usage = containers.map(|container| subject.week_of_usage(&container.name, Resource::Cpu));
    let usage = usage.collect::<Recorded<Vec<_>>>()?;
    Ok(move |step| {
        let pods = at(pods, step)?;
        let cores = usage
            .iter()
            .map(|usage| subject.of_pods(&usage.total, step))
            .sum::<Option<f64>>()?;
        Some(cores < limits.cores * pods && at(received, step)? < limits.bytes_per_second * pods)
    })
}

pub(super) fn at_minimum(subject: &Subject, proposed: &Requests) -> Outcome {
    let Some(autoscaler) = subject.autoscaler()? else {
        return Ok(None);
    };
    let min = f64::from(autoscaler.min_replicas);
    if min <= LOWEST_MINIMUM || autoscaler.min_replicas >= autoscaler.max_replicas {
        return Ok(None);
    }
    let replicas = subject.history.replicas.as_ref()?;
    let pinned = subject.episodes(0, |step| Some(at(replicas, step)? == min));
    require_week(pinned.recorded)?;
    if pinned.share() < MIN_PINNED_SHARE {
        return Ok(None);
    }
    let today = needed_replicas(subject, autoscaler, &subject.requests())?;
    let lower = quantile(today.into_iter(), 0.5).unwrap_or(min);
    if lower >= min {
        return Ok(None);
    }
    let needed = needed_replicas(subject, autoscaler, proposed)?;
    let spare = mean(needed.iter().map(|needed| min - needed.max(lower))).unwrap_or_default();
    let evidence = format!(
        "It stayed at its minimum of {min} replicas for {}, although {lower} were enough for at least half of the time.",
        pinned.describe()
    );
    let edit = format!(
        "Lower {} to {lower}, unless the pods are a reserve for surges or failures.",
        field(autoscaler, "minReplicas", "minReplicaCount")
    );
    let chart = Chart::of(subject.window, "replicas", replicas, &pinned.runs);
    Ok(Some(Finding {
        frees: Some(reserved(proposed, spare.min(subject.mean_pods()))),
        chart: Some(chart.with_level("proposed minimum", lower)),
        ..finding(Rule::AtMinimum, evidence, edit).with_field_patch(
            subject,
            autoscaler,
            Field::Minimum,
            min as i64,
            lower as i64,
        )
    }))
}

/// Returns how many of the minimum replicas the metrics asked for, in each recorded step.
fn needed_replicas(
    subject: &Subject,
    autoscaler: &Autoscaler,
    requests: &Requests,
) -> Recorded<Vec<f64>> {
    let min = f64::from(autoscaler.min_replicas);
    let replicas = subject.history.replicas.as_ref()?;
    let mut targets = Vec::new();
    for target in &autoscaler.utilization_targets {
        targets.push((
            Utilization::of(subject, target)?,
            &requests[target.resource],
        ));
    }
    let has_other_metrics = targets.is_empty() || metric_count(autoscaler) > Some(targets.len());
    let limited = has_other_metrics
        .then_some(subject.history.scaling_limited.as_ref())
        .transpose()?;
    let needed = |step: usize| {
        let mut needed = match limited {
            _ if at(replicas, step)? != min => min,
            // The condition shows only that the other metrics asked for fewer, and not how many.
            Some(limited) if at(limited, step)? >= 0.5 && !subject.is_hpa_inactive(step) => {
                min - 1.0
            }
            Some(_) => min,
            None => LOWEST_MINIMUM,
        };
        for (utilization, requests) in &targets {
            needed = needed.max(utilization.replicas(requests, step)?);
        }
        Some(needed.min(min))
    };
    let needed: Vec<f64> = subject.steps().filter_map(needed).collect();
    require_week(needed.len() as i64 * subject.window.step)?;
    Ok(needed)
}

fn metric_count(autoscaler: &Autoscaler) -> Option<usize> {
    Some(match &autoscaler.scaled_object {
        Some(object) => object["spec"]["triggers"].as_array()?.len(),
        None => autoscaler.hpa.as_ref()?.spec.metrics.as_ref()?.len(),
    })
}
