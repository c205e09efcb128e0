//! Decides which samples a [`Selection`] needs, and what is kept of them.

use crate::digest::digest;
use crate::line::ParsedSample;
use crate::matcher::{MAX_SLOTS, check_length};
use crate::{CompiledMatcher, Matcher, NAME_LABEL, Selection, SelectionError, Series};

/// A valid [`Selection`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter {
    pub(crate) selectors: Vec<Selector>,
    labels: Vec<String>,
    pub(crate) sums_if_too_many: bool,
    memory: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Selector {
    pub(crate) of_name: Vec<CompiledMatcher>,
    pub(crate) of_labels: Vec<CompiledMatcher>,
}

impl Filter {
    /// Checks and compiles a selection.
    ///
    /// # Errors
    /// Returns an error if it exceeds a limit, or a regular expression is invalid.
    pub fn new(selection: &Selection) -> Result<Self, SelectionError> {
        let Selection {
            selectors, labels, ..
        } = selection;
        check_count("selectors", selectors.len(), Selection::MAX_SELECTORS)?;
        check_count("labels to keep", labels.len(), Selection::MAX_LABELS)?;
        labels.iter().try_for_each(|label| check_length(label))?;
        let mut slots = 0;
        let selectors = selectors
            .iter()
            .map(|matchers| Selector::new(matchers, &mut slots));
        let selectors = selectors.collect::<Result<Vec<_>, _>>()?;
        let matchers = selectors
            .iter()
            .flat_map(|selector| selector.of_name.iter().chain(&selector.of_labels));
        // Lists have spare room.
        let lists = selectors.len() * (size_of::<Selector>() + 8 * size_of::<CompiledMatcher>());
        let texts = labels.iter().map(|label| size_of::<String>() + label.len());
        Ok(Self {
            memory: lists
                + matchers
                    .map(CompiledMatcher::memory)
                    .chain(texts)
                    .sum::<usize>(),
            selectors,
            labels: labels.clone(),
            sums_if_too_many: selection.sums_if_too_many,
        })
    }

    /// Returns an upper estimate of the bytes that it holds while one thread uses it.
    pub fn memory(&self) -> usize {
        self.memory
    }

    /// Returns the identity of a sample that belongs to a selector.
    pub(crate) fn series(&self, selector: u8, sample: &ParsedSample) -> Series {
        let mut others = sample
            .labels()
            .filter(|(name, _)| !self.labels.iter().any(|kept| kept == name))
            .flat_map(|(name, value)| [name, value])
            .peekable();
        let kept = self.labels.iter().map(|name| match name.as_str() {
            NAME_LABEL => shortened(sample.name()),
            name => shortened(sample.label(name)),
        });
        Series {
            selector,
            labels: kept.collect(),
            name: digest([sample.name()]),
            other_labels: match others.peek() {
                None => 0,
                Some(_) => digest(others).max(1),
            },
        }
    }
}

impl Selector {
    fn new(matchers: &[Matcher], slots: &mut usize) -> Result<Self, SelectionError> {
        check_count(
            "matchers in a selector",
            matchers.len(),
            Selection::MAX_MATCHERS,
        )?;
        let compiled = matchers.iter().map(CompiledMatcher::new);
        let mut compiled = compiled.collect::<Result<Vec<_>, _>>()?;
        *slots += compiled.iter().map(CompiledMatcher::slots).sum::<usize>();
        if *slots > MAX_SLOTS {
            return Err(SelectionError::RegexTooLarge);
        }
        // The cheap ones go first.
        compiled.sort_by_key(CompiledMatcher::slots);
        let (of_name, of_labels) = compiled
            .into_iter()
            .partition(|matcher| matcher.label() == NAME_LABEL);
        Ok(Self { of_name, of_labels })
    }
}

fn check_count(what: &'static str, found: usize, limit: usize) -> Result<(), SelectionError> {
    if found > limit {
        return Err(SelectionError::TooMany { what, found, limit });
    }
    Ok(())
}

/// Cuts a value to [`Selection::MAX_TEXT`]. A digest at its end keeps different values apart.
fn shortened(value: &str) -> Box<str> {
    if value.len() <= Selection::MAX_TEXT {
        return value.into();
    }
    let end = format!("...{:016x}", digest([value]));
    let start = &value[..value.floor_char_boundary(Selection::MAX_TEXT - end.len())];
    format!("{start}{end}").into()
}
