//! What becomes of one pod.

use super::context::Context;
use super::request::Request;
use super::{Cause, ChangeRequirement, Mode, Pod, Reason, Refusal, Size, Verdict, guards};
use crate::Resource;

/// The work for a pod grows with the square of its containers.
const MAX_CONTAINERS: usize = 64;

/// A request, and what it should become.
type Due<'a> = (&'a Request<'a>, u64);

pub(super) enum Step {
    /// Nothing is due.
    Keep,
    /// Something is due, but cannot be done now.
    Hold(Verdict),
    Resize(Vec<Size>, Cause),
    /// Return to these sizes, from a resize that has this verdict.
    TakeBack(Vec<Size>, Verdict),
}

/// Moves each request that is due.
pub(super) fn resize(
    context: &Context<'_>,
    pod: &Pod,
    requests: &[Request<'_>],
) -> Result<Step, Verdict> {
    let mut due: Vec<_> = requests
        .iter()
        .filter_map(|request| Some((request, request.due()?)))
        .collect();
    let is_left_alone = context.workload.policy.mode == Mode::Initial && !context.is_new(pod);
    let restored = restores(requests);
    if due.is_empty() || (is_left_alone && restored.is_empty()) {
        return Ok(Step::Keep);
    }
    check_support(pod)?;
    // The update policy does not keep Neap from undoing its own harm.
    match check_update_policy(context, pod, requests) {
        Ok(()) if !is_left_alone => {}
        Err(verdict) if restored.is_empty() => return Err(verdict),
        _ => due = restored,
    }

    // What shrinks makes room in a LimitRange for what grows.
    due.sort_by_key(|(request, target)| (!request.answers_kill(), *target > request.amount));
    let step = move_all(context, pod, requests, &due)?;
    let Step::Resize(sizes, cause) = &step else {
        return Ok(step);
    };
    let Some(refusal) = refusal_of(pod, requests, sizes) else {
        return Ok(step);
    };
    if *cause == Cause::OomKill {
        due.retain(|(request, _)| request.answers_kill());
        for (request, target) in &mut due {
            *target = request.step_after_kill().min(*target);
        }
    }
    let smaller = attempt(context, pod, requests, &due).or_else(|| restore(context, pod, requests));
    let (sizes, cause) = smaller.ok_or_else(|| Verdict::new(refusal.reason, &refusal.message))?;
    Ok(Step::Resize(sizes, cause))
}

/// Returns the resize that only undoes harmful shrinks, if there is one.
pub(super) fn restore(
    context: &Context<'_>,
    pod: &Pod,
    requests: &[Request<'_>],
) -> Option<(Vec<Size>, Cause)> {
    check_support(pod).ok()?;
    attempt(context, pod, requests, &restores(requests))
}

fn restores<'a>(requests: &'a [Request<'a>]) -> Vec<Due<'a>> {
    requests
        .iter()
        .filter_map(|request| Some((request, request.restored()?)))
        .collect()
}

/// Returns a resize that was not refused: all of `due`, or else one resource, as a refusal often concerns only one.
fn attempt(
    context: &Context<'_>,
    pod: &Pod,
    requests: &[Request<'_>],
    due: &[Due<'_>],
) -> Option<(Vec<Size>, Cause)> {
    let choices = [None, Some(Resource::Cpu), Some(Resource::Memory)];
    choices.into_iter().find_map(|only| {
        let mut due = due.to_vec();
        due.retain(|(request, _)| only.is_none_or(|only| request.resource == only));
        let Ok(Step::Resize(sizes, cause)) = move_all(context, pod, requests, &due) else {
            return None;
        };
        refusal_of(pod, requests, &sizes)
            .is_none()
            .then_some((sizes, cause))
    })
}

fn refusal_of<'a>(pod: &'a Pod, requests: &[Request<'_>], sizes: &[Size]) -> Option<&'a Refusal> {
    pod.refused
        .iter()
        .rfind(|refusal| repeats(refusal, requests, sizes))
}

/// Moves the `due` ones of `requests` towards their targets, in that order.
fn move_all(
    context: &Context<'_>,
    pod: &Pod,
    requests: &[Request<'_>],
    due: &[Due<'_>],
) -> Result<Step, Verdict> {
    let mut sizes = pod.sizes();
    let (mut cause, mut obstacles) = (None, Vec::new());
    let mut has_kill = false;
    for &(request, target) in due {
        // Another move could get the answer to a kill deferred, or would be mistaken for that answer.
        if has_kill && !request.answers_kill() {
            break;
        }
        let (kind, verb) = match target > request.amount {
            true if request.answers_kill() => (Cause::OomKill, "grow after an OOM kill"),
            true => (Cause::Grow, "grow"),
            false => (Cause::Shrink, "shrink"),
        };
        match furthest(request, target, &sizes) {
            Ok(amount) => {
                sizes[request.index][request.resource] = request.at(amount);
                has_kill |= kind == Cause::OomKill;
                cause = cause.or(Some(kind));
            }
            Err(obstacle) => {
                has_kill |= kind == Cause::OomKill && obstacle.reason == Reason::NotRunning;
                let (resource, name) = (request.resource.name(), &request.container.name);
                obstacles.push(obstacle.about(&format!("{resource} of {name} does not {verb}")));
            }
        }
    }
    let Some(cause) = cause else {
        let obstacle = obstacles.into_iter().min_by_key(|one| one.reason);
        return obstacle.map_or(Ok(Step::Keep), Err);
    };
    check_limit_ranges(context, requests, &sizes)?;
    Ok(Step::Resize(sizes, cause))
}

/// Returns why a killed container did not grow. Taking that resize back looks like an answer to the kill.
pub(super) fn refused_after_kill(pod: &Pod) -> Option<Verdict> {
    let refusal = pod.refused.iter().rfind(|refusal| {
        let mut both = pod.containers.iter().zip(&refusal.sizes);
        both.any(|(one, size)| {
            one.was_recently_killed() && size.memory.request > one.spec.memory.request
        })
    })?;
    Some(Verdict::new(refusal.reason, &refusal.message))
}

/// Returns the amount nearest to `target` that the guards allow, or what forbids even a small move.
fn furthest(request: &Request<'_>, target: u64, sizes: &[Size]) -> Result<u64, Verdict> {
    let check = |amount| guards::check(request, amount, sizes);
    if check(target).is_ok() {
        return Ok(target);
    }
    let (from, change) = (request.amount, request.worthwhile_change());
    let nearest = target.clamp(from.saturating_sub(change), from.saturating_add(change));
    check(nearest)?;
    let (mut allowed, mut forbidden) = (nearest, target);
    loop {
        let middle = request.resource.round_up(allowed.midpoint(forbidden));
        if middle <= allowed.min(forbidden) || middle >= allowed.max(forbidden) {
            return Ok(allowed);
        }
        match check(middle) {
            Ok(()) => allowed = middle,
            Err(_) => forbidden = middle,
        }
    }
}

fn check_support(pod: &Pod) -> Result<(), Verdict> {
    let message = match &pod.unsupported {
        Some(why) => why.clone(),
        None if pod.containers.len() > MAX_CONTAINERS => {
            format!("it has more than {MAX_CONTAINERS} containers")
        }
        None => return Ok(()),
    };
    Err(Verdict::new(Reason::ResizeUnsupported, message))
}

fn check_update_policy(
    context: &Context<'_>,
    pod: &Pod,
    requests: &[Request<'_>],
) -> Result<(), Verdict> {
    // The VPA sizes new pods without an eviction.
    if context.is_new(pod) {
        return Ok(());
    }
    let policy = &context.workload.policy;
    if context.workload.pods.len() < policy.min_replicas {
        let message = format!("minReplicas is {}, and fewer pods run", policy.min_replicas);
        return Err(Verdict::new(Reason::UpdatePolicy, message));
    }
    let meets = |request: &Request<'_>, required: &ChangeRequirement| {
        let target = request
            .siblings
            .recommendation(request.resource)
            .map(|one| one.target);
        let direction = request.due().or(target).map(|to| to.cmp(&request.amount));
        required.resources[request.resource] && direction == Some(required.direction)
    };
    let meets_all = |container: &[Request<'_>]| {
        policy
            .requirements
            .iter()
            .all(|required| container.iter().any(|request| meets(request, required)))
    };
    if requests.chunks(Resource::ALL.len()).any(meets_all) {
        return Ok(());
    }
    Err(Verdict::new(
        Reason::UpdatePolicy,
        "no container meets all evictionRequirements",
    ))
}

/// The API server also checks what a resize does not change.
fn check_limit_ranges(
    context: &Context<'_>,
    requests: &[Request<'_>],
    sizes: &[Size],
) -> Result<(), Verdict> {
    for request in requests {
        for range in &context.workload.limit_ranges {
            let (resource, name) = (request.resource.name(), &request.container.name);
            let message = if let Some(field) =
                range.violated(sizes, request.index, request.resource)
            {
                format!(
                    "{resource} of {name} violates the {field} of a LimitRange, also after a resize"
                )
            } else if range.would_complete(&sizes[request.index], request.resource) {
                format!(
                    "a resize would give {name} the default {resource} of a LimitRange that is newer than the pod"
                )
            } else {
                continue;
            };
            return Err(Verdict::new(Reason::LimitRange, message));
        }
    }
    Ok(())
}

/// Returns whether `sizes` move each request at least as far as the refused resize did.
///
/// A refused take-back moved no request, so nothing repeats it.
fn repeats(refusal: &Refusal, requests: &[Request<'_>], sizes: &[Size]) -> bool {
    let mut has_moved = false;
    let goes_as_far = requests.iter().all(|request| {
        let amount = |sizes: &[Size]| sizes.get(request.index)?[request.resource].request;
        let [refused, wanted] =
            [&refusal.sizes[..], sizes].map(|sizes| amount(sizes).unwrap_or(request.amount));
        has_moved |= refused != request.amount;
        (request.amount.min(wanted)..=request.amount.max(wanted)).contains(&refused)
    });
    goes_as_far && has_moved
}
