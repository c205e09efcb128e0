//! Handles the watches of targets. A watch reports all objects of a resource, and only the targets among them are
//! cached.

use std::collections::{HashMap, HashSet};
use std::marker::PhantomData;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::core::DynamicObject;
use neap_cluster::partial::{ManagedFields, PartialWorkload, last_writer, workload_info};
use neap_cluster::{ClusterCache, Moment, TargetId, TargetInfo, TargetState};
use neap_kube_access::{
    WatchError, WatchHandler, includes_namespace, is_forbidden, is_unwatchable,
};
use neap_tasks::isolate;
use neap_units::clock::BootTime;

use super::reader::refuse_target;
use super::resource::{ObjectName, TargetResource};

/// An object that can be a target.
pub(super) trait TargetObject: kube::Resource + Sized {
    /// Updates the cache for the targets `ids`, of which there is at least one. Returns `None` if metadata is missing.
    fn update(
        self,
        watch: &mut TargetWatch<Self>,
        object: ObjectName,
        ids: &[TargetId],
    ) -> Option<ObjectName>;
}

/// Handles one watch of objects of the type `K`.
pub(super) struct TargetWatch<K> {
    cache: Arc<ClusterCache>,
    resource: Arc<TargetResource>,
    /// The watched namespace; `None` means all.
    namespace: Option<Arc<str>>,
    /// When the list in progress was requested.
    listing_since: Option<Moment>,
    /// For objects that do not contain their scale, the fields that are compared to detect a change of it.
    compared_fields: HashMap<ObjectName, String>,
    object: PhantomData<fn(K)>,
}

impl<K> TargetWatch<K> {
    pub(super) fn new(
        cache: Arc<ClusterCache>,
        resource: Arc<TargetResource>,
        namespace: Option<Arc<str>>,
    ) -> Self {
        Self {
            cache,
            resource,
            namespace,
            listing_since: None,
            compared_fields: HashMap::new(),
            object: PhantomData,
        }
    }

    /// Runs `convert`, which reads `object`. After a panic, that target is not scaled until it changes.
    fn convert<T>(&self, object: &ObjectName, convert: impl FnOnce() -> T) -> Option<T> {
        let refuse = |panic| refuse_target(&self.cache, &self.resource, object, &panic);
        isolate("cache", convert).map_err(refuse).ok()
    }

    fn store(&self, ids: &[TargetId], info: TargetInfo) {
        let state = TargetState::Found(Arc::new(info));
        for id in ids {
            match self.listing_since {
                Some(since) => self.cache.apply_read_target(id, state.clone(), since),
                None => self.cache.apply_target(id, state.clone()),
            }
        }
    }

    /// Records that an object does not exist.
    fn mark_missing(&self, object: &ObjectName) {
        self.resource.remove_last_writer(object);
        for id in self.resource.target_ids(object) {
            self.cache
                .apply_target_problem(&id, self.resource.not_found(object));
        }
    }
}

impl<K: TargetObject> WatchHandler for TargetWatch<K> {
    type Object = K;
    type Key = ObjectName;

    fn apply(&mut self, changed: K) -> Option<ObjectName> {
        let object = object_name(changed.meta())?;
        let ids = self.resource.target_ids(&object);
        if ids.is_empty() {
            self.compared_fields.remove(&object);
            // The object may become a target before the list is complete.
            return Some(object);
        }
        changed.update(self, object, &ids)
    }

    fn remove(&mut self, deleted: K) {
        if let Some(object) = object_name(deleted.meta()) {
            self.compared_fields.remove(&object);
            self.mark_missing(&object);
        }
    }

    fn list_started(&mut self) {
        self.listing_since = Some(self.cache.moment());
    }

    fn list_completed(&mut self, listed: &HashSet<ObjectName>) {
        self.listing_since = None;
        self.compared_fields
            .retain(|object, _| listed.contains(object));
        let missing: Vec<_> = self
            .resource
            .targets
            .lock()
            .keys()
            .filter(|(namespace, _)| includes_namespace(self.namespace.as_deref(), namespace))
            .filter(|object| !listed.contains(*object))
            .cloned()
            .collect();
        for object in missing {
            self.mark_missing(&object);
        }
    }

    fn succeeded(&mut self) {
        self.resource.unwatched.lock().remove(&self.namespace);
    }

    fn failed(&mut self, _: BootTime, error: &WatchError) {
        if !(is_forbidden(error) || is_unwatchable(error)) {
            return;
        }
        let is_new = self
            .resource
            .unwatched
            .lock()
            .insert(self.namespace.clone());
        if is_new {
            tracing::info!(
                resource = %self.resource.resource.plural,
                namespace = self.namespace.as_deref().unwrap_or("all"),
                "cannot watch this resource; its targets are read every 15 s"
            );
            let objects: Vec<_> = self.resource.targets.lock().keys().cloned().collect();
            self.resource.request_read(objects);
        }
    }
}

fn object_name(metadata: &ObjectMeta) -> Option<ObjectName> {
    Some((
        metadata.namespace.as_deref()?.into(),
        metadata.name.as_deref()?.into(),
    ))
}

/// Deployments, StatefulSets and ReplicaSets contain their scale.
impl TargetObject for PartialWorkload {
    fn update(
        self,
        watch: &mut TargetWatch<Self>,
        object: ObjectName,
        ids: &[TargetId],
    ) -> Option<ObjectName> {
        let resource = &watch.resource;
        let convert = || workload_info(&resource.resource, &self);
        let Some(info) = watch.convert(&object, convert) else {
            return Some(object);
        };
        let mut info = info?;
        info.last_writer = resource.update_last_writer(&object, info.last_writer);
        watch.store(ids, info);
        Some(object)
    }
}

/// Of all other kinds, the scale subresource is read when an object changes.
impl TargetObject for DynamicObject {
    fn update(
        self,
        watch: &mut TargetWatch<Self>,
        object: ObjectName,
        ids: &[TargetId],
    ) -> Option<ObjectName> {
        let (resource, id) = (&watch.resource, ids.first()?);
        let convert = || {
            let managed_fields = self.metadata.managed_fields.iter().flatten();
            let writers: Vec<_> = managed_fields.map(ManagedFields::from).collect();
            last_writer(&writers).map(Arc::from)
        };
        let Some(last_writer) = watch.convert(&object, convert) else {
            return Some(object);
        };
        let last_writer = resource.update_last_writer(&object, last_writer);
        // The fields that a scale subresource maps are not known here. The generation changes with every field of the
        // spec, and most kinds have their replicas and selector in these fields of the status.
        let fields = format!(
            "{:?} {:?} {:?} {:?} {:?}",
            self.metadata.uid,
            self.metadata.generation,
            self.metadata.deletion_timestamp.is_some(),
            self.data.pointer("/status/replicas"),
            self.data.pointer("/status/selector"),
        );
        let former_fields = watch.compared_fields.insert(object.clone(), fields.clone());
        let is_unchanged = former_fields.is_some_and(|former| former == fields);
        // While the scale is being read, the cached one may be older than this event. It must not get the current
        // resourceVersion: the cache would then refuse the result of the read as outdated.
        let is_current = is_unchanged && !resource.is_read_pending(&object);
        let version = self.metadata.resource_version.unwrap_or_default();
        // After a restore of etcd, the same generation may stand for another spec.
        let may_be_restored =
            |info: &TargetInfo| watch.listing_since.is_some() && *info.resource_version != *version;
        match watch.cache.target(&resource.target_ref(id)) {
            TargetState::Found(info) if is_current && !may_be_restored(&info) => {
                // The next write of the scale needs the current resourceVersion.
                let info = TargetInfo {
                    resource_version: version.as_str().into(),
                    last_writer,
                    ..info.as_ref().clone()
                };
                watch.store(ids, info);
            }
            _ => resource.request_read([object.clone()]),
        }
        Some(object)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use neap_cluster::ScaleResource;
    use neap_cluster::partial::scale_info;
    use neap_units::TargetRef;
    use serde_json::json;

    use super::*;

    /// A cache with one ScaledObject, whose target is `shop/web`.
    struct Fixture {
        cache: Arc<ClusterCache>,
        resource: Arc<TargetResource>,
        id: TargetId,
        target: TargetRef,
    }

    impl Fixture {
        fn new() -> Self {
            let cache = Arc::new(ClusterCache::new());
            let scaled_object = json!({
                "apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject",
                "metadata": {"name": "web", "namespace": "shop", "uid": "u-1", "generation": 1},
                "spec": {"scaleTargetRef": {"name": "web"}, "triggers": [{"type": "cron", "metadata": {}}]},
            });
            cache.apply_scaled_object(serde_json::from_value(scaled_object).unwrap());
            let (id, target) = cache.referenced_targets().pop_first().unwrap();
            let resource = ScaleResource {
                group: "apps".into(),
                version: "v1".into(),
                kind: "Deployment".into(),
                plural: "deployments".into(),
            };
            Self {
                cache,
                resource: Arc::new(TargetResource::new(Arc::new(resource), BTreeMap::new())),
                id,
                target,
            }
        }

        /// Makes the object known as a target.
        fn add_target(&self) {
            let ids = vec![self.id.clone()];
            self.resource.targets.lock().insert(web(), ids);
        }

        fn watch<K>(&self) -> TargetWatch<K> {
            TargetWatch::new(self.cache.clone(), self.resource.clone(), None)
        }

        fn cached_version(&self) -> Arc<str> {
            match self.cache.target(&self.target) {
                TargetState::Found(info) => info.resource_version.clone(),
                other => panic!("{other:?}"),
            }
        }
    }

    fn web() -> ObjectName {
        ("shop".into(), "web".into())
    }

    #[test]
    fn an_object_that_becomes_a_target_during_a_list_is_not_missing() {
        let fixture = Fixture::new();
        let mut handler = fixture.watch::<PartialWorkload>();
        let object = json!({"metadata": {"name": "web", "namespace": "shop", "uid": "u-2", "resourceVersion": "1"}});
        let key = handler.apply(serde_json::from_value(object).unwrap());
        fixture.add_target();
        let listed: HashSet<ObjectName> = key.into_iter().collect();
        handler.list_completed(&listed);
        assert_eq!(fixture.cache.target(&fixture.target), TargetState::Pending);
    }

    #[test]
    fn a_workload_that_causes_a_panic_is_not_scaled_until_it_changes() {
        let fixture = Fixture::new();
        fixture.add_target();
        let mut handler = fixture.watch::<PartialWorkload>();
        assert_eq!(handler.convert::<()>(&web(), || panic!("no port")), None);
        let TargetState::Unavailable(problem) = fixture.cache.target(&fixture.target) else {
            panic!("the target has no problem");
        };
        assert_eq!(
            problem.to_string(),
            "cannot read Deployment shop/web: a bug in Neap: cache panicked: no port"
        );
        let object = json!({"metadata": {"name": "web", "namespace": "shop", "uid": "u-2", "resourceVersion": "2"}});
        handler.apply(serde_json::from_value(object).unwrap());
        assert_eq!(&*fixture.cached_version(), "2");
    }

    #[test]
    fn a_scale_that_is_being_read_does_not_get_the_version_of_a_later_event() {
        let fixture = Fixture::new();
        fixture.add_target();
        let scale = json!({"metadata": {"name": "web", "namespace": "shop", "uid": "u-2", "resourceVersion": "1"},
                           "spec": {"replicas": 3}});
        let scale = serde_json::from_value(scale).unwrap();
        let info = scale_info(&fixture.resource.resource, &scale, None);
        fixture.cache.apply_target_info(&fixture.id, info);
        let mut handler = fixture.watch::<DynamicObject>();
        let mut apply = |version: &str, generation: i64| {
            let object = json!({"metadata": {"name": "web", "namespace": "shop", "uid": "u-2",
                                             "resourceVersion": version, "generation": generation}});
            handler.apply(serde_json::from_value(object).unwrap());
        };
        apply("1", 1);
        assert_eq!(fixture.resource.start_read(), Some(web()));
        fixture.resource.end_read(&web());
        apply("2", 1);
        assert_eq!(&*fixture.cached_version(), "2");

        apply("3", 2);
        assert_eq!(fixture.resource.start_read(), Some(web()));
        apply("4", 2);
        assert_eq!(&*fixture.cached_version(), "2");
        assert_eq!(fixture.resource.start_read(), None, "one read at a time");
        fixture.resource.end_read(&web());
        assert_eq!(
            fixture.resource.start_read(),
            Some(web()),
            "the scale is read again"
        );
    }

    #[test]
    fn a_list_may_lower_the_version_but_an_event_may_not() {
        let fixture = Fixture::new();
        fixture.add_target();
        let workload = |version: &str| -> PartialWorkload {
            let object = json!({"metadata": {"name": "web", "namespace": "shop", "uid": "u-2", "resourceVersion": version}});
            serde_json::from_value(object).unwrap()
        };
        let mut handler = fixture.watch::<PartialWorkload>();
        handler.apply(workload("90"));
        handler.apply(workload("7"));
        assert_eq!(&*fixture.cached_version(), "90");
        handler.list_started();
        handler.apply(workload("7"));
        assert_eq!(&*fixture.cached_version(), "7");
    }
}
