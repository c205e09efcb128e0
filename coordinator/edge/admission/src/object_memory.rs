//! Counts objects towards their namespace's share of the [`MemoryPool`], and refuses those beyond it.
//!
//! A stored object takes memory even if Neap does not serve it, so only a refusal helps. What counts is the cache, and not
//! what was admitted, because anyone can send a review.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::time::Duration;

use kube_core::{Resource, ResourceExt};
use neap_api::annotations;
use neap_cluster::{ClusterCache, MemoryPool, MemoryUse, RouteObject};
use neap_kube_access::ScaledJobs;
use neap_units::clock::Clock;
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::sync::watch;

/// The kinds that count.
pub(crate) const KINDS: [&str; 5] = [
    "ScaledObject",
    "ScaledJob",
    "TriggerAuthentication",
    "HTTPScaledObject",
    "InterceptorRoute",
];
const COUNT_INTERVAL: Duration = Duration::from_secs(1);
/// What an object takes for its decisions, status and metrics.
const BYTES_PER_OBJECT: usize = 4 << 10;
/// A decoded struct has room for all its fields, however few are set.
const BYTES_PER_STRUCT: usize = 512;
/// An object is kept as it was read, compiled, and in parts in its status.
const COPIES: usize = 4;
/// Estimates are rounded up to this, so that most edits need no room.
const STEP: usize = 8 << 10;
/// These annotations need none either, with a value of up to this length.
const PAUSES: [&str; 4] = [
    annotations::PAUSED.key,
    annotations::PAUSED_REPLICAS.key,
    annotations::PAUSED_SCALE_IN.key,
    annotations::PAUSED_SCALE_OUT.key,
];
const MAX_PAUSE_BYTES: usize = 10;

/// Returns why there is no room for `object`. `old` is the version that it replaces.
pub(crate) fn refusal(
    memory: &MemoryPool,
    namespace: &str,
    object: &RawValue,
    old: Option<&RawValue>,
) -> Option<String> {
    let new = estimate_sent(object)?;
    let growth = new.saturating_sub(old.and_then(estimate_sent).unwrap_or(0));
    let refusal = memory.check(namespace, MemoryUse::Objects, growth).err()?;
    Some(format!(
        "a new or larger object is not allowed: it takes about {} KiB, and {refusal}",
        new >> 10
    ))
}

/// Records the size of each namespace's objects in the cache's [`MemoryPool`]. Runs until it is dropped.
pub async fn count_object_memory(
    cache: Arc<ClusterCache>,
    scaled_jobs: watch::Receiver<ScaledJobs>,
    clock: Arc<dyn Clock>,
) {
    let mut count = Count::default();
    loop {
        // A count visits all objects, and most installations never need one.
        count = if cache.memory().has_plenty() {
            Count::default()
        } else {
            let (cache, scaled_jobs) = (cache.clone(), scaled_jobs.clone());
            let counting = tokio::task::spawn_blocking(move || count.next(&cache, &scaled_jobs));
            counting.await.unwrap_or_else(|error| {
                tracing::error!(%error, "cannot count the memory of objects");
                Count::default()
            })
        };
        cache
            .memory()
            .set_objects(std::mem::take(&mut count.namespaces));
        clock.sleep_until(clock.boottime() + COUNT_INTERVAL).await;
    }
}

#[derive(Debug, Default)]
struct Count {
    namespaces: HashMap<String, usize>,
    /// The estimates by the hash of UID and version, so that each version is serialised once.
    versions: HashMap<u64, usize>,
}

impl Count {
    fn next(&self, cache: &ClusterCache, scaled_jobs: &watch::Receiver<ScaledJobs>) -> Self {
        let mut next = Self {
            versions: HashMap::with_hasher(self.versions.hasher().clone()),
            ..Self::default()
        };
        let keys = cache.scaled_object_keys();
        for object in keys.iter().filter_map(|key| cache.scaled_object(key)) {
            next.add(&*object, self);
        }
        let scaled_jobs: Vec<_> = scaled_jobs.borrow().values().cloned().collect();
        for job in scaled_jobs {
            next.add(&job.object, self);
        }
        for authentication in cache.trigger_authentications() {
            next.add(&*authentication, self);
        }
        for (_, route) in cache.routes() {
            match route.object {
                RouteObject::HttpScaledObject(object) => next.add(&*object, self),
                RouteObject::InterceptorRoute(object) => next.add(&*object, self),
            }
        }
        // The table for the interceptors, which also has the bodies from ConfigMaps.
        for (namespace, used) in cache.route_budgets().1 {
            *next.namespaces.entry(namespace.to_string()).or_default() += used.bytes;
        }
        next
    }

    fn add(&mut self, object: &(impl Resource + Serialize), last: &Self) {
        // An object that cannot be decoded keeps nothing but its UID.
        let Some(namespace) = object.namespace() else {
            return;
        };
        let meta = object.meta();
        let version = self
            .versions
            .hasher()
            .hash_one((&meta.uid, &meta.resource_version));
        let known = last.versions.get(&version).copied();
        let bytes = known.unwrap_or_else(|| estimate(object));
        self.versions.insert(version, bytes);
        *self.namespaces.entry(namespace).or_default() += bytes;
    }
}

fn estimate(object: &impl Serialize) -> usize {
    let json = serde_json::to_string(object).unwrap_or_default();
    let bytes =
        BYTES_PER_OBJECT + COPIES * json.len() + BYTES_PER_STRUCT * json.matches('{').count();
    bytes.next_multiple_of(STEP)
}

fn estimate_sent(object: &RawValue) -> Option<usize> {
    let mut object: Value = serde_json::from_str(object.get()).ok()?;
    let metadata = object.get_mut("metadata")?.as_object_mut()?;
    metadata.remove("managedFields");
    let annotations = metadata.entry("annotations").or_insert(json!({}));
    if let Some(annotations) = annotations.as_object_mut() {
        let is_short = |value: &Value| {
            value
                .as_str()
                .is_some_and(|text| text.len() <= MAX_PAUSE_BYTES)
        };
        annotations.retain(|key, value| !(PAUSES.contains(&key.as_str()) && is_short(value)));
    }
    Some(estimate(&object))
}

#[cfg(test)]
mod tests {
    use serde_json::value::to_raw_value;

    use super::*;

    fn object(number: usize, padding: usize) -> Value {
        json!({
            "metadata": {"namespace": "shop", "name": number.to_string(), "annotations": {"a": "x".repeat(padding)}},
            "spec": {"scaleTargetRef": {"name": "web"}, "triggers": []},
        })
    }

    #[test]
    fn a_full_namespace_can_only_edit_its_objects_and_leaves_room_for_another() {
        let cache = ClusterCache::new().with_memory_limit(Some(16 << 20));
        let (memory, jobs) = (cache.memory(), watch::channel(ScaledJobs::new()).1);
        let refusal = |namespace, new: usize, old: Option<usize>| {
            let raw = |padding| to_raw_value(&object(0, padding)).unwrap();
            refusal(memory, namespace, &raw(new), old.map(raw).as_deref())
        };
        for number in 0..24 {
            cache.apply_scaled_object(serde_json::from_value(object(number, 100_000)).unwrap());
        }
        memory.set_objects(Count::default().next(&cache, &jobs).namespaces);
        memory.set_measured(12 << 20);
        assert_eq!(refusal("shop", 100_000, None), None);
        memory.set_measured(14 << 20);
        let text = refusal("shop", 100_000, None).unwrap();
        assert!(
            text.contains("16 MiB") && text.contains("limits.memory"),
            "{text}"
        );
        assert!(refusal("shop", 110_000, Some(100_000)).is_some());
        assert!(refusal("shop", 0, None).is_some());
        assert_eq!(refusal("shop", 100_100, Some(100_000)), None);
        assert_eq!(refusal("bank", 100_000, None), None);
    }

    #[test]
    fn a_pause_needs_no_room_at_any_size() {
        for padding in (0..STEP / COPIES).step_by(16) {
            let mut object = object(0, padding);
            let before = estimate_sent(&to_raw_value(&object).unwrap()).unwrap();
            object["metadata"]["annotations"][annotations::PAUSED.key] = json!("true");
            assert_eq!(estimate_sent(&to_raw_value(&object).unwrap()), Some(before));
        }
    }
}
