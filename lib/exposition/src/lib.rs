//! Reads the Prometheus and OpenMetrics text that pods expose, and keeps only the selected series.

mod scrape;
mod selection;

pub use scrape::{Scrape, Series};
pub use selection::{MatchOp, Matcher, NAME_LABEL, Selection};
