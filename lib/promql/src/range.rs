//! Functions of the samples in a window.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use neap_exposition::Series;

use crate::statistic::Statistic;
use crate::vector::{Labels, Sample, Steps};
use crate::{EvaluationError, PodScrapes};

/// A function that takes a range selector.
#[derive(Clone, Copy)]
pub(crate) enum RangeFunction {
    Rate,
    Irate,
    Increase,
    Last,
    OverTime(Statistic),
}

impl RangeFunction {
    pub(crate) fn needs_two_samples(self) -> bool {
        matches!(self, Self::Rate | Self::Irate | Self::Increase)
    }

    pub(crate) fn keeps_name(self) -> bool {
        matches!(self, Self::Last)
    }
}

/// The samples of one series in a window. Ages are in milliseconds before the window's end.
struct Column<'a> {
    series: &'a Series,
    values: Vec<f64>,
    first_age: u64,
    second_last_age: u64,
    last_age: u64,
}

/// Evaluates one range function for one pod after the other, with the same buffers.
pub(crate) struct Window<'a> {
    function: RangeFunction,
    selector: u8,
    length: Duration,
    columns: Vec<Column<'a>>,
    column_of: HashMap<&'a Series, usize>,
    /// For each selected series of the current list, its index there and its column.
    positions: Vec<(usize, usize)>,
    spare: Vec<Vec<f64>>,
}

impl<'a> Window<'a> {
    pub(crate) fn new(function: RangeFunction, selector: u8, length: Duration) -> Self {
        Self {
            function,
            selector,
            length,
            columns: Vec::new(),
            column_of: HashMap::new(),
            positions: Vec::new(),
            spare: Vec::new(),
        }
    }

    /// Appends the results of a pod to `output`.
    pub(crate) fn evaluate(
        &mut self,
        pod: &PodScrapes<'a>,
        output: &mut Vec<Sample<'a>>,
        steps: &mut Steps<'_>,
    ) -> Result<(), EvaluationError> {
        self.fill_columns(pod, steps)?;
        for mut column in self.columns.drain(..) {
            // Clearing the table would take as long as its largest pod needed, for every pod after that one.
            self.column_of.remove(column.series);
            if let RangeFunction::OverTime(statistic) = self.function {
                steps.charge(statistic.extra_steps(column.values.len()))?;
            }
            if let Some(value) = column.apply(self.function, self.length) {
                output.push(Sample {
                    labels: Labels::new(pod, column.series),
                    value,
                });
            }
            column.values.clear();
            self.spare.push(column.values);
        }
        Ok(())
    }

    fn fill_columns(
        &mut self,
        pod: &PodScrapes<'a>,
        steps: &mut Steps<'_>,
    ) -> Result<(), EvaluationError> {
        let Some(end_ms) = pod.scrapes.last().map(|scrape| scrape.at_ms) else {
            return Ok(());
        };
        // A sample that lies exactly on the window's start is outside of it.
        let start_ms = end_ms.saturating_sub(self.length.as_millis() as i64);
        let first = pod
            .scrapes
            .partition_point(|scrape| scrape.at_ms <= start_ms);
        let mut list = None;
        for scrape in &pod.scrapes[first..] {
            if !list.is_some_and(|list| Arc::ptr_eq(list, &scrape.series)) {
                self.find_positions(pod, &scrape.series, steps)?;
                list = Some(&scrape.series);
            }
            steps.charge(1 + self.positions.len())?;
            let age = end_ms.abs_diff(scrape.at_ms);
            for &(index, column) in &self.positions {
                if let Some(&value) = scrape.values.get(index) {
                    self.columns[column].push(age, value);
                }
            }
        }
        Ok(())
    }

    fn find_positions(
        &mut self,
        pod: &PodScrapes<'a>,
        list: &'a [Series],
        steps: &mut Steps<'_>,
    ) -> Result<(), EvaluationError> {
        steps.charge(list.len())?;
        self.positions.clear();
        for (index, series) in list.iter().enumerate() {
            if series.selector != self.selector {
                continue;
            }
            steps.charge(Labels::new(pod, series).steps())?;
            let column = *self.column_of.entry(series).or_insert_with(|| {
                self.columns.push(Column {
                    series,
                    values: self.spare.pop().unwrap_or_default(),
                    first_age: 0,
                    second_last_age: 0,
                    last_age: 0,
                });
                self.columns.len() - 1
            });
            self.positions.push((index, column));
        }
        Ok(())
    }
}

impl Column<'_> {
    fn push(&mut self, age: u64, value: f64) {
        if self.values.is_empty() {
            self.first_age = age;
        } else if age >= self.last_age {
            // Prometheus also ignores a sample that is not newer than the one before it.
            return;
        }
        self.second_last_age = self.last_age;
        self.last_age = age;
        self.values.push(value);
    }

    fn apply(&mut self, function: RangeFunction, window: Duration) -> Option<f64> {
        let last = *self.values.last()?;
        match function {
            RangeFunction::Rate => Some(self.increase(window)? / window.as_secs_f64()),
            RangeFunction::Increase => self.increase(window),
            RangeFunction::Irate => {
                let [before, _] = *self.values.last_chunk()?;
                let growth = if last < before { last } else { last - before };
                Some(growth / seconds(self.second_last_age - self.last_age))
            }
            RangeFunction::Last => Some(last),
            RangeFunction::OverTime(statistic) => Some(statistic.of(&mut self.values)),
        }
    }

    /// Returns how much a counter grew, extrapolated to the ends of the window as Prometheus 3 does it.
    fn increase(&self, window: Duration) -> Option<f64> {
        let [first, .., last] = self.values[..] else {
            return None;
        };
        let resets = self.values.windows(2).filter(|pair| pair[1] < pair[0]);
        let growth = resets.fold(last - first, |growth, pair| growth + pair[0]);

        let covered = seconds(self.first_age - self.last_age);
        let interval = covered / (self.values.len() - 1) as f64;
        // If a sample is missing at an end of the window, the series began or ended about half an interval away.
        let extension = |gap: f64| {
            if gap >= interval * 1.1 {
                interval / 2.0
            } else {
                gap
            }
        };
        let mut before = extension(seconds(
            (window.as_millis() as u64).saturating_sub(self.first_age),
        ));
        if growth > 0.0 && first >= 0.0 {
            // The counter was never below zero.
            before = before.min(covered * (first / growth));
        }
        let after = extension(seconds(self.last_age));
        Some(growth * ((covered + before + after) / covered))
    }
}

fn seconds(milliseconds: u64) -> f64 {
    milliseconds as f64 / 1000.0
}
