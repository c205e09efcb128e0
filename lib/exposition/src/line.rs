//! The syntax of one line, in the text formats 0.0.4 and 1.0.0 and in OpenMetrics.

use std::io::BufRead;
use std::ops::Range;

use crate::bound::{is_bound, write_bound};
use crate::{Fault, NAME_LABEL};

/// Maximum length of a line in bytes, without its line feed.
pub const MAX_LINE: usize = 64 * 1024;
/// Maximum number of labels of a sample.
pub const MAX_SAMPLE_LABELS: usize = 128;

/// Labels that the pod's identity supplies.
const TARGET_LABELS: [&str; 2] = ["namespace", "pod"];
const BLANKS: [char; 2] = [' ', '\t'];

/// Splits off the first line with its line feed, or everything if there is none.
pub(crate) fn take_line<'a>(text: &mut &'a [u8]) -> &'a [u8] {
    let whole = *text;
    // This compares many bytes at once, unlike `position`. Reading a slice cannot fail.
    let length = text.skip_until(b'\n').unwrap_or_default();
    &whole[..length]
}

/// Returns a line without its line feed, the white space around it, and a byte order mark.
pub(crate) fn content(line: &[u8], number: u64) -> Result<&[u8], Fault> {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    if line.len() > MAX_LINE {
        return Err(Fault::TooLong);
    }
    let after_mark = line.strip_prefix(b"\xef\xbb\xbf").filter(|_| number == 1);
    Ok(after_mark.unwrap_or(line).trim_ascii())
}

/// Returns the length of the unquoted name with which the text starts.
pub(crate) fn name_length(text: &[u8]) -> usize {
    static IS_IN_NAME: [bool; 256] = {
        let (mut table, mut index) = ([false; 256], 0);
        while index < table.len() {
            let byte = index as u8;
            table[index] = byte.is_ascii_alphanumeric() || byte == b'_' || byte == b':';
            index += 1;
        }
        table
    };
    if text.first().is_some_and(u8::is_ascii_digit) {
        return 0;
    }
    text.iter()
        .position(|&byte| !IS_IN_NAME[usize::from(byte)])
        .unwrap_or(text.len())
}

/// A parsed sample. The next one reuses its memory.
#[derive(Debug, Default)]
pub struct ParsedSample {
    /// The names and values without their escapes, one after the other.
    text: String,
    name: Range<usize>,
    /// Names and values in `text`. After [`Self::parse`], they are sorted by name, and no value is empty.
    labels: Vec<(Range<usize>, Range<usize>)>,
    allows_single_quotes: bool,
    /// The value, which may be NaN or infinite.
    pub value: f64,
}

impl ParsedSample {
    /// Parses `name{label="value"}`. As in PromQL, the name may be absent, and values may have single quotes.
    pub fn of_selector(text: &str) -> Option<Self> {
        let mut selector = Self {
            allows_single_quotes: true,
            ..Self::default()
        };
        let rest = selector.parse_series(text).ok()?;
        rest.is_empty().then_some(selector)
    }

    /// Returns the name of the metric. After a fault, that is as much of it as was read.
    pub fn name(&self) -> &str {
        &self.text[self.name.clone()]
    }

    /// Returns the bytes that it holds.
    pub(crate) fn memory(&self) -> usize {
        self.text.capacity() + self.labels.capacity() * 2 * size_of::<Range<usize>>()
    }

    /// Returns the names and values of the labels.
    pub fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        self.labels
            .iter()
            .map(|(name, value)| (&self.text[name.clone()], &self.text[value.clone()]))
    }

    /// Returns the value of a label, which is empty if it is absent.
    pub(crate) fn label(&self, name: &str) -> &str {
        self.position(name)
            .map_or("", |index| &self.text[self.labels[index].1.clone()])
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.labels
            .binary_search_by(|(other, _)| self.text[other.clone()].cmp(name))
            .ok()
    }

    /// Parses the [`content`] of a line that is not a comment.
    pub(crate) fn parse(&mut self, line: &[u8]) -> Result<(), Fault> {
        self.parse_as_written(str::from_utf8(line).map_err(|_| Fault::Encoding)?)?;
        self.tidy_labels()
    }

    /// Parses a trimmed line that is not a comment. Its labels keep their names and their order, and may be empty.
    ///
    /// # Errors
    /// Returns what is wrong with the line.
    pub fn parse_as_written(&mut self, line: &str) -> Result<(), Fault> {
        let rest = self.parse_series(line)?;
        if self.name.is_empty() {
            return Err(Fault::Name);
        }
        self.value = parse_value(rest)?;
        Ok(())
    }

    /// Parses the name and the labels, and returns the rest.
    fn parse_series<'a>(&mut self, line: &'a str) -> Result<&'a str, Fault> {
        self.text.clear();
        self.labels.clear();
        let (name, after_name) = line.split_at(name_length(line.as_bytes()));
        self.name = self.push(name);
        match skip_blanks(after_name).strip_prefix('{') {
            Some(labels) => self.parse_labels(labels),
            None if after_name.is_empty() || after_name.starts_with(BLANKS) => Ok(after_name),
            None => Err(Fault::Name),
        }
    }

    /// Parses what follows `{`, and returns what follows `}`.
    fn parse_labels<'a>(&mut self, mut rest: &'a str) -> Result<&'a str, Fault> {
        loop {
            rest = skip_blanks(rest);
            if let Some(after) = rest.strip_prefix('}') {
                return Ok(after);
            }
            rest = skip_blanks(self.parse_label(rest)?);
            if !rest.starts_with('}') {
                rest = rest.strip_prefix(',').ok_or(Fault::Labels)?;
            }
        }
    }

    /// Parses `name="value"`, `"name"="value"` or the quoted name of the metric, and returns the rest.
    fn parse_label<'a>(&mut self, text: &'a str) -> Result<&'a str, Fault> {
        let is_quoted = text.starts_with('"');
        let (name, rest) = if is_quoted {
            self.push_quoted(text)?
        } else {
            let (name, rest) = text.split_at(name_length(text.as_bytes()));
            (self.push(name), rest)
        };
        if name.is_empty() {
            return Err(Fault::Labels);
        }
        let Some(rest) = skip_blanks(rest).strip_prefix('=') else {
            if !is_quoted || !self.name.is_empty() {
                return Err(Fault::Labels);
            }
            self.name = name;
            return Ok(rest);
        };
        let (mut value, rest) = self.push_quoted(skip_blanks(rest))?;
        if is_bound(&self.text[name.clone()])
            && let Ok(number) = self.text[value.clone()].parse()
        {
            self.text.truncate(value.start);
            write_bound(&mut self.text, number);
            value.end = self.text.len();
        }
        if self.labels.len() == MAX_SAMPLE_LABELS {
            return Err(Fault::TooManyLabels);
        }
        self.labels.push((name, value));
        Ok(rest)
    }

    fn push(&mut self, text: &str) -> Range<usize> {
        let start = self.text.len();
        self.text.push_str(text);
        start..self.text.len()
    }

    fn push_quoted<'a>(&mut self, text: &'a str) -> Result<(Range<usize>, &'a str), Fault> {
        let start = self.text.len();
        let rest = if self.allows_single_quotes && text.starts_with('\'') {
            unquote::<b'\''>(text, &mut self.text)
        } else {
            unquote::<b'"'>(text, &mut self.text)
        };
        let rest = rest.ok_or(Fault::Labels)?;
        Ok((start..self.text.len(), rest))
    }

    /// Makes the labels those that Prometheus would store.
    fn tidy_labels(&mut self) -> Result<(), Fault> {
        self.sort_labels();
        let mut pairs = self.labels().zip(self.labels().skip(1));
        let has_duplicate = pairs.any(|((first, _), (second, _))| first == second);
        drop(pairs);
        if has_duplicate || self.position(NAME_LABEL).is_some() {
            return Err(Fault::DuplicateLabel);
        }
        self.labels.retain(|(_, value)| !value.is_empty());
        for label in TARGET_LABELS {
            let Some(index) = self.position(label) else {
                continue;
            };
            let mut name = self.push(label);
            while self.position(&self.text[name.clone()]).is_some() {
                self.text.insert_str(name.start, "exported_");
                name.end = self.text.len();
            }
            self.labels[index].0 = name;
            self.sort_labels();
        }
        Ok(())
    }

    fn sort_labels(&mut self) {
        let text = self.text.as_bytes();
        self.labels
            .sort_unstable_by_key(|(name, _)| &text[name.clone()]);
    }
}

fn skip_blanks(text: &str) -> &str {
    text.trim_start_matches(BLANKS)
}

/// Appends the quoted text at the start of `text` without its escapes, and returns the rest.
pub(crate) fn unquote<'a, const QUOTE: u8>(
    text: &'a str,
    unquoted: &mut String,
) -> Option<&'a str> {
    let mut rest = text.strip_prefix(char::from(QUOTE))?;
    loop {
        let end = rest
            .bytes()
            .position(|byte| byte == QUOTE || byte == b'\\')?;
        unquoted.push_str(&rest[..end]);
        let (sign, length) = match rest.as_bytes()[end..] {
            [first, ..] if first == QUOTE => return Some(&rest[end + 1..]),
            [_, b'n', ..] => ('\n', 2),
            [_, byte, ..] if byte == QUOTE || byte == b'\\' => (char::from(byte), 2),
            // Prometheus keeps an unknown escape as it is.
            _ => ('\\', 1),
        };
        unquoted.push(sign);
        rest = &rest[end + length..];
    }
}

/// Parses the value. A timestamp and an exemplar may follow it, and are ignored.
pub(crate) fn parse_value(text: &str) -> Result<f64, Fault> {
    let mut words = text.split_ascii_whitespace().peekable();
    let value = words.next().and_then(|word| word.parse().ok());
    let value = value.ok_or(Fault::Value)?;
    words.next_if(|word| word.parse().is_ok_and(f64::is_finite));
    match (words.next(), words.next()) {
        (None, _) => Ok(value),
        (Some("#"), Some(labels)) if labels.starts_with('{') => Ok(value),
        _ => Err(Fault::Trailer),
    }
}
