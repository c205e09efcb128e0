//! Reads texts through the public interface.
#![allow(clippy::unwrap_used, clippy::expect_used)] // clippy does not treat helper functions as tests

mod clients;
mod fuzz_corpus;
mod matching;
mod reading;
mod sums;

use std::sync::Arc;

use neap_exposition::{
    Filter, MatchOp, Matcher, NAME_LABEL, Reader, Selected, Selection, TextError,
};

fn matcher(label: &str, op: MatchOp, value: &str) -> Matcher {
    Matcher {
        label: label.to_owned(),
        op,
        value: value.to_owned(),
    }
}

/// Returns a selector for a metric whose labels have these values.
fn selector(name: &str, labels: &[(&str, &str)]) -> Vec<Matcher> {
    let pairs = labels.iter().copied().chain([(NAME_LABEL, name)]);
    pairs
        .map(|(label, value)| matcher(label, MatchOp::Equal, value))
        .collect()
}

fn filter(selectors: Vec<Vec<Matcher>>, labels: &[&str]) -> Arc<Filter> {
    let labels = labels.iter().map(|label| (*label).to_owned()).collect();
    Arc::new(
        Filter::new(&Selection {
            selectors,
            labels,
            sums_if_too_many: false,
        })
        .unwrap(),
    )
}

/// Reads a text at once and byte by byte, which must give the same.
fn read(filter: &Arc<Filter>, text: impl AsRef<[u8]>) -> Result<Selected, TextError> {
    let [at_once, by_bytes] = [usize::MAX, 1].map(|size| {
        let mut reader = Reader::new(vec![(filter.clone(), usize::MAX)]);
        text.as_ref()
            .chunks(size)
            .try_for_each(|chunk| reader.feed(chunk))?;
        Ok(reader.finish()?.remove(0).unwrap())
    });
    // NaN equals itself only as text.
    assert_eq!(format!("{at_once:?}"), format!("{by_bytes:?}"));
    at_once
}
