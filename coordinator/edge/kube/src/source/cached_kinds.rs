//! The kinds of which all objects are cached. The targets of ScaledObjects are cached elsewhere.

use std::collections::HashSet;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use kube::core::DeserializeGuard;
use neap_api::{ClusterTriggerAuthentication, ScaledObject, TriggerAuthentication};
use neap_cluster::partial::{PartialHpa, PartialPod, PodConverter, hpa_info};
use neap_cluster::{ClusterCache, ObjectKind};
use neap_kube_access::{WatchError, WatchHandler, includes_namespace};
use neap_tasks::isolate;
use neap_units::clock::BootTime;
use neap_units::{ObjectKey, PodUid};

use super::sync_progress::SyncProgress;

/// Writes the objects of one kind to the cache.
pub(super) trait CachedKind: Default + Send + 'static {
    /// The object as it is deserialised.
    type Object: Resource;
    /// Identifies an object of this kind.
    type Key: ListKey;

    const KIND: ObjectKind;
    /// Whether Neap can work without permission to list this kind.
    const IS_OPTIONAL: bool;

    /// Adds or replaces an object. Returns its key, or `None` if it lacks metadata that the API server always sets.
    fn apply(&mut self, cache: &ClusterCache, object: Self::Object) -> Option<Self::Key>;

    /// Shows that the current version of an object cannot be used, if the kind has a way to.
    fn refuse(_cache: &ClusterCache, _key: &ObjectKey, _error: &str) {}

    /// Removes an object.
    fn remove(cache: &ClusterCache, key: ObjectKey);

    /// Removes the objects whose keys are not in `listed`. Applies to the namespaces that `in_scope` accepts.
    fn retain(cache: &ClusterCache, listed: &HashSet<Self::Key>, in_scope: &dyn Fn(&str) -> bool);
}

/// Identifies an object in a list.
pub(super) trait ListKey: Eq + std::hash::Hash + Send + Sized {
    fn of(metadata: &ObjectMeta) -> Option<Self>;
}

impl ListKey for ObjectKey {
    fn of(metadata: &ObjectMeta) -> Option<Self> {
        key_of(metadata)
    }
}

impl ListKey for PodUid {
    fn of(metadata: &ObjectMeta) -> Option<Self> {
        Self::new(metadata.uid.as_deref()?).ok()
    }
}

/// Writes the objects of one watch to the cache.
pub(super) struct CacheWriter<K> {
    kind: K,
    cache: Arc<ClusterCache>,
    /// The watched namespace; `None` means all.
    namespace: Option<Arc<str>>,
    progress: SyncProgress,
}

impl<K: CachedKind> CacheWriter<K> {
    pub(super) fn new(
        cache: Arc<ClusterCache>,
        namespace: Option<Arc<str>>,
        progress: SyncProgress,
    ) -> Self {
        Self {
            kind: K::default(),
            cache,
            namespace,
            progress,
        }
    }
}

impl<K: CachedKind> WatchHandler for CacheWriter<K> {
    type Object = K::Object;
    type Key = K::Key;

    fn apply(&mut self, object: K::Object) -> Option<K::Key> {
        let (key, list_key) = (key_of(object.meta()), K::Key::of(object.meta()));
        isolate("cache", || self.kind.apply(&self.cache, object)).unwrap_or_else(|panic| {
            let (key, error) = (key?, panic.to_string());
            warn_invalid(K::KIND, &key, &error);
            K::refuse(&self.cache, &key, &error);
            // Otherwise the object would count as deleted.
            list_key
        })
    }

    fn remove(&mut self, object: K::Object) {
        if let Some(key) = key_of(object.meta()) {
            K::remove(&self.cache, key);
        }
    }

    fn list_completed(&mut self, listed: &HashSet<K::Key>) {
        let in_scope = |namespace: &str| includes_namespace(self.namespace.as_deref(), namespace);
        K::retain(&self.cache, listed, &in_scope);
        self.progress.list_completed();
    }

    fn succeeded(&mut self) {
        self.progress.succeeded();
    }

    fn failed(&mut self, since: BootTime, error: &WatchError) {
        self.progress.failed(since, error);
    }
}

/// Returns namespace and name. The namespace of a cluster-scoped object is empty.
pub(super) fn key_of(metadata: &ObjectMeta) -> Option<ObjectKey> {
    Some(ObjectKey::new(
        metadata.namespace.as_deref().unwrap_or_default(),
        metadata.name.as_deref()?,
    ))
}

pub(super) fn warn_invalid(kind: ObjectKind, key: &ObjectKey, error: &str) {
    tracing::warn!(resource = kind.name(), namespace = %key.namespace, name = %key.name, error, "object is invalid; its last valid version stays in use");
}

/// Pods. See [`PartialPod`] for `HEAP`.
#[derive(Default)]
pub(super) struct Pods<const HEAP: bool> {
    converter: PodConverter,
}

impl<const HEAP: bool> CachedKind for Pods<HEAP> {
    type Object = PartialPod<HEAP>;
    type Key = PodUid;

    const KIND: ObjectKind = ObjectKind::Pods;
    const IS_OPTIONAL: bool = false;

    fn apply(&mut self, cache: &ClusterCache, pod: Self::Object) -> Option<PodUid> {
        let info = Arc::new(self.converter.convert(&pod)?);
        let uid = info.uid.clone();
        cache.apply_pod(info);
        Some(uid)
    }

    fn remove(cache: &ClusterCache, key: ObjectKey) {
        cache.remove_pod(&key.namespace, &key.name);
    }

    fn retain(cache: &ClusterCache, listed: &HashSet<PodUid>, in_scope: &dyn Fn(&str) -> bool) {
        cache.retain_pods(listed, in_scope);
    }
}

/// ScaledObjects.
#[derive(Default)]
pub(super) struct ScaledObjects;

impl CachedKind for ScaledObjects {
    type Object = DeserializeGuard<ScaledObject>;
    type Key = ObjectKey;

    const KIND: ObjectKind = ObjectKind::ScaledObjects;
    const IS_OPTIONAL: bool = false;

    fn apply(&mut self, cache: &ClusterCache, object: Self::Object) -> Option<ObjectKey> {
        let key = key_of(object.meta())?;
        match object.0 {
            Ok(object) => cache.apply_scaled_object(object),
            Err(invalid) => {
                warn_invalid(Self::KIND, &key, &invalid.error);
                Self::refuse(cache, &key, &invalid.error);
            }
        }
        Some(key)
    }

    fn refuse(cache: &ClusterCache, key: &ObjectKey, error: &str) {
        cache.apply_decode_error(key, error);
    }

    fn remove(cache: &ClusterCache, key: ObjectKey) {
        cache.remove_scaled_object(&key);
    }

    fn retain(cache: &ClusterCache, listed: &HashSet<ObjectKey>, in_scope: &dyn Fn(&str) -> bool) {
        cache.retain_scaled_objects(listed, in_scope);
    }
}

/// TriggerAuthentications.
#[derive(Default)]
pub(super) struct TriggerAuthentications;

impl CachedKind for TriggerAuthentications {
    type Object = DeserializeGuard<TriggerAuthentication>;
    type Key = ObjectKey;

    const KIND: ObjectKind = ObjectKind::TriggerAuthentications;
    const IS_OPTIONAL: bool = true;

    fn apply(&mut self, cache: &ClusterCache, object: Self::Object) -> Option<ObjectKey> {
        let key = key_of(object.meta())?;
        match object.0 {
            Ok(object) => cache.apply_authentication(object),
            Err(invalid) => warn_invalid(Self::KIND, &key, &invalid.error),
        }
        Some(key)
    }

    fn remove(cache: &ClusterCache, key: ObjectKey) {
        cache.remove_authentication(&key);
    }

    fn retain(cache: &ClusterCache, listed: &HashSet<ObjectKey>, in_scope: &dyn Fn(&str) -> bool) {
        cache.retain_authentications(listed, in_scope);
    }
}

/// ClusterTriggerAuthentications.
#[derive(Default)]
pub(super) struct ClusterTriggerAuthentications;

impl CachedKind for ClusterTriggerAuthentications {
    type Object = DeserializeGuard<ClusterTriggerAuthentication>;
    type Key = ObjectKey;

    const KIND: ObjectKind = ObjectKind::ClusterTriggerAuthentications;
    const IS_OPTIONAL: bool = true;

    fn apply(&mut self, cache: &ClusterCache, object: Self::Object) -> Option<ObjectKey> {
        let key = key_of(object.meta())?;
        match object.0 {
            Ok(object) => cache.apply_cluster_authentication(object),
            Err(invalid) => warn_invalid(Self::KIND, &key, &invalid.error),
        }
        Some(key)
    }

    fn remove(cache: &ClusterCache, key: ObjectKey) {
        cache.remove_cluster_authentication(&key.name);
    }

    fn retain(cache: &ClusterCache, listed: &HashSet<ObjectKey>, _: &dyn Fn(&str) -> bool) {
        cache.retain_cluster_authentications(listed);
    }
}

/// HorizontalPodAutoscalers.
#[derive(Default)]
pub(super) struct Hpas;

impl CachedKind for Hpas {
    type Object = PartialHpa;
    type Key = ObjectKey;

    const KIND: ObjectKind = ObjectKind::Hpas;
    const IS_OPTIONAL: bool = false;

    fn apply(&mut self, cache: &ClusterCache, hpa: PartialHpa) -> Option<ObjectKey> {
        let info = hpa_info(&hpa)?;
        let key = ObjectKey::new(info.namespace.clone(), info.name.clone());
        cache.apply_hpa(info);
        Some(key)
    }

    fn remove(cache: &ClusterCache, key: ObjectKey) {
        cache.remove_hpa(&key);
    }

    fn retain(cache: &ClusterCache, listed: &HashSet<ObjectKey>, in_scope: &dyn Fn(&str) -> bool) {
        cache.retain_hpas(listed, in_scope);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A fake of [`ScaledObjects`] that panics at the generation 2.
    #[derive(Default)]
    struct Fragile;

    impl CachedKind for Fragile {
        type Object = DeserializeGuard<ScaledObject>;
        type Key = ObjectKey;

        const KIND: ObjectKind = ObjectKind::ScaledObjects;
        const IS_OPTIONAL: bool = false;

        fn apply(&mut self, cache: &ClusterCache, object: Self::Object) -> Option<ObjectKey> {
            assert_ne!(object.meta().generation, Some(2));
            ScaledObjects.apply(cache, object)
        }

        fn refuse(cache: &ClusterCache, key: &ObjectKey, error: &str) {
            ScaledObjects::refuse(cache, key, error);
        }

        fn remove(cache: &ClusterCache, key: ObjectKey) {
            ScaledObjects::remove(cache, key);
        }

        fn retain(
            cache: &ClusterCache,
            listed: &HashSet<ObjectKey>,
            in_scope: &dyn Fn(&str) -> bool,
        ) {
            ScaledObjects::retain(cache, listed, in_scope);
        }
    }

    #[test]
    fn an_object_that_causes_a_panic_is_invalid_and_stays_listed() {
        let cache = Arc::new(ClusterCache::new());
        let mut progress = SyncProgress::for_watches(&cache, Fragile::KIND, vec![None], false);
        let mut writer = CacheWriter::<Fragile>::new(cache.clone(), None, progress.next().unwrap());
        let mut error_after_list = |generation: i64| {
            let object = json!({
                "metadata": {"name": "web", "namespace": "shop", "generation": generation},
                "spec": {"scaleTargetRef": {"name": "web"}, "triggers": []},
            });
            let listed = writer.apply(serde_json::from_value(object).unwrap());
            writer.list_completed(&listed.into_iter().collect());
            let entry = cache.autoscaler(&ObjectKey::new("shop", "web"));
            entry.unwrap().decode_error
        };
        assert_eq!(error_after_list(1), None);
        let error = error_after_list(2).unwrap();
        assert!(error.starts_with("a bug in Neap: cache panicked"));
        assert_eq!(error_after_list(3), None);
    }
}
