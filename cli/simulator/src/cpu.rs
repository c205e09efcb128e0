//! The CPU usage of each pod. Ready pods share the work evenly, and others use nothing.

use std::time::Duration;

use neap_engine::{Pod, RECENT_WINDOW, Sample};
use neap_units::{MilliValue, Timestamp};

use crate::average::MovingAverage;

/// Returns the samples of the pods that were ready `at` the end of the window. `pods` are ready now, the oldest first,
/// and `usage` has the cores of one ready pod.
pub(crate) fn samples(
    usage: &MovingAverage,
    pods: &[Pod],
    at: Timestamp,
    window: Duration,
) -> Vec<Option<Sample>> {
    let sample = |worked: Duration| {
        let value = to_milli(usage.mean(at, worked) * worked.div_duration_f64(window));
        Some(Sample { value, at, window })
    };
    let old = ready_by(pods, at - window);
    let mut samples = vec![sample(window); old];
    let new = &pods[old..ready_by(pods, at)];
    for batch in new.chunk_by(|a, b| ready_since(a) == ready_since(b)) {
        samples.resize(
            samples.len() + batch.len(),
            sample(at.since(ready_since(&batch[0]))),
        );
    }
    samples
}

/// Returns the usage of each pod over the engine's short window.
pub(crate) fn recent(
    usage: &MovingAverage,
    pods: &[Pod],
    now: Timestamp,
) -> Vec<Option<MilliValue>> {
    let value = to_milli(usage.mean(now, RECENT_WINDOW));
    let mut recent = vec![Some(value); ready_by(pods, now - RECENT_WINDOW)];
    recent.resize(pods.len(), None);
    recent
}

fn ready_by(pods: &[Pod], time: Timestamp) -> usize {
    pods.partition_point(|pod| ready_since(pod) <= time)
}

fn ready_since(pod: &Pod) -> Timestamp {
    pod.ready
        .and_then(|ready| ready.since)
        .unwrap_or(Timestamp::MIN)
}

/// Rounds down, but not because of the rounding errors in a mean.
fn to_milli(cores: f64) -> MilliValue {
    MilliValue::new((cores * 1e3 + 1e-5) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::{PodModel, Workload};

    #[test]
    fn a_new_pod_relieves_the_others_only_from_the_time_it_is_ready() {
        let second = |second: i64| Timestamp::from_millis(second * 1000);
        let window = Duration::from_secs(15);
        let mut workload = Workload::new(PodModel::default(), true, 1, second(0));
        workload.scale(2, second(0));
        workload.advance(second(10));
        let mut usage = MovingAverage::for_window(window);
        usage.set(second(0), 1.2);
        usage.set(second(10), 0.6);
        let values = |at| -> Vec<i64> {
            let samples = samples(&usage, workload.pods(), second(at), window);
            samples.iter().map(|one| one.unwrap().value.get()).collect()
        };
        assert_eq!(values(5), [1200]);
        assert_eq!(values(15), [1000, 200]);
        assert_eq!(values(25), [600, 600]);
        let recent = recent(&usage, workload.pods(), second(11));
        assert_eq!(recent, [Some(MilliValue::new(900)), None]);
    }
}
