//! Keeps the targets up to date with Kubernetes objects and with the results of polls. A [`Target`] is one ScaledObject
//! or HPA with all that is known of its workload.

use std::collections::HashMap;
use std::sync::Arc;

use neap_cluster::{ChangeSet, TargetState};
use neap_decision::InvalidSpec;
use neap_tasks::{Panic, isolate};
use neap_units::ObjectKey;
use neap_units::clock::BootTime;

use super::compilation::Compiler;
use super::poll_events;
use super::restoration::restore_decision_state;
use crate::context::{Context, LeaderTerm};
use crate::read::mass_scale_down::TargetActivity;
use crate::read::pods;
use crate::scale_client::MAX_WRITE_TIME;
use crate::target::lifetimes::Writes;
use crate::target::{Awaited, Target};
use crate::write::commit::Committer;
use crate::write::scale_writes::report_contested_target;
use neap_poller::PollEvent;

/// All targets, on every replica.
pub(crate) struct TargetSet {
    /// Boxed, because a target is large and up to half of the map is empty.
    by_key: HashMap<ObjectKey, Box<Target>>,
    pub(crate) compiler: Compiler,
}

impl TargetSet {
    pub(crate) fn new(compiler: Compiler) -> Self {
        Self {
            by_key: HashMap::new(),
            compiler,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.by_key.len()
    }

    pub(crate) fn get(&self, key: &ObjectKey) -> Option<&Target> {
        self.by_key.get(key).map(Box::as_ref)
    }

    pub(crate) fn get_mut(&mut self, key: &ObjectKey) -> Option<&mut Target> {
        self.by_key.get_mut(key).map(Box::as_mut)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Target> {
        self.by_key.values().map(Box::as_ref)
    }

    /// Returns the namespace and the activity of each target whose triggers are evaluated.
    pub(crate) fn activities(&self) -> impl Iterator<Item = (&Arc<str>, &TargetActivity)> {
        self.iter()
            .filter(|target| target.compiled().is_some() && target.workload.scale.is_some())
            .map(|target| (&target.key.namespace, &target.term.activity))
    }

    #[cfg(test)]
    pub(crate) fn insert(&mut self, target: Target) {
        self.by_key.insert(target.key.clone(), Box::new(target));
    }

    /// Runs `work`, which changes the target `key`. After a panic, [resets](Self::reset) the target and returns `None`.
    ///
    /// So a panic costs one target. All replicas have the same objects, and it would otherwise end each of them in turn.
    pub(crate) fn isolate<T>(
        &mut self,
        task: &'static str,
        key: &ObjectKey,
        context: &mut Context,
        work: impl FnOnce(&mut Self, &mut Context) -> T,
    ) -> Option<T> {
        let result = isolate(task, || work(self, context));
        result
            .map_err(|panic| self.reset(key, &panic, context))
            .ok()
    }

    /// Like [`isolate`](Self::isolate), for work that needs the target. Does nothing if that is gone.
    pub(crate) fn update<T>(
        &mut self,
        task: &'static str,
        key: &ObjectKey,
        context: &mut Context,
        work: impl FnOnce(&mut Target, &mut Compiler, &mut Context) -> T,
    ) -> Option<T> {
        let result = self.isolate(task, key, context, |targets, context| {
            let target = targets.by_key.get_mut(key)?;
            Some(work(target, &mut targets.compiler, context))
        });
        result.flatten()
    }

    /// Discards what `panic` may have left half updated, and makes the object invalid.
    ///
    /// Without a scale, nothing is written or committed. The next change of the object, its workload or its pods reads
    /// everything again, and continues from the committed state as a new leader does.
    pub(crate) fn reset(&mut self, key: &ObjectKey, panic: &Panic, context: &mut Context) {
        tracing::error!(target = %key, %panic, "discarding the state of the ScaledObject");
        // A further panic is counted too. The target has lost its scale by then.
        let _ = isolate(panic.task, || {
            let Some(target) = self.by_key.get_mut(key) else {
                return;
            };
            target.reset();
            let writes_end = context.parts.clock.boottime() + MAX_WRITE_TIME;
            target.writes = Writes::after_earlier_ones(writes_end);
            target.owner = context.parts.cache.owner(key);
            let error =
                format!("{panic}; not scaled until the object, its workload or its pods change");
            self.compiler
                .set_invalid(target, InvalidSpec::from_panic(error), context);
        });
    }

    /// Makes a target invalid until it is compiled again. If its limits cause a panic too, resets it.
    pub(crate) fn on_evaluation_panicked(
        &mut self,
        key: &ObjectKey,
        panic: &Panic,
        context: &mut Context,
    ) {
        let Some(target) = self.by_key.get_mut(key) else {
            return;
        };
        // Each step schedules another evaluation, so repeating one could be a loop.
        if target.compiled().is_some() {
            self.compiler
                .set_invalid(target, InvalidSpec::from_panic(panic), context);
        } else if target.workload.scale.is_some() {
            self.reset(key, panic, context);
        } else {
            tracing::error!(target = %key, %panic, "cannot report on the ScaledObject");
        }
    }

    /// Continues each target from its committed state, and schedules its evaluation.
    pub(crate) fn start_term(
        &mut self,
        term: &LeaderTerm,
        now: BootTime,
        committer: &Committer,
        context: &mut Context,
    ) {
        self.by_key.values_mut().for_each(|one| one.start_term());
        let keys: Vec<ObjectKey> = self.by_key.keys().cloned().collect();
        for key in keys {
            self.update("start of a term", &key, context, |target, _, context| {
                restore_decision_state(target, committer, context);
                target.update_timestamps(&term.clock, context.parts.clock.as_ref());
            });
            context.schedule.schedule_by(&key, now);
        }
    }

    pub(crate) fn end_term(&mut self) {
        self.by_key.values_mut().for_each(|one| one.end_term());
    }

    pub(crate) fn on_poll_event(&mut self, event: PollEvent, context: &mut Context) {
        const TASK: &str = "result of a poll";
        if context.term.is_none() {
            return;
        }
        match event {
            PollEvent::Polled {
                key,
                trigger,
                query,
                result,
            } => {
                self.update(TASK, &key, context, |target, _, context| {
                    poll_events::on_polled(target, trigger, query, result, context);
                });
            }
            PollEvent::ReferencesChanged { key } => {
                self.update(TASK, &key, context, |target, compiler, context| {
                    compiler.on_references_changed(target, context);
                });
            }
            PollEvent::Panicked { key, query, panic } => {
                self.update(TASK, &key, context, |target, compiler, context| {
                    compiler.on_query_panicked(target, query, &panic, context);
                });
            }
            PollEvent::PushFailed { key, error } => {
                self.update(TASK, &key, context, |target, _, context| {
                    poll_events::on_push_failed(target, &error, context);
                });
            }
            PollEvent::Restarted => self.by_key.values_mut().for_each(|one| one.forget_polls()),
        }
    }

    /// Compiles the specs that have waited for the first list of all kinds.
    pub(crate) fn compile_after_listing(&mut self, context: &mut Context) {
        let waiting = self
            .iter()
            .filter(|target| target.compilation.awaited == Some(Awaited::Listing));
        let keys: Vec<_> = waiting.map(|target| target.key.clone()).collect();
        for key in &keys {
            self.update("compilation", key, context, |target, compiler, context| {
                compiler.compile(target, context);
            });
        }
    }

    /// Processes changes of ScaledObjects, their workloads, pods and owners.
    pub(crate) fn on_cluster_changes(
        &mut self,
        changes: Vec<(ObjectKey, ChangeSet)>,
        committer: &mut Committer,
        context: &mut Context,
    ) {
        for (key, changed) in changes {
            self.isolate("cluster change", &key, context, |targets, context| {
                targets.on_cluster_change(&key, changed, committer, context);
            });
        }
    }

    fn on_cluster_change(
        &mut self,
        key: &ObjectKey,
        changed: ChangeSet,
        committer: &mut Committer,
        context: &mut Context,
    ) {
        let Some(entry) = context.parts.cache.autoscaler(key) else {
            self.remove(key, committer, context);
            if let Some(error) = context.parts.cache.decode_error(key) {
                tracing::warn!(target = %key, %error, "cannot parse the ScaledObject; it is not scaled");
            }
            return;
        };
        let uid = entry.object.uid();
        if let Some(target) = self.by_key.get_mut(key)
            && target.object.uid() == uid
        {
            let was_observed = target.is_observed();
            // The cache may be ahead of the changes that it has reported.
            let is_hpa_edited = target.differs_from_hpa(entry.object.hpa());
            let has_moved = target.update_object(entry);
            if target.is_observed() && !was_observed {
                context.parts.status_reporter.forget(key);
            }
            target.compilation.is_edited |= changed.contains(ChangeSet::SPEC);
            let compiled_from = [ChangeSet::SPEC, ChangeSet::AUTH, ChangeSet::ROUTE];
            let needs_compile = has_moved
                || is_hpa_edited
                || compiled_from.into_iter().any(|one| changed.contains(one));
            return refresh(
                target,
                needs_compile,
                &mut self.compiler,
                committer,
                context,
            );
        }
        // The ScaledObject is new, or was deleted and created again under the same name.
        self.remove(key, committer, context);
        committer.on_target_added(key, uid.as_deref());
        let new = Box::new(Target::new(key.clone(), entry));
        let target = self.by_key.entry(key.clone()).or_insert(new);
        if context.term.is_some() {
            restore_decision_state(target, committer, context);
        }
        refresh(target, true, &mut self.compiler, committer, context);
    }

    /// Removes a target whose ScaledObject was deleted, replaced or cannot be parsed.
    fn remove(&mut self, key: &ObjectKey, committer: &mut Committer, context: &mut Context) {
        let Some(mut target) = self.by_key.remove(key) else {
            return;
        };
        context.schedule.remove(key);
        context.parts.store.changed_targets().unmute(key);
        self.compiler.release(&mut target, context);
        context.parts.status_reporter.forget(key);
        context.parts.decision_log.forget(key);
        context.parts.store.trigger_values().remove(key);
        if !target.is_observed() || context.parts.table.record(key).is_some() {
            committer.on_target_removed(&target, context);
        }
        let kind = key.kind.noun();
        tracing::info!(target = %key, "{kind} deleted, replaced or unreadable");
    }
}

/// Updates owner, scale and pods from the cache. Compiles the spec if `needs_compile`, or if the pod
/// template or the containers, requests or ports of the pods changed.
fn refresh(
    target: &mut Target,
    mut needs_compile: bool,
    compiler: &mut Compiler,
    committer: &Committer,
    context: &mut Context,
) {
    context
        .schedule
        .set_observed(&target.key, target.is_observed());
    needs_compile |= refresh_workload(target, committer, context);
    needs_compile |= refresh_pods(target, context);
    if needs_compile || target.compilation.awaited == Some(Awaited::Listing) {
        compiler.compile(target, context);
    } else {
        compiler.request_signals(target, context);
        context.schedule_evaluation(target);
    }
}

/// Updates owner and scale. Returns whether the spec has to be compiled again.
fn refresh_workload(target: &mut Target, committer: &Committer, context: &mut Context) -> bool {
    let now = context.parts.clock.boottime();
    let leads = context.term.is_some();
    target.owner = context.parts.cache.owner(&target.key);
    target.follow_adoption(now);
    target.observe_companions(&context.parts, now);
    target.capacity = context.parts.cache.capacity_bounds(&target.key);
    if target.is_deleting() || !target.owner.is_neap() {
        target.writes.throttle.cancel_write();
    }
    if !target.owner.is_neap() {
        target.term.cleanup.restore = None;
    }
    // Checked before the workload is read, so that this is at least as new.
    let may_lag = context.parts.cache.may_lag_behind_answer(&target.reference);
    match context.parts.cache.target(&target.reference) {
        TargetState::Pending => false,
        TargetState::Found(workload) => {
            target.workload.problem = None;
            let known = target.workload.info.as_ref();
            let template_changed = known.is_none_or(|known| {
                known.template != workload.template
                    || known.template_error != workload.template_error
            });
            let is_first = target.workload.scale.is_none();
            let replicas_changed = target.update_scale(workload, may_lag);
            // A follower observes the writes of the leader.
            if replicas_changed && leads {
                target.on_replicas_changed(now);
                // A late evaluation would overstate how much sooner Neap wanted this change.
                context.schedule.prefer_observed(&target.key);
            }
            report_contested_target(target, now, context);
            if is_first && leads {
                restore_decision_state(target, committer, context);
            }
            template_changed
        }
        TargetState::Unavailable(problem) => {
            target.workload.problem = Some(problem);
            target.workload.scale = None;
            target.workload.info.take().is_some()
        }
    }
}

/// Updates the pods. Returns whether the spec has to be compiled again.
fn refresh_pods(target: &mut Target, context: &Context) -> bool {
    let decision_clock = context.decision_clock();
    // Checked before the pods are read, so that these include every listed pod.
    let cache = &context.parts.cache;
    let pods_listed = cache.is_synced() && !cache.is_unreadable(&target.key.namespace);
    let current = context.parts.cache.pods_of(&target.reference);
    target.workload.pods = pods::update_views(
        &current,
        std::mem::take(&mut target.workload.pods),
        !target.workload.pods_listed,
        pods::UtilizationBase::of(&target.owner, target.object.has_standby()),
        &decision_clock,
        context.parts.clock.as_ref(),
    );
    for view in &mut target.workload.pods {
        let (workload, own) = (&view.info.workload, &target.reference);
        view.pod.foreign =
            workload.name != own.name || !workload.kind.eq_ignore_ascii_case(&own.kind);
    }
    // Without the workload, its selector is unknown, and `current` is empty.
    target.workload.pods_listed =
        (target.workload.pods_listed || pods_listed) && target.workload.info.is_some();
    let mut pods = target.workload.pods.iter();
    let pod = pods.find(|pod| pod.info.is_active());
    let shape = pod.map(|pod| pod.info.spec.clone());
    if shape.is_none() || shape == target.compilation.pod_shape {
        return false;
    }
    target.compilation.pod_shape = shape;
    true
}
