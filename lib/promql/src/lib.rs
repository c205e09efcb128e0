//! The part of PromQL that `pod-metric` triggers may use, evaluated on the scrapes of pods.

use std::time::Duration;

use neap_exposition::{Scrape, Selection};

/// The shortest window of a range selector. It holds two scrapes.
pub const MIN_WINDOW: Duration = Duration::from_secs(2);
/// The longest one.
pub const MAX_WINDOW: Duration = Duration::from_secs(600);

/// A valid query.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    text: String,
    selection: Selection,
}

/// Why a query is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct QueryError(String);

/// Why a query has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvaluationError {
    /// The steps were used up.
    #[error("the query needs too many steps")]
    TooManySteps,
}

/// The scrapes of one pod.
#[derive(Clone, Copy, Debug)]
pub struct PodScrapes<'a> {
    /// Value of the label `pod`.
    pub name: &'a str,
    /// Value of the label `namespace`.
    pub namespace: &'a str,
    /// The successful scrapes, oldest first. The windows of this pod end at the last one.
    pub scrapes: &'a [Scrape],
}

/// One series of a result. A scalar is one without labels.
#[derive(Clone, Debug, PartialEq)]
pub struct Element {
    /// The labels that are known and not empty, sorted by name.
    pub labels: Vec<(String, String)>,
    /// The value, which may be NaN or infinite.
    pub value: f64,
}

impl Query {
    /// Parses a query.
    ///
    /// # Errors
    /// Returns an error if it is not PromQL, or uses a part that is not supported.
    pub fn parse(text: &str) -> Result<Self, QueryError> {
        Err(QueryError(text.to_owned()))
    }

    /// Returns the query as it was written.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns what has to be kept of each answer.
    pub fn selection(&self) -> &Selection {
        &self.selection
    }

    /// Returns the longest window; zero if there is none.
    pub fn longest_window(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the shortest window that needs two scrapes, as that of `rate` does.
    pub fn shortest_rate_window(&self) -> Option<Duration> {
        None
    }

    /// Returns whether the query has a value without any series, as with `or vector(0)`.
    pub fn has_default(&self) -> bool {
        false
    }

    /// Returns whether the result has at most one series, however many pods there are.
    pub fn is_single(&self) -> bool {
        false
    }

    /// Evaluates the query. `steps` is reduced by the work that was done, about one for each sample.
    ///
    /// # Errors
    /// Returns an error if the steps are used up, or where Prometheus does.
    pub fn evaluate(
        &self,
        _pods: &[PodScrapes<'_>],
        _steps: &mut u64,
    ) -> Result<Vec<Element>, EvaluationError> {
        Err(EvaluationError::TooManySteps)
    }
}
