//! Processes changes of Kubernetes objects: ScaledObjects, their workloads, pods and owners. A [`Target`] is one
//! ScaledObject with all that is known of its workload.

use kube_core::ResourceExt;
use neap_cluster::{ChangeSet, TargetState};
use neap_triggers::Source;
use neap_units::ObjectKey;

use super::compilation::Awaited;
use super::decider::Decider;
use super::target::{SpecState, Target};
use super::{pods, spool};

impl Decider {
    pub(super) fn on_cluster_changes(&mut self, changes: Vec<(ObjectKey, ChangeSet)>) {
        for (key, changed) in changes {
            self.isolate_target("cluster change", &key, |decider| {
                decider.on_cluster_change(&key, changed);
            });
        }
    }

    fn on_cluster_change(&mut self, key: &ObjectKey, changed: ChangeSet) {
        let Some(entry) = self.parts.cache.scaled_object(key) else {
            self.remove_target(key);
            if let Some(error) = self.parts.cache.decode_error(key) {
                tracing::warn!(target = %key, %error, "cannot parse the ScaledObject; it is not scaled");
            }
            return;
        };
        let uid = entry.object.uid();
        if let Some(target) = self.targets.get_mut(key)
            && target.object.uid() == uid
        {
            let has_moved = target.update_object(entry);
            target.is_edited |= changed.contains(ChangeSet::SPEC);
            let compiled_from = [ChangeSet::SPEC, ChangeSet::AUTH, ChangeSet::ROUTE];
            let needs_compile =
                has_moved || compiled_from.into_iter().any(|one| changed.contains(one));
            return self.refresh_target(key, needs_compile);
        }
        // The ScaledObject is new, or was deleted and created again under the same name.
        self.remove_target(key);
        // The same object can reappear, for example after a relist. Then its record stays in the log.
        let removed_uid = self.removed_records.get(key);
        if removed_uid.is_some_and(|removed| removed.is_none() || *removed == uid) {
            self.removed_records.remove(key);
        }
        self.targets
            .insert(key.clone(), Box::new(Target::new(key.clone(), entry)));
        if self.leader_term.is_some() {
            self.restore_decision_state(key);
        }
        self.refresh_target(key, true);
    }

    /// Updates owner, scale and pods from the cache. Compiles the spec if `needs_compile`, or if the pod
    /// template or the containers, requests or ports of the pods changed.
    fn refresh_target(&mut self, key: &ObjectKey, mut needs_compile: bool) {
        needs_compile |= self.refresh_workload(key);
        needs_compile |= self.refresh_pods(key);
        let target = self.targets.get(key);
        if needs_compile || target.is_some_and(|target| target.awaited == Some(Awaited::Listing)) {
            self.compile(key);
        } else {
            self.request_signals(key);
            self.schedule_evaluation(key);
        }
    }

    /// Updates owner and scale. Returns whether the spec has to be compiled again.
    fn refresh_workload(&mut self, key: &ObjectKey) -> bool {
        let now = self.parts.clock.boottime();
        let leads = self.leader_term.is_some();
        let Some(target) = self.targets.get_mut(key) else {
            return false;
        };
        target.owner = self.parts.cache.owner(key);
        target.capacity = self.parts.cache.capacity_bounds(key);
        if target.is_deleting() || !target.owner.is_neap() {
            target.throttle.cancel_write();
        }
        if !target.owner.is_neap() {
            target.restore_in_progress = None;
        }
        match self.parts.cache.target(&target.reference) {
            TargetState::Pending => false,
            TargetState::Found(workload) => {
                target.problem = None;
                let known = target.workload.as_ref();
                let template_changed = known.is_none_or(|known| {
                    known.template != workload.template
                        || known.template_error != workload.template_error
                });
                let is_first = target.scale.is_none();
                let replicas_changed = target.update_scale(workload);
                // A follower observes the writes of the leader.
                if replicas_changed && leads {
                    target.on_replicas_changed(now);
                }
                self.report_contested_target(key, now);
                if is_first && leads {
                    self.restore_decision_state(key);
                }
                template_changed
            }
            TargetState::Unavailable(problem) => {
                target.problem = Some(problem);
                target.scale = None;
                target.workload.take().is_some()
            }
        }
    }

    /// Updates the pods. Returns whether the spec has to be compiled again.
    fn refresh_pods(&mut self, key: &ObjectKey) -> bool {
        let decision_clock = self.decision_clock();
        // Checked before the pods are read, so that these include every listed pod.
        let cache = &self.parts.cache;
        let pods_listed = cache.is_synced() && !cache.is_unreadable(&key.namespace);
        let Some(target) = self.targets.get_mut(key) else {
            return false;
        };
        let current = self.parts.cache.pods_of(&target.reference);
        target.pods = pods::update_views(
            &current,
            std::mem::take(&mut target.pods),
            !target.pods_listed,
            &decision_clock,
            self.parts.clock.as_ref(),
        );
        // Without the workload, its selector is unknown, and `current` is empty.
        target.pods_listed |= pods_listed && target.workload.is_some();
        let mut pods = target.pods.iter();
        let pod = pods.find(|pod| pod.info.is_active());
        let shape = pod.map(|pod| pod.info.spec.clone());
        if shape.is_none() || shape == target.pod_shape {
            return false;
        }
        target.pod_shape = shape;
        true
    }

    /// Removes a target whose ScaledObject was deleted, replaced or cannot be parsed. If this replica leads, its next
    /// commit deletes the target's record from the replicated log.
    fn remove_target(&mut self, key: &ObjectKey) {
        let Some(mut target) = self.targets.remove(key) else {
            return;
        };
        target.spec = SpecState::Pending;
        for (pod, signals) in target.update_watched_signals() {
            self.parts.store.set_subscription(&pod, key, signals);
        }
        self.schedule.remove(key);
        self.uncommitted.remove(key);
        self.signal_requests.set(key, Default::default());
        self.signal_requests.set_spools(key, &[]);
        self.parts.store.set_spool_subscriptions(key, &[]);
        let now = self.parts.clock.boottime();
        self.parts.store.requests().set_subscriptions(key, &[], now);
        self.parts.poller.remove(key);
        self.parts.status_reporter.forget(key);
        self.parts.decision_log.forget(key);
        // Even if no record is known: after a failed commit, the log may hold one.
        if self.leader_term.is_some() {
            self.removed_records
                .insert(key.clone(), target.object.uid());
        }
        tracing::info!(target = %key, "ScaledObject deleted, replaced or unreadable");
    }

    /// Updates the signals that the agents report for the target, and those that cause an evaluation.
    pub(super) fn request_signals(&mut self, key: &ObjectKey) {
        let Some(target) = self.targets.get_mut(key) else {
            return;
        };
        for (pod, signals) in target.update_watched_signals() {
            self.parts.store.set_subscription(&pod, key, signals);
        }
        self.signal_requests.set(key, target.signal_requests());
        let compiled = target.compiled();
        let triggers = compiled.map_or(&[][..], |compiled| &compiled.triggers);
        let requests = triggers.iter().filter_map(|trigger| match &trigger.source {
            Source::Requests(requests) => Some(requests),
            _ => None,
        });
        let requests: Vec<_> = requests.collect();
        let now = self.parts.clock.boottime();
        (self.parts.store.requests()).set_subscriptions(key, &requests, now);
        let spools = compiled.map_or_else(Vec::new, |compiled| spool::signals(compiled));
        let spools_changed = self.signal_requests.set_spools(key, &spools);
        if spools_changed {
            self.parts.store.set_spool_subscriptions(key, &spools);
        }
    }
}
