//! Random numbers of arrivals.

use fastrand::Rng;

/// Above this mean, a bell curve stands in for the Poisson distribution.
const MAX_EXACT_MEAN: f64 = 12.0;

/// Returns the number of independent arrivals in a time that has `mean` of them on average.
pub fn poisson(mean: f64, random: &mut Rng) -> u64 {
    if mean > MAX_EXACT_MEAN {
        // The sum of four uniform numbers has the variance 1/3.
        let sum: f64 = (0..4).map(|_| random.f64()).sum();
        return (mean + (sum - 2.0) * (3.0 * mean).sqrt() + 0.5) as u64;
    }
    let mut chance = (-mean).exp();
    let (mut left, mut count) = (random.f64(), 0);
    while left > chance && chance > 0.0 {
        left -= chance;
        count += 1;
        chance *= mean / count as f64;
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_counts_have_the_mean_and_variance_of_poisson() {
        let mut random = Rng::with_seed(1);
        for mean in [0.1, 3.0, 13.0, 5_000.0] {
            let counts: Vec<f64> = (0..20_000)
                .map(|_| poisson(mean, &mut random) as f64)
                .collect();
            let average = counts.iter().sum::<f64>() / 20_000.0;
            let variance = counts.iter().map(|n| (n - mean).powi(2)).sum::<f64>() / 20_000.0;
            assert!((average / mean - 1.0).abs() < 0.05, "{mean}: {average}");
            assert!((variance / mean - 1.0).abs() < 0.1, "{mean}: {variance}");
        }
    }
}
