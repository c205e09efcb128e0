//! The part of PromQL that `pod-metric` triggers may use, evaluated on the scrapes of pods.
//!
//! The results are those of Prometheus 3, with one difference: each pod's last scrape takes the place of the time of
//! the query, because the clocks of nodes differ.

mod compile;
mod evaluate;
mod guard;
mod histogram;
mod operator;
mod presence;
mod range;
mod selector;
mod statistic;
mod tree;
mod vector;

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use neap_exposition::{Scrape, Selection};
use promql_parser::util::display_duration;

use crate::compile::Needs;
use crate::evaluate::Evaluation;
pub use crate::presence::Presence;
use crate::tree::Node;
use crate::vector::Steps;

/// The shortest window of a range selector. It holds two scrapes.
pub const MIN_WINDOW: Duration = Duration::from_secs(2);
/// The longest one.
pub const MAX_WINDOW: Duration = Duration::from_secs(600);
/// Maximum length of a query, in bytes.
pub const MAX_LENGTH: usize = 2_048;
/// Maximum number of operators and pairs of parentheses. It bounds the depth of every recursion.
pub const MAX_OPERATORS: usize = 100;

const POD_LABEL: &str = "pod";
const NAMESPACE_LABEL: &str = "namespace";

/// A valid query. It is cheap to clone, and equal to another one if their texts are.
#[derive(Clone)]
pub struct Query(Arc<Compiled>);

struct Compiled {
    text: String,
    root: Node,
    needs: Needs,
    has_default: OnceLock<bool>,
}

impl PartialEq for Query {
    fn eq(&self, other: &Self) -> bool {
        self.text() == other.text()
    }
}

impl Eq for Query {}

impl fmt::Debug for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Query").field(&self.text()).finish()
    }
}

/// Why a query is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct QueryError(String);

impl QueryError {
    fn unsupported(what: &str, allowed: &str) -> Self {
        Self(format!("{what} is not supported; {allowed}"))
    }

    fn window(written: &str) -> Self {
        let (min, max) = (display_duration(&MIN_WINDOW), display_duration(&MAX_WINDOW));
        Self(format!(
            "the window {written} is not allowed; use a duration from {min} to {max}"
        ))
    }
}

/// Why a query has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvaluationError {
    /// The steps were used up.
    #[error("the query needs too many steps")]
    TooManySteps,
    /// A function or an operator dropped the names of metrics, and nothing else told two series apart.
    #[error(
        "two series have the same labels once their names are dropped; select each metric by itself"
    )]
    DuplicateLabels,
    /// Two series on the right of an operator differ only in their names.
    #[error(
        "many-to-many matching: two series on the right of an operator have the same labels; aggregate them first"
    )]
    ManyToMany,
    /// Two series on the left of an operator match the same one on the right.
    #[error(
        "many-to-one matching: two series on the left of an operator have the same labels; aggregate them first"
    )]
    ManyToOne,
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
        let (root, needs) = compile::compile(text)?;
        Ok(Self(Arc::new(Compiled {
            text: text.to_owned(),
            root,
            needs,
            has_default: OnceLock::new(),
        })))
    }

    /// Returns a query that only selects series, for a caller that reads the scrapes itself. Its value is NaN.
    ///
    /// # Errors
    /// Returns an error if agents would refuse the selection.
    pub fn selecting(selection: Selection) -> Result<Self, QueryError> {
        let text = format!("{selection:?}");
        let mut needs = Needs {
            selection,
            ..Needs::default()
        };
        needs.check_patterns()?;
        Ok(Self(Arc::new(Compiled {
            text,
            root: Node::Constant(f64::NAN),
            needs,
            has_default: OnceLock::new(),
        })))
    }

    /// Returns the query as it was written.
    pub fn text(&self) -> &str {
        &self.0.text
    }

    /// Returns what has to be kept of each answer.
    pub fn selection(&self) -> &Selection {
        &self.0.needs.selection
    }

    /// Returns the longest window; zero if there is none.
    pub fn longest_window(&self) -> Duration {
        self.0.needs.longest_window
    }

    /// Returns the shortest window that needs two scrapes, as that of `rate` does.
    pub fn shortest_rate_window(&self) -> Option<Duration> {
        self.0.needs.shortest_rate_window
    }

    /// Returns whether the query has a value without any series, as with `or vector(0)`.
    pub fn has_default(&self) -> bool {
        *self.0.has_default.get_or_init(|| {
            let mut steps = u64::MAX;
            self.evaluate(&[], &mut steps)
                .is_ok_and(|result| !result.is_empty())
        })
    }

    /// Returns since when a pod has had the series that the query needs, or `None` if it lacks them. A query with a
    /// default needs none.
    pub fn has_series_since(&self, presence: &Presence) -> Option<i64> {
        if self.has_default() {
            return Some(i64::MIN);
        }
        presence.since(&self.0.root)
    }

    /// Returns whether this scrape lacks the series that the query needs.
    pub fn lacks_series(&self, scrape: &Scrape) -> bool {
        self.has_series_since(&Presence::default().after(scrape))
            .is_none()
    }

    /// Returns whether the result has at most one series, however many pods there are.
    pub fn is_single(&self) -> bool {
        self.0.root.is_single()
    }

    /// Returns whether the query is made of sums and means over pods. A single pod can decide a maximum or a quantile.
    pub fn is_sum_or_mean(&self) -> bool {
        self.0.root.is_sum_or_mean()
    }

    /// Returns whether the matchers on `pod` and `namespace` of any selector accept this pod.
    pub fn selects_pod(&self, name: &str, namespace: &str) -> bool {
        self.0.root.selects_pod(name, namespace)
    }

    /// Evaluates the query. `steps` is reduced by the work that was done, about one for each sample.
    /// An operator that compares labels takes at least 4 for each series, and more if they are long.
    ///
    /// # Errors
    /// Returns an error if the steps are used up, or where Prometheus does.
    pub fn evaluate(
        &self,
        pods: &[PodScrapes<'_>],
        steps: &mut u64,
    ) -> Result<Vec<Element>, EvaluationError> {
        let selection = self.selection();
        let mut evaluation = Evaluation {
            selection,
            pods,
            steps: Steps(steps),
        };
        let samples = evaluation.vector(&self.0.root)?;
        evaluation.steps.charge_labels(&samples)?;
        Ok(samples
            .into_iter()
            .map(|sample| sample.to_element(selection))
            .collect())
    }
}
