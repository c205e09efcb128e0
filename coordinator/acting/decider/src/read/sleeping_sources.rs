//! What a ScaledObject reads from an event source that a group has stopped.

use neap_cluster::{GroupOrder, RequiredAction};
use neap_poller::Poller;

use super::collected::CollectedReadings;
use super::reading_sources::ReadingSources;
use super::spec::Spec;

/// Lets the triggers whose source sleeps count as inactive. Polls them as soon as it is back.
pub(crate) fn excuse(
    spec: &Spec,
    replicas: i32,
    order: Option<&GroupOrder>,
    readings: &mut CollectedReadings,
    sources: &ReadingSources<'_>,
    poller: &Poller,
) {
    // Nothing shows that the queue is empty, so that must not remove pods that are meant to run.
    let is_meant_to_run = order.is_none_or(|order| order.required_action == RequiredAction::Run);
    let now = sources.now;
    if is_meant_to_run && replicas > spec.compiled.spec.hpa_min() {
        return;
    }
    for (position, (index, _)) in spec.compiled.inputs.iter().enumerate() {
        let polled = spec.polled(*index);
        let current = polled.filter(|one| now < one.outdated_at);
        let Some(downtime) = current.and_then(|one| one.values.downtime(sources.cache)) else {
            continue;
        };
        readings.mark_asleep(
            position,
            downtime.id.clone(),
            sources.decision_clock.at(now),
        );
        match downtime.end {
            Some(end) if end <= now => {
                let polls = spec.polls().filter(|poll| poll.trigger == *index);
                polls.for_each(|poll| poller.poll_soon(poll));
            }
            end => readings.recheck_within(end.map(|end| end.since(now))),
        }
    }
}
