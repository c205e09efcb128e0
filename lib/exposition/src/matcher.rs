//! Compares the value of a label with a [`Matcher`].

use regex_lite::{Regex, RegexBuilder};

use crate::bound::{is_bound, normalised};
use crate::{MatchOp, Matcher, Selection, SelectionError};

/// Size of one state of a compiled expression in regex-lite.
const STATE_BYTES: usize = 32;
/// A slot holds two positions, in each of two tables.
const SLOT_BYTES: usize = 32;
/// What a compiled expression needs whatever its size.
const ENGINE_BYTES: usize = 1_024;
const MAX_STATES: usize = 512;
const MAX_NESTING: u32 = 24;
/// Limit of [`CompiledMatcher::slots`] for all matchers of a selection. It amounts to 256 KiB.
pub(crate) const MAX_SLOTS: usize = 8_192;

/// A valid [`Matcher`].
#[derive(Clone, Debug)]
pub struct CompiledMatcher {
    matcher: Matcher,
    pattern: Option<Pattern>,
}

#[derive(Clone, Debug)]
struct Pattern {
    regex: Regex,
    /// Every match starts with this. It spares most names of metrics the slow engine.
    prefix: Box<str>,
    /// Upper bound of the number of states.
    states: usize,
}

impl PartialEq for CompiledMatcher {
    fn eq(&self, other: &Self) -> bool {
        self.matcher == other.matcher
    }
}

impl Eq for CompiledMatcher {}

impl CompiledMatcher {
    /// Checks and compiles a matcher.
    ///
    /// # Errors
    /// Returns an error if a text is too long, or a regular expression is invalid or too large.
    pub fn new(matcher: &Matcher) -> Result<Self, SelectionError> {
        check_length(&matcher.label)?;
        check_length(&matcher.value)?;
        let mut matcher = matcher.clone();
        let pattern = match matcher.op {
            MatchOp::Matches | MatchOp::NotMatches => Some(Pattern::new(&matcher.value)?),
            MatchOp::Equal | MatchOp::NotEqual => None,
        };
        if pattern.is_none() && is_bound(&matcher.label) {
            matcher.value = normalised(&matcher.value).into_owned();
        }
        let compiled = Self { matcher, pattern };
        if compiled.slots() > MAX_SLOTS {
            return Err(SelectionError::RegexTooLarge);
        }
        Ok(compiled)
    }

    /// Returns whether a value satisfies the matcher. An absent label has the empty value.
    ///
    /// A number in `le` or `quantile` is compared in the spelling of Prometheus 3, such as `1.0`.
    pub fn matches(&self, value: &str) -> bool {
        if is_bound(self.label()) {
            self.matches_normalised(&normalised(value))
        } else {
            self.matches_normalised(value)
        }
    }

    /// Returns the name of the label.
    pub fn label(&self) -> &str {
        &self.matcher.label
    }

    pub(crate) fn matches_normalised(&self, value: &str) -> bool {
        let is_found = match &self.pattern {
            None => value == self.matcher.value,
            Some(pattern) => value.starts_with(&*pattern.prefix) && pattern.regex.is_match(value),
        };
        is_found == matches!(self.matcher.op, MatchOp::Equal | MatchOp::Matches)
    }

    /// Returns the most work that matching can take. A step is one state of an expression at one byte.
    pub fn steps(&self, value: &str) -> usize {
        match &self.pattern {
            Some(pattern) if value.starts_with(&*pattern.prefix) => {
                pattern.states * (value.len() + 1)
            }
            _ => 1,
        }
    }

    /// Returns an upper estimate of the bytes that it holds, with the tables of the engine.
    pub(crate) fn memory(&self) -> usize {
        let texts = self.matcher.label.len() + self.matcher.value.len();
        let engine = self.pattern.as_ref().map_or(0, |pattern| {
            ENGINE_BYTES + 2 * texts + 4 * STATE_BYTES * pattern.states + SLOT_BYTES * self.slots()
        });
        size_of::<Self>() + texts + engine
    }

    /// Returns the size of the engine's table, which has a slot for each group in each state.
    pub(crate) fn slots(&self) -> usize {
        self.pattern
            .as_ref()
            .map_or(0, |pattern| pattern.states * pattern.regex.captures_len())
    }
}

pub(crate) fn check_length(text: &str) -> Result<(), SelectionError> {
    if text.len() > Selection::MAX_TEXT {
        return Err(SelectionError::TooLong(text.len()));
    }
    Ok(())
}

impl Pattern {
    fn new(text: &str) -> Result<Self, SelectionError> {
        let build = |pattern: &str, states: usize| {
            RegexBuilder::new(pattern)
                .dot_matches_new_line(true)
                .nest_limit(MAX_NESTING)
                .size_limit(states * STATE_BYTES)
                .build()
                .map_err(|error| SelectionError::Regex {
                    pattern: text.to_owned(),
                    reason: error.to_string(),
                })
        };
        // It must be valid by itself: `a)|(b` would close the group that holds it between the anchors.
        build(text, MAX_STATES)?;
        let anchored = format!(r"\A(?:{text})\z");
        // The library does not report the size, so it is the lowest limit that suffices.
        let mut states = 16;
        let regex = loop {
            match build(&anchored, states) {
                Err(_) if states < MAX_STATES => states *= 2,
                result => break result?,
            }
        };
        Ok(Self {
            regex,
            prefix: literal_prefix(text).into(),
            states,
        })
    }
}

/// Returns text with which every match of a valid expression starts. In doubt it is empty.
fn literal_prefix(pattern: &str) -> &str {
    let is_plain = |sign: char| sign.is_ascii_alphanumeric() || matches!(sign, '_' | ':');
    // Escapes, flags and classes can change what a parenthesis means.
    let has_flags = pattern
        .split("(?")
        .skip(1)
        .any(|rest| !rest.starts_with(':'));
    let has_odd_class = pattern
        .split('[')
        .skip(1)
        .any(|rest| rest.starts_with(']') || !rest.trim_start_matches(is_plain).starts_with(']'));
    if pattern.contains('\\') || has_flags || has_odd_class {
        return "";
    }
    let mut depth = 0;
    for sign in pattern.chars() {
        match sign {
            '(' => depth += 1,
            ')' => depth -= 1,
            '|' if depth == 0 => return "",
            _ => {}
        }
    }
    let rest = pattern.trim_start_matches(is_plain);
    let is_last_optional = rest.starts_with(['?', '*', '+', '{']);
    &pattern[..(pattern.len() - rest.len()).saturating_sub(usize::from(is_last_optional))]
}
