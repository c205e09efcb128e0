//! Reduces several values to one, for aggregations and for the `_over_time` functions.

/// What is computed from the values.
#[derive(Clone, Copy)]
pub(crate) enum Statistic {
    Sum,
    Avg,
    Min,
    Max,
    Count,
    /// Always 1, as in `group` and `present_over_time`.
    Present,
    Stddev,
    Stdvar,
    Quantile(f64),
}

impl Statistic {
    /// Returns the steps that `count` values take, beyond those for collecting them.
    pub(crate) fn extra_steps(self, count: usize) -> usize {
        match self {
            Self::Quantile(_) => sorting_steps(count),
            _ => 0,
        }
    }

    /// Computes the statistic of at least one value. Their order may change.
    pub(crate) fn of(self, values: &mut [f64]) -> f64 {
        match self {
            Self::Sum => sum(values.iter().copied()),
            Self::Avg => mean(values),
            // As in Prometheus, the result is NaN only if all values are.
            Self::Min => values.iter().copied().fold(f64::NAN, f64::min),
            Self::Max => values.iter().copied().fold(f64::NAN, f64::max),
            Self::Count => values.len() as f64,
            Self::Present => 1.0,
            Self::Stddev => variance(values).sqrt(),
            Self::Stdvar => variance(values),
            Self::Quantile(level) => quantile(level, values),
        }
    }
}

/// Returns the steps for sorting `count` numbers.
pub(crate) fn sorting_steps(count: usize) -> usize {
    count.saturating_mul(count.max(1).ilog2() as usize)
}

/// Returns the result that every quantile has at a level outside of 0 to 1.
pub(crate) fn quantile_out_of_range(level: f64) -> Option<f64> {
    // The product is NaN, or the infinity with the level's sign.
    (!(0.0..=1.0).contains(&level)).then_some(level * f64::INFINITY)
}

/// Adds with Neumaier's compensation, so that small values are not lost beside large ones.
fn sum(values: impl Iterator<Item = f64>) -> f64 {
    let (mut total, mut lost) = (0.0_f64, 0.0);
    for value in values {
        let next = total + value;
        lost += if total.abs() >= value.abs() {
            (total - next) + value
        } else {
            (value - next) + total
        };
        total = next;
    }
    if total.is_finite() {
        total + lost
    } else {
        total
    }
}

fn mean(values: &[f64]) -> f64 {
    let count = values.len() as f64;
    let total = sum(values.iter().copied());
    if total.is_finite() {
        total / count
    } else {
        // The sum may have overflowed although the mean does not.
        sum(values.iter().map(|value| value / count))
    }
}

/// The variance of the population, by Welford's method. It is exactly 0 for equal values.
fn variance(values: &[f64]) -> f64 {
    let (mut count, mut mean, mut squares) = (0.0, 0.0, 0.0);
    for value in values {
        count += 1.0;
        let distance = value - mean;
        mean += distance / count;
        squares += distance * (value - mean);
    }
    squares / count
}

fn quantile(level: f64, values: &mut [f64]) -> f64 {
    if let Some(result) = quantile_out_of_range(level) {
        return result;
    }
    // Prometheus counts NaN as the smallest value, whatever its sign.
    values.sort_unstable_by(|a, b| b.is_nan().cmp(&a.is_nan()).then(a.total_cmp(b)));
    let rank = level * values.len().saturating_sub(1) as f64;
    let Some(below) = values.get(rank as usize) else {
        return f64::NAN;
    };
    let above = values.get(rank as usize + 1).unwrap_or(below);
    below * (1.0 - rank.fract()) + above * rank.fract()
}
