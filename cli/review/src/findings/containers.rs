//! Risks of a container's limits: OOM kills and throttling.

use neap_size::Resource;

use super::subject::{
    MIB, MINUTE, Outcome, Subject, at, duration, finding, mean, quantity, recorded_at,
};
use crate::history::Container;
use crate::report::{Chart, Finding, Rule};

/// The share of CFS periods from which a step counts as throttled.
const MIN_THROTTLED_PERIODS: f64 = 0.25;
/// The share of such steps. The starts of pods stay below it.
const MIN_THROTTLED_TIME: f64 = 0.05;
/// What a killed container needed is unknown, so this is only a first try.
const LIMIT_GROWTH: f64 = 1.5;

fn in_template<'a>(subject: &Subject<'a>, name: &str) -> Option<&'a Container> {
    subject
        .workload
        .containers
        .iter()
        .find(|container| container.name == name)
}

pub(super) fn oom_kills(subject: &Subject, name: &str) -> Outcome {
    let kills = subject.container(name)?.oom_kills.as_ref()?;
    let killed = subject.episodes(0, |step| Some(subject.of_pods(kills, step)? > 0.0));
    if killed.runs.is_empty() {
        subject.clean(killed.recorded)?;
        return subject.require_while_running(kills).map(|()| None);
    }
    let times = match kills.iter().flatten().sum::<f64>().round() as u64 {
        0 | 1 => "once".to_owned(),
        count => format!("{count} times"),
    };
    let evidence = format!(
        "Container {name} was OOM-killed at least {times} in {}.",
        duration(killed.recorded)
    );
    let limit = in_template(subject, name).and_then(|container| container.limits.memory);
    let recorded_limits = &subject.container(name)?.memory_limit;
    let limit_then = killed
        .steps()
        .last()
        .and_then(|step| recorded_at(recorded_limits, step));
    let raised = limit_then.zip(limit).filter(|(then, now)| then < now);
    let edit = match in_template(subject, name).map(|container| container.limits.memory) {
        _ if let Some((then, now)) = raised => format!(
            "None for now: its limit has been raised since, from {} to {}.",
            quantity(Resource::Memory, then),
            quantity(Resource::Memory, now)
        ),
        Some(Some(limit)) => format!(
            "Raise resources.limits.memory of container {name} from {}, at first to {}.",
            quantity(Resource::Memory, limit),
            quantity(Resource::Memory, limit * LIMIT_GROWTH)
        ),
        Some(None) => format!(
            "Raise resources.requests.memory of container {name}, and its limit if a LimitRange sets one."
        ),
        None => {
            format!("Raise the memory limit of container {name} where it is added to the pods.")
        }
    };
    let chart = match &subject.container(name)?.usage.memory {
        Ok(usage) => {
            let mut chart = Chart::of(subject.window, "busiest pod", &usage.pod_peak, &killed.runs);
            chart.levels.extend(limit.map(|limit| ("limit", limit)));
            chart.in_unit("MiB", MIB)
        }
        Err(_) => Chart::of(subject.window, "restarts", kills, &killed.runs),
    };
    let found = Finding {
        chart: Some(chart),
        ..finding(Rule::OomKills, evidence, edit)
    };
    let request = in_template(subject, name).and_then(|container| container.requests.memory);
    Ok(Some(
        match limit
            .map(|limit| ("limits", limit))
            .or(request.map(|request| ("requests", request)))
        {
            // The template's value is not that of the pods.
            Some((field, amount)) if subject.workload.resized.is_none() && raised.is_none() => {
                found.with_resources_patch(
                    subject,
                    name,
                    &[(field, Resource::Memory, Some(amount * LIMIT_GROWTH))],
                )
            }
            _ => found,
        },
    ))
}

pub(super) fn throttled(subject: &Subject, name: &str) -> Outcome {
    let limit = in_template(subject, name).and_then(|container| container.limits.cpu);
    let shares = subject.container(name)?.throttled.as_ref()?;
    // Only pods with a limit have the series. A LimitRange or a webhook may have set it.
    if limit.is_none() && subject.latest(shares)?.is_none() {
        if shares.iter().all(Option::is_none) {
            return Ok(None);
        }
        // If the usage ends too, cAdvisor is missing, and the limit may still be there.
        let usage = subject.container(name)?.usage.cpu.as_ref()?;
        if subject.latest(&usage.total)?.is_some() {
            return Ok(None);
        }
    }
    past_throttling(subject, name)
}

/// Also finds the throttling by a limit that has been removed since.
pub(super) fn past_throttling(subject: &Subject, name: &str) -> Outcome {
    let shares = subject.container(name)?.throttled.as_ref()?;
    let slowed = subject.episodes(0, |step| {
        Some(subject.of_pods(shares, step)? >= MIN_THROTTLED_PERIODS)
    });
    // The time without pods would hide the throttling of a workload that mostly sleeps.
    let measured = shares.iter().flatten().count() as f64;
    if slowed.seconds < MINUTE || (slowed.steps().count() as f64) < MIN_THROTTLED_TIME * measured {
        subject.clean(slowed.recorded)?;
        return subject.require_while_running(shares).map(|()| None);
    }
    let share = mean(slowed.steps().filter_map(|step| at(shares, step))).unwrap_or_default();
    let evidence = format!(
        "For {}, its CPU limit throttled container {name} in {:.0} % of the periods.",
        slowed.describe(),
        share * 100.0
    );
    let cpu = in_template(subject, name).and_then(|of| Some((of.requests.cpu, of.limits.cpu?)));
    let mut edit = match cpu {
        Some((request, limit)) => format!(
            "Remove resources.limits.cpu ({}) of container {name}, and keep a request of {}.",
            quantity(Resource::Cpu, limit),
            quantity(Resource::Cpu, request.unwrap_or(limit))
        ),
        None => format!(
            "The template has no CPU limit for container {name}. If its pods still have one, remove it from the LimitRange or the webhook that sets it."
        ),
    };
    let mut targets = subject
        .workload
        .autoscaler
        .iter()
        .flat_map(|of| &of.utilization_targets);
    if cpu.is_some() && targets.any(|target| target.resource == Resource::Cpu) {
        edit += " Its usage will rise, so the autoscaler adds replicas unless you then raise the request too.";
    }
    let chart = Chart::of(
        subject.window,
        "held back by the limit",
        shares,
        &slowed.runs,
    );
    let found = Finding {
        chart: Some(chart.in_unit("% of periods", 0.01)),
        ..finding(Rule::Throttled, evidence, edit)
    };
    Ok(Some(match cpu {
        // A LimitRange would set its own limit in place of this one.
        Some(_) if subject.workload.has_limit_range || subject.workload.resized.is_some() => found,
        Some((request, limit)) => found.with_resources_patch(
            subject,
            name,
            &[
                ("requests", Resource::Cpu, request.or(Some(limit))),
                ("limits", Resource::Cpu, None),
            ],
        ),
        None => found,
    }))
}
