//! A part of the decision state that only earlier releases use. The encoding is positional, so it must still be read.

use std::time::Duration;

use neap_units::Timestamp;
use serde::{Deserialize, Serialize};

use crate::explanation::Direction;

/// What releases up to cd06e420 know about the noise of a load. The names are those in their JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NoiseDetector {
    at: Timestamp,
    load: i64,
    heading: Option<Direction>,
    turned: Option<Timestamp>,
    noisy: Option<Timestamp>,
    asks: Option<Direction>,
    for_more: Duration,
    for_fewer: Duration,
    recent: ProposalRange,
    since: Timestamp,
    earlier: ProposalRange,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ProposalRange {
    least: i32,
    most: i32,
}
