//! The ConfigMaps with the bodies of placeholders and static routes. They are polled, so that Neap needs no right to list
//! ConfigMaps.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use neap_api::keys::RESPONSE_BODY;
use neap_cluster::{ConfigData, ConfigReader, ReadError};
use neap_units::ObjectKey;

/// Maximum size of one ConfigMap, and of all that one route sends, in bytes.
pub(super) const MAX_BYTES: usize = 256 << 10;
/// Maximum number of ConfigMaps of one namespace. Further ones count as missing.
const MAX_PER_NAMESPACE: usize = 64;
/// Maximum number of concurrent reads.
const MAX_READS: usize = 4;

type Read = Result<Option<ConfigData>, ReadError>;

/// The last read version of each ConfigMap that routes refer to.
pub(super) struct ResponseBodies {
    reader: Arc<dyn ConfigReader>,
    config_maps: HashMap<ObjectKey, Option<ConfigData>>,
    due: VecDeque<ObjectKey>,
    reads: FuturesUnordered<BoxFuture<'static, (ObjectKey, Read)>>,
}

impl ResponseBodies {
    pub(super) fn new(reader: Arc<dyn ConfigReader>) -> Self {
        Self {
            reader,
            config_maps: HashMap::new(),
            due: VecDeque::new(),
            reads: FuturesUnordered::new(),
        }
    }

    pub(super) fn get(&self, key: &ObjectKey) -> Option<&ConfigData> {
        self.config_maps.get(key)?.as_ref()
    }

    /// Replaces the set of ConfigMaps.
    pub(super) fn set_wanted(&mut self, mut wanted: BTreeSet<ObjectKey>) {
        let mut counts: HashMap<Arc<str>, usize> = HashMap::new();
        wanted.retain(|key| {
            let count = counts.entry(key.namespace.clone()).or_default();
            *count += 1;
            if *count == MAX_PER_NAMESPACE + 1 {
                tracing::warn!(config_map = %key, "ignoring further ConfigMaps: the routes of a namespace may use at most {MAX_PER_NAMESPACE}");
            }
            *count <= MAX_PER_NAMESPACE
        });
        self.config_maps.retain(|key, _| wanted.contains(key));
        self.due.retain(|key| wanted.contains(key));
        for key in wanted {
            self.config_maps.entry(key).or_insert_with_key(|key| {
                self.due.push_back(key.clone());
                None
            });
        }
    }

    /// Reads all ConfigMaps again, unless the last round is still running.
    pub(super) fn refresh(&mut self) {
        if self.due.is_empty() {
            self.due.extend(self.config_maps.keys().cloned());
        }
    }

    /// Reads what is due, and returns the next ConfigMap that has changed. Cancel safe.
    pub(super) async fn changed(&mut self) -> ObjectKey {
        loop {
            while self.reads.len() < MAX_READS
                && let Some(key) = self.due.pop_front()
            {
                let reader = self.reader.clone();
                self.reads.push(Box::pin(async move {
                    let read = reader.response_bodies(&key.namespace, &key.name).await;
                    (key, read)
                }));
            }
            match self.reads.next().await {
                Some((key, Ok(data))) => {
                    if self.store(&key, data) {
                        return key;
                    }
                }
                Some((_, Err(error))) => {
                    tracing::warn!(%error, "keeping the last bodies of responses")
                }
                None => std::future::pending().await,
            }
        }
    }

    /// Returns whether the ConfigMap has changed.
    fn store(&mut self, key: &ObjectKey, data: Option<ConfigData>) -> bool {
        let size = |data: &ConfigData| -> usize {
            data.iter()
                .map(|(name, body)| name.len() + body.len())
                .sum()
        };
        let data = data.filter(|data| size(data) <= MAX_BYTES);
        if data.is_none() {
            tracing::warn!(config_map = %key, "a route answers with 500: its ConfigMap must exist, have the label {RESPONSE_BODY}=true and at most {MAX_BYTES} bytes");
        }
        let changed = self
            .config_maps
            .get_mut(key)
            .filter(|known| **known != data);
        changed.map(|known| *known = data).is_some()
    }
}
