//! What the rules share: the workload under review, and arithmetic on series with gaps.

use std::ops::Range;
use std::time::Duration;

use neap_size::{PerResource, Resource};

use crate::history::{
    Autoscaler, ContainerHistory, History, ObjectRef, Recorded, Usage, Window, Workload,
};
use crate::report::{Amount, Finding, Rule};

pub(super) const MINUTE: i64 = 60;
pub(super) const HOUR: i64 = 60 * MINUTE;
pub(super) const DAY: i64 = 24 * HOUR;
pub(super) const MIB: f64 = 1024.0 * 1024.0;
/// The share of the time that must be recorded. The rest allows for restarts of Prometheus.
const MIN_COVERAGE: f64 = 0.9;
/// A gap of this length could hide the busiest hours of the week.
const LONG_GAP: i64 = 4 * HOUR;

/// A finding, a clean result, or the cause for which a rule could not be checked.
pub(super) type Outcome = Recorded<Option<Finding>>;

/// The request of each container of the template, in cores and bytes.
pub(super) type Requests = PerResource<Vec<f64>>;

/// The workload under review.
pub(super) struct Subject<'a> {
    pub(super) workload: &'a Workload,
    pub(super) history: &'a History,
    pub(super) window: Window,
}

/// The times at which a condition held.
pub(super) struct Episodes {
    /// Unbroken runs of steps.
    pub(super) runs: Vec<Range<usize>>,
    pub(super) seconds: i64,
    /// For how long it is known whether the condition held.
    pub(super) recorded: i64,
}

impl Episodes {
    pub(super) fn share(&self) -> f64 {
        self.seconds as f64 / self.recorded.max(1) as f64
    }

    /// Returns a text such as `9h of 7d`.
    pub(super) fn describe(&self) -> String {
        format!("{} of {}", duration(self.seconds), duration(self.recorded))
    }

    pub(super) fn steps(&self) -> impl Iterator<Item = usize> {
        self.runs.iter().cloned().flatten()
    }
}

impl Subject<'_> {
    pub(super) fn autoscaler(&self) -> Recorded<Option<&Autoscaler>> {
        match &self.workload.autoscaler_unknown {
            Some(cause) => Err(cause.clone()),
            None => Ok(self.workload.autoscaler.as_ref()),
        }
    }

    /// Returns the autoscaler for a risk, which is worth reporting even if there may be a second one.
    pub(super) fn any_autoscaler(&self) -> Recorded<Option<&Autoscaler>> {
        match &self.workload.autoscaler {
            Some(autoscaler) => Ok(Some(autoscaler)),
            None => self.autoscaler(),
        }
    }

    pub(super) fn container(&self, name: &str) -> Recorded<&ContainerHistory> {
        let history = self.history.containers.get(name);
        history.ok_or_else(|| cause(&self.history.pods, "a container has no series"))
    }

    /// Returns a container's usage, if a week of it is recorded.
    pub(super) fn week_of_usage(&self, name: &str, resource: Resource) -> Recorded<&Usage> {
        let usage = self.container(name)?.usage[resource].as_ref()?;
        for series in [&usage.total, &usage.total_peak, &usage.pod_peak] {
            let measured = |&step: &usize| self.of_pods(series, step).is_some();
            require_week(self.steps().filter(measured).count() as i64 * self.window.step)?;
            // A longer window may begin before the history does.
            let last_week = self.step_at(self.window.end() - 7 * DAY + 1);
            let is_gap = |step: usize| Some(step >= last_week && !measured(&step));
            if self.episodes(LONG_GAP, is_gap).seconds > 0 {
                return Err(format!(
                    "the usage has a gap of {} or more",
                    duration(LONG_GAP)
                ));
            }
        }
        Ok(usage)
    }

    /// Returns today's requests. Kubernetes takes the limit where a request is missing.
    pub(super) fn requests(&self) -> Requests {
        PerResource::from_fn(|resource| {
            let containers = self.workload.containers.iter();
            let requests = containers.map(|of| of.requests[resource].or(of.limits[resource]));
            requests.map(|request| request.unwrap_or(0.0)).collect()
        })
    }

    pub(super) fn mean_pods(&self) -> f64 {
        let pods = self.history.pods.iter().flatten().flatten().copied();
        mean(pods).unwrap_or(f64::from(self.workload.replicas))
    }

    pub(super) fn steps(&self) -> Range<usize> {
        0..self.window.steps
    }

    /// Returns the step that covers a time.
    pub(super) fn step_at(&self, time: i64) -> usize {
        ((time - self.window.start - 1).max(0) / self.window.step) as usize
    }

    /// An HPA that cannot read its metrics leaves `ScalingLimited` as it was, so that condition means nothing then.
    pub(super) fn is_hpa_inactive(&self, step: usize) -> bool {
        recorded_at(&self.history.scaling_inactive, step) >= Some(0.5)
    }

    /// Reads a series that only pods report. A step that is known to have no pods is not a gap.
    pub(super) fn of_pods(&self, series: &[Option<f64>], step: usize) -> Option<f64> {
        at(series, step).or(recorded_at(&self.history.pods, step).filter(|&pods| pods == 0.0))
    }

    /// Returns the value in the last step that had pods.
    pub(super) fn latest(&self, series: &[Option<f64>]) -> Recorded<Option<f64>> {
        let pods = self.history.pods.as_ref()?;
        let step = pods.iter().rposition(|&pods| pods > Some(0.0));
        Ok(step.and_then(|step| at(series, step)))
    }

    pub(super) fn episodes(
        &self,
        min_seconds: i64,
        holds: impl Fn(usize) -> Option<bool>,
    ) -> Episodes {
        episodes(self.window, min_seconds, holds)
    }

    /// A workload that mostly sleeps must have been measured while it ran.
    pub(super) fn require_while_running(&self, series: &[Option<f64>]) -> Recorded<()> {
        let runs = |&step: &usize| recorded_at(&self.history.pods, step) > Some(0.0);
        let running = self.steps().filter(runs);
        let measured = running.clone().filter_map(|step| at(series, step));
        if (measured.count() as f64) < MIN_COVERAGE * running.count() as f64 {
            return Err("the usage of some pods is not recorded".to_owned());
        }
        Ok(())
    }

    /// Returns a clean result, if enough of the window was recorded for one.
    pub(super) fn clean(&self, recorded: i64) -> Outcome {
        let length = self.window.end() - self.window.start;
        if recorded == 0 || (recorded as f64) < MIN_COVERAGE * length as f64 {
            return Err(format!(
                "the history covers only {} of {}",
                duration(recorded),
                duration(length)
            ));
        }
        Ok(None)
    }
}

/// Finds the runs of at least `min_seconds` in which `holds` is true.
pub(super) fn episodes(
    window: Window,
    min_seconds: i64,
    holds: impl Fn(usize) -> Option<bool>,
) -> Episodes {
    let mut runs: Vec<Range<usize>> = Vec::new();
    let mut recorded = 0;
    for (step, held) in (0..window.steps).filter_map(|step| Some((step, holds(step)?))) {
        recorded += window.step;
        match runs.last_mut() {
            Some(run) if held && run.end == step => run.end += 1,
            _ if held => runs.push(step..step + 1),
            _ => {}
        }
    }
    let length = |run: &Range<usize>| run.len() as i64 * window.step;
    runs.retain(|run| length(run) >= min_seconds);
    let seconds = runs.iter().map(length).sum();
    Episodes {
        runs,
        seconds,
        recorded,
    }
}

/// Less than a week may lack the busiest day.
pub(super) fn require_week(recorded: i64) -> Recorded<()> {
    if (recorded as f64) < MIN_COVERAGE * (7 * DAY) as f64 {
        return Err("the history is shorter than a week, or has long gaps".to_owned());
    }
    Ok(())
}

/// Returns why a series is missing, or `otherwise` if it is not.
pub(super) fn cause(series: &Recorded, otherwise: &str) -> String {
    series
        .as_ref()
        .err()
        .map_or(otherwise, String::as_str)
        .to_owned()
}

pub(super) fn at(series: &[Option<f64>], step: usize) -> Option<f64> {
    series.get(step)?.filter(|value| value.is_finite())
}

pub(super) fn recorded_at(series: &Recorded, step: usize) -> Option<f64> {
    at(series.as_ref().ok()?, step)
}

pub(super) fn mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let (sum, count) = values.fold((0.0, 0.0), |(sum, count), value| (sum + value, count + 1.0));
    (count > 0.0).then(|| sum / count)
}

/// By nearest rank, so that the result is a value that occurred.
pub(super) fn quantile(values: impl Iterator<Item = f64>, share: f64) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let rank = (share * values.len() as f64).ceil() as usize;
    values.get(rank.saturating_sub(1)).copied()
}

/// Returns what so many pods reserve.
pub(super) fn reserved(requests: &Requests, pods: f64) -> Amount {
    // `sum` would give -0.0 without containers.
    let total = |requests: &[f64]| {
        requests
            .iter()
            .fold(0.0, |sum, request| sum + request * pods)
    };
    Amount {
        cores: total(&requests.cpu),
        gib: total(&requests.memory) / (1024.0 * MIB),
    }
}

/// Converts cores to millicores, and leaves bytes.
pub(super) fn whole(resource: Resource, amount: f64) -> u64 {
    match resource {
        Resource::Cpu => (amount * 1000.0).round() as u64,
        Resource::Memory => amount.round() as u64,
    }
}

/// Formats cores or bytes as in a manifest.
pub(super) fn quantity(resource: Resource, amount: f64) -> String {
    resource.quantity(resource.round_up(whole(resource, amount)))
}

pub(super) fn duration(seconds: i64) -> String {
    neap_units::duration::format(Duration::from_secs(seconds.unsigned_abs()))
}

/// Names a field of an autoscaler's spec, whose path depends on the kind.
pub(super) fn field(autoscaler: &Autoscaler, of_hpa: &str, of_scaled_object: &str) -> String {
    let ObjectRef { kind, name, .. } = &autoscaler.object;
    let path = if kind == "ScaledObject" {
        of_scaled_object
    } else {
        of_hpa
    };
    format!("spec.{path} of {kind} {name}")
}

pub(super) fn finding(rule: Rule, evidence: String, edit: String) -> Finding {
    Finding {
        rule,
        evidence,
        edit,
        patch: None,
        needs_neap: false,
        frees: None,
        request: None,
        chart: None,
    }
}
