//! Proposes smaller requests. It never raises one, and never makes an autoscaler add a replica.

use neap_console::text::count;
use neap_size::{PerResource, Resource};

use super::containers::{oom_kills, past_throttling, throttled};
use super::subject::{
    MIB, Outcome, Requests, Subject, at, finding, quantile, quantity, require_week, reserved, whole,
};
use super::utilization::Utilization;
use crate::history::{Recorded, Usage};
use crate::report::{Chart, Finding, Request, Rule};

const MARGIN: f64 = 1.15;
/// A container that exceeds its CPU request may be slowed. For memory, it may be evicted.
const QUANTILE: PerResource<f64> = PerResource {
    cpu: 0.99,
    memory: 1.0,
};
pub(super) const MIN_REQUEST: PerResource<f64> = PerResource {
    cpu: 0.01,
    memory: 32.0 * MIB,
};
/// Smaller cuts are not worth a rollout.
const MIN_CUT: PerResource<f64> = PerResource {
    cpu: 0.05,
    memory: 64.0 * MIB,
};
const MAX_SHARE_KEPT: f64 = 0.7;

/// What the busiest pod used of a request that may shrink.
struct Measured<'a> {
    usage: &'a Usage,
    high: f64,
}

/// Returns the outcomes of the containers, and lowers `requests` to what their findings propose.
pub(super) fn oversized(
    subject: &Subject,
    resource: Resource,
    requests: &mut [f64],
) -> Vec<Outcome> {
    if let Some(cause) = &subject.workload.resized {
        return vec![Err(cause.clone())];
    }
    let mut outcomes = Vec::new();
    let mut candidates = Vec::new();
    let mut needed = requests.to_vec();
    for (index, container) in subject.workload.containers.iter().enumerate() {
        if requests[index] == 0.0 {
            continue;
        }
        match measure(subject, &container.name, resource) {
            Ok(Some(measured)) => {
                let enough = (measured.high * MARGIN).max(MIN_REQUEST[resource]);
                needed[index] = round_up(resource, enough).min(requests[index]);
                candidates.push((index, measured));
            }
            Ok(None) => {}
            Err(cause) => outcomes.push(Err(cause)),
        }
    }
    if candidates.is_empty() {
        return outcomes;
    }
    let mut proposals = needed.clone();
    if let Err(cause) = cover_targets(subject, resource, requests, &mut proposals) {
        outcomes.push(Err(cause));
        return outcomes;
    }
    for (index, measured) in candidates {
        let (current, proposed) = (requests[index], proposals[index]);
        if proposed > MAX_SHARE_KEPT * current
            || whole(resource, current - proposed) < whole(resource, MIN_CUT[resource])
        {
            continue;
        }
        let name = &subject.workload.containers[index].name;
        let mut found = describe(subject, name, resource, &measured, current, proposed);
        if proposed > needed[index] {
            found.edit += " With less, the utilization target could add replicas.";
        }
        requests[index] = proposed;
        outcomes.push(Ok(Some(found)));
    }
    outcomes
}

/// Returns `None` if no pod ran, or if a limit held the container back, whose usage then understates its need.
fn measure<'a>(
    subject: &'a Subject,
    name: &str,
    resource: Resource,
) -> Recorded<Option<Measured<'a>>> {
    let pods = subject.history.pods.as_ref()?;
    require_week(pods.iter().flatten().count() as i64 * subject.window.step)?;
    if subject.mean_pods() == 0.0 {
        return Ok(None);
    }
    let usage = subject.week_of_usage(name, resource)?;
    let held_back = match resource {
        Resource::Cpu => past_throttling(subject, name).or_else(|_| throttled(subject, name))?,
        Resource::Memory => oom_kills(subject, name)?,
    };
    if held_back.is_some() {
        return Ok(None);
    }
    subject.require_while_running(&usage.total)?;
    let peaks = subject.steps().filter_map(|step| at(&usage.pod_peak, step));
    let high = quantile(peaks, QUANTILE[resource]).ok_or("no usage is recorded")?;
    Ok(Some(Measured { usage, high }))
}

/// Raises the proposals until the minimum replicas cover the peak at each utilization target, or nothing is cut.
///
/// Such a target then never asks for more than the minimum, so no pod is added, and neither resource grows.
fn cover_targets(
    subject: &Subject,
    resource: Resource,
    current: &[f64],
    proposals: &mut [f64],
) -> Recorded<()> {
    let Some(autoscaler) = subject.autoscaler()? else {
        return Ok(());
    };
    let pods = subject.history.pods.as_ref()?;
    let min = f64::from(autoscaler.min_replicas);
    for target in autoscaler
        .utilization_targets
        .iter()
        .filter(|target| target.resource == resource)
    {
        let utilization = Utilization::of(subject, target)?;
        // If fewer pods ran than today's minimum, more of them need not have used less each.
        let sharing = |step: usize| at(pods, step).unwrap_or(min).min(min).max(1.0);
        let per_pod = subject
            .steps()
            .map(|step| utilization.peak_demand(step) / sharing(step));
        let floor = MARGIN * per_pod.fold(0.0, f64::max);
        let mut members = utilization.members.clone();
        let cut = |index: usize| current[index] - proposals[index];
        members.sort_by(|&a, &b| cut(b).total_cmp(&cut(a)));
        for index in members {
            let lacking = floor - utilization.requested(proposals);
            if lacking > 0.0 {
                proposals[index] =
                    round_up(resource, proposals[index] + lacking).min(current[index]);
            }
        }
    }
    Ok(())
}

/// Rounds up to millicores or MiB, but not for the mere error of floating point.
fn round_up(resource: Resource, amount: f64) -> f64 {
    let per_unit = match resource {
        Resource::Cpu => 1000.0,
        Resource::Memory => 1.0 / MIB,
    };
    (amount * per_unit - 1e-6).ceil() / per_unit
}

fn describe(
    subject: &Subject,
    name: &str,
    resource: Resource,
    measured: &Measured,
    current: f64,
    proposed: f64,
) -> Finding {
    let (noun, when, unit, size) = match resource {
        Resource::Cpu => ("CPU", " for 99 % of the time", "cores", 1.0),
        Resource::Memory => ("memory", "", "MiB", MIB),
    };
    let [from, to, used] = [current, proposed, round_up(resource, measured.high)]
        .map(|amount| quantity(resource, amount));
    // A bare number of cores would read as "1 of CPU".
    let in_words = |text: &str| match text.parse::<usize>() {
        Ok(cores) if resource == Resource::Cpu => count(cores, "core"),
        _ => text.to_owned(),
    };
    let evidence = format!(
        "Container {name} requests {} of {noun}, and its busiest pod used at most {}{when}.",
        in_words(&from),
        in_words(&used)
    );
    let edit = format!(
        "Set resources.requests.{} of container {name} to {to}.",
        resource.name()
    );
    let mut cut = Requests::default();
    cut[resource].push(current - proposed);
    let chart = Chart::of(subject.window, "busiest pod", &measured.usage.pod_peak, &[])
        .with_level("request", current)
        .with_level("proposed", proposed);
    Finding {
        frees: Some(reserved(&cut, subject.mean_pods())),
        request: Some(Request {
            container: name.to_owned(),
            resource,
            current: whole(resource, current),
            proposed: whole(resource, proposed),
        }),
        chart: Some(chart.in_unit(unit, size)),
        ..finding(Rule::Oversized, evidence, edit).with_resources_patch(
            subject,
            name,
            &[("requests", resource, Some(proposed))],
        )
    }
}
