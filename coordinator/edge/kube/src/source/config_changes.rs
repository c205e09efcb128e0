//! Reports changes of Secrets and ConfigMaps. Only their metadata is requested, and nothing is kept.

use std::collections::HashSet;
use std::marker::PhantomData;
use std::sync::Arc;

use kube::api::PartialObjectMeta;
use neap_cluster::{ClusterCache, ConfigKey, ConfigKind};
use neap_kube_access::WatchHandler;

/// Handles a watch of objects of the type `K`.
pub(super) struct ConfigHandler<K> {
    cache: Arc<ClusterCache>,
    kind: ConfigKind,
    /// A list does not show what has changed. The readers find that out when they check their objects.
    is_listing: bool,
    object: PhantomData<fn(K)>,
}

impl<K> ConfigHandler<K> {
    pub(super) fn new(cache: Arc<ClusterCache>, kind: ConfigKind) -> Self {
        Self {
            cache,
            kind,
            is_listing: false,
            object: PhantomData,
        }
    }

    fn notify(&self, object: PartialObjectMeta<K>) {
        self.cache.config_changes().notify(&ConfigKey {
            kind: self.kind,
            namespace: object.metadata.namespace.unwrap_or_default().into(),
            name: object.metadata.name.unwrap_or_default().into(),
        });
    }
}

impl<K> WatchHandler for ConfigHandler<K> {
    type Object = PartialObjectMeta<K>;
    type Key = ();

    fn list_started(&mut self) {
        self.is_listing = true;
    }

    fn apply(&mut self, object: Self::Object) -> Option<()> {
        if !self.is_listing {
            self.notify(object);
        }
        None
    }

    fn remove(&mut self, object: Self::Object) {
        self.notify(object);
    }

    fn list_completed(&mut self, _: &HashSet<()>) {
        self.is_listing = false;
    }
}
