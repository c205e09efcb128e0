//! The replicas that a queue needs for its goal. Quantities of work are in pods, or in seconds of one pod.

use std::time::Duration;

use super::meter::QueueEstimate;
use super::partitions;

/// Share of their time for which the pods are busy under a steady load.
const UTILIZATION: f64 = 0.85;
/// The share of messages that wait for longer than the goal by chance falls to about 1 / e^this.
const TAIL_EXPONENT: f64 = 4.0;
/// Largest reserve, in standard deviations of the busy pods. With it, hardly any message waits at all.
const MAX_DEVIATIONS: f64 = 2.3;
/// Reserve for arrivals that rise while a pod starts, as a multiple of their typical rise.
const RISE_RESERVE: f64 = 2.5;
/// Share of the time left in which a backlog is to be cleared. The rest is a reserve for errors.
const CLEARING_SHARE: f64 = 0.75;
/// Pods are not started for less work than this, in seconds.
const MIN_CLEARING_SECONDS: f64 = 2.0;
/// Margin on the arrival rate before a pod counts as spare, in standard errors of that rate.
const SCALE_DOWN_MARGIN: f64 = 2.0;
/// Each change stops the consumers of partitions. So a step up is sized for this multiple of the need, which may be rising.
const PARTITION_STEP: f64 = 1.3;
/// Near the number of partitions, useful counts are far apart. The step does not go beyond this multiple of the need.
const MAX_PARTITION_STEP: f64 = 1.9;

/// Pods are kept for messages that take longer than this: a third of the default grace period.
const LONG_SECONDS: f64 = 10.0;

/// What a queue needs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Need {
    /// Pods for the mean arrival rate, with a reserve.
    pub(crate) steady: i32,
    /// Pods for the recent arrival rate, and for the backlog that there will be when a new pod is ready.
    pub(crate) catch_up: i32,
    /// The larger of both. It is more where that saves a change, and no pod goes while messages are late.
    /// It is less if more pods would not help against the backlog.
    pub(crate) replicas: i32,
}

/// Returns the need of a target with `current` replicas.
pub(crate) fn need(queue: &QueueEstimate, pod_rate: f64, max_wait: Duration, current: i32) -> Need {
    let max_wait = max_wait.as_secs_f64();
    let pods = |capacity| pods_for(capacity, queue.partitions);
    let steady_at = |arrival_rate| steady(queue, arrival_rate / pod_rate, pod_rate * max_wait);
    let (steady, catch_up) = (
        steady_at(queue.arrival_rate).max(for_rise(queue, pod_rate, max_wait)),
        catch_up(queue, pod_rate, max_wait),
    );
    let needed = steady.max(catch_up);
    let for_fewer_changes = match queue.partitions {
        Some(count) if pods(needed) > current => step_up(needed, count),
        _ if queue.waiting > f64::from(queue.ready) * pod_rate * max_wait / 2.0 => current,
        _ => pods(steady_at(
            queue.arrival_rate + SCALE_DOWN_MARGIN * queue.arrival_error,
        ))
        .min(current),
    };
    let mut replicas = pods(needed).max(for_fewer_changes);
    if let Some(limit) = queue.backlog_limit {
        let for_arrivals = pods(steady.max(queue.recent_arrival_rate / pod_rate));
        replicas = replicas.min(for_arrivals.max(current).max(limit));
    }
    Need {
        steady: pods(steady),
        catch_up: pods(catch_up),
        replicas,
    }
}

/// Adds a reserve to the pods that are `busy` on average. One pod finishes `messages_per_goal` within the goal.
///
/// Few or slow pods need a larger reserve than many or quick ones, as in Erlang's formula.
fn steady(queue: &QueueEstimate, busy: f64, messages_per_goal: f64) -> f64 {
    // Consumers of partitions cannot help each other out, so each needs its own.
    let reserves = queue.partitions.map_or(1.0, |_| busy.max(1.0));
    let for_chance = reserves * TAIL_EXPONENT / messages_per_goal;
    (busy / UTILIZATION).max(busy + for_chance.min(MAX_DEVIATIONS * busy.sqrt()))
}

/// Returns the pods that meet the goal until new ones are ready, if the arrivals rise as they have before.
fn for_rise(queue: &QueueEstimate, pod_rate: f64, max_wait: f64) -> f64 {
    let start = queue.start_time.as_secs_f64();
    let risen = queue.arrival_rate * (1.0 + RISE_RESERVE * queue.typical_rise);
    // What arrives during a start may be finished a goal later.
    risen / pod_rate * start / (start + max_wait)
}

fn catch_up(queue: &QueueEstimate, pod_rate: f64, max_wait: f64) -> f64 {
    let start = queue.start_time.as_secs_f64();
    let (recent, work) = (
        queue.recent_arrival_rate / pod_rate,
        queue.waiting / pod_rate,
    );
    let (ready, worth_a_start) = match queue.partitions {
        Some(count) => (partitions::capacity(queue.ready, count), 2.0 * start),
        None => (f64::from(queue.ready), start),
    };
    let work_at_start = work + (recent - ready) * start - queue.head_start;
    // A backlog that outlasts the start misses a tight goal anyway. It gets only as many pods as are worth starting.
    let slack = (max_wait - start).max(0.0);
    let time_left = (CLEARING_SHARE * slack)
        .max(worth_a_start - 2.0 * slack)
        .max(MIN_CLEARING_SECONDS);
    // The second term keeps the pods on which the first one counts.
    let for_backlog = (work_at_start / time_left).max(work / (start + time_left));
    // A message cannot be divided, however long it takes.
    let messages = queue.waiting + queue.recent_arrival_rate * start;
    let occupied = recent.max(long_running(queue, pod_rate).min(ready));
    occupied + for_backlog.min(messages)
}

/// Returns the number of messages in flight, if they take so long that a pod may be killed before it is done.
fn long_running(queue: &QueueEstimate, pod_rate: f64) -> f64 {
    if pod_rate * LONG_SECONDS <= 1.0 {
        queue.in_flight
    } else {
        0.0
    }
}

/// Returns the fewest pods that keep up with `capacity` pods' worth of messages. With partitions, other counts than
/// these would cost a rebalance and help nothing. The result exceeds the partitions if they are too few.
fn pods_for(capacity: f64, partitions: Option<u32>) -> i32 {
    let pods = match partitions.map(f64::from) {
        Some(partitions) if capacity > 0.0 && capacity <= partitions => {
            partitions / (partitions / capacity).floor()
        }
        _ => capacity,
    };
    pods.ceil() as i32
}

/// Returns the consumers to go to if `needed` is more than there are.
fn step_up(needed: f64, partitions: u32) -> i32 {
    let count = f64::from(partitions);
    let most = count / (count / (needed * MAX_PARTITION_STEP)).ceil();
    pods_for(needed * PARTITION_STEP, Some(partitions)).min(most.ceil() as i32)
}

/// Returns how many seconds a message that arrives now will wait, with the ready and the starting pods. At zero
/// replicas, that includes the start of one. A stall is expected to last as long again.
pub(crate) fn expected_wait(queue: &QueueEstimate, pod_rate: f64) -> f64 {
    let at_ceiling = queue
        .learnt
        .ceiling
        .map_or(0.0, |ceiling| queue.waiting / ceiling.throughput);
    wait_at_full_rate(queue, pod_rate)
        .max(at_ceiling)
        .max(queue.stalled_for.as_secs_f64())
}

fn wait_at_full_rate(queue: &QueueEstimate, pod_rate: f64) -> f64 {
    let (ready, starting) = (f64::from(queue.ready), f64::from(queue.starting));
    let work = queue.waiting / pod_rate;
    let until_start = queue.start_time.as_secs_f64() - queue.head_start / starting.max(1.0);
    if ready > 0.0 && (starting == 0.0 || work <= ready * until_start) {
        work / ready
    } else {
        until_start + (work - ready * until_start) / (ready + starting).max(1.0)
    }
}
