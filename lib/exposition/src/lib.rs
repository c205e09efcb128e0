//! Reads the Prometheus and OpenMetrics text that pods expose, and keeps only the selected series.
//!
//! As in Prometheus, an empty label is absent, and `pod` and `namespace` get the prefix `exported_`. Numbers in `le` and
//! `quantile` have one spelling, whatever the metric's type. Timestamps and exemplars are ignored, and of two samples of
//! one series the first counts.
//!
//! [`ParsedSample`] reads single lines, for callers that need the labels under their own names.

mod bound;
mod digest;
mod entries;
mod error;
mod filter;
mod line;
mod matcher;
mod reader;
mod scrape;
mod selection;

pub use entries::{Entry, Sample, entries};
pub use error::{ANSWER_TOO_LARGE, Fault, SelectionError, TextError, TooManySeries, is_size_limit};
pub use filter::Filter;
pub use line::{MAX_LINE, MAX_SAMPLE_LABELS, ParsedSample};
pub use matcher::CompiledMatcher;
pub use reader::{Reader, Selected};
pub use scrape::{Scrape, Series};
pub use selection::{MatchOp, Matcher, NAME_LABEL, Selection};
