//! What a `pod-metric` trigger reads.

use std::fmt;
use std::sync::Arc;

use neap_api::Selector;
use neap_promql::Query;

use crate::POD_METRIC_PRESETS;

/// A query over the metrics that pods expose, which the agents read.
#[derive(Clone, Debug, PartialEq)]
pub struct PodMetric {
    /// Selects pods of the object's namespace; `None` for those of the target.
    pub selector: Option<Selector>,
    /// Where each pod serves its metrics.
    pub port: PodPort,
    /// The path, which begins with a slash. It may have a query string.
    pub path: Arc<str>,
    /// Whether the path is `/metrics` or a preset's. Each pod has to allow any other.
    pub is_usual_path: bool,
    /// Gives the value of the trigger.
    pub query: Query,
    /// Set if the object has a goal for the wait, and the trigger can describe the queue.
    pub queue: Option<QueueQueries>,
}

impl PodMetric {
    /// Maximum number of values that one query keeps of one pod: its series times the seconds of its window.
    pub const MAX_VALUES: u32 = 60_000;

    /// Returns whether the value of some pods shows what these pods need, whatever the others have. That holds for sums
    /// and means, and for presets, which take a maximum over pods only if all of them report the same total.
    #[must_use]
    pub fn tolerates_unread_pods(&self) -> bool {
        let mut presets = POD_METRIC_PRESETS.iter();
        self.query.is_sum_or_mean() || presets.any(|preset| preset.query == self.query.text())
    }

    /// Returns all queries, that of the trigger's value first.
    pub fn queries(&self) -> impl Iterator<Item = &Query> {
        let queue = self.queue.iter();
        std::iter::once(&self.query)
            .chain(queue.flat_map(|queue| [&queue.waiting, &queue.completed]))
    }
}

/// Describe a queue over all pods together.
#[derive(Clone, Debug, PartialEq)]
pub struct QueueQueries {
    /// The requests that wait.
    pub waiting: Query,
    /// The requests that are finished per second.
    pub completed: Query,
}

/// A TCP port of a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodPort {
    /// Its number.
    Number(u16),
    /// The name of a `containerPort`.
    Name(Arc<str>),
}

impl fmt::Display for PodPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Name(name) => name.fmt(f),
        }
    }
}
