//! Computes the value of a query's tree.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use neap_exposition::Selection;

use crate::histogram::{self, BOUND_LABEL};
use crate::operator::Operator;
use crate::range::{RangeFunction, Window};
use crate::statistic::Statistic;
use crate::tree::{Mapping, Node, Selector};
use crate::vector::{Grouping, Labels, Sample, Steps, drop_names, group};
use crate::{EvaluationError, PodScrapes};

type Outcome<'a> = Result<Vec<Sample<'a>>, EvaluationError>;

/// One evaluation of a query.
pub(crate) struct Evaluation<'a, 'b> {
    pub(crate) selection: &'b Selection,
    pub(crate) pods: &'b [PodScrapes<'a>],
    pub(crate) steps: Steps<'b>,
}

impl<'a> Evaluation<'a, '_> {
    /// Returns the series of a node. The limit on operators bounds the recursion.
    pub(crate) fn vector(&mut self, node: &Node) -> Outcome<'a> {
        self.steps.charge(1)?;
        match node {
            Node::Constant(value) => Ok(vec![Sample {
                labels: Labels::default(),
                value: *value,
            }]),
            Node::Instant(selector) => self.instant(selector),
            Node::Range(function, selector, window) => self.range(*function, selector, *window),
            Node::Aggregate {
                statistic,
                by,
                operand,
            } => {
                let samples = self.vector(operand)?;
                self.aggregate(*statistic, by, &samples)
            }
            Node::Map(mapping, operand) => {
                let samples = self.vector(operand)?;
                self.map(*mapping, samples)
            }
            Node::Binary(operator, left, right) => {
                let (left, right) = (self.vector(left)?, self.vector(right)?);
                self.binary(*operator, &left, &right)
            }
            Node::Or(left, right) => {
                let (left, right) = (self.vector(left)?, self.vector(right)?);
                self.or(left, right)
            }
            Node::HistogramQuantile(level, operand) => {
                let samples = self.vector(operand)?;
                match self
                    .selection
                    .labels
                    .iter()
                    .position(|label| label == BOUND_LABEL)
                {
                    Some(label) => histogram::quantiles(*level, &samples, label, &mut self.steps),
                    None => Ok(Vec::new()),
                }
            }
        }
    }

    fn selects(
        &mut self,
        selector: &Selector,
        pod: &PodScrapes<'_>,
    ) -> Result<bool, EvaluationError> {
        self.steps
            .charge(1 + selector.steps(pod.name, pod.namespace))?;
        Ok(selector.selects_pod(pod.name, pod.namespace))
    }

    fn instant(&mut self, selector: &Selector) -> Outcome<'a> {
        let mut output = Vec::new();
        for pod in self.pods {
            let (true, Some(scrape)) = (self.selects(selector, pod)?, pod.scrapes.last()) else {
                continue;
            };
            self.steps.charge(scrape.series.len())?;
            for (series, &value) in scrape.series.iter().zip(scrape.values.iter()) {
                if series.selector == selector.index {
                    output.push(Sample {
                        labels: Labels::new(pod, series),
                        value,
                    });
                }
            }
        }
        Ok(output)
    }

    fn range(
        &mut self,
        function: RangeFunction,
        selector: &Selector,
        length: Duration,
    ) -> Outcome<'a> {
        let mut window = Window::new(function, selector.index, length);
        let mut output = Vec::new();
        for pod in self.pods {
            if self.selects(selector, pod)? {
                window.evaluate(pod, &mut output, &mut self.steps)?;
            }
        }
        if function.keeps_name() {
            Ok(output)
        } else {
            drop_names(output, &mut self.steps)
        }
    }

    fn aggregate(
        &mut self,
        statistic: Statistic,
        by: &[String],
        samples: &[Sample<'a>],
    ) -> Outcome<'a> {
        self.steps.charge_labels(samples)?;
        let grouping = Grouping::new(by, self.selection);
        group(
            samples
                .iter()
                .map(|sample| (sample.labels.grouped(grouping), sample.value)),
        )
        .into_iter()
        .map(|(labels, mut values)| {
            self.steps.charge(statistic.extra_steps(values.len()))?;
            Ok(Sample {
                labels,
                value: statistic.of(&mut values),
            })
        })
        .collect()
    }

    fn map(&mut self, mapping: Mapping, mut samples: Vec<Sample<'a>>) -> Outcome<'a> {
        self.steps.charge(samples.len())?;
        samples.retain_mut(|sample| {
            mapping
                .apply(sample.value)
                .map(|value| sample.value = value)
                .is_some()
        });
        if mapping.keeps_name() {
            Ok(samples)
        } else {
            drop_names(samples, &mut self.steps)
        }
    }

    fn binary(
        &mut self,
        operator: Operator,
        left: &[Sample<'a>],
        right: &[Sample<'a>],
    ) -> Outcome<'a> {
        let mut output = Vec::new();
        // Prometheus does not check for duplicates either if nothing can match.
        if left.is_empty() || right.is_empty() {
            return Ok(output);
        }
        self.steps.charge_labels(left)?;
        self.steps.charge_labels(right)?;
        let mut partners = HashMap::with_capacity(right.len());
        for sample in right {
            if partners
                .insert(sample.labels.without_name(), (sample.value, false))
                .is_some()
            {
                return Err(EvaluationError::ManyToMany);
            }
        }
        for sample in left {
            let nameless = sample.labels.without_name();
            let Some((partner, is_taken)) = partners.get_mut(&nameless) else {
                continue;
            };
            let Some(value) = operator.apply(sample.value, *partner, sample.value) else {
                continue;
            };
            if std::mem::replace(is_taken, true) {
                return Err(EvaluationError::ManyToOne);
            }
            let labels = if operator.keeps_name() {
                sample.labels
            } else {
                nameless
            };
            output.push(Sample { labels, value });
        }
        Ok(output)
    }

    fn or(&mut self, mut left: Vec<Sample<'a>>, right: Vec<Sample<'a>>) -> Outcome<'a> {
        self.steps.charge_labels(&left)?;
        self.steps.charge_labels(&right)?;
        let present: HashSet<_> = left
            .iter()
            .map(|sample| sample.labels.without_name())
            .collect();
        left.extend(
            right
                .into_iter()
                .filter(|sample| !present.contains(&sample.labels.without_name())),
        );
        Ok(left)
    }
}
