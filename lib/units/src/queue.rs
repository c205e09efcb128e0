//! What a source reports about a queue, beyond the value of its trigger.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::MilliValue;

/// The state of a queue at one time. Totals count from an arbitrary start, because only their differences are used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueueCounters {
    /// The source only knows how many messages wait.
    Depth(u64),
    /// Every pod may take every message.
    Shared {
        /// Total of the messages that have entered the queue.
        arrived: u64,
        /// Total of the messages that pods have finished.
        completed: u64,
        /// Messages that no pod has taken yet.
        waiting: u64,
        /// Messages that pods have taken and not finished, if the source counts them.
        in_flight: Option<u64>,
    },
    /// Each partition has one consumer, which commits its progress every few seconds. Sorted by id.
    Partitioned(Vec<PartitionOffsets>),
    /// Each pod has a queue of its own. Sorted by id.
    PerPod(Vec<PodQueue>),
    /// A framework keeps the queue, and records the jobs that its workers hold.
    Jobs(Jobs),
}

/// The unfinished jobs of a framework, without those that are not due yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Jobs {
    /// It determines what `held` includes.
    pub framework: Framework,
    /// Jobs that no worker has taken.
    pub queued: u64,
    /// Jobs that workers have taken.
    pub held: u64,
    /// Total of the jobs that have entered the queue, if the framework counts them.
    pub arrived: Option<u64>,
    /// A job that has not started has waited at least this long.
    pub oldest_wait: Option<Duration>,
    /// Only Dramatiq records which process holds a job.
    pub processes: Option<WorkerProcesses>,
}

/// How the held jobs are spread. One process may prefetch many, while others are idle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkerProcesses {
    /// Living processes that have been seen with jobs.
    pub count: u32,
    /// The most jobs that one of them holds.
    pub most_held: u64,
}

/// A framework for background jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Framework {
    /// Its held jobs are prefetched. Only with `acks_late` do they include the running ones.
    Celery,
    /// Its held jobs are prefetched or running.
    Dramatiq,
    /// Its held jobs are running.
    BullMq,
    /// Its held jobs were running at each worker's last heartbeat.
    Sidekiq,
    /// One that only a later release knows.
    #[serde(other)]
    Other,
}

/// How to read the depth that a kind of source reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SourceTraits {
    /// The longest time that a change of the queue takes to show.
    pub delay: Duration,
    /// Whether the depth includes the messages on which pods are working.
    pub counts_in_flight: bool,
}

/// The positions in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionOffsets {
    /// The same in every poll, and unique within the trigger.
    pub id: u64,
    /// Position after the last message.
    pub end: u64,
    /// Position after the last message that is known to be finished.
    pub committed: u64,
}

/// The queue of one pod, averaged over a short window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PodQueue {
    /// The same for as long as the pod exists.
    pub id: u64,
    /// Arrivals per second.
    pub arrival_rate: MilliValue,
    /// Length of the queue.
    pub waiting: MilliValue,
}
