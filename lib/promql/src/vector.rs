//! Instant vectors, and the budget of an evaluation.

use std::collections::{HashMap, HashSet};
use std::hash::{Hash, Hasher};

use neap_exposition::{Selection, Series};

use crate::{Element, EvaluationError, NAMESPACE_LABEL, POD_LABEL, PodScrapes};

/// The steps that an evaluation has left.
pub(crate) struct Steps<'a>(pub(crate) &'a mut u64);

impl Steps<'_> {
    /// Pays for work before it is done.
    pub(crate) fn charge(&mut self, steps: usize) -> Result<(), EvaluationError> {
        let left = self.0.checked_sub(steps as u64);
        *self.0 = left.unwrap_or(0);
        left.map(drop).ok_or(EvaluationError::TooManySteps)
    }

    /// Pays for hashing or copying the labels of each sample.
    pub(crate) fn charge_labels(&mut self, samples: &[Sample<'_>]) -> Result<(), EvaluationError> {
        samples
            .iter()
            .try_for_each(|sample| self.charge(sample.labels.steps()))
    }
}

/// One series of an instant vector.
#[derive(Clone, Copy)]
pub(crate) struct Sample<'a> {
    pub(crate) labels: Labels<'a>,
    pub(crate) value: f64,
}

/// The labels of a series. They are borrowed from its scrape, so no operator copies a text.
#[derive(Clone, Copy, Default)]
pub(crate) struct Labels<'a> {
    name: Option<u64>,
    pod: &'a str,
    namespace: &'a str,
    kept: &'a [Box<str>],
    /// One bit for each of `kept` that no operator has removed.
    visible: u8,
    other: u64,
}

const _: () = assert!(Selection::MAX_LABELS <= u8::BITS as usize);

/// Which labels an aggregation keeps.
#[derive(Clone, Copy, Default)]
pub(crate) struct Grouping {
    pod: bool,
    namespace: bool,
    kept: u8,
}

impl Grouping {
    pub(crate) fn new(by: &[String], selection: &Selection) -> Self {
        let has = |label: &str| by.iter().any(|name| name == label);
        let kept = selection
            .labels
            .iter()
            .enumerate()
            .filter(|(_, label)| has(label));
        Self {
            pod: has(POD_LABEL),
            namespace: has(NAMESPACE_LABEL),
            kept: kept.fold(0, |bits, (index, _)| bits | 1 << index),
        }
    }
}

impl<'a> Labels<'a> {
    pub(crate) fn new(pod: &PodScrapes<'a>, series: &'a Series) -> Self {
        Self {
            name: Some(series.name),
            pod: pod.name,
            namespace: pod.namespace,
            kept: &series.labels,
            visible: u8::MAX,
            other: series.other_labels,
        }
    }

    /// Returns the value of a label of the selection; empty if the series lacks it.
    pub(crate) fn kept(&self, index: usize) -> &'a str {
        match self.kept.get(index) {
            Some(value) if self.visible & 1 << index != 0 => value,
            _ => "",
        }
    }

    pub(crate) fn without_kept(self, index: usize) -> Self {
        Self {
            visible: self.visible & !(1 << index),
            ..self
        }
    }

    pub(crate) fn without_name(self) -> Self {
        Self { name: None, ..self }
    }

    pub(crate) fn grouped(self, grouping: Grouping) -> Self {
        Self {
            pod: if grouping.pod { self.pod } else { "" },
            namespace: if grouping.namespace {
                self.namespace
            } else {
                ""
            },
            kept: self.kept,
            visible: self.visible & grouping.kept,
            ..Self::default()
        }
    }

    /// Returns the steps for hashing or copying the labels, which takes longer than reading a sample.
    pub(crate) fn steps(&self) -> usize {
        let kept: usize = self.kept.iter().map(|value| value.len()).sum();
        4 + (self.pod.len() + self.namespace.len() + kept) / 16
    }

    fn all_kept(&self) -> impl Iterator<Item = &'a str> {
        (0..Selection::MAX_LABELS).map(|index| self.kept(index))
    }

    fn fixed(&self) -> (Option<u64>, u64, &'a str, &'a str) {
        (self.name, self.other, self.pod, self.namespace)
    }
}

impl PartialEq for Labels<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.fixed() == other.fixed() && self.all_kept().eq(other.all_kept())
    }
}

impl Eq for Labels<'_> {}

impl Hash for Labels<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.fixed().hash(state);
        for label in self
            .all_kept()
            .enumerate()
            .filter(|(_, value)| !value.is_empty())
        {
            label.hash(state);
        }
    }
}

impl Sample<'_> {
    pub(crate) fn to_element(self, selection: &Selection) -> Element {
        let kept = selection
            .labels
            .iter()
            .map(String::as_str)
            .zip(self.labels.all_kept());
        let mut labels: Vec<_> = [
            (POD_LABEL, self.labels.pod),
            (NAMESPACE_LABEL, self.labels.namespace),
        ]
        .into_iter()
        .chain(kept)
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
        labels.sort_unstable();
        Element {
            labels,
            value: self.value,
        }
    }
}

/// Removes the names of the metrics. That fails if only their names tell two series apart.
pub(crate) fn drop_names<'a>(
    mut samples: Vec<Sample<'a>>,
    steps: &mut Steps<'_>,
) -> Result<Vec<Sample<'a>>, EvaluationError> {
    let names_differ = samples
        .windows(2)
        .any(|pair| pair[0].labels.name != pair[1].labels.name);
    for sample in &mut samples {
        sample.labels.name = None;
    }
    if names_differ {
        steps.charge_labels(&samples)?;
        let mut seen = HashSet::with_capacity(samples.len());
        if !samples.iter().all(|sample| seen.insert(sample.labels)) {
            return Err(EvaluationError::DuplicateLabels);
        }
    }
    Ok(samples)
}

/// Collects the items that have equal labels. The groups are in the order of their first items.
pub(crate) fn group<'a, T>(
    items: impl Iterator<Item = (Labels<'a>, T)>,
) -> Vec<(Labels<'a>, Vec<T>)> {
    let mut groups: Vec<(Labels<'a>, Vec<T>)> = Vec::new();
    let mut positions = HashMap::new();
    for (labels, item) in items {
        match groups.last_mut() {
            // Most aggregations have one group, or one for each pod.
            Some((last, members)) if *last == labels => members.push(item),
            _ => {
                let position = *positions.entry(labels).or_insert_with(|| {
                    groups.push((labels, Vec::new()));
                    groups.len() - 1
                });
                groups[position].1.push(item);
            }
        }
    }
    groups
}
