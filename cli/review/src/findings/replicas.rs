//! Risks in how the replicas moved: flapping, and rises in rollouts.

use std::ops::Range;

use super::chart::MAX_VALUES;
use super::edits::Field;
use super::subject::{DAY, MINUTE, Outcome, Subject, at, duration, field, finding, recorded_at};
use crate::history::{Autoscaler, Scaling, Series, Window};
use crate::report::{Chart, Finding, Rule};

/// Pods that are needed again so soon were not worth removing.
const MAX_DIP: i64 = 10 * MINUTE;
/// A slow daily cycle wavers by less.
const MIN_DIP_SHARE: f64 = 0.2;
const MIN_DIPS: i64 = 2;
const MIN_DIPS_PER_DAY: i64 = 12;
const DEFAULT_SCALE_DOWN_WINDOW: i64 = 5 * MINUTE;
/// The API server refuses a longer one.
const MAX_WINDOW: i64 = 60 * MINUTE;
/// The metrics of new pods reach the autoscaler late.
const AFTER_ROLLOUT: i64 = 5 * MINUTE;
/// One replica more is too often a coincidence.
const MIN_RISE: f64 = 2.0;
const MIN_RISE_SHARE: f64 = 0.25;
/// How much earlier or later the same load may come on another day.
const DAILY_DRIFT: i64 = 30 * MINUTE;

pub(super) fn flapping(subject: &Subject) -> Outcome {
    let Some(autoscaler) = subject.any_autoscaler()? else {
        return Ok(None);
    };
    let replicas = subject.history.replicas.as_ref()?;
    let recorded = replicas.iter().flatten().count() as i64 * subject.window.step;
    let dips = dips(&subject.history.scalings);
    let count = dips.len() as i64;
    if count < MIN_DIPS || count * DAY < MIN_DIPS_PER_DAY * recorded {
        return subject.clean(recorded);
    }
    let evidence = format!(
        "At least {count} times in {}, replicas were removed and then added again within {}.",
        duration(recorded),
        duration(MAX_DIP)
    );
    let behavior = behavior(autoscaler);
    let window = Field::Window("scaleDown")
        .value(autoscaler)
        .unwrap_or(DEFAULT_SCALE_DOWN_WINDOW);
    let longer = window.saturating_add(MAX_DIP).min(MAX_WINDOW);
    let edit = format!(
        "Set scaleDown.stabilizationWindowSeconds to {longer} in {behavior}. It is {window} now."
    );
    Ok(Some(Finding {
        chart: dips.last().map(|&end| close_up(subject, replicas, end)),
        ..finding(Rule::Flapping, evidence, edit).with_field_patch(
            subject,
            autoscaler,
            Field::Window("scaleDown"),
            window,
            longer,
        )
    }))
}

/// Returns the times at which replicas were back after a short fall. Sleeping at zero is intended, and does not count.
fn dips(mut scalings: &[Scaling]) -> Vec<i64> {
    let mut ends = Vec::new();
    while let Some((first, rest)) = scalings.split_first() {
        scalings = rest;
        let soon = rest.iter().take_while(|next| next.at - first.at <= MAX_DIP);
        let mut lowest = first.to;
        for (index, next) in soon.enumerate() {
            lowest = lowest.min(next.to);
            if lowest == 0 || lowest >= first.from {
                break;
            }
            let regained = next.to.min(first.from) - lowest;
            if f64::from(regained) / f64::from(first.from) >= MIN_DIP_SHARE {
                ends.push(next.at);
                scalings = &rest[index..];
                break;
            }
        }
    }
    ends
}

/// Draws the hours before `time`, because dips of minutes vanish in the chart of a week.
fn close_up(subject: &Subject, replicas: &[Option<f64>], time: i64) -> Chart {
    let scalings = &subject.history.scalings;
    let step = subject.window.step.min(MINUTE);
    let end = subject.window.end().min(time + MAX_DIP);
    let start = subject.window.start.max(end - step * MAX_VALUES as i64);
    let steps = ((end - start).max(0) / step) as usize;
    let window = Window { start, step, steps };
    let value = |index: usize| {
        let time = window.time(index);
        let coarse = at(replicas, subject.step_at(time))?;
        let next = scalings.get(scalings.partition_point(|scaling| scaling.at <= time));
        Some(next.map_or(coarse, |scaling| f64::from(scaling.from)))
    };
    Chart::of(
        window,
        "replicas",
        &(0..steps).map(value).collect::<Series>(),
        &[],
    )
}

pub(super) fn rollout_rise(subject: &Subject) -> Outcome {
    let Some(autoscaler) = subject.any_autoscaler()? else {
        return Ok(None);
    };
    let history = subject.history;
    let (replicas, rolling) = (history.replicas.as_ref()?, history.rollouts.as_ref()?);
    let rollouts = subject.episodes(0, |step| {
        at(replicas, step)?;
        Some(subject.of_pods(rolling, step)? > 0.0)
    });
    let [after, drift, day] = [AFTER_ROLLOUT, DAILY_DRIFT, DAY]
        .map(|seconds| (seconds / subject.window.step).max(1) as usize);
    let (mut judged, mut marked, mut largest) = (0, Vec::new(), (0.0, 0.0));
    for run in &rollouts.runs {
        let Some((before, peak)) = rise(subject, replicas, run.start..run.end + after) else {
            continue;
        };
        judged += 1;
        let rises_anyway = |start: usize| {
            let steps = start.saturating_sub(drift)..start + run.len() + after + drift;
            !steps.clone().any(|step| at(rolling, step) > Some(0.0))
                && rise(subject, replicas, steps)
                    .is_some_and(|(from, to)| to - from >= (peak - before) / 2.0)
        };
        let other_days = [run.start.checked_sub(day), Some(run.start + day)];
        let rose = before > 0.0 && peak - before >= MIN_RISE.max(MIN_RISE_SHARE * before);
        // The same deploy may have raised the maximum that held it back.
        let was_capped = recorded_at(&history.max_replicas, run.start.saturating_sub(1))
            .is_some_and(|max| before >= max);
        if rose && !was_capped && !other_days.into_iter().flatten().any(rises_anyway) {
            marked.push(run.clone());
            if peak - before > largest.1 - largest.0 {
                largest = (before, peak);
            }
        }
    }
    if judged == 0 && !rollouts.runs.is_empty() {
        return Err("the replicas before the rollout are not recorded".to_owned());
    }
    if marked.is_empty() || 2 * marked.len() < judged {
        return subject.clean(rollouts.recorded);
    }
    let (count, (before, peak)) = (marked.len(), largest);
    let evidence = match judged {
        1 => format!("In its only rollout, replicas rose from {before} to {peak}."),
        _ => format!(
            "Replicas rose in {count} of {judged} rollouts, at worst from {before} to {peak}."
        ),
    };
    let window = Field::Window("scaleUp").value(autoscaler).unwrap_or(0);
    let longer = window.saturating_add(MINUTE).min(MAX_WINDOW);
    let mut edit = format!(
        "If new pods use more while they start, set scaleUp.stabilizationWindowSeconds to that time in {}, at first to {longer}. That delays each scale-up as long.",
        behavior(autoscaler)
    );
    if subject.workload.kind == "Deployment" {
        edit += " Otherwise set the Deployment's maxSurge to 0 and maxUnavailable to 1, because the HPA counts surge pods.";
    }
    Ok(Some(Finding {
        chart: Some(Chart::of(subject.window, "replicas", replicas, &marked)),
        ..finding(Rule::RolloutRise, evidence, edit).with_field_patch(
            subject,
            autoscaler,
            Field::Window("scaleUp"),
            window,
            longer,
        )
    }))
}

/// Returns the replicas before these steps, and the most within them.
fn rise(subject: &Subject, replicas: &[Option<f64>], steps: Range<usize>) -> Option<(f64, f64)> {
    let before = at(replicas, steps.start.checked_sub(1)?)?;
    let scalings = subject.history.scalings.iter();
    let within = scalings.filter(|scaling| steps.contains(&subject.step_at(scaling.at)));
    Some((
        before,
        within
            .map(|scaling| f64::from(scaling.to))
            .fold(before, f64::max),
    ))
}

fn behavior(autoscaler: &Autoscaler) -> String {
    field(
        autoscaler,
        "behavior",
        "advanced.horizontalPodAutoscalerConfig.behavior",
    )
}
