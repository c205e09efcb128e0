//! Writes which objects use a TriggerAuthentication or ClusterTriggerAuthentication, and sets its finalizer, as KEDA does.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use kube::{Resource, ResourceExt};
use neap_api::keys::FINALIZER;
use neap_api::trigger_authentication::TriggerAuthenticationStatus;
use neap_api::{AuthenticationKind, ScaleTrigger};
use neap_cluster::{ApiError, ClusterCache, EventRecord, EventSeverity};
use neap_control::{ApiClient, Control, Controller, Next, Queue, object_path};
use neap_kube_access::ScaledJobs;
use neap_limits::Backoff;
use neap_units::ObjectKey;
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::watch;

/// Time between two passes.
const INTERVAL: Duration = Duration::from_secs(5);

/// Maximum number of names in a list. Further ones could make the object too large to be used.
const MAX_USERS: usize = 500;

/// Names of the objects of one kind that use each authentication. The keys of cluster-scoped ones have no namespace.
#[derive(Debug, Default)]
struct Users(HashMap<ObjectKey, BTreeSet<Arc<str>>>);

impl Users {
    fn add(&mut self, user: &ObjectKey, triggers: &[ScaleTrigger]) {
        for reference in triggers
            .iter()
            .filter_map(|trigger| trigger.authentication_ref())
        {
            let namespace = match reference.kind() {
                AuthenticationKind::ClusterTriggerAuthentication => "",
                _ => &user.namespace,
            };
            let users = self
                .0
                .entry(ObjectKey::new(namespace, reference.name.as_str()))
                .or_default();
            users.insert(user.name.clone());
        }
    }

    fn list(&self, authentication: &ObjectKey) -> Option<String> {
        let names = self.0.get(authentication)?.iter().take(MAX_USERS);
        Some(names.cloned().collect::<Vec<_>>().join(","))
    }
}

/// Writes while KEDA is not running.
pub struct AuthenticationController {
    api: ApiClient,
    control: Control,
    cache: Arc<ClusterCache>,
    scaled_jobs: watch::Receiver<ScaledJobs>,
    /// The result of [`find_users`](Self::find_users) in the last pass.
    users: Mutex<[Users; 2]>,
}

impl Controller for AuthenticationController {
    const NAME: &'static str = "authentications";
    const FAILURE: &'static str = "cannot update an authentication; retrying";
    const BACKOFF: Backoff = Backoff::new(INTERVAL, INTERVAL);

    type Key = ObjectKey;
    type Memory = ();

    async fn watch(&self, queue: &Queue<ObjectKey>) {
        self.cache.wait_until_synced().await;
        loop {
            queue.sleep(INTERVAL).await;
            let namespaced = self.cache.trigger_authentications();
            let global = self.cache.cluster_trigger_authentications();
            if !namespaced.is_empty() || !global.is_empty() {
                *self.users.lock() = self.find_users();
                queue.wake_all(namespaced.iter().map(|object| key_of(&**object)));
                queue.wake_all(global.iter().map(|object| key_of(&**object)));
            }
        }
    }

    async fn reconcile(&self, key: &ObjectKey, (): &mut ()) -> Result<Next, ApiError> {
        if let Some(Ok(object)) = self.cache.trigger_authentication(&key.namespace, &key.name) {
            self.write(&*object, object.status.as_ref()).await?;
        } else if key.namespace.is_empty()
            && let Some(Ok(object)) = self.cache.cluster_trigger_authentication(&key.name)
        {
            self.write(&*object, object.status.as_ref()).await?;
        }
        Ok(Next::Done)
    }
}

fn key_of(object: &impl Resource) -> ObjectKey {
    ObjectKey::new(object.namespace().unwrap_or_default(), object.name_any())
}

impl AuthenticationController {
    /// Creates a controller for the authentications in `cache`.
    pub fn new(
        api: ApiClient,
        control: Control,
        cache: Arc<ClusterCache>,
        scaled_jobs: watch::Receiver<ScaledJobs>,
    ) -> Self {
        Self {
            api,
            control,
            cache,
            scaled_jobs,
            users: Mutex::default(),
        }
    }

    /// Returns the ScaledObjects and the ScaledJobs.
    fn find_users(&self) -> [Users; 2] {
        let [mut objects, mut jobs] = <[Users; 2]>::default();
        for key in self.cache.scaled_object_keys() {
            if let Some(object) = self.cache.scaled_object(&key) {
                objects.add(&key, &object.spec.triggers);
            }
        }
        for (key, job) in self.scaled_jobs.borrow().iter() {
            jobs.add(key, &job.object.spec.triggers);
        }
        [objects, jobs]
    }

    async fn write<K: Resource<DynamicType = ()>>(
        &self,
        object: &K,
        known: Option<&TriggerAuthenticationStatus>,
    ) -> Result<(), ApiError> {
        let key = key_of(object);
        if object.meta().deletion_timestamp.is_some()
            || !self.cache.keda_presence_in(&key.namespace).is_gone()
        {
            return Ok(());
        }
        let [objects, jobs] = self.users.lock().each_ref().map(|users| users.list(&key));
        let known = known.cloned().unwrap_or_default();
        if known.scaledobjects != objects || known.scaledjobs != jobs {
            let status = json!({"scaledobjects": objects, "scaledjobs": jobs});
            self.api.merge_status::<K>(&key, &status).await?;
        }
        if object.finalizers().iter().any(|name| name == FINALIZER)
            || !self.api.set_keda_finalizer(&object_path::<K>(&key)).await?
        {
            return Ok(());
        }
        let kind = K::kind(&());
        let event = EventRecord {
            regarding: key,
            uid: object.uid().unwrap_or_default(),
            severity: EventSeverity::Normal,
            reason: format!("{kind}Added"),
            note: format!("New {kind} configured"),
        };
        self.control
            .record_event(event.about(&K::api_version(&()), &kind));
        Ok(())
    }
}
