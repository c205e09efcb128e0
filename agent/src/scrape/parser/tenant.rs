//! What the parser keeps for one namespace: its compiled filters, and the CPU time that it has used.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use neap_exposition::{Filter, MatchOp, Matcher, Selection};
use neap_proto::node::label_matcher::Op;
use neap_proto::node::{LabelMatcher, ScrapeDirective, SeriesSelector};
use neap_units::clock::{BootClock, BootTime, SystemClock};
use prost::Message;

use crate::scrape::messages::{Problem, Reason};

/// Time for which an unused filter is kept. It exceeds the longest interval between scrapes.
const KEEP_UNUSED: Duration = Duration::from_secs(40);

/// A filter and its maximum number of series, or why the selection is invalid.
pub(super) type Compiled = Result<(Arc<Filter>, usize), Problem>;

struct Cached {
    compiled: Compiled,
    bytes: usize,
    used_at: BootTime,
}

#[derive(Default)]
pub(super) struct Tenant {
    /// CPU time, of which older parts count less.
    pub(super) cpu: Duration,
    /// By encoded selection.
    filters: HashMap<Vec<u8>, Cached>,
    bytes: usize,
}

impl Tenant {
    pub(super) fn filter(&mut self, selection: Vec<u8>) -> Compiled {
        let used_at = SystemClock.boottime();
        let cached = self
            .filters
            .entry(selection)
            .or_insert_with_key(|selection| {
                let compiled = compile(selection);
                let bytes =
                    selection.len() + compiled.as_ref().map_or(0, |(filter, _)| filter.memory());
                self.bytes += bytes;
                Cached {
                    compiled,
                    bytes,
                    used_at,
                }
            });
        cached.used_at = used_at;
        cached.compiled.clone()
    }

    /// Memory of the filters, bytes.
    pub(super) fn memory(&self) -> usize {
        self.bytes
    }

    pub(super) fn drop_filters(&mut self) {
        (self.filters, self.bytes) = (HashMap::new(), 0);
    }

    /// Forgets half of the CPU time, and unused filters. Returns whether anything is left.
    pub(super) fn age(&mut self, now: BootTime) -> bool {
        self.cpu /= 2;
        self.filters
            .retain(|_, cached| now.since(cached.used_at) < KEEP_UNUSED);
        self.bytes = self.filters.values().map(|cached| cached.bytes).sum();
        !(self.filters.is_empty() && self.cpu.is_zero())
    }
}

fn compile(selection: &[u8]) -> Compiled {
    let wire = ScrapeDirective::decode(selection)
        .map_err(|error| Reason::Parser.because(error.to_string()))?;
    let matcher = |wire: LabelMatcher| Matcher {
        op: match wire.op() {
            Op::Equal => MatchOp::Equal,
            Op::NotEqual => MatchOp::NotEqual,
            Op::Matches => MatchOp::Matches,
            Op::NotMatches => MatchOp::NotMatches,
        },
        label: wire.label,
        value: wire.value,
    };
    let selector = |wire: SeriesSelector| wire.matchers.into_iter().map(matcher).collect();
    let selection = Selection {
        selectors: wire.selectors.into_iter().map(selector).collect(),
        labels: wire.labels,
        sums_if_too_many: wire.sums_if_too_many,
    };
    let filter =
        Filter::new(&selection).map_err(|error| Reason::Directive.because(error.to_string()))?;
    Ok((Arc::new(filter), wire.max_series as usize))
}
