//! Creates KEDA's Events for deleted objects and changed authentications.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use kube::{Resource, ResourceExt};
use neap_cluster::{ClusterCache, EventRecord};
use neap_control::Control;
use neap_kube_access::ScaledJobs;
use neap_units::ObjectKey;
use neap_units::clock::Clock;
use tokio::sync::watch;

use crate::keda_wording::{self, Kind};

/// Pause after a comparison, for each object that it covered. It bounds the share of time that comparisons take. An
/// object that exists only during a pause gets no Event.
const PAUSE_PER_OBJECT: Duration = Duration::from_micros(200);

/// Maximum number of Events from one comparison for a namespace, so that a mass deletion does not delay other namespaces.
const MAX_EVENTS: usize = 200;

/// Creates the Events while this replica leads and KEDA is not running.
pub struct LifecycleEvents {
    /// Takes the Events.
    pub control: Control,
    /// Authentications and ScaledObjects.
    pub cache: Arc<ClusterCache>,
    /// ScaledJobs.
    pub scaled_jobs: watch::Receiver<ScaledJobs>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

impl LifecycleEvents {
    /// Runs until it is dropped.
    pub async fn run(self) {
        self.cache.wait_until_synced().await;
        let mut scaled_objects = self.cache.watch_route_objects();
        let mut authentications = self.cache.watch_authentications();
        let mut scaled_jobs = self.scaled_jobs.clone();
        let mut known = self.snapshot();
        loop {
            let pause = PAUSE_PER_OBJECT * u32::try_from(known.0.len()).unwrap_or(u32::MAX);
            self.clock.sleep_until(self.clock.boottime() + pause).await;
            tokio::select! {
                _ = scaled_objects.changed() => {}
                _ = authentications.changed() => {}
                Ok(()) = scaled_jobs.changed() => {}
            }
            let former = std::mem::replace(&mut known, self.snapshot());
            let mut counts: HashMap<Arc<str>, usize> = HashMap::new();
            for (kind, event) in former.events_until(&known) {
                let namespace = &event.regarding.namespace;
                let count = counts.entry(namespace.clone()).or_default();
                *count += 1;
                if *count <= MAX_EVENTS && self.cache.keda_presence_in(namespace).is_gone() {
                    self.control
                        .record_event(event.about("keda.sh/v1alpha1", kind.as_str()));
                }
            }
        }
    }

    fn snapshot(&self) -> Snapshot {
        let mut snapshot = Snapshot::default();
        for key in self.cache.scaled_object_keys() {
            if let Some(object) = self.cache.scaled_object(&key) {
                snapshot.add(Kind::ScaledObject, key, &*object);
            }
        }
        for (key, job) in self.scaled_jobs.borrow().iter() {
            snapshot.add(Kind::ScaledJob, key.clone(), &job.object);
        }
        for object in self.cache.trigger_authentications() {
            let key = ObjectKey::new(object.namespace().unwrap_or_default(), object.name_any());
            snapshot.add(Kind::TriggerAuthentication, key, &*object);
        }
        for object in self.cache.cluster_trigger_authentications() {
            snapshot.add(
                Kind::ClusterTriggerAuthentication,
                ObjectKey::new("", object.name_any()),
                &*object,
            );
        }
        snapshot
    }
}

/// The objects that exist and are not being deleted, by UID.
#[derive(Default)]
struct Snapshot(HashMap<String, KnownObject>);

struct KnownObject {
    kind: Kind,
    key: ObjectKey,
    generation: Option<i64>,
}

impl Snapshot {
    fn add(&mut self, kind: Kind, key: ObjectKey, object: &impl Resource) {
        if let (Some(uid), None) = (object.uid(), &object.meta().deletion_timestamp) {
            let generation = object.meta().generation;
            self.0.insert(
                uid,
                KnownObject {
                    kind,
                    key,
                    generation,
                },
            );
        }
    }

    /// Returns the Events for what has changed until `later`, each with the kind of its object.
    fn events_until(self, later: &Self) -> Vec<(Kind, EventRecord)> {
        let mut events = Vec::new();
        for (uid, object) in self.0 {
            let wordings = match later.0.get(&uid) {
                None => keda_wording::of_deletion(object.kind),
                Some(later) if later.generation == object.generation => continue,
                Some(_) => keda_wording::of_update(object.kind, &object.key.name),
            };
            for wording in wordings {
                let event = EventRecord {
                    regarding: object.key.clone(),
                    uid: uid.clone(),
                    severity: wording.severity,
                    reason: wording.reason,
                    note: wording.note,
                };
                events.push((object.kind, event));
            }
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use neap_cluster::{KedaPresence, ObjectKind};
    use neap_control::testing::FakeLease;
    use neap_kube_access::Watched;
    use neap_units::clock::{BootTime, ManualClock};
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;

    fn object<K: DeserializeOwned>(uid: &str, spec: &Value) -> K {
        let metadata = json!({"namespace": "shop", "name": "web", "uid": uid});
        serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn the_event_of_a_deletion_follows_at_once() {
        let key = ObjectKey::new("shop", "web");
        let cache = Arc::new(ClusterCache::new());
        cache.set_keda_presence(KedaPresence::Absent);
        for kind in ObjectKind::ALL {
            cache.mark_synced(kind);
        }
        let spec = json!({"scaleTargetRef": {"name": "web"}, "triggers": []});
        cache.apply_scaled_object(object("1", &spec));
        cache.apply_authentication(object("2", &json!({})));
        cache.apply_cluster_authentication(object("3", &json!({})));
        let spec = json!({"jobTargetRef": {"template": {}}, "triggers": []});
        let job = Arc::new(Watched {
            object: object("4", &spec),
            error: None,
        });
        let (jobs, scaled_jobs) = watch::channel(ScaledJobs::from([(key.clone(), job)]));

        let clock = Arc::new(ManualClock::new(
            BootTime::default(),
            jiff::Timestamp::UNIX_EPOCH,
        ));
        let control = FakeLease::default().control(clock.clone());
        let events = LifecycleEvents {
            control: control.clone(),
            cache: cache.clone(),
            scaled_jobs,
            clock: clock.clone(),
        };
        let running = tokio::spawn(events.run());
        let next_reasons = async || {
            let moment = Duration::from_millis(10);
            clock.advance(moment);
            // Paused time advances only once all tasks wait.
            tokio::time::sleep(moment).await;
            let events = control.take_events();
            let reasons = events.iter().map(|event| event.record.reason.as_str());
            reasons.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(next_reasons().await, "");
        cache.remove_scaled_object(&key);
        assert_eq!(
            next_reasons().await,
            "ScaledObjectDeleted KEDAScalersStopped"
        );
        jobs.send_modify(ScaledJobs::clear);
        assert_eq!(next_reasons().await, "ScaledJobDeleted KEDAScalersStopped");
        cache.remove_authentication(&key);
        assert_eq!(next_reasons().await, "TriggerAuthenticationDeleted");
        cache.remove_cluster_authentication("web");
        assert_eq!(next_reasons().await, "ClusterTriggerAuthenticationDeleted");
        running.abort();
    }

    fn snapshot(kind: Kind, uid: &str, generation: i64) -> Snapshot {
        let object = KnownObject {
            kind,
            key: ObjectKey::new("shop", "web"),
            generation: Some(generation),
        };
        Snapshot(HashMap::from([(uid.to_owned(), object)]))
    }

    #[test]
    fn replaced_objects_and_changed_authentications_get_an_event() {
        for (kind, uid, generation, expected) in [
            (Kind::ScaledObject, "first", 2, ""),
            (
                Kind::ScaledObject,
                "second",
                1,
                "ScaledObjectDeleted KEDAScalersStopped",
            ),
            (Kind::TriggerAuthentication, "first", 1, ""),
            (
                Kind::TriggerAuthentication,
                "first",
                2,
                "TriggerAuthenticationUpdated ClusterTriggerAuthenticationUpdated",
            ),
        ] {
            let events = snapshot(kind, "first", 1).events_until(&snapshot(kind, uid, generation));
            let reasons: Vec<_> = events.iter().map(|(_, event)| &*event.reason).collect();
            assert_eq!(reasons.join(" "), expected);
        }
    }
}
