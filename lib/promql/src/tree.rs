//! The tree of a valid query. Scalars are constants, so they are computed once and need no nodes.

use std::time::Duration;

use neap_exposition::CompiledMatcher;

use crate::POD_LABEL;
use crate::histogram::BOUND_LABEL;
use crate::operator::Operator;
use crate::range::RangeFunction;
use crate::statistic::Statistic;

/// A part of a query whose value is an instant vector.
pub(crate) enum Node {
    /// One series without labels.
    Constant(f64),
    Instant(Selector),
    Range(RangeFunction, Selector, Duration),
    Aggregate {
        statistic: Statistic,
        by: Vec<String>,
        operand: Box<Node>,
    },
    /// Treats each series by itself.
    Map(Mapping, Box<Node>),
    /// Combines the series that have equal labels.
    Binary(Operator, Box<Node>, Box<Node>),
    Or(Box<Node>, Box<Node>),
    HistogramQuantile(f64, Box<Node>),
}

/// What becomes of the value of a series.
#[derive(Clone, Copy)]
pub(crate) enum Mapping {
    Negate,
    ScalarLeft(f64, Operator),
    ScalarRight(Operator, f64),
    Clamp { min: Option<f64>, max: Option<f64> },
}

/// The series of one selector of the selection, in some of the pods.
pub(crate) struct Selector {
    pub(crate) index: u8,
    pub(crate) pod: Vec<CompiledMatcher>,
    pub(crate) namespace: Vec<CompiledMatcher>,
}

impl Selector {
    /// Returns the most steps that [`Self::selects_pod`] takes.
    pub(crate) fn steps(&self, name: &str, namespace: &str) -> usize {
        let pod = self.pod.iter().map(|matcher| matcher.steps(name));
        pod.chain(
            self.namespace
                .iter()
                .map(|matcher| matcher.steps(namespace)),
        )
        .sum()
    }

    pub(crate) fn selects_pod(&self, name: &str, namespace: &str) -> bool {
        self.pod.iter().all(|matcher| matcher.matches(name))
            && self
                .namespace
                .iter()
                .all(|matcher| matcher.matches(namespace))
    }
}

impl Node {
    /// Returns whether the result has at most one series. That is so if it can have no label.
    pub(crate) fn is_single(&self) -> bool {
        self.has_no_label_but(None)
    }

    /// Returns whether the series of different pods are only added up, counted or averaged.
    pub(crate) fn is_sum_or_mean(&self) -> bool {
        match self {
            Self::Constant(_) | Self::Instant(_) | Self::Range(..) => true,
            Self::Aggregate {
                statistic,
                by,
                operand,
            } => {
                let adds = matches!(
                    statistic,
                    Statistic::Sum | Statistic::Avg | Statistic::Count
                );
                (adds || by.iter().any(|label| label == POD_LABEL)) && operand.is_sum_or_mean()
            }
            Self::Map(_, operand) => operand.is_sum_or_mean(),
            Self::Binary(_, left, right) | Self::Or(left, right) => {
                left.is_sum_or_mean() && right.is_sum_or_mean()
            }
            Self::HistogramQuantile(..) => false,
        }
    }

    fn has_no_label_but(&self, allowed: Option<&str>) -> bool {
        let holds = |node: &Self| node.has_no_label_but(allowed);
        match self {
            Self::Constant(_) => true,
            Self::Instant(_) | Self::Range(..) => false,
            Self::Aggregate { by, operand, .. } => {
                by.iter().all(|label| Some(label.as_str()) == allowed) || holds(operand)
            }
            Self::Map(_, operand) => holds(operand),
            Self::HistogramQuantile(_, operand) => operand.has_no_label_but(Some(BOUND_LABEL)),
            Self::Binary(_, left, right) => holds(left) || holds(right),
            Self::Or(left, right) => holds(left) && holds(right),
        }
    }

    pub(crate) fn selects_pod(&self, name: &str, namespace: &str) -> bool {
        match self {
            Self::Constant(_) => false,
            Self::Instant(selector) | Self::Range(_, selector, _) => {
                selector.selects_pod(name, namespace)
            }
            Self::Aggregate { operand, .. }
            | Self::Map(_, operand)
            | Self::HistogramQuantile(_, operand) => operand.selects_pod(name, namespace),
            Self::Binary(_, left, right) | Self::Or(left, right) => {
                left.selects_pod(name, namespace) || right.selects_pod(name, namespace)
            }
        }
    }
}
