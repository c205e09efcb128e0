//! Since when a pod has had the series that a query needs.

use neap_exposition::{Scrape, Selection};

use crate::POD_LABEL;
use crate::tree::Node;

/// Later than every scrape.
const ABSENT: i64 = i64::MAX;

/// For each selector, the time of the scrape from which it has had series without a break, in milliseconds.
#[derive(Clone, Debug)]
pub struct Presence([i64; Selection::MAX_SELECTORS]);

impl Default for Presence {
    fn default() -> Self {
        Self([ABSENT; _])
    }
}

impl Presence {
    /// Returns the presence after the next scrape.
    #[must_use]
    pub fn after(&self, scrape: &Scrape) -> Self {
        let mut next = Self::default();
        for series in scrape.series.iter() {
            let index = usize::from(series.selector);
            if let Some(since) = self.0.get(index) {
                next.0[index] = scrape.at_ms.min(*since);
            }
        }
        next
    }

    /// Returns since when the pod has been able to add to the result of `root`.
    pub(crate) fn since(&self, root: &Node) -> Option<i64> {
        Some(self.visit(root).0).filter(|since| *since != ABSENT)
    }

    /// Also returns whether each series of the result has the label `pod`.
    fn visit(&self, node: &Node) -> (i64, bool) {
        match node {
            Node::Constant(_) => (ABSENT, false),
            Node::Instant(selector) | Node::Range(_, selector, _) => {
                (self.0[usize::from(selector.index)], true)
            }
            Node::Aggregate { by, operand, .. } => {
                let (since, is_per_pod) = self.visit(operand);
                (
                    since,
                    is_per_pod && by.iter().any(|label| label == POD_LABEL),
                )
            }
            Node::Map(_, operand) | Node::HistogramQuantile(_, operand) => self.visit(operand),
            Node::Binary(_, left, right) => match (self.visit(left), self.visit(right)) {
                ((left, false), (right, false)) => (left.min(right), false),
                // No other pod can supply the side that this one lacks.
                ((left, _), (right, _)) => (left.max(right), true),
            },
            Node::Or(left, right) => {
                let (left, right) = (self.visit(left), self.visit(right));
                (left.0.min(right.0), left.1 && right.1)
            }
        }
    }
}
