//! `histogram_quantile` of classic histograms.

use crate::EvaluationError;
use crate::statistic::{quantile_out_of_range, sorting_steps};
use crate::vector::{Sample, Steps, drop_names, group};

/// The label with the upper bound of a bucket.
pub(crate) const BOUND_LABEL: &str = "le";

/// Counts that differ by less than this share differ only by rounding.
const ROUNDING: f64 = 1e-12;

#[derive(Clone, Copy)]
struct Bucket {
    bound: f64,
    /// Includes the buckets below.
    count: f64,
}

/// Returns the quantile of each histogram. `bound_label` is the index of `le` among the kept labels.
pub(crate) fn quantiles<'a>(
    level: f64,
    samples: &[Sample<'a>],
    bound_label: usize,
    steps: &mut Steps<'_>,
) -> Result<Vec<Sample<'a>>, EvaluationError> {
    steps.charge_labels(samples)?;
    let buckets = samples.iter().filter_map(|sample| {
        let bound: f64 = sample.labels.kept(bound_label).parse().ok()?;
        let bucket = Bucket {
            bound,
            count: sample.value,
        };
        (!bound.is_nan()).then_some((sample.labels.without_kept(bound_label), bucket))
    });
    let mut output = Vec::new();
    for (labels, buckets) in group(buckets) {
        steps.charge(sorting_steps(buckets.len()))?;
        let value =
            quantile_out_of_range(level).unwrap_or_else(|| quantile(level, &repaired(buckets)));
        output.push(Sample { labels, value });
    }
    drop_names(output, steps)
}

/// Sorts the buckets, adds up those with one bound, such as `1` and `1.0`, and keeps the counts from falling.
fn repaired(mut buckets: Vec<Bucket>) -> Vec<Bucket> {
    buckets.sort_by(|a, b| a.bound.total_cmp(&b.bound));
    buckets.dedup_by(|next, kept| {
        let is_same = next.bound == kept.bound;
        if is_same {
            kept.count += next.count;
        }
        is_same
    });
    for index in 1..buckets.len() {
        let (below, count) = (buckets[index - 1].count, buckets[index].count);
        if count < below || (count - below).abs() < ROUNDING * (count.abs() + below.abs()) {
            buckets[index].count = below;
        }
    }
    buckets
}

/// Interpolates linearly in the bucket that holds the quantile.
fn quantile(level: f64, buckets: &[Bucket]) -> f64 {
    let [.., highest_finite, all] = buckets else {
        return f64::NAN;
    };
    if all.bound != f64::INFINITY || all.count == 0.0 {
        return f64::NAN;
    }
    let rank = level * all.count;
    let Some(index) = buckets[..buckets.len() - 1]
        .iter()
        .position(|bucket| bucket.count >= rank)
    else {
        return highest_finite.bound;
    };
    let bucket = buckets[index];
    let below = match index.checked_sub(1) {
        Some(index) => buckets[index],
        None if bucket.bound <= 0.0 => return bucket.bound,
        None => Bucket {
            bound: 0.0,
            count: 0.0,
        },
    };
    below.bound
        + (bucket.bound - below.bound) * ((rank - below.count) / (bucket.count - below.count))
}
