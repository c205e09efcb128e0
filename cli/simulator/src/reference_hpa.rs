//! A second implementation of the HPA controller, with which tests and benchmarks compare the engine.
//!
//! It reads the engine's data types, and must call none of its code: a fault there would then be on both sides. Of KEDA,
//! it has activation, the cooldown, a static fallback and the pauses of one direction. It has no formulas or idle counts.
//! As in Neap, a fallback has no tolerance and always activates, and a sum over pods is treated as a `Pods` metric.

use std::time::Duration;

use neap_engine::{
    Behavior, MetricSpec, Observation, PodPhase, PolicyKind, Reading, Resource, ResourceTarget,
    Sample, ScalingPolicy, ScalingRules, ScalingSpec, SelectPolicy, ValueReading, ValueTarget,
    ZeroHandling,
};
use neap_units::Timestamp;

/// The longest window or period that the API server accepts.
const HISTORY: Duration = Duration::from_secs(3_600);

#[derive(Debug)]
pub(crate) struct ReferenceHpa<'a> {
    spec: &'a ScalingSpec,
    behavior: Option<Behavior>,
    recommendations: Vec<(Timestamp, i32)>,
    /// The pods that each write added, or if negative removed.
    changes: Vec<(Timestamp, i32)>,
    /// The consecutive failures of each trigger.
    failures: Vec<i32>,
    last_active: Timestamp,
}

impl<'a> ReferenceHpa<'a> {
    pub(crate) fn new(spec: &'a ScalingSpec) -> Self {
        Self {
            spec,
            behavior: behavior_with_pauses(spec),
            recommendations: Vec::new(),
            changes: Vec::new(),
            failures: vec![0; spec.triggers.len()],
            last_active: Timestamp::MIN,
        }
    }

    /// Returns the replicas after one sync.
    pub(crate) fn sync(&mut self, seen: &Observation<'_>, now: Timestamp) -> i32 {
        let (spec, current) = (self.spec, seen.spec_replicas);
        if self.recommendations.is_empty() {
            self.recommendations.push((now, current));
        }
        for (failures, reading) in self.failures.iter_mut().zip(seen.readings) {
            *failures = if matches!(reading, Reading::Failed(_)) {
                *failures + 1
            } else {
                0
            };
        }
        if let Some(replicas) = self.activate_or_deactivate(seen, now) {
            return replicas;
        }
        let (min, max) = (spec.min_replicas.max(1), spec.max_replicas);
        let mut desired = current;
        if (min..=max).contains(&current)
            && let Some(recommendation) = self.recommend(seen, now)
        {
            desired = self.stabilize_and_limit(current, recommendation, now);
            self.recommendations.push((now, recommendation));
            let expired = self
                .recommendations
                .partition_point(|(at, _)| *at < now - HISTORY);
            self.recommendations.drain(..expired);
        }
        desired = desired.clamp(min, max);
        if desired != current {
            self.changes.retain(|(at, _)| *at >= now - HISTORY);
            self.changes.push((now, desired - current));
        }
        desired
    }

    /// KEDA's operator. Returns `None` if the HPA decides.
    fn activate_or_deactivate(&mut self, seen: &Observation<'_>, now: Timestamp) -> Option<i32> {
        let (spec, is_at_zero) = (self.spec, seen.spec_replicas == 0);
        if spec.zero != ZeroHandling::Triggers {
            return is_at_zero.then_some(0);
        }
        let mut triggers = spec.triggers.iter().zip(seen.readings);
        let is_active = triggers.any(|(trigger, reading)| match (&trigger.metric, reading) {
            (MetricSpec::External { activation, .. }, Reading::Values(reading)) => {
                reading.active.unwrap_or(reading.values[0] > *activation)
            }
            _ => false,
        });
        let is_needed = is_active
            || spec.min_replicas > 0
            || (0..spec.triggers.len()).any(|at| self.fallback(at).is_some());
        if is_needed {
            self.last_active = now;
        }
        if is_at_zero {
            return Some(if is_needed && !spec.pause.scale_out {
                spec.min_replicas.max(1)
            } else {
                0
            });
        }
        let all_answer = self.failures.iter().all(|failures| *failures == 0);
        (all_answer && !spec.pause.scale_in && now > self.last_active + spec.cooldown).then_some(0)
    }

    fn fallback(&self, trigger: usize) -> Option<i32> {
        let fallback = self.spec.fallback?;
        let is_external = matches!(
            self.spec.triggers[trigger].metric,
            MetricSpec::External { .. }
        );
        (is_external && self.failures[trigger] > fallback.failure_threshold)
            .then_some(fallback.replicas)
    }

    /// Returns the largest proposal, unless it would scale down while a metric fails.
    fn recommend(&self, seen: &Observation<'_>, now: Timestamp) -> Option<i32> {
        let propose = |at: usize| match (&self.spec.triggers[at].metric, &seen.readings[at]) {
            (
                MetricSpec::External { target, .. } | MetricSpec::Object { target, .. },
                Reading::Values(reading),
            ) => Some(self.by_value(*target, reading, seen)),
            (metric, Reading::Pods(pods)) => self.by_pods(metric, pods.samples, seen, now),
            _ => self.fallback(at),
        };
        let proposals: Vec<Option<i32>> = (0..self.spec.triggers.len()).map(propose).collect();
        let largest = *proposals.iter().flatten().max()?;
        (largest >= seen.spec_replicas || !proposals.contains(&None)).then_some(largest)
    }

    fn tolerates(&self, ratio: f64) -> bool {
        let settings = &self.spec.settings;
        let behavior = self
            .spec
            .behavior
            .as_ref()
            .filter(|_| settings.configurable_tolerance);
        let written = behavior.map_or([None; 2], |both| {
            [both.scale_down.tolerance, both.scale_up.tolerance]
        });
        let [down, up] = written.map(|tolerance| tolerance.unwrap_or(settings.tolerance));
        (1.0 - down..=1.0 + up).contains(&ratio)
    }

    fn by_value(
        &self,
        target: ValueTarget,
        reading: &ValueReading<'_>,
        seen: &Observation<'_>,
    ) -> i32 {
        let (mut value, current) = (
            reading.values[0].get() as f64,
            f64::from(seen.spec_replicas),
        );
        let (ratio, pods) = match target {
            ValueTarget::Value(target) => {
                let ratio = value / target.get() as f64;
                (ratio, ratio * f64::from(seen.ready_replicas.unwrap_or(0)))
            }
            ValueTarget::AverageValue(target) => {
                let at_target = target.get() as f64 * current;
                if value < at_target {
                    // As for a Pods metric, pods without a value count as at the target.
                    value = at_target.min(value + reading.unread_share * at_target);
                }
                (value / at_target, value / target.get() as f64)
            }
        };
        if self.tolerates(ratio) {
            seen.spec_replicas
        } else {
            pods.ceil() as i32
        }
    }

    fn by_pods(
        &self,
        metric: &MetricSpec,
        samples: &[Option<Sample>],
        seen: &Observation<'_>,
        now: Timestamp,
    ) -> Option<i32> {
        let is_cpu = matches!(
            metric,
            MetricSpec::Resource {
                resource: Resource::Cpu,
                ..
            }
        );
        // All simulated pods have the same requests. An average is a percentage of 100 thousandths.
        let requests = seen.pods.first()?.containers.first()?.requests;
        let (request, target, usage_if_missing) = match *metric {
            MetricSpec::Resource {
                target: ResourceTarget::Utilization(percent),
                ..
            } => {
                let request = if is_cpu {
                    requests.cpu?
                } else {
                    requests.memory?
                }
                .get();
                (
                    request,
                    i64::from(percent),
                    request * i64::from(percent.max(100)) / 100,
                )
            }
            MetricSpec::Resource {
                target: ResourceTarget::AverageValue(target),
                ..
            }
            | MetricSpec::Pods {
                average_value: target,
                ..
            } => (100, target.get(), target.get()),
            MetricSpec::Object { .. } | MetricSpec::External { .. } => return None,
        };
        let ratio_of = |sum: i64, pods: i64| {
            Some((sum * 100).checked_div(pods * request)? as f64 / target as f64)
        };

        let (mut sum, mut counted, mut unready, mut missing) = (0, 0, 0, 0);
        let new_since = Some(now - self.spec.settings.cpu_initialization_period);
        for (at, pod) in seen.pods.iter().enumerate() {
            match samples.get(at) {
                _ if pod.phase == PodPhase::Pending => unready += 1,
                Some(Some(sample))
                    if is_cpu
                        && pod.started > new_since
                        && sample.at < pod.ready?.since? + sample.window =>
                {
                    unready += 1
                }
                Some(Some(sample)) => (sum, counted) = (sum + sample.value.get(), counted + 1),
                _ => missing += 1,
            }
        }
        let (measured, current) = (ratio_of(sum, counted)?, seen.spec_replicas);
        let (sum, pods) = match measured.total_cmp(&1.0) {
            std::cmp::Ordering::Greater => (sum, counted + missing + unready),
            std::cmp::Ordering::Less => (sum + missing * usage_if_missing, counted + missing),
            std::cmp::Ordering::Equal => return Some(current),
        };
        let ratio = ratio_of(sum, pods)?;
        if self.tolerates(ratio) || (ratio > 1.0) != (measured > 1.0) {
            return Some(current);
        }
        Some((ratio * pods as f64).ceil() as i32)
    }

    fn stabilize_and_limit(&self, current: i32, recommendation: i32, now: Timestamp) -> i32 {
        let within = |window: Duration| {
            let first = self
                .recommendations
                .partition_point(|(at, _)| *at <= now - window);
            self.recommendations[first..]
                .iter()
                .map(|(_, replicas)| *replicas)
        };
        let default_window = self.spec.settings.downscale_stabilization;
        let Some(behavior) = &self.behavior else {
            // Without a behavior, the window includes its start.
            let highest =
                within(default_window + Duration::from_millis(1)).fold(recommendation, i32::max);
            return highest.min(current.saturating_mul(2).max(4));
        };
        let (up, down) = (&behavior.scale_up, &behavior.scale_down);
        let lowest =
            within(up.stabilization_window.unwrap_or_default()).fold(recommendation, i32::min);
        let highest = within(down.stabilization_window.unwrap_or(default_window))
            .fold(recommendation, i32::max);
        let (fewer, more) = (
            self.allowed(down, -1.0, current, now),
            self.allowed(up, 1.0, current, now),
        );
        current
            .clamp(lowest, highest)
            .clamp(current - fewer, current.saturating_add(more))
    }

    /// Returns by how many pods the policies let the replicas change in the direction of `sign`.
    fn allowed(&self, rules: &ScalingRules, sign: f64, current: i32, now: Timestamp) -> i32 {
        let by_policy = rules.policies.iter().map(|policy| {
            let in_period = self
                .changes
                .iter()
                .filter(|(at, _)| *at > now - policy.period);
            let start = f64::from(current - in_period.map(|(_, pods)| pods).sum::<i32>());
            let change = sign * f64::from(policy.value);
            let limit = match policy.kind {
                PolicyKind::Pods => start + change,
                PolicyKind::Percent => start * (1.0 + change / 100.0),
            };
            (sign * (limit - f64::from(current))).ceil().max(0.0) as i32
        });
        match rules.select_policy {
            SelectPolicy::Max => by_policy.max().unwrap_or(0),
            SelectPolicy::Min => by_policy.min().unwrap_or(0),
            SelectPolicy::Disabled => 0,
        }
    }
}

/// KEDA pauses a direction by disabling it in the HPA's behavior. The API server fills in the rest of a new one.
fn behavior_with_pauses(spec: &ScalingSpec) -> Option<Behavior> {
    if !spec.pause.scale_in && !spec.pause.scale_out {
        return spec.behavior.clone();
    }
    let policy = |kind, value| ScalingPolicy {
        kind,
        value,
        period: Duration::from_secs(15),
    };
    let rules = |policies| ScalingRules {
        stabilization_window: None,
        select_policy: SelectPolicy::Max,
        policies,
        tolerance: None,
    };
    let all = policy(PolicyKind::Percent, 100);
    let mut behavior = spec.behavior.clone().unwrap_or_else(|| Behavior {
        scale_up: rules(vec![policy(PolicyKind::Pods, 4), all]),
        scale_down: rules(vec![all]),
    });
    if spec.pause.scale_in {
        behavior.scale_down.select_policy = SelectPolicy::Disabled;
    }
    if spec.pause.scale_out {
        behavior.scale_up.select_policy = SelectPolicy::Disabled;
    }
    Some(behavior)
}
