//! A histogram with the VPA's buckets, in which a sample loses half of its weight per day.

use std::sync::LazyLock;

use neap_units::Timestamp;
use serde::{Deserialize, Serialize};

use super::checked::Check;
use super::{DAY_MILLIS, millis_between, shift};
use crate::Resource;

const BUCKETS: usize = 176;
const GROWTH: f64 = 1.05;
/// A share of the total weight that is too small to matter.
const NEGLIGIBLE: f64 = 1e-9;
/// Far above any real weight, and low enough that sums stay finite.
const MAX_WEIGHT: f64 = 1e100;

/// Where each bucket starts, in widths of the first.
static STARTS: LazyLock<[f64; BUCKETS]> =
    LazyLock::new(|| std::array::from_fn(|n| (GROWTH.powi(n as i32) - 1.0) / (GROWTH - 1.0)));

fn first_width(resource: Resource) -> f64 {
    match resource {
        Resource::Cpu => 10.0,
        Resource::Memory => 1e7,
    }
}

/// The last bucket has no end, so its start stands in.
fn start_of(resource: Resource, bucket: usize) -> u64 {
    (STARTS[bucket.min(BUCKETS - 1)] * first_width(resource)) as u64
}

/// A range of usage, and how common it is.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Bucket {
    /// The lower edge.
    pub from: u64,
    /// The upper edge.
    pub to: u64,
    /// From 0 to 1. Recent samples count more.
    pub share: f64,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Histogram {
    /// When a sample has its nominal weight. Later ones weigh more, which saves scaling all others down.
    reference: Timestamp,
    /// The bucket of `weights[0]`. Empty buckets at both ends are not stored.
    first: usize,
    weights: Vec<f64>,
}

impl Histogram {
    pub(super) fn add(&mut self, resource: Resource, at: Timestamp, amount: u64, weight: f64) {
        let widths = amount as f64 / first_width(resource);
        let bucket = STARTS[1..].partition_point(|start| *start <= widths);
        self.add_to(bucket, at, weight);
    }

    pub(super) fn merge(&mut self, other: &Self) {
        for (bucket, weight) in other.buckets() {
            self.add_to(bucket, other.reference, weight);
        }
    }

    pub(super) fn shift(&mut self, millis: i64) {
        shift(&mut self.reference, millis);
    }

    /// Returns the upper edge of the bucket in which the weights reach `share` of their total.
    pub(super) fn percentile(&self, resource: Resource, share: f64) -> Option<u64> {
        // Nine of ten equal weights are a tie. Rounding must not decide it differently each time.
        let mut missing = (share - NEGLIGIBLE) * self.total();
        let (bucket, _) = self.buckets().find(|(_, weight)| {
            missing -= weight;
            missing <= 0.0
        })?;
        Some(start_of(resource, bucket + 1))
    }

    pub(super) fn distribution(&self, resource: Resource) -> Vec<Bucket> {
        let total = self.total();
        self.buckets()
            .map(|(bucket, weight)| Bucket {
                from: start_of(resource, bucket),
                to: start_of(resource, bucket + 1),
                share: weight / total,
            })
            .collect()
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.weights.capacity() * size_of::<f64>()
    }

    fn buckets(&self) -> impl Iterator<Item = (usize, f64)> {
        (self.first..)
            .zip(self.weights.iter().copied())
            .filter(|(_, weight)| *weight > 0.0)
    }

    fn total(&self) -> f64 {
        self.weights.iter().sum()
    }

    fn half_lives_until(&self, at: Timestamp) -> f64 {
        millis_between(self.reference, at) as f64 / DAY_MILLIS as f64
    }

    fn add_to(&mut self, bucket: usize, at: Timestamp, weight: f64) {
        if self.half_lives_until(at) > 1.0 {
            self.decay_until(at);
        }
        if self.weights.is_empty() {
            (self.reference, self.first) = (at, bucket);
        }
        let below = self.first.saturating_sub(bucket);
        let above = (bucket + 1).saturating_sub(self.first + self.weights.len());
        self.weights.reserve_exact(below + above);
        self.weights.resize(self.weights.len() + below + above, 0.0);
        self.weights.rotate_right(below);
        self.first -= below;

        let weight = weight * self.half_lives_until(at).exp2();
        let sum = &mut self.weights[bucket - self.first];
        *sum = (*sum + weight).min(MAX_WEIGHT);
    }

    fn decay_until(&mut self, at: Timestamp) {
        let factor = (-self.half_lives_until(at)).exp2();
        let faded = NEGLIGIBLE * self.total();
        let matters = |weight: &f64| *weight > faded;
        let start = self.weights.iter().position(matters).unwrap_or(0);
        let end = self
            .weights
            .iter()
            .rposition(matters)
            .map_or(0, |last| last + 1);
        self.weights = self.weights[start..end]
            .iter()
            .map(|weight| weight * factor)
            .collect();
        self.first += start;
        self.reference = at;
    }
}

impl Check for Histogram {
    fn flaw(&self) -> Option<&'static str> {
        if self.first.saturating_add(self.weights.len()) > BUCKETS {
            return Some("a histogram has too many buckets");
        }
        let valid = |weight| (0.0..=MAX_WEIGHT).contains(weight);
        (!self.weights.iter().all(valid)).then_some("a histogram has a weight out of range")
    }
}
