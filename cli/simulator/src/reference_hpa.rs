//! A second implementation of the HPA controller, with which tests and benchmarks compare the engine.
//!
//! It reads the engine's data types, and must call none of its code: a fault there would then be on both sides. Of KEDA,
//! it has activation, the cooldown, a static fallback and the pauses of one direction. It has no formulas or idle counts.
//! As in Neap, a fallback has no tolerance and always activates, and a sum over pods is treated as a `Pods` metric.
//! `tests/run judge` holds it against the real controller.

use std::time::Duration;

use neap_engine::{
    Behavior, ContainerKind, MetricSpec, Observation, Pod, PodPhase, PolicyKind, Reading,
    ReadyStatus, Resource, ResourceTarget, Sample, ScalingPolicy, ScalingRules, ScalingSpec,
    SelectPolicy, ValueReading, ValueTarget, ZeroHandling,
};
use neap_units::Timestamp;

/// The pods that a write added, or if negative removed.
#[derive(Debug)]
struct Change {
    at: Timestamp,
    pods: i32,
    is_outdated: bool,
}

/// The controller's memory of one object.
#[derive(Debug)]
pub struct ReferenceHpa<'a> {
    spec: &'a ScalingSpec,
    behavior: Option<Behavior>,
    recommendations: Vec<(Timestamp, i32)>,
    changes: Vec<Change>,
    /// The consecutive failures of each trigger.
    failures: Vec<i32>,
    last_active: Timestamp,
}

impl<'a> ReferenceHpa<'a> {
    /// Creates a controller that has not seen the object yet.
    #[must_use]
    pub fn new(spec: &'a ScalingSpec) -> Self {
        Self {
            spec,
            behavior: behavior_with_pauses(spec),
            recommendations: Vec::new(),
            changes: Vec::new(),
            failures: vec![0; spec.triggers.len()],
            last_active: Timestamp::MIN,
        }
    }

    /// Replaces the spec, and keeps the history.
    pub fn edit(&mut self, spec: &'a ScalingSpec) {
        (self.spec, self.behavior) = (spec, behavior_with_pauses(spec));
        self.failures.resize(spec.triggers.len(), 0);
    }

    /// Returns the replicas after one sync.
    pub fn sync(&mut self, seen: &Observation<'_>, now: Timestamp) -> i32 {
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
            self.record_recommendation(recommendation, now);
        }
        desired = desired.clamp(min, max);
        if desired != current {
            self.record_change(desired - current, now);
        }
        desired
    }

    /// Overwrites only one expired entry, as the controller does. The others count again if a window is lengthened.
    fn record_recommendation(&mut self, replicas: i32, now: Timestamp) {
        let (up, down) = self.windows();
        let mut entries = self.recommendations.iter_mut();
        match entries.rfind(|(at, _)| *at < now - up.max(down)) {
            Some(expired) => *expired = (now, replicas),
            None => self.recommendations.push((now, replicas)),
        }
    }

    /// The controller overwrites a change after the periods of its own direction, even if those of the other are longer.
    fn record_change(&mut self, pods: i32, now: Timestamp) {
        let Some(behavior) = &self.behavior else {
            return;
        };
        let rules = if pods > 0 {
            &behavior.scale_up
        } else {
            &behavior.scale_down
        };
        let mut outdated = None;
        for earlier in self
            .changes
            .iter_mut()
            .filter(|earlier| earlier.pods.signum() == pods.signum())
        {
            earlier.is_outdated |= rules
                .policies
                .iter()
                .all(|policy| earlier.at < now - policy.period);
            if earlier.is_outdated {
                outdated = Some(earlier);
            }
        }
        let change = Change {
            at: now,
            pods,
            is_outdated: false,
        };
        match outdated {
            Some(outdated) => *outdated = change,
            None => self.changes.push(change),
        }
    }

    /// Returns the stabilization windows for scaling up and down.
    fn windows(&self) -> (Duration, Duration) {
        let written = self.behavior.as_ref().map(|both| {
            (
                both.scale_up.stabilization_window,
                both.scale_down.stabilization_window,
            )
        });
        let (up, down) = written.unwrap_or_default();
        (
            up.unwrap_or_default(),
            down.unwrap_or(self.spec.settings.downscale_stabilization),
        )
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
        let mut value = reading
            .values
            .iter()
            .map(|series| series.get() as f64)
            .sum::<f64>();
        let (ratio, pods, unchanged) = match target {
            ValueTarget::Value(target) => {
                let ratio = value / target.get() as f64;
                let ready = seen.pods.iter().filter(|pod| {
                    pod.ready
                        .is_some_and(|ready| ready.status == ReadyStatus::True)
                });
                (ratio, ratio * ready.count() as f64, seen.spec_replicas)
            }
            ValueTarget::AverageValue(target) => {
                let at_target = target.get() as f64 * f64::from(seen.status_replicas);
                if value < at_target {
                    // As for a Pods metric, pods without a value count as at the target.
                    value = at_target.min(value + reading.unread_share * at_target);
                }
                (
                    value / at_target,
                    value / target.get() as f64,
                    seen.status_replicas,
                )
            }
        };
        if self.tolerates(ratio) {
            unchanged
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
        // An average is a percentage of 100 thousandths.
        let (target, percent_if_missing) = match *metric {
            MetricSpec::Resource {
                target: ResourceTarget::Utilization(percent),
                ..
            } => (i64::from(percent), i64::from(percent.max(100))),
            MetricSpec::Resource {
                target: ResourceTarget::AverageValue(target),
                ..
            }
            | MetricSpec::Pods {
                average_value: target,
                ..
            } => (target.get(), target.get()),
            MetricSpec::Object { .. } | MetricSpec::External { .. } => return None,
        };

        // The requests of the pods whose usage is not known.
        let (mut unready, mut missing) = (Vec::new(), Vec::new());
        let mut total = Total::default();
        for (at, pod) in seen.pods.iter().enumerate() {
            let request = request(pod, metric)?;
            match samples.get(at) {
                _ if pod.deleting || pod.phase == PodPhase::Failed => {}
                _ if pod.phase == PodPhase::Pending => unready.push(request),
                Some(Some(sample)) if is_cpu && self.is_starting(pod, sample, now)? => {
                    unready.push(request)
                }
                Some(Some(sample)) => total.add(sample.value.get(), request),
                _ => missing.push(request),
            }
        }
        let (measured, measured_pods, current) =
            (total.ratio(target)?, total.pods, seen.spec_replicas);
        if measured > 1.0 {
            for request in missing.into_iter().chain(unready) {
                total.add(0, request);
            }
        } else if measured < 1.0 {
            for request in missing {
                total.add(request * percent_if_missing / 100, request);
            }
        }
        let ratio = total.ratio(target)?;
        if self.tolerates(ratio) || (ratio > 1.0) != (measured > 1.0) {
            return Some(current);
        }
        let proposal = (ratio * f64::from(total.pods)).ceil() as i32;
        // The controller checks the direction only if it has assumed the usage of a pod.
        let is_contrary = total.pods > measured_pods && (ratio > 1.0) != (proposal > current);
        Some(if is_contrary { current } else { proposal })
    }

    /// Whether the CPU usage in a sample may be that of the pod's start.
    fn is_starting(&self, pod: &Pod, sample: &Sample, now: Timestamp) -> Option<bool> {
        let (settings, started, ready) = (&self.spec.settings, pod.started?, pod.ready?);
        let is_unready = ready.status == ReadyStatus::False;
        Some(if now < started + settings.cpu_initialization_period {
            is_unready || sample.at < ready.since? + sample.window
        } else {
            is_unready && ready.since? < started + settings.initial_readiness_delay
        })
    }

    fn stabilize_and_limit(&self, current: i32, recommendation: i32, now: Timestamp) -> i32 {
        let within = |window: Duration| {
            let entries = self.recommendations.iter();
            entries
                .filter(move |(at, _)| *at > now - window)
                .map(|(_, replicas)| *replicas)
        };
        let (up_window, down_window) = self.windows();
        let Some(behavior) = &self.behavior else {
            // Without a behavior, the window includes its start.
            let highest =
                within(down_window + Duration::from_millis(1)).fold(recommendation, i32::max);
            return highest.min(current.saturating_mul(2).max(4));
        };
        let (up, down) = (&behavior.scale_up, &behavior.scale_down);
        let lowest = within(up_window).fold(recommendation, i32::min);
        let highest = within(down_window).fold(recommendation, i32::max);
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
                .filter(|change| change.at > now - policy.period);
            let start = f64::from(current - in_period.map(|change| change.pods).sum::<i32>());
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

/// The sums over the pods that count for a metric.
#[derive(Default)]
struct Total {
    pods: i32,
    usage: i64,
    requests: i64,
}

impl Total {
    fn add(&mut self, usage: i64, request: i64) {
        self.pods += 1;
        self.usage += usage;
        self.requests += request;
    }

    fn ratio(&self, target: i64) -> Option<f64> {
        Some((self.usage * 100).checked_div(self.requests)? as f64 / target as f64)
    }
}

/// Returns what the target of a metric is a percentage of. `None` if a container lacks the request.
fn request(pod: &Pod, metric: &MetricSpec) -> Option<i64> {
    let MetricSpec::Resource {
        resource,
        container,
        target: ResourceTarget::Utilization(_),
    } = metric
    else {
        return Some(100);
    };
    pod.containers
        .iter()
        .filter(|one| one.kind != ContainerKind::Init)
        .filter(|one| container.as_ref().is_none_or(|name| *name == one.name))
        .map(|one| match resource {
            Resource::Cpu => Some(one.requests.cpu?.get()),
            Resource::Memory => Some(one.requests.memory?.get()),
        })
        .sum()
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
