//! What is kept of one answer of a pod.

use std::sync::Arc;

/// The selected series of one answer, with their values.
#[derive(Clone, Debug, PartialEq)]
pub struct Scrape {
    /// Time of the answer on the boot clock of the pod's node, in milliseconds.
    pub at_ms: i64,
    /// Consecutive scrapes share the list while it does not change.
    pub series: Arc<[Series]>,
    /// One for each of `series`.
    pub values: Arc<[f64]>,
}

/// The identity of a selected series. A series that belongs to several selectors is listed once for each.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Series {
    /// Index in [`Selection::selectors`](crate::Selection::selectors).
    pub selector: u8,
    /// One value for each of [`Selection::labels`](crate::Selection::labels); empty if the series lacks the label.
    pub labels: Box<[Box<str>]>,
    /// Digest of the name of the metric.
    pub name: u64,
    /// Digest of all other labels, whatever their order; 0 if there are none. It tells series apart without showing
    /// those labels.
    pub other_labels: u64,
}

impl Series {
    /// The value of `other_labels` in a [sum](crate::Selection::sums_if_too_many).
    pub const SUMMED: u64 = u64::MAX;
}
