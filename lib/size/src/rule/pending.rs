//! What becomes of a resize that the kubelet has not finished.

use std::time::Duration;

use super::context::Context;
use super::pod::{Step, restore};
use super::request::{Request, is_near};
use super::{Cause, Pending, Pod, Progress, Qos, Reason, Size, Verdict};
use crate::Resource;

/// The kubelet normally needs a second or two. It gets the time to settle, but at least this.
const MIN_PATIENCE: Duration = Duration::from_secs(10);

/// Waits for the kubelet, unless waiting would do harm. `wanted` is the step if no resize were pending.
pub(super) fn follow_up(
    context: &Context<'_>,
    pod: &Pod,
    pending: &Pending,
    requests: &[Request<'_>],
    wanted: Step,
) -> Step {
    let patience = context.settings.settle.max(MIN_PATIENCE);
    let verdict = verdict_of(pending, patience);
    if pending.is_foreign {
        return Step::Hold(verdict);
    }
    if let Step::Resize(sizes, Cause::OomKill) = &wanted {
        let mut both = pod.containers.iter().zip(sizes);
        let adds_memory = both
            .clone()
            .any(|(one, size)| size.memory.request > one.spec.memory.request);
        let frees_cpu = both.any(|(one, size)| size.cpu.request < one.spec.cpu.request);
        if adds_memory || (frees_cpu && pending.progress == Progress::Deferred) {
            return Step::Resize(keeping_requests(pod, sizes.clone()), Cause::OomKill);
        }
    }
    // The kubelet applies all of a resize or nothing, so a growth without room would keep a limit low.
    if pending.progress == Progress::Deferred
        && pod.qos == Qos::Guaranteed
        && let Some((sizes, cause)) = restore(context, pod, requests)
        && differs_from_spec(pod, &sizes)
    {
        return Step::Resize(sizes, cause);
    }
    let is_harmful = match pending.progress {
        Progress::Infeasible => true,
        Progress::Deferred => requests
            .iter()
            .any(|one| lowers_a_limit_in_use(one) || waits_for_too_much(one)),
        // The kubelet counts the page cache as usage, and applies nothing while that exceeds the new limit.
        Progress::Error if pending.age >= patience => requests.iter().any(lowers_a_memory_limit),
        Progress::InProgress | Progress::Error => requests.iter().any(lowers_a_limit_in_use),
    };
    let sizes = keeping_requests(pod, pod.sizes());
    // If Neap never resized the pod, the resize is somebody else's.
    if is_harmful && differs_from_spec(pod, &sizes) && pod.resized_ago.is_some() {
        take_back(pod, sizes, verdict)
    } else {
        Step::Hold(verdict)
    }
}

/// Returns to `sizes`, unless the API server has refused that. Kubernetes 1.33 lowers no memory limit of the spec.
///
/// To take back only the request would apply that limit, and each further attempt would multiply it.
fn take_back(pod: &Pod, sizes: Vec<Size>, mut verdict: Verdict) -> Step {
    let Some(refusal) = pod.refused.iter().find(|one| one.sizes == sizes) else {
        return Step::TakeBack(sizes, verdict);
    };
    verdict.message += &format!("; it cannot be taken back: {}", refusal.message);
    Step::Hold(verdict)
}

fn differs_from_spec(pod: &Pod, sizes: &[Size]) -> bool {
    pod.containers.iter().map(|one| &one.spec).ne(sizes)
}

fn lowers_a_memory_limit(request: &Request<'_>) -> bool {
    request.resource == Resource::Memory && request.container.spec.memory.limit < request.limit
}

/// The kubelet would apply such a limit when the usage dips, and the next peak would be killed.
fn lowers_a_limit_in_use(request: &Request<'_>) -> bool {
    let Request {
        siblings,
        container,
        ..
    } = request;
    let limit = container.spec.memory.limit;
    let may_be_needed = container.usage.memory.is_none()
        || request.reliance_on_limit().is_some()
        || siblings.recently_killed
        || is_near(siblings.peak.memory, limit);
    lowers_a_memory_limit(request) && may_be_needed
}

/// The scheduler and quotas count a deferred request, and it blocks a smaller one that may fit.
fn waits_for_too_much(request: &Request<'_>) -> bool {
    let asked = request.container.spec[request.resource].request;
    let recommendation = request.siblings.recommendation(request.resource);
    request.container.oom_killed_ago.is_none()
        && request.container.usage[request.resource].is_some()
        && asked > request.original()
        && recommendation.is_some_and(|one| asked > Some(one.upper_bound.max(request.amount)))
}

/// Nothing can be removed from the spec. So a request that was added becomes as small as possible.
fn keeping_requests(pod: &Pod, mut sizes: Vec<Size>) -> Vec<Size> {
    for (container, size) in pod.containers.iter().zip(&mut sizes) {
        for resource in Resource::ALL {
            let (spec, size) = (container.spec[resource], &mut size[resource]);
            size.request = size
                .request
                .or(spec.request.map(|one| one.min(resource.round_up(1))));
            size.limit = size.limit.or(spec.limit);
        }
    }
    sizes
}

fn verdict_of(pending: &Pending, patience: Duration) -> Verdict {
    let (reason, summary) = match pending.progress {
        Progress::Infeasible => (Reason::Infeasible, "its node cannot apply the resize"),
        Progress::Deferred => (Reason::Deferred, "its node has no room for the resize now"),
        Progress::Error => (Reason::Stuck, "the kubelet fails to apply the resize"),
        Progress::InProgress if pending.age >= patience => {
            (Reason::Stuck, "the kubelet does not finish the resize")
        }
        Progress::InProgress => (Reason::InProgress, "the kubelet is resizing it"),
    };
    match pending.message.as_str() {
        "" => Verdict::new(reason, summary),
        message => Verdict::new(reason, message).about(summary),
    }
}
