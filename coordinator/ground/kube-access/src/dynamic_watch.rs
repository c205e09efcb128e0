//! Watches a resource that the cluster may lack, for a controller that keeps only what it needs of each object.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
use kube::api::{ApiResource, DynamicObject};
use neap_units::ObjectKey;
use neap_units::clock::BootTime;

use crate::{
    ObjectWatcher, Watch, WatchError, WatchHandler, dynamic_api, includes_namespace, is_unwatchable,
};

/// What to watch.
#[derive(Debug, Clone)]
pub struct DynamicWatch {
    /// The resource.
    pub resource: ApiResource,
    /// `None` means all namespaces.
    pub namespace: Option<Arc<str>>,
    /// Restricts the watch to objects with this name.
    pub name: Option<&'static str>,
    /// A watch that is silent for this long has failed.
    pub max_age: Duration,
}

/// What a [`DynamicWatch`] reports. The keys of cluster-scoped objects have an empty namespace.
pub enum Observed<'a> {
    /// An object was listed, added or modified.
    Applied(ObjectKey, &'a DynamicObject),
    /// An object was deleted.
    Deleted(ObjectKey),
    /// A list is complete. The function returns whether a known object is still there, or belongs to another watch.
    Listed(&'a dyn Fn(&ObjectKey) -> bool),
    /// The objects are listed, and the watch works.
    Working,
    /// The API server does not serve the resource. The watch begins once it does.
    NotServed,
    /// The watch has failed with this error, and is retried.
    Failed(String),
}

impl ObjectWatcher {
    /// Passes all that happens to `observe`, which must not block.
    pub async fn watch_dynamic(
        &self,
        what: &DynamicWatch,
        observe: &(dyn Fn(Observed<'_>) + Sync),
    ) {
        let plural = &what.resource.plural;
        let label = what
            .name
            .map_or_else(|| plural.clone(), |name| format!("{plural}/{name}"));
        let api = dynamic_api(&self.client, what.namespace.as_deref(), &what.resource);
        let watch = Watch {
            object_name: what.name,
            max_age: what.max_age,
            ..self.watch_of(api, &label, what.namespace.clone())
        };
        self.run(watch, Handler { what, observe }).await;
    }
}

struct Handler<'a> {
    what: &'a DynamicWatch,
    observe: &'a (dyn Fn(Observed<'_>) + Sync),
}

fn key_of(object: &DynamicObject) -> ObjectKey {
    ObjectKey::new(object.namespace().unwrap_or_default(), object.name_any())
}

impl WatchHandler for Handler<'_> {
    type Object = DynamicObject;
    type Key = ObjectKey;

    const MAY_BE_ABSENT: bool = true;

    fn apply(&mut self, object: DynamicObject) -> Option<ObjectKey> {
        let key = key_of(&object);
        (self.observe)(Observed::Applied(key.clone(), &object));
        Some(key)
    }

    fn remove(&mut self, object: DynamicObject) {
        (self.observe)(Observed::Deleted(key_of(&object)));
    }

    fn list_completed(&mut self, listed: &HashSet<ObjectKey>) {
        (self.observe)(Observed::Listed(&|key| {
            listed.contains(key)
                || !includes_namespace(self.what.namespace.as_deref(), &key.namespace)
                || self.what.name.is_some_and(|name| name != &*key.name)
        }));
        self.succeeded();
    }

    fn succeeded(&mut self) {
        (self.observe)(Observed::Working);
    }

    fn failed(&mut self, _: BootTime, error: &WatchError) {
        (self.observe)(if is_unwatchable(error) {
            Observed::NotServed
        } else {
            Observed::Failed(error.to_string())
        });
    }
}
