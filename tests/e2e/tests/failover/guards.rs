//! Targets that show whether decision state survives a change of leader. If a new leader lost the state of the one
//! before, it would write another replica count.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use kube::api::DeleteParams;
use neap_e2e::{REFUSING_SOURCE, ScaleWrite, paused_deployment, scaled_object};
use serde_json::{Value, json};

use crate::targets::{MINUTE, SECOND, Targets, scale_by_pod_count};

/// Number of targets whose load is outside their bounds.
const BOUNDED: usize = 10;
const BOUNDED_MIN: i64 = 3;
const BOUNDED_MAX: i64 = 5;
/// Seconds of a stabilisation window and a cooldown that outlast every test.
const ONE_HOUR: u32 = 3_600;
/// The scale-up policy of the target `limited`: at most this many more replicas per period.
const POLICY_PODS: i64 = 2;
/// The longest period that a policy may have.
const POLICY_PERIOD: SignedDuration = SignedDuration::from_secs(1_800);
/// Replicas of the fallback of targets whose trigger fails.
const FALLBACK: i64 = 7;
/// Failure threshold of the target `fallback`. Its trigger fails once a second.
const LOW_THRESHOLD: u32 = 3;
/// Failure threshold of the target `late-fallback`, which is reached while leaders fail.
const HIGH_THRESHOLD: u32 = 30;
/// Cooldown of the target `short-cooldown`, which ends while leaders fail.
const COOLDOWN: Duration = Duration::from_secs(90);
/// A leader that is killed loses at most this much of the history of signals.
const MAX_HISTORY_LOSS: Duration = Duration::from_secs(5);

fn bounded_name(n: usize) -> String {
    format!("bounded-{n}")
}

/// A ScaledObject that scales to zero once there has been no pod with the label `load=LOAD` for `cooldown` seconds.
fn scale_to_zero(name: &str, load: &str, cooldown: u32) -> Value {
    let mut object = scale_by_pod_count(name, load, 0);
    object["spec"]["minReplicaCount"] = json!(0);
    object["spec"]["cooldownPeriod"] = json!(cooldown);
    object
}

/// A ScaledObject whose trigger always fails, so that the fallback applies after more than `threshold` failures.
fn failing(name: &str, threshold: u32) -> Value {
    let trigger = json!([{"type": "metrics-api", "metadata": {
        "url": REFUSING_SOURCE, "valueLocation": "value", "targetValue": "1",
    }}]);
    let rest = json!({
        "minReplicaCount": 1,
        "maxReplicaCount": 50,
        "pollingInterval": 1,
        "fallback": {"failureThreshold": threshold, "replicas": FALLBACK},
        "advanced": {"horizontalPodAutoscalerConfig": {"behavior": {
            "scaleUp": {"policies": [{"type": "Pods", "value": 100, "periodSeconds": 1}]},
        }}},
    });
    scaled_object(name, "Deployment", name, trigger, rest)
}

/// Decision state that expires while leaders fail: a cooldown, and a count of failures up to a fallback.
pub(crate) struct ExpiringState {
    created: Timestamp,
}

impl Targets {
    /// Creates targets whose replica count must stay the same, or within limits, when the leader changes. Returns once
    /// each of them has the decision state that must survive.
    pub(crate) async fn create_guarded(&self) -> Result<()> {
        let ns = self.ns;
        // Stays inside its stabilisation window.
        for n in 0..5 {
            self.create_pod(&format!("stabilized-{n}"), "stabilized")
                .await?;
        }
        let stabilized = scale_by_pod_count("stabilized", "stabilized", ONE_HOUR);
        self.create("stabilized", 1, stabilized).await?;
        self.bed
            .await_replicas("Deployment", ns, "stabilized", MINUTE, |n| n == 5)
            .await?;
        self.delete_pods("stabilized", 1..5).await?;

        let mut paused = scale_by_pod_count("paused", "all", 0);
        paused["metadata"]["annotations"] = json!({"autoscaling.keda.sh/paused": "true"});
        self.create("paused", 2, paused).await?;
        self.bed
            .await_condition(ns, "paused", "Paused", "True")
            .await?;

        for n in 0..BOUNDED {
            let mut object = scale_by_pod_count(&bounded_name(n), "all", 300);
            object["spec"]["minReplicaCount"] = json!(BOUNDED_MIN);
            object["spec"]["maxReplicaCount"] = json!(BOUNDED_MAX);
            self.create(&bounded_name(n), 1, object).await?;
        }
        let mut limited = scale_by_pod_count("limited", "all", 300);
        limited["spec"]["advanced"]["horizontalPodAutoscalerConfig"]["behavior"]["scaleUp"] = json!(
            {"policies": [{"type": "Pods", "value": POLICY_PODS, "periodSeconds": POLICY_PERIOD.as_secs()}]});
        self.create("limited", 1, limited).await?;
        self.create("fallback", 1, failing("fallback", LOW_THRESHOLD))
            .await?;

        // Stays inside its cooldown.
        self.create_pod("cooldown-0", "cooldown").await?;
        let cooldown = scale_to_zero("cooldown", "cooldown", ONE_HOUR);
        self.create("cooldown", 0, cooldown).await?;
        self.bed
            .await_replicas("Deployment", ns, "cooldown", MINUTE, |n| n > 0)
            .await?;
        self.delete_pods("cooldown", 0..1).await?;
        for n in 0..BOUNDED {
            self.bed
                .await_replicas("Deployment", ns, &bounded_name(n), MINUTE, |n| {
                    n >= BOUNDED_MIN
                })
                .await?;
        }
        self.bed
            .await_replicas("Deployment", ns, "fallback", MINUTE, |n| n == FALLBACK)
            .await?;
        Ok(())
    }

    /// Brings the loads of the targets `stabilized` and `cooldown` back for a while, so that the running version starts
    /// their window and cooldown anew.
    pub(crate) async fn renew_window_and_cooldown(&self) -> Result<()> {
        for n in 1..5 {
            self.create_pod(&format!("stabilized-{n}"), "stabilized")
                .await?;
        }
        self.create_pod("cooldown-0", "cooldown").await?;
        // The first may be from just before the pods were observed.
        for _ in 0..2 {
            self.bed.await_sync(self.ns, "stabilized", 5).await?;
        }
        self.delete_pods("stabilized", 1..5).await?;
        self.delete_pods("cooldown", 0..1).await
    }

    /// Starts a cooldown and a count of failures that end while leaders fail.
    pub(crate) async fn create_expiring_state(&self) -> Result<ExpiringState> {
        self.create_pod("short-cooldown-0", "short-cooldown")
            .await?;
        let seconds = u32::try_from(COOLDOWN.as_secs())?;
        let object = scale_to_zero("short-cooldown", "short-cooldown", seconds);
        self.create("short-cooldown", 0, object).await?;
        self.bed
            .await_replicas("Deployment", self.ns, "short-cooldown", MINUTE, |n| n > 0)
            .await?;
        let created = Timestamp::now();
        self.delete_pods("short-cooldown", 0..1).await?;
        let object = failing("late-fallback", HIGH_THRESHOLD);
        self.create("late-fallback", 1, object).await?;
        Ok(ExpiringState { created })
    }

    /// Checks that the cooldown and the count of failures ended in time, although leaders failed.
    pub(crate) async fn check_expired_state(&self, state: &ExpiringState) -> Result<()> {
        let created = state.created;
        let faults = Duration::try_from(Timestamp::now().duration_since(created))?;
        self.bed
            .await_replicas("Deployment", self.ns, "short-cooldown", 2 * COOLDOWN, |n| {
                n == 0
            })
            .await?;
        let writes = self
            .bed
            .audit
            .scale_writes(self.ns, "short-cooldown", created)?;
        let to_zero = writes.iter().find(|write| write.replicas == 0);
        let to_zero = to_zero.context("short-cooldown has no replicas, but no write to zero")?;
        let elapsed = Duration::try_from(to_zero.at.duration_since(created))?;
        println!(
            "figure bed_cooldown_held {:.0} ms",
            elapsed.as_secs_f64() * 1e3
        );
        ensure!(
            elapsed + MAX_HISTORY_LOSS + SECOND >= COOLDOWN,
            "a cooldown of {COOLDOWN:?} ended after {elapsed:?}: {writes:?}"
        );

        let expected = HIGH_THRESHOLD * SECOND;
        self.bed
            .await_replicas("Deployment", self.ns, "late-fallback", 4 * expected, |n| {
                n == FALLBACK
            })
            .await?;
        let writes = self
            .bed
            .audit
            .scale_writes(self.ns, "late-fallback", created)?;
        let fallback = writes.first().context("no write of late-fallback")?;
        let elapsed = Duration::try_from(fallback.at.duration_since(created))?;
        println!(
            "figure bed_fallback_after {:.0} ms",
            elapsed.as_secs_f64() * 1e3
        );
        // If each new leader counted from zero, the threshold would be reached only after the last fault.
        ensure!(
            faults < 3 * expected || elapsed < faults,
            "{HIGH_THRESHOLD} failures took {elapsed:?}, while leaders failed for {faults:?}"
        );
        // Each new leader polls at once, so that some failures follow each other in less than a second.
        ensure!(
            elapsed >= expected / 2,
            "{HIGH_THRESHOLD} failures at one per second took only {elapsed:?}"
        );
        Ok(())
    }

    /// Deletes the target whose trigger fails, for tests that start without any failure.
    pub(crate) async fn delete_failing_target(&self) -> Result<()> {
        let objects = self
            .bed
            .objects("keda.sh/v1alpha1", "ScaledObject", self.ns)?;
        objects.delete("fallback", &DeleteParams::default()).await?;
        Ok(())
    }

    async fn create(&self, name: &str, replicas: i64, object: Value) -> Result<()> {
        self.bed
            .apply(self.ns, &paused_deployment(name, replicas))
            .await?;
        self.bed.apply(self.ns, &object).await
    }

    async fn delete_pods(&self, load: &str, range: std::ops::Range<usize>) -> Result<()> {
        let params = DeleteParams::default().grace_period(0);
        for n in range {
            self.pods.delete(&format!("{load}-{n}"), &params).await?;
        }
        Ok(())
    }

    /// Checks all writes of the guarded targets. `writes` holds the writes by name of the target; those that were
    /// checked are removed.
    pub(crate) async fn check_guarded(
        &self,
        writes: &mut BTreeMap<String, Vec<ScaleWrite>>,
    ) -> Result<()> {
        let mut remove = |name: &str| writes.remove(name).unwrap_or_default();
        let stabilized = remove("stabilized");
        ensure!(
            stabilized.iter().all(|write| write.replicas > 1)
                && stabilized.last().is_some_and(|write| write.replicas == 5),
            "the stabilisation window was lost: {stabilized:?}"
        );
        let paused = remove("paused");
        ensure!(paused.is_empty(), "the pause was lost: {paused:?}");
        let cooldown = remove("cooldown");
        ensure!(
            !cooldown.is_empty() && cooldown.iter().all(|write| write.replicas > 0),
            "the cooldown was lost: {cooldown:?}"
        );
        let fallback = remove("fallback");
        ensure!(
            !fallback.is_empty() && fallback.iter().all(|write| write.replicas == FALLBACK),
            "the fallback was lost: {fallback:?}"
        );
        let limited = remove("limited");
        ensure!(
            !limited.is_empty() && max_increase(1, &limited, POLICY_PERIOD) <= POLICY_PODS,
            "the history for the scale-up policy was lost: {limited:?}"
        );
        let deployments = self.bed.objects("apps/v1", "Deployment", self.ns)?;
        for n in 0..BOUNDED {
            let name = bounded_name(n);
            let writes = remove(&name);
            let is_allowed = |replicas: i64| (BOUNDED_MIN..=BOUNDED_MAX).contains(&replicas);
            ensure!(
                !writes.is_empty() && writes.iter().all(|write| is_allowed(write.replicas)),
                "{name}: a write outside {BOUNDED_MIN}..={BOUNDED_MAX}: {writes:?}"
            );
            let replicas = deployments.get(&name).await?.data["spec"]["replicas"].clone();
            let expected = self.load.clamp(BOUNDED_MIN, BOUNDED_MAX);
            ensure!(
                replicas == expected,
                "{name} has {replicas} replicas at the end, expected {expected}: {writes:?}"
            );
        }
        Ok(())
    }

    /// Checks that the load exceeded the bounds and the policy. Otherwise the test would not have tested them.
    pub(crate) fn check_load_exceeds_bounds(&self) -> Result<()> {
        let load = self.load;
        ensure!(
            load > BOUNDED_MAX.max(1 + POLICY_PODS),
            "a load of {load} does not test a maximum of {BOUNDED_MAX}"
        );
        Ok(())
    }
}

/// Returns the largest number of replicas that were added within one `period`, starting from `initial` replicas.
fn max_increase(initial: i64, writes: &[ScaleWrite], period: SignedDuration) -> i64 {
    let previous = std::iter::once(initial).chain(writes.iter().map(|write| write.replicas));
    let increases: Vec<(Timestamp, i64)> = writes
        .iter()
        .zip(previous)
        .map(|(write, previous)| (write.at, (write.replicas - previous).max(0)))
        .collect();
    let sums = increases.iter().enumerate().map(|(index, (start, _))| {
        let later = increases.iter().skip(index);
        let in_period = later.take_while(|(at, _)| at.duration_since(*start) < period);
        in_period.map(|(_, increase)| increase).sum::<i64>()
    });
    sums.max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn increases_are_summed_over_each_period() {
        let write = |seconds: i64, replicas| ScaleWrite {
            name: String::new(),
            at: Timestamp::UNIX_EPOCH + SignedDuration::from_secs(seconds),
            ended: Timestamp::UNIX_EPOCH + SignedDuration::from_secs(seconds),
            replicas,
            user_agent: String::new(),
            code: 200,
        };
        let writes = [write(0, 2), write(10, 3), write(60, 2), write(65, 4)];
        let max = |seconds| max_increase(1, &writes, SignedDuration::from_secs(seconds));
        assert_eq!((max(5), max(11), max(100)), (2, 2, 4));
        assert_eq!(max_increase(1, &[], SignedDuration::from_secs(5)), 0);
    }
}
