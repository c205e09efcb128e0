//! Watches ScaledJobs.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use futures::future::join_all;
use kube::core::DeserializeGuard;
use kube::{Client, Resource, ResourceExt};
use neap_api::{ScaledJob, validate};
use neap_cluster::{ClusterCache, MAX_WATCH_AGE};
use neap_units::ObjectKey;
use neap_units::clock::Clock;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::source::{Scope, Watch, WatchHandler, includes, run_watch};

/// All ScaledJobs.
pub type ScaledJobs = BTreeMap<ObjectKey, Arc<WatchedScaledJob>>;

/// A ScaledJob without its managed fields.
#[derive(Debug)]
pub struct WatchedScaledJob {
    /// The object.
    pub object: ScaledJob,
    /// Why it cannot be decoded or kept. `object` then only identifies it.
    pub error: Option<String>,
}

/// Publishes the ScaledJobs in `scope` until `stop` is cancelled. `cache` records the age of the watches.
pub async fn watch_scaled_jobs(
    client: Client,
    scope: Scope,
    cache: Arc<ClusterCache>,
    objects: watch::Sender<ScaledJobs>,
    clock: Arc<dyn Clock>,
    stop: CancellationToken,
) {
    let (objects, clock, stop) = (&objects, clock.as_ref(), &stop);
    let watches = scope.apis(&client).into_iter().map(|(namespace, api)| {
        let watch = Watch {
            api,
            object_name: None,
            age: cache.add_watch("scaledjobs".into(), namespace.clone(), clock.boottime()),
            max_age: MAX_WATCH_AGE,
            is_optional: true,
        };
        let mut handler = Handler {
            namespace,
            objects: objects.clone(),
        };
        async move { run_watch(watch, &mut handler, clock, stop).await }
    });
    join_all(watches).await;
}

/// Handles the watch of one namespace, or of all.
struct Handler {
    namespace: Option<Arc<str>>,
    objects: watch::Sender<ScaledJobs>,
}

impl WatchHandler for Handler {
    type Object = DeserializeGuard<ScaledJob>;
    type Key = ObjectKey;

    fn apply(&mut self, mut object: Self::Object) -> Option<ObjectKey> {
        let key = ObjectKey::new(object.namespace()?, object.name_any());
        object.meta_mut().managed_fields = None;
        let mut identity = ScaledJob::default();
        identity.metadata.uid = object.uid();
        let refuse = |error| WatchedScaledJob {
            object: identity,
            error: Some(error),
        };
        let watched = match object.0 {
            Err(invalid) => refuse(invalid.error),
            Ok(object) => match validate::size(&object) {
                Some(refusal) => refuse(refusal.to_string()),
                None => WatchedScaledJob {
                    object,
                    error: None,
                },
            },
        };
        self.objects
            .send_modify(|all| drop(all.insert(key.clone(), Arc::new(watched))));
        Some(key)
    }

    fn remove(&mut self, object: Self::Object) {
        let key = ObjectKey::new(object.namespace().unwrap_or_default(), object.name_any());
        self.objects.send_modify(|all| drop(all.remove(&key)));
    }

    fn list_completed(&mut self, listed: &HashSet<ObjectKey>) {
        let is_kept = |key: &ObjectKey| {
            listed.contains(key) || !includes(self.namespace.as_deref(), &key.namespace)
        };
        self.objects
            .send_modify(|all| all.retain(|key, _| is_kept(key)));
    }
}
