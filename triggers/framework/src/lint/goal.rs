//! The triggers to which `neap.dev/max-wait` applies, and goals that cannot be met.

use std::time::Duration;

use neap_api::annotations::{
    self, MAX_WAIT, POD_CONCURRENCY, POLLING_INTERVAL_AT_ZERO, TIME_PER_MESSAGE,
};
use neap_api::http::RouteId;
use neap_api::{POD_METRIC, ScaleTrigger, ScaledObject};

use super::Warning;
use crate::source_traits::source_traits;
use crate::triggers::pod_metric::describes_queue;

/// The types whose value is a number of messages or connections that wait.
pub const QUEUE_TYPES: &[&str] = &[
    "activemq",
    "apache-kafka",
    "artemis-queue",
    "aws-sqs-queue",
    "azure-eventhub",
    "azure-queue",
    "azure-servicebus",
    "beanstalkd",
    "ibmmq",
    "kafka",
    "liiklus",
    "nats-jetstream",
    "node-accept-queue",
    "nsq",
    "pulsar",
    "rabbitmq",
    "redis",
    "redis-cluster",
    "redis-cluster-streams",
    "redis-sentinel",
    "redis-sentinel-streams",
    "redis-streams",
    "solace-event-queue",
    "temporal",
];

/// No pod is scheduled, started and ready sooner.
const QUICKEST_START: Duration = Duration::from_secs(1);

pub(super) const NO_EFFECT: &str = "goal-without-effect";

/// Returns the indexes in `spec.triggers` of those to which the goal for the wait applies. None without a goal.
///
/// # Errors
/// If the goal applies to no trigger.
pub fn goal_triggers(object: &ScaledObject) -> Result<Vec<usize>, Warning> {
    if MAX_WAIT.get(&object.metadata).is_none() {
        return Ok(Vec::new());
    }
    let triggers = &object.spec.triggers;
    let indexes = |matches: fn(&ScaleTrigger) -> bool| -> Vec<usize> {
        let all = 0..triggers.len();
        all.filter(|index| matches(&triggers[*index])).collect()
    };
    let queues = indexes(|trigger| {
        QUEUE_TYPES.contains(&trigger.type_.as_str()) || describes_queue(trigger)
    });
    let polled = indexes(is_polled);
    let (reason, remedy) = if object.spec.scaling_modifiers().is_some() {
        (
            "a formula replaces the proposals of the triggers",
            "remove it or scalingModifiers".to_owned(),
        )
    } else if !queues.is_empty() {
        return Ok(queues);
    } else if polled.len() != 1 && triggers.iter().any(|trigger| trigger.type_ == POD_METRIC) {
        (
            "no trigger is a queue",
            "give the pod-metric trigger a waitingQuery and a completedQuery".to_owned(),
        )
    } else if polled.len() != 1 {
        ("no trigger is a queue", "remove it".to_owned())
    } else if TIME_PER_MESSAGE.get(&object.metadata).is_none() {
        (
            "no trigger is a queue",
            format!("if the polled trigger counts messages, set {TIME_PER_MESSAGE}"),
        )
    } else {
        // Such as a query that counts the rows of a table of jobs.
        return Ok(polled);
    };
    let (field, message) = (
        annotations::path(MAX_WAIT.key),
        format!("it has no effect: {reason}"),
    );
    Err(Warning::new(NO_EFFECT, field, message, remedy))
}

/// Returns whether the warnings of `object` depend on [`Known::probe_delay`](super::Known::probe_delay).
#[must_use]
pub fn has_goal_at_zero(object: &ScaledObject) -> bool {
    MAX_WAIT.text(&object.metadata).is_some() && fewest_replicas(object) == 0
}

pub(super) fn check(object: &ScaledObject, probe_delay: Option<Duration>) -> Vec<Warning> {
    if MAX_WAIT.text(&object.metadata).is_none() {
        let stated = [
            TIME_PER_MESSAGE
                .get(&object.metadata)
                .and(Some(TIME_PER_MESSAGE.key)),
            POD_CONCURRENCY
                .get(&object.metadata)
                .and(Some(POD_CONCURRENCY.key)),
        ];
        let warning = |key| {
            Warning::new(
                NO_EFFECT,
                annotations::path(key),
                "it has no effect without a goal for the wait",
                format!("set {MAX_WAIT}, or remove it"),
            )
        };
        return stated.into_iter().flatten().map(warning).collect();
    }
    let Some(goal) = MAX_WAIT.get(&object.metadata) else {
        return Vec::new();
    };
    let indexes = match goal_triggers(object) {
        Ok(indexes) => indexes,
        Err(warning) => return vec![warning],
    };
    let mut warnings = Vec::new();
    let mut triggers = indexes.iter().map(|index| &object.spec.triggers[*index]);
    if triggers.any(is_polled) {
        warnings.extend(slow_polls(object, goal));
    }
    for index in indexes {
        warnings.extend(check_source(object, index, goal));
    }
    if has_goal_at_zero(object) {
        warnings.extend(slow_start(goal, probe_delay.unwrap_or_default()));
    }
    warnings
}

fn check_source(object: &ScaledObject, index: usize, goal: Duration) -> Vec<Warning> {
    let trigger = &object.spec.triggers[index];
    let text = |name: &str| trigger.metadata.get(name).map_or("", String::as_str);
    let source = source_traits(&trigger.type_, |key| text(key.name()));
    let is_dramatiq = text("listName").starts_with("dramatiq:");
    let mut warnings = Vec::new();
    if (source.counts_in_flight || is_dramatiq) && POD_CONCURRENCY.text(&object.metadata).is_none()
    {
        warnings.push(Warning::new(
            "goal-without-concurrency",
            format!("spec.triggers[{index}]"),
            "its source counts running messages together with those that wait, so the goal cannot tell them apart",
            format!("set {POD_CONCURRENCY} to the number of messages that a pod handles at once"),
        ));
    }
    // Most readings are not as late as the latest.
    if source.delay / 2 > goal {
        warnings.push(Warning::new(
            "goal-below-delay",
            format!("spec.triggers[{index}]"),
            format!(
                "its source shows a backlog up to {:?} late, long after the goal of {goal:?}",
                source.delay
            ),
            format!("raise {MAX_WAIT}"),
        ));
    }
    warnings
}

fn slow_polls(object: &ScaledObject, goal: Duration) -> impl Iterator<Item = Warning> {
    let spec = &object.spec;
    // One that KEDA ignores has its own warning.
    let applies = spec.polling_interval.is_some() && !spec.keda_ignores_polling_interval();
    let written = applies.then(|| spec.polling_interval());
    let can_rest = spec.min_replicas() == 0 || spec.idle_replica_count.is_some();
    let at_zero = POLLING_INTERVAL_AT_ZERO
        .get(&object.metadata)
        .filter(|_| can_rest);
    let intervals = [
        ("spec.pollingInterval".to_owned(), written),
        (annotations::path(POLLING_INTERVAL_AT_ZERO.key), at_zero),
    ];
    intervals.into_iter().filter_map(move |(field, interval)| {
        let interval = interval.filter(|interval| *interval > goal)?;
        Some(Warning::new(
            "goal-below-polling",
            field,
            format!("polls every {interval:?} may see a message only after the goal of {goal:?}"),
            format!("shorten or remove it, or raise {MAX_WAIT}"),
        ))
    })
}

fn slow_start(goal: Duration, probe_delay: Duration) -> Option<Warning> {
    let start = if probe_delay >= goal {
        format!("its probes begin after {probe_delay:?}")
    } else if QUICKEST_START >= goal {
        "no pod starts that quickly".to_owned()
    } else {
        return None;
    };
    Some(Warning::new(
        "goal-below-start",
        annotations::path(MAX_WAIT.key),
        format!("at zero replicas a message waits longer than {goal:?} for the first pod: {start}"),
        "keep one replica, or raise the goal",
    ))
}

fn is_polled(trigger: &ScaleTrigger) -> bool {
    let trigger_type = trigger.type_.as_str();
    !trigger.is_pod_local()
        && !matches!(
            trigger_type,
            "cron" | "kubernetes-workload" | "node-spool" | POD_METRIC
        )
        && RouteId::of_trigger(trigger_type, &trigger.metadata, "").is_none()
}

fn fewest_replicas(object: &ScaledObject) -> i32 {
    let spec = &object.spec;
    spec.idle_replica_count.unwrap_or(spec.min_replicas())
}
