//! Which series of a pod a query needs.

/// The label that stands for the name of a metric.
pub const NAME_LABEL: &str = "__name__";

/// The series that one query needs, and the labels of them that may leave the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Selection {
    /// A series belongs to a selector if it satisfies all of its matchers.
    pub selectors: Vec<Vec<Matcher>>,
    /// The labels whose values are kept. Sorted. [`NAME_LABEL`] keeps the name of the metric.
    pub labels: Vec<String>,
    /// Whether series that differ only in other labels are added up if there are too many.
    pub sums_if_too_many: bool,
}

impl Selection {
    /// Maximum number of selectors.
    pub const MAX_SELECTORS: usize = 16;
    /// Maximum number of matchers in one selector.
    pub const MAX_MATCHERS: usize = 16;
    /// Maximum number of labels that are kept.
    pub const MAX_LABELS: usize = 8;
    /// Maximum length of the name or the value of a label that is matched or kept, in bytes.
    pub const MAX_TEXT: usize = 256;
    /// Maximum number of series that are selected from one pod.
    pub const MAX_SERIES: usize = 1_000;
}

/// A condition on one label. A label that is absent has the empty value.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Matcher {
    /// Name of the label, or [`NAME_LABEL`].
    pub label: String,
    /// How its value is compared.
    pub op: MatchOp,
    /// A text, or a regular expression for the whole value.
    pub value: String,
}

/// The operator of a [`Matcher`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum MatchOp {
    /// `=`
    Equal,
    /// `!=`
    NotEqual,
    /// `=~`
    Matches,
    /// `!~`
    NotMatches,
}
