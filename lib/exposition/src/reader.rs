//! Reads an answer as it arrives, and keeps what the filters select.

use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::Arc;

use crate::line::{ParsedSample, content, name_length, parse_value, take_line};
use crate::{
    CompiledMatcher, Fault, Filter, MAX_LINE, Selection, Series, TextError, TooManySeries,
};

/// The work that the matchers may do on one answer. A step takes a few nanoseconds at most.
const MAX_STEPS: usize = 50_000_000;
/// The same for one line, during which the caller can do nothing else. An expression of 64 states on a label of 100
/// bytes takes 6,500.
const MAX_LINE_STEPS: usize = 500_000;

/// What one filter selects from an answer.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Selected {
    /// Sorted, so the order in the answer does not matter.
    pub series: Vec<Series>,
    /// One for each of `series`.
    pub values: Vec<f64>,
}

/// Reads one answer for several filters. It holds one line and the selected series.
///
/// For speed, a line whose metric no filter selects is not read beyond its `{`. The first sample is always read in
/// full, so another format is an error. As in Prometheus, the last line needs no line feed, and `# EOF`
/// is a comment. So the caller has to notice an answer that was cut off.
#[derive(Debug)]
pub struct Reader {
    /// The start of a line whose end has not arrived.
    pending: Vec<u8>,
    lines_read: u64,
    error: Option<TextError>,
    samples: Samples,
}

#[derive(Debug)]
struct Samples {
    outputs: Vec<Output>,
    /// Name of the previous sample; empty before the first. The next one mostly has the same.
    name: Vec<u8>,
    /// The outputs and their selectors that accept `name`.
    candidates: Vec<(usize, u8)>,
    sample: ParsedSample,
    budget: Budget,
    /// Sum of [`series_memory`] over all outputs.
    series_memory: usize,
}

#[derive(Debug)]
struct Output {
    filter: Arc<Filter>,
    max_series: usize,
    is_summed: bool,
    found: Result<BTreeMap<Series, f64>, TooManySeries>,
}

impl Reader {
    /// Takes each filter with the most series that it may select. [`Selection::MAX_SERIES`] applies too.
    pub fn new(filters: Vec<(Arc<Filter>, usize)>) -> Self {
        let outputs = filters.into_iter().map(|(filter, max_series)| Output {
            filter,
            max_series: max_series.min(Selection::MAX_SERIES),
            is_summed: false,
            found: Ok(BTreeMap::new()),
        });
        Self {
            pending: Vec::new(),
            lines_read: 0,
            error: None,
            samples: Samples {
                outputs: outputs.collect(),
                name: Vec::new(),
                candidates: Vec::new(),
                sample: ParsedSample::default(),
                budget: Budget {
                    of_answer: MAX_STEPS,
                    of_line: MAX_LINE_STEPS,
                },
                series_memory: 0,
            },
        }
    }

    /// Reads the next part of the answer. It may end anywhere.
    ///
    /// # Errors
    /// Returns the first fault of the answer. All later calls return it too.
    pub fn feed(&mut self, mut chunk: &[u8]) -> Result<(), TextError> {
        while self.error.is_none() && !chunk.is_empty() {
            self.error = self.read_part(take_line(&mut chunk)).err().map(|fault| {
                let line = self.lines_read + 1;
                TextError { line, fault }
            });
        }
        self.error.map_or(Ok(()), Err)
    }

    /// Ends the answer, and returns one result for each filter.
    ///
    /// # Errors
    /// Returns the first fault of the answer.
    pub fn finish(mut self) -> Result<Vec<Result<Selected, TooManySeries>>, TextError> {
        self.feed(b"\n")?;
        let results = self.samples.outputs.into_iter().map(|output| {
            let (series, values) = output.found?.into_iter().unzip();
            Ok(Selected { series, values })
        });
        Ok(results.collect())
    }

    /// Returns an estimate of the bytes that it holds now, without its filters.
    pub fn memory(&self) -> usize {
        let samples = &self.samples;
        let lists = samples.outputs.capacity() * size_of::<Output>()
            + samples.candidates.capacity() * size_of::<(usize, u8)>();
        let line = self.pending.capacity() + samples.name.capacity() + samples.sample.memory();
        lists + line + samples.series_memory
    }

    /// Reads a line or a part of one.
    fn read_part(&mut self, part: &[u8]) -> Result<(), Fault> {
        let is_end = part.ends_with(b"\n");
        if self.pending.len() + part.len() - usize::from(is_end) > MAX_LINE {
            return Err(Fault::TooLong);
        }
        let line = if is_end && self.pending.is_empty() {
            part
        } else {
            self.pending.extend_from_slice(part);
            &self.pending
        };
        if is_end {
            let line = content(line, self.lines_read + 1)?;
            if !matches!(line, [] | [b'#', ..]) {
                self.samples.read(line)?;
            }
            self.pending.clear();
            self.lines_read += 1;
        }
        Ok(())
    }
}

impl Samples {
    fn read(&mut self, line: &[u8]) -> Result<(), Fault> {
        if !self.name.is_empty() && self.candidates.is_empty() {
            let rest = line.strip_prefix(self.name.as_slice());
            if matches!(rest, Some([b'{', ..])) {
                return Ok(());
            }
        }
        self.budget.of_line = MAX_LINE_STEPS;
        let (name, rest) = line.split_at(name_length(line));
        let is_first = self.name.is_empty();
        if is_first || name.is_empty() || !matches!(rest, [b'{' | b' ', ..]) {
            self.sample.parse(line)?;
            if self.name != self.sample.name().as_bytes() {
                self.sample.name().as_bytes().clone_into(&mut self.name);
                self.find_candidates()?;
            }
        } else {
            if self.name != name {
                name.clone_into(&mut self.name);
                self.find_candidates()?;
            }
            if self.candidates.is_empty() {
                return check_without_labels(rest);
            }
            self.sample.parse(line)?;
        }
        self.select(line.len())
    }

    fn find_candidates(&mut self) -> Result<(), Fault> {
        self.candidates.clear();
        let name = str::from_utf8(&self.name).map_err(|_| Fault::Encoding)?;
        let outputs = self.outputs.iter().enumerate();
        for (index, output) in outputs.filter(|(_, output)| output.found.is_ok()) {
            for (position, selector) in (0..).zip(&output.filter.selectors) {
                if self.budget.all_match(&selector.of_name, |_| name)? {
                    self.candidates.push((index, position));
                }
            }
        }
        Ok(())
    }

    /// Adds the parsed sample to the candidates that accept its labels.
    fn select(&mut self, length: usize) -> Result<(), Fault> {
        for &(index, position) in &self.candidates {
            self.budget.spend(1)?;
            let output = &mut self.outputs[index];
            let Ok(found) = &mut output.found else {
                continue;
            };
            let matchers = &output.filter.selectors[usize::from(position)].of_labels;
            if !self
                .budget
                .all_match(matchers, |label| self.sample.label(label))?
            {
                continue;
            }
            // Duplicates count against no other limit.
            self.budget.spend(length)?;
            let mut series = output.filter.series(position, &self.sample);
            if output.is_summed {
                series.other_labels = Series::SUMMED;
            }
            match found.entry(series) {
                Entry::Vacant(entry) => {
                    self.series_memory += series_memory(entry.key());
                    entry.insert(self.sample.value);
                }
                Entry::Occupied(sum) if output.is_summed => *sum.into_mut() += self.sample.value,
                Entry::Occupied(_) => {}
            }
            if found.len() > output.max_series && output.filter.sums_if_too_many {
                self.series_memory -= found.keys().map(series_memory).sum::<usize>();
                *found = summed(std::mem::take(found));
                self.series_memory += found.keys().map(series_memory).sum::<usize>();
                output.is_summed = true;
            }
            if found.len() > output.max_series {
                self.series_memory -= found.keys().map(series_memory).sum::<usize>();
                output.found = Err(TooManySeries);
            }
        }
        Ok(())
    }
}

/// Adds up the series that differ only in labels that are not kept.
fn summed(all: BTreeMap<Series, f64>) -> BTreeMap<Series, f64> {
    let mut sums: BTreeMap<Series, f64> = BTreeMap::new();
    for (mut series, value) in all {
        series.other_labels = Series::SUMMED;
        *sums.entry(series).or_default() += value;
    }
    sums
}

/// Estimates the bytes of a series in a map. Its nodes may be half empty, and allocations are rounded up.
fn series_memory(series: &Series) -> usize {
    let labels = series
        .labels
        .iter()
        .map(|value| 2 * size_of::<Box<str>>() + value.len());
    2 * size_of::<(Series, f64)>() + labels.sum::<usize>()
}

/// Checks what follows the name of a metric that is not selected, unless it has labels. Prose would pass otherwise.
fn check_without_labels(rest: &[u8]) -> Result<(), Fault> {
    if rest.trim_ascii_start().starts_with(b"{") {
        return Ok(());
    }
    parse_value(str::from_utf8(rest).map_err(|_| Fault::Encoding)?).map(drop)
}

/// The steps that are left.
#[derive(Debug)]
struct Budget {
    of_answer: usize,
    of_line: usize,
}

impl Budget {
    fn spend(&mut self, steps: usize) -> Result<(), Fault> {
        for left in [&mut self.of_answer, &mut self.of_line] {
            *left = left.checked_sub(steps).ok_or(Fault::TooMuchWork)?;
        }
        Ok(())
    }

    fn all_match<'a>(
        &mut self,
        matchers: &[CompiledMatcher],
        value_of: impl Fn(&str) -> &'a str,
    ) -> Result<bool, Fault> {
        self.spend(1)?;
        for matcher in matchers {
            let value = value_of(matcher.label());
            self.spend(matcher.steps(value))?;
            if !matcher.matches_normalised(value) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
