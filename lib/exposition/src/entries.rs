//! Goes through everything that a text exposes. Slower than a [`Reader`](crate::Reader), and checks every line.

use crate::line::{ParsedSample, content, take_line, unquote};
use crate::{Fault, TextError};

/// A line with a type or a sample.
#[derive(Clone, Debug, PartialEq)]
pub enum Entry {
    /// A `# TYPE` line.
    Type {
        /// Name of the family. Its samples may add a suffix such as `_total` or `_bucket`.
        name: String,
        /// Such as `counter`.
        kind: String,
    },
    /// A sample.
    Sample(Sample),
}

/// A sample as a query sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// Name of the metric.
    pub name: String,
    /// The labels that are not empty, sorted by name.
    pub labels: Vec<(String, String)>,
    /// The value, which may be NaN or infinite.
    pub value: f64,
}

/// Returns the types and samples of a text in their order, with an error for each faulty line.
pub fn entries(mut text: &[u8]) -> impl Iterator<Item = Result<Entry, TextError>> {
    let lines =
        std::iter::from_fn(move || Some(take_line(&mut text)).filter(|line| !line.is_empty()));
    let mut sample = ParsedSample::default();
    lines.zip(1..).filter_map(move |(bytes, line)| {
        content(bytes, line)
            .and_then(|bytes| entry(bytes, &mut sample))
            .map_err(|fault| TextError { line, fault })
            .transpose()
    })
}

fn entry(line: &[u8], sample: &mut ParsedSample) -> Result<Option<Entry>, Fault> {
    match line {
        [] => return Ok(None),
        [b'#', comment @ ..] => return Ok(declared_type(comment)),
        _ => sample.parse(line)?,
    }
    let labels = sample
        .labels()
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    Ok(Some(Entry::Sample(Sample {
        name: sample.name().to_owned(),
        labels: labels.collect(),
        value: sample.value,
    })))
}

fn declared_type(comment: &[u8]) -> Option<Entry> {
    let (keyword, rest) = str::from_utf8(comment)
        .ok()?
        .trim_start()
        .split_once([' ', '\t'])?;
    if keyword != "TYPE" {
        return None;
    }
    let (written, kind) = rest.rsplit_once([' ', '\t'])?;
    let mut name = String::new();
    if unquote::<b'"'>(written.trim(), &mut name).is_none() {
        written.trim().clone_into(&mut name);
    }
    let kind = kind.to_owned();
    Some(Entry::Type { name, kind })
}
