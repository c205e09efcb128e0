//! Risks that an autoscaler reports itself. Without their history, its present conditions are the evidence.

use std::collections::BTreeSet;

use neap_size::Resource;

use super::edits::Field;
use super::oversized::MIN_REQUEST;
use super::subject::{MINUTE, Outcome, Subject, at, cause, field, finding, recorded_at};
use crate::history::Autoscaler;
use crate::report::{Chart, Finding, Rule};

/// 100 minutes of a week.
const MIN_SHARE: f64 = 0.01;
/// New pods have no metrics for a minute or so.
const MIN_OUTAGE: i64 = 2 * MINUTE;
/// A broken trigger fails at each poll, by default twice a minute.
const MIN_ERRORS_PER_SECOND: f64 = 1.0 / 60.0;

pub(super) fn broken_metric(subject: &Subject) -> Outcome {
    let Some(autoscaler) = subject.any_autoscaler()? else {
        return Ok(None);
    };
    let missing = missing_request(autoscaler);
    let source = field(autoscaler, "metrics", "triggers");
    let edit = match (missing, present_failure(autoscaler)) {
        (Some((resource, container)), _) => format!(
            "Set resources.requests.{resource:.63} of container {container:.63}, because utilization is a share of it."
        ),
        (None, Some(_)) => format!(
            "Correct {source}, or the source that it reads. The object's Events have the error."
        ),
        (None, None) => {
            format!(
                "It reports no failure now. Unless you have mended it, find out why {source} had no value at these times."
            )
        }
    };
    let found = recorded_outages(subject, autoscaler, &edit).or_else(|cause| {
        let reason = present_failure(autoscaler).ok_or(cause)?;
        let evidence =
            format!("The autoscaler cannot scale it now, with the reason {reason:.100}.");
        Ok::<_, String>(Some(finding(Rule::BrokenMetric, evidence, edit)))
    })?;
    let request =
        missing.and_then(|(resource, container)| first_request(subject, resource, container));
    Ok(found.map(|found| match missing.zip(request) {
        Some(((_, container), (resource, amount))) => {
            found.with_resources_patch(subject, container, &[("requests", resource, Some(amount))])
        }
        None => found,
    }))
}

/// Returns the peak of the busiest pod. With less, the autoscaler would add replicas at once.
fn first_request(subject: &Subject, resource: &str, container: &str) -> Option<(Resource, f64)> {
    let resource = Resource::ALL
        .into_iter()
        .find(|known| known.name() == resource)?;
    let usage = subject.container(container).ok()?.usage[resource]
        .as_ref()
        .ok()?;
    let peak = usage.pod_peak.iter().flatten().copied().reduce(f64::max)?;
    Some((resource, peak.max(MIN_REQUEST[resource])))
}

fn recorded_outages(subject: &Subject, autoscaler: &Autoscaler, edit: &str) -> Outcome {
    let history = subject.history;
    let replicas = history.replicas.as_ref()?;
    let wakes = history.scalings.iter().filter(|scaling| scaling.from == 0);
    let wakes: BTreeSet<usize> = wakes.map(|scaling| subject.step_at(scaling.at)).collect();
    let is_keda = autoscaler.scaled_object.is_some();
    let outages = subject.episodes(MIN_OUTAGE, |step| {
        let keda =
            recorded_at(&history.trigger_errors, step).map(|rate| rate >= MIN_ERRORS_PER_SECOND);
        if at(replicas, step)? == 0.0 || wakes.contains(&step) {
            // An HPA is always inactive at zero, where only KEDA reads the triggers.
            return if is_keda { keda } else { Some(false) };
        }
        let hpa = recorded_at(&history.scaling_inactive, step).map(|share| share >= 0.5);
        // KEDA does not see all of the HPA's failures, so only its errors count.
        keda.filter(|&fails| fails).or(hpa)
    });
    let goes_on = outages
        .runs
        .last()
        .is_some_and(|run| run.end == subject.window.steps);
    if outages.share() < MIN_SHARE && !goes_on {
        let inactive = history.scaling_inactive.as_ref()?;
        if inactive.last() == Some(&None) && present_failure(autoscaler).is_some() {
            return Err("the history ends before the present failure".to_owned());
        }
        let was_at_zero = replicas.contains(&Some(0.0));
        return match subject.clean(outages.recorded) {
            Err(gaps) if is_keda && was_at_zero => Err(cause(&history.trigger_errors, &gaps)),
            outcome => outcome,
        };
    }
    let now = present_failure(autoscaler).map(|reason| format!(", and now reports {reason:.100}"));
    let evidence = format!(
        "The autoscaler could not read a metric for {}{}.",
        outages.describe(),
        now.unwrap_or_default()
    );
    Ok(Some(Finding {
        chart: Some(Chart::of(
            subject.window,
            "replicas",
            replicas,
            &outages.runs,
        )),
        ..finding(Rule::BrokenMetric, evidence, edit.to_owned())
    }))
}

pub(super) fn at_maximum(subject: &Subject) -> Outcome {
    let autoscaler = subject.any_autoscaler()?;
    let Some(autoscaler) = autoscaler.filter(|of| of.min_replicas < of.max_replicas) else {
        return Ok(None);
    };
    let max = autoscaler.max_replicas;
    let edit = format!(
        "Raise {} above {max}, if the nodes and the workload's dependencies can take more pods.",
        field(autoscaler, "maxReplicas", "maxReplicaCount")
    );
    let found = recorded_maximum(subject, f64::from(max), &edit).or_else(|cause| {
        if hpa_reason(autoscaler, "ScalingLimited", "True") != Some("TooManyReplicas")
            || hpa_reason(autoscaler, "ScalingActive", "False").is_some()
        {
            return Err(cause);
        }
        let evidence = format!("The autoscaler now needs more replicas than its maximum of {max}.");
        Ok(Some(finding(Rule::AtMaximum, evidence, edit)))
    })?;
    // How many it needed is not recorded, so half as many again is a first try.
    let (old, new) = (i64::from(max), i64::from(max) + i64::from(max.div_ceil(2)));
    Ok(found.map(|found| found.with_field_patch(subject, autoscaler, Field::Maximum, old, new)))
}

fn recorded_maximum(subject: &Subject, max: f64, edit: &str) -> Outcome {
    let history = subject.history;
    // Grafana and Azure do not keep the conditions. It is unknown then whether the maximum was just enough.
    let (replicas, limited) = (
        history.replicas.as_ref()?,
        history.scaling_limited.as_ref().ok(),
    );
    // The conditions of a broken HPA are missing too, and the present ones say more.
    let autoscaler = subject.workload.autoscaler.as_ref();
    if let (Err(cause), Some(_)) = (
        &history.scaling_limited,
        autoscaler.and_then(present_failure),
    ) {
        return Err(cause.clone());
    }
    let capped = subject.episodes(MINUTE, |step| {
        let max_then = recorded_at(&history.max_replicas, step).unwrap_or(max);
        let was_fixed = recorded_at(&history.min_replicas, step) == Some(max_then);
        let is_limited = limited.map_or(Some(1.0), |limited| at(limited, step))? >= 0.5
            && !subject.is_hpa_inactive(step);
        // A maximum that has been raised since needs no edit.
        Some(at(replicas, step)? >= max.max(max_then) && !was_fixed && is_limited)
    });
    if capped.share() < MIN_SHARE {
        return subject.clean(capped.recorded);
    }
    let state = if limited.is_some() {
        "needed more replicas than"
    } else {
        "stayed at"
    };
    let evidence = format!(
        "The autoscaler {state} its maximum of {max} for {}.",
        capped.describe()
    );
    let chart = Chart::of(subject.window, "replicas", replicas, &capped.runs);
    Ok(Some(Finding {
        chart: Some(chart.with_level("maximum", max)),
        ..finding(Rule::AtMaximum, evidence, edit.to_owned())
    }))
}

fn present_failure(autoscaler: &Autoscaler) -> Option<&str> {
    let of_hpa = hpa_reason(autoscaler, "ScalingActive", "False");
    of_hpa
        .filter(|&reason| reason != "ScalingDisabled")
        .or_else(|| {
            let conditions =
                autoscaler.scaled_object.as_ref()?["status"]["conditions"].as_array()?;
            let failed = conditions
                .iter()
                .find(|of| of["type"] == "Ready" && of["status"] == "False")?;
            failed["reason"].as_str()
        })
}

/// Returns the resource and the container whose request the HPA controller misses.
///
/// The report is passed on, so it quotes no other message: those of a metric's source may hold a password.
fn missing_request(autoscaler: &Autoscaler) -> Option<(&str, &str)> {
    let status = autoscaler.hpa.as_ref()?.status.as_ref()?;
    status.conditions.iter().flatten().find_map(|condition| {
        let (_, rest) = condition
            .message
            .as_ref()?
            .split_once("missing request for ")?;
        rest.split_once(" of Pod ")?.0.split_once(" in container ")
    })
}

/// Returns the reason of a condition, if it has this status.
fn hpa_reason<'a>(autoscaler: &'a Autoscaler, name: &str, status: &str) -> Option<&'a str> {
    let conditions = autoscaler
        .hpa
        .as_ref()?
        .status
        .as_ref()?
        .conditions
        .as_ref()?;
    let condition = conditions
        .iter()
        .find(|of| of.type_ == name && of.status == status)?;
    condition.reason.as_deref()
}
