//! The times of the requests of each load. They are the same in every run.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use fastrand::Rng;
use neap_load::traces;
use neap_units::MilliValue;

pub(super) const LOADS: [&str; 4] = ["steady", "spiky", "trace", "step"];
/// Every load begins with steady arrivals for this time, which does not count.
pub(super) const WARM_UP: Duration = Duration::from_secs(150);
/// Requests a second for one twin. In a spike, both together get the 70 or so that fit on two cores.
const RATE: f64 = 12.0;
const SPIKE_SECONDS: usize = 5;
/// Seconds. Spikes meet a sync period of 15 s in each of its phases.
const SPIKE_PERIOD: usize = 67;
/// It has a row for each second.
const TRACE: &str = "llm-conversation";
/// The 15 minutes from this second on have a rise and a fall.
const TRACE_START: usize = 1_620;

/// Returns the times since the start of the warm-up, in order.
pub(super) fn of(load: &str, length: Duration) -> Result<Vec<Duration>> {
    let seconds = length.as_secs() as usize;
    let mut random = Rng::with_seed(1);
    let warm_up = poisson(&mut random, WARM_UP.as_secs() as usize, |_| RATE);
    let measured = match load {
        "steady" => poisson(&mut random, seconds, |_| RATE),
        "spiky" => poisson(&mut random, seconds, |second| {
            let is_spike = second % SPIKE_PERIOD < SPIKE_SECONDS;
            if is_spike { 3.0 * RATE } else { RATE }
        }),
        "trace" => replay(&mut random, seconds)?,
        "step" => poisson(&mut random, seconds, |second| {
            let is_high = second >= seconds / 3;
            if is_high { 2.0 * RATE } else { RATE }
        }),
        _ => bail!("--loads has {load:?}; allowed are {}", LOADS.join(", ")),
    };
    let measured = measured.into_iter().map(|at| WARM_UP + at);
    Ok(warm_up.into_iter().chain(measured).collect())
}

fn poisson(random: &mut Rng, seconds: usize, rate: impl Fn(usize) -> f64) -> Vec<Duration> {
    let next = |at: &f64| Some(at - (1.0 - random.f64()).ln() / rate(*at as usize));
    std::iter::successors(Some(0.0), next)
        .take_while(|at| *at < seconds as f64)
        .map(Duration::from_secs_f64)
        .collect()
}

/// Returns the arrivals of the trace, scaled to a mean of [`RATE`].
fn replay(random: &mut Rng, seconds: usize) -> Result<Vec<Duration>> {
    let folder = std::env::var("NEAP_TRACES").context("the load trace needs NEAP_TRACES")?;
    let all = traces(Path::new(&folder))?;
    let trace = all.iter().find(|(name, _)| name == TRACE);
    let (_, series) = trace.with_context(|| format!("{folder} has no {TRACE}.csv"))?;
    let rows = series.points().iter().cycle().skip(TRACE_START);
    let counts = rows.map(|row| row.value.map_or(0.0, MilliValue::as_f64));
    let counts: Vec<f64> = counts.take(seconds).collect();
    let mean = counts.iter().sum::<f64>() / seconds as f64;
    ensure!(mean > 0.0, "{TRACE} has no arrivals from row {TRACE_START}");
    let mut times = Vec::new();
    for (second, count) in counts.iter().enumerate() {
        // Rounding at random keeps the mean.
        for _ in 0..(count * RATE / mean + random.f64()) as usize {
            times.push(Duration::from_secs_f64(second as f64 + random.f64()));
        }
    }
    times.sort_unstable();
    Ok(times)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_generated_load_has_its_mean_rate() {
        for (load, expected) in [("steady", 12.0), ("spiky", 13.9), ("step", 20.0)] {
            let times = of(load, Duration::from_secs(900)).unwrap();
            let rate = times.iter().filter(|at| **at >= WARM_UP).count() as f64 / 900.0;
            assert!(times.is_sorted());
            assert!((rate - expected).abs() < 0.5, "{load}: {rate}");
        }
    }
}
