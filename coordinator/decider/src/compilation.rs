//! Compiles the specs of ScaledObjects, after reading the Secrets and other objects that they refer to.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, select_all};
use neap_api::ScaledObject;
use neap_cluster::Selector;
use neap_tasks::{Panic, isolate};
use neap_triggers::{QueryKey, Source};
use neap_units::ObjectKey;

use super::compiled_spec::{CompileInput, CompiledSpec, InvalidSpec, compile, pause};
use super::decider::{Decider, TaskResult};
use super::polled_reading::PolledReading;
use super::references::References;
use super::target::{SpecState, Target};
use crate::poll::{AuthError, ConfigDigests, PollSpec, backoff, has_references, uses_template};

/// Minimum time until references are read again after the API server did not answer, or after a Secret has changed.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Time until references are read again if the spec is invalid: perhaps a Secret is created or a right granted.
pub(super) const INVALID_RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// If the API server has not answered for this long, the status of an object without a spec says that it is not scaled.
pub(super) const MAX_UNREADABLE: Duration = Duration::from_secs(300);
/// Maximum time for which a compilation delays the evaluation. A pause or a deletion needs no new spec.
const MAX_EVALUATION_DELAY: Duration = Duration::from_secs(1);

/// What a compilation waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Awaited {
    /// The first list of all kinds, or the workload. Without them, a valid object could seem invalid.
    Listing,
    /// An answer of the API server, or of a secret store.
    References,
}

impl Decider {
    /// Compiles the spec: now if it refers to no other object, else when its references have been read.
    pub(super) fn compile(&mut self, key: &ObjectKey) {
        let Some(target) = self.targets.get_mut(key) else {
            return;
        };
        target.compile_id += 1;
        (target.awaited, target.reference_task) = (None, None);
        if let Some(error) = target.parse_error.clone() {
            return self.set_invalid(key, InvalidSpec::from_error(error));
        }
        let workload = target.workload.clone();
        let template = workload
            .as_ref()
            .and_then(|workload| workload.template.as_deref());
        if let Some(references) = References::without_lookup(&target.object, template) {
            target.unreadable_since = None;
            self.compile_with(key, &references);
            return;
        }
        // The former spec stays in force until the references have been read. A pause applies at once.
        apply_pause(target);
        let (compile_id, object) = (target.compile_id, target.object.clone());
        let mut triggers = object.spec.triggers.iter();
        let awaits_workload = workload.is_none()
            && target.problem.is_none()
            && triggers.any(|trigger| uses_template(&self.parts.cache, &key.namespace, trigger));
        if awaits_workload || !self.cache_synced {
            target.awaited = Some(Awaited::Listing);
        } else {
            target.awaited = Some(Awaited::References);
            let cancelled = self.stop.child_token();
            target.reference_task = Some(cancelled.clone().drop_guard());
            let reading = {
                let (auth, namespace, object) = (
                    self.parts.auth.clone(),
                    key.namespace.clone(),
                    object.clone(),
                );
                async move { References::read(&auth, &namespace, &object, workload.as_deref()).await }
            };
            let key = key.clone();
            self.spawn("read of references", cancelled, reading, move |result| {
                TaskResult::ReferencesRead {
                    key,
                    compile_id,
                    object,
                    result: result.unwrap_or_else(|panic| Err(panic.into())),
                }
            });
        }
        self.request_signals(key);
        let now = self.parts.clock.boottime();
        self.schedule.schedule_by(key, now + MAX_EVALUATION_DELAY);
    }

    /// Compiles the specs that have waited for the first list of all kinds.
    pub(super) fn compile_after_listing(&mut self) {
        let targets = self.targets.values();
        let waiting = targets.filter(|target| target.awaited == Some(Awaited::Listing));
        let keys: Vec<_> = waiting.map(|target| target.key.clone()).collect();
        for key in &keys {
            self.isolate_target("compilation", key, |decider| decider.compile(key));
        }
    }

    /// Each poll reports a change until the spec is compiled again. That must not start a slow read anew.
    pub(super) fn on_references_changed(&mut self, key: &ObjectKey) {
        let target = self.targets.get(key);
        if target.is_some_and(|target| target.awaited.is_none() && target.compiled().is_some()) {
            self.compile(key);
        }
    }

    pub(super) fn on_references_read(
        &mut self,
        key: &ObjectKey,
        compile_id: u64,
        object: &ScaledObject,
        result: Result<References, AuthError>,
    ) {
        let Some(target) = self.targets.get_mut(key) else {
            return;
        };
        // If the triggers have changed, the references do not match them. The cache has then reported a change,
        // which compiles the spec again.
        if target.compile_id != compile_id || target.object.spec != object.spec {
            return;
        }
        if !result.as_ref().is_err_and(AuthError::is_temporary) {
            (target.awaited, target.unreadable_since) = (None, None);
        }
        match result {
            Ok(references) => {
                let may_become_valid = self.compile_with(key, &references)
                    && object.spec.triggers.iter().any(has_references);
                let digests = references.triggers.iter().map(|trigger| &trigger.digests);
                let delay = may_become_valid.then_some(INVALID_RETRY_INTERVAL);
                self.read_references_again(key, ConfigDigests::next_change(digests), delay);
            }
            Err(AuthError::Panic(panic)) => self.on_panic(key, &panic),
            Err(error) if error.is_temporary() => self.on_references_unreadable(key, &error),
            Err(error) => {
                self.discard_triggers(key, &error.to_string());
                self.read_references_again(key, None, Some(INVALID_RETRY_INTERVAL));
            }
        }
    }

    /// While the API server does not answer, the former spec stays in force.
    fn on_references_unreadable(&mut self, key: &ObjectKey, error: &AuthError) {
        let now = self.parts.clock.boottime();
        let Some(target) = self.targets.get_mut(key) else {
            return;
        };
        if target.unreadable_since.is_none() {
            tracing::warn!(target = %key, %error, "cannot read the references of the triggers; retrying");
        }
        let failing_for = now.since(*target.unreadable_since.get_or_insert(now));
        let is_paused = pause(&target.object).0.is_full();
        if target.compiled().is_none() && (is_paused || failing_for >= MAX_UNREADABLE) {
            self.discard_triggers(key, &error.to_string());
        }
        self.read_references_again(key, None, Some(backoff(failing_for, RETRY_INTERVAL)));
    }

    /// Reads the references again after a `change` of one of them, or after `delay`.
    fn read_references_again(
        &mut self,
        key: &ObjectKey,
        change: Option<BoxFuture<'static, ()>>,
        delay: Option<Duration>,
    ) {
        let clock = &self.parts.clock;
        let after = |delay| clock.sleep_until(clock.boottime() + delay);
        let change = change.map(|change| {
            let earliest = after(RETRY_INTERVAL);
            change.then(|()| earliest).boxed()
        });
        let events: Vec<_> = change.into_iter().chain(delay.map(after)).collect();
        let Some(target) = self.targets.get_mut(key).filter(|_| !events.is_empty()) else {
            return;
        };
        let (key, compile_id, cancelled) =
            (key.clone(), target.compile_id, self.stop.child_token());
        target.reference_task = Some(cancelled.clone().drop_guard());
        self.spawn(
            "watch of references",
            cancelled,
            select_all(events),
            move |_| TaskResult::RetryReferences { key, compile_id },
        );
    }

    pub(super) fn retry_references(&mut self, key: &ObjectKey, compile_id: u64) {
        let target = self.targets.get(key);
        if target.is_some_and(|target| target.compile_id == compile_id) {
            self.compile(key);
        }
    }

    pub(super) fn on_query_panicked(&mut self, key: &ObjectKey, query: QueryKey, panic: &Panic) {
        // The trigger may have changed since the poll started.
        let mut polls = self
            .targets
            .get(key)
            .into_iter()
            .flat_map(|target| &target.polls);
        if polls.any(|poll| poll.source.query_key() == query) {
            self.on_panic(key, panic);
        }
    }

    /// The same input would cause the same panic, so only a change compiles the spec again.
    fn on_panic(&mut self, key: &ObjectKey, panic: &Panic) {
        self.discard_triggers(key, &format!("{panic}; edit the object to try again"));
    }

    /// Makes the object invalid, unless it is paused. A pause needs no triggers, but it does need a compiled spec.
    fn discard_triggers(&mut self, key: &ObjectKey, error: &str) {
        let object = self.targets.get(key).map(|target| &target.object);
        let paused = object.filter(|object| pause(object).0.is_full());
        if let Some(references) = paused.map(|object| References::unreadable(object, error))
            && isolate("compilation", || self.build(key, &references)).is_ok()
        {
            return;
        }
        self.set_invalid(key, InvalidSpec::from_error(error));
    }

    /// Returns whether the spec or one of its triggers is invalid. A panic does not count.
    fn compile_with(&mut self, key: &ObjectKey, references: &References) -> bool {
        isolate("compilation", || self.build(key, references)).unwrap_or_else(|panic| {
            self.on_panic(key, &panic);
            false
        })
    }

    /// Runs the builders of the triggers, and puts the spec in force. Returns whether it has errors.
    fn build(&mut self, key: &ObjectKey, references: &References) -> bool {
        let decision_clock = self.decision_clock();
        let clock = self.parts.clock.clone();
        let Some(target) = self.targets.get_mut(key) else {
            return false;
        };
        let cache = &self.parts.cache;
        let mut triggers = target.object.spec.triggers.iter();
        // Its route may not be listed yet. The end of that list compiles the spec again.
        if triggers.any(|trigger| trigger.route(&key.namespace).is_some())
            && cache.is_listing_routes()
        {
            return false;
        }
        let pods: Vec<_> = target.pods.iter().map(|pod| pod.info.clone()).collect();
        let request_metrics = target.object.spec.triggers.iter().map(|trigger| {
            let route = cache.route(&trigger.route(&key.namespace)?)?.route?;
            Some(Arc::from(route.metrics.as_slice()))
        });
        let input = CompileInput {
            object: &target.object,
            target: target.workload.as_deref(),
            pods: &pods,
            references,
            request_metrics: &request_metrics.collect::<Vec<_>>(),
            context: &self.trigger_context,
            created_at: target.created_at(&decision_clock, clock.as_ref()),
            settings: self.parts.settings.engine,
        };
        let result = compile(&input);
        let has_errors = !matches!(&result, Ok(compiled) if compiled.trigger_errors.is_none());
        if has_errors && !self.cache_synced {
            target.awaited = Some(Awaited::Listing);
            return true;
        }
        let compiled = match result {
            Ok(compiled) => Arc::new(compiled),
            Err(invalid) => {
                self.set_invalid(key, invalid);
                return true;
            }
        };
        log_new_warnings(target, &compiled);
        if compiled.trigger_errors.is_some() && self.leader_term.is_some() {
            self.parts.metrics.compat.record_error(key);
        }
        target.polled = still_valid_readings(target, &compiled);
        target.workload_selectors = workload_selectors(&compiled);
        let selectors: Vec<Selector> = target
            .workload_selectors
            .iter()
            .flatten()
            .cloned()
            .collect();
        self.parts.cache.set_pod_selectors(key, &selectors);
        target.polls = poll_specs(&compiled, references);
        target.spec = SpecState::Ready(compiled);
        target.is_edited = false;
        target.update_polling_intervals(&self.parts.settings.polling);
        self.parts.poller.set(key, target.polls.clone());
        self.request_signals(key);
        self.schedule_evaluation(key);
        has_errors
    }

    pub(super) fn set_invalid(&mut self, key: &ObjectKey, invalid: InvalidSpec) {
        let Some(target) = self.targets.get_mut(key) else {
            return;
        };
        if !matches!(&target.spec, SpecState::Invalid(known) if *known == invalid) {
            tracing::warn!(target = %key, error = %invalid, "invalid ScaledObject; it is not scaled");
        }
        target.spec = SpecState::Invalid(invalid);
        target.polls.clear();
        target.polled.clear();
        target.workload_selectors.clear();
        self.parts.poller.remove(key);
        self.request_signals(key);
        self.schedule_evaluation(key);
    }
}

/// Gives the former spec the pause that the object has now.
fn apply_pause(target: &mut Target) {
    let (pause, _) = pause(&target.object);
    if let SpecState::Ready(compiled) = &mut target.spec
        && compiled.spec.pause != pause
    {
        let compiled = Arc::make_mut(compiled);
        for spec in compiled
            .replica_schedule
            .specs_mut()
            .chain([&mut compiled.spec])
        {
            Arc::make_mut(spec).pause = pause;
        }
    }
}

fn log_new_warnings(target: &Target, compiled: &CompiledSpec) {
    let known = target.compiled().map_or(&[][..], |known| &known.warnings);
    for warning in compiled.warnings.iter().filter(|new| !known.contains(new)) {
        tracing::warn!(target = %target.key, "{warning}");
    }
}

/// Returns the poll results of the former spec for the triggers whose query has not changed.
fn still_valid_readings(target: &Target, compiled: &CompiledSpec) -> Vec<Option<PolledReading>> {
    (0..compiled.triggers.len())
        .map(|index| {
            let query = compiled.query_key(index)?;
            let former_query = target.compiled()?.query_key(index)?;
            let reading = target.polled.get(index)?.clone();
            reading.filter(|_| query == former_query)
        })
        .collect()
}

fn workload_selectors(compiled: &CompiledSpec) -> Vec<Option<Selector>> {
    let triggers = compiled.triggers.iter();
    triggers
        .map(|trigger| match &trigger.source {
            Source::Workload(workload) => workload.selector.to_string().parse().ok(),
            _ => None,
        })
        .collect()
}

/// The intervals are set afterwards, because they depend on the replicas.
fn poll_specs(compiled: &CompiledSpec, references: &References) -> Vec<PollSpec> {
    let triggers = compiled.triggers.iter().enumerate();
    triggers
        .filter_map(|(index, trigger)| {
            let Source::Polled(source) = &trigger.source else {
                return None;
            };
            Some(PollSpec {
                trigger: index,
                source: source.clone(),
                interval: Duration::MAX,
                retry_interval: None,
                digests: Arc::new(references.triggers[index].digests.clone()),
            })
        })
        .collect()
}
