//! Detects changes of the Secrets and ConfigMaps that triggers refer to.
//!
//! A watch reports most changes, but Neap may have no right to it. So each object is also read again from time to time,
//! once for all triggers that refer to it. Only digests of the data are kept.

use std::collections::hash_map::DefaultHasher;
use std::collections::{BTreeMap, HashMap};
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::{BoxFuture, select_all};
use neap_cluster::{ConfigChanges, ConfigData, ConfigKey, ConfigKind, ConfigReader, ReadError};
use neap_secret_stores::Lease;
use neap_triggers::PollError;
use neap_units::clock::{BootTime, Clock};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::referenced_values::Share;

/// Digests of objects that have not been read for this time are removed.
const KEEP_DIGESTS: Duration = Duration::from_secs(600);

/// Digests of objects. Those that do not exist have one too.
type ObjectDigests = BTreeMap<ConfigKey, u64>;

/// What a trigger was built with, to detect changes.
#[derive(Debug, Clone, Default)]
pub struct ConfigDigests {
    pub(super) objects: ObjectDigests,
    /// Changes of the objects since they were read.
    changes: Vec<watch::Receiver<()>>,
    /// Parameters from secret stores.
    pub(super) leases: Vec<Lease>,
    /// What the values take of the namespace's budget.
    pub(super) share: Option<Arc<Share>>,
}

impl ConfigDigests {
    /// Whether nothing was read.
    pub fn is_empty(&self) -> bool {
        self.objects.is_empty() && self.leases.is_empty()
    }

    /// Whether a watch has reported a change of one of the objects.
    pub fn has_object_changed(&self) -> bool {
        self.changes
            .iter()
            .any(|object| object.has_changed().unwrap_or(false))
    }

    /// Returns a future that waits for such a change in any of `all`, or `None` if no object was read.
    pub(crate) fn next_change<'a>(
        all: impl Iterator<Item = &'a Self>,
    ) -> Option<BoxFuture<'static, ()>> {
        let mut objects: Vec<_> = all.flat_map(|digests| &digests.changes).cloned().collect();
        if objects.is_empty() {
            return None;
        }
        Some(Box::pin(async move {
            // It fails only if the cache is dropped, which outlives the decider.
            let _ = select_all(objects.iter_mut().map(|object| Box::pin(object.changed()))).await;
        }))
    }

    /// Whether a secret store has other parameters by now. `error` is that of the last poll.
    pub async fn has_store_changed(&self, error: Option<&PollError>) -> bool {
        for lease in &self.leases {
            if lease.has_changed(error).await {
                return true;
            }
        }
        false
    }
}

/// Records the digest of each object that is read through it.
pub(super) struct RecordingReader<'a> {
    reader: &'a dyn ConfigReader,
    changes: &'a ConfigChanges,
    digests: Mutex<ConfigDigests>,
}

impl<'a> RecordingReader<'a> {
    pub(super) fn new(reader: &'a dyn ConfigReader, changes: &'a ConfigChanges) -> Self {
        Self {
            reader,
            changes,
            digests: Mutex::default(),
        }
    }

    pub(super) fn into_digests(self, leases: Vec<Lease>) -> ConfigDigests {
        ConfigDigests {
            leases,
            ..self.digests.into_inner()
        }
    }

    async fn read(
        &self,
        kind: ConfigKind,
        namespace: &str,
        name: &str,
    ) -> Result<Option<ConfigData>, ReadError> {
        let key = ConfigKey {
            kind,
            namespace: namespace.into(),
            name: name.into(),
        };
        let changes = self.changes.subscribe(key.clone());
        let data = read(self.reader, &key).await?;
        let mut digests = self.digests.lock();
        digests.objects.insert(key, digest(data.as_ref()));
        digests.changes.push(changes);
        Ok(data)
    }
}

impl ConfigReader for RecordingReader<'_> {
    fn secret<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<ConfigData>, ReadError>> {
        Box::pin(self.read(ConfigKind::Secret, namespace, name))
    }

    fn config_map<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<ConfigData>, ReadError>> {
        Box::pin(self.read(ConfigKind::ConfigMap, namespace, name))
    }

    fn service_account_annotations<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<ConfigData>, ReadError>> {
        Box::pin(self.read(ConfigKind::ServiceAccount, namespace, name))
    }
}

pub(super) async fn read(
    reader: &dyn ConfigReader,
    key: &ConfigKey,
) -> Result<Option<ConfigData>, ReadError> {
    match key.kind {
        ConfigKind::Secret => reader.secret(&key.namespace, &key.name).await,
        ConfigKind::ServiceAccount => {
            reader
                .service_account_annotations(&key.namespace, &key.name)
                .await
        }
        ConfigKind::ConfigMap => reader.config_map(&key.namespace, &key.name).await,
    }
}

fn digest(data: Option<&ConfigData>) -> u64 {
    let mut hasher = DefaultHasher::new();
    data.hash(&mut hasher);
    hasher.finish()
}

/// The latest known digest of each object.
#[derive(Debug)]
pub(super) struct LatestDigests {
    latest: Mutex<Latest>,
    clock: Arc<dyn Clock>,
}

#[derive(Debug, Default)]
struct Latest {
    /// Each digest with the time at which the object was read.
    digests: HashMap<ConfigKey, (u64, BootTime)>,
    /// The objects that are being read again. An entry counts as long as its reader exists.
    checks: HashMap<ConfigKey, Weak<()>>,
    /// When old digests were last removed.
    cleaned_at: BootTime,
}

impl LatestDigests {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            latest: Mutex::default(),
            clock,
        }
    }

    /// Stores the digests of objects that have just been read.
    pub(super) fn store(&self, digests: &ObjectDigests) {
        let now = self.clock.boottime();
        let mut latest = self.latest.lock();
        let digests = digests.iter();
        let entries = digests.map(|(key, digest)| (key.clone(), (*digest, now)));
        latest.digests.extend(entries);
        if now.since(latest.cleaned_at) >= KEEP_DIGESTS {
            latest.cleaned_at = now;
            let is_recent = |read_at| now.since(read_at) < KEEP_DIGESTS;
            latest.digests.retain(|_, (_, read_at)| is_recent(*read_at));
            latest.checks.retain(|_, check| check.strong_count() > 0);
        }
    }

    /// Returns whether the data of an object differs from the data with the digest `used`. Reads the object if it was
    /// last read `max_age` ago or earlier.
    ///
    /// While the API server does not answer, the data counts as unchanged. So it does while another caller reads it, so
    /// that callers do not pile up.
    pub(super) async fn has_changed(
        &self,
        reader: &dyn ConfigReader,
        key: &ConfigKey,
        used: u64,
        max_age: Duration,
    ) -> bool {
        let now = self.clock.boottime();
        let latest = self.latest.lock().digests.get(key).copied();
        if let Some((digest, read_at)) = latest
            && now.since(read_at) < max_age
        {
            return digest != used;
        }
        let Some(_check) = self.begin_check(key) else {
            return false;
        };
        match read(reader, key).await {
            Ok(data) => {
                let digest = digest(data.as_ref());
                self.store(&ObjectDigests::from([(key.clone(), digest)]));
                digest != used
            }
            Err(ReadError::Unreachable { .. }) => {
                // Not every trigger has to find out.
                let digest = latest.map_or(used, |(digest, _)| digest);
                self.store(&ObjectDigests::from([(key.clone(), digest)]));
                false
            }
            // Compiling the spec again reports the missing right.
            Err(ReadError::Forbidden { .. }) => true,
        }
    }

    fn begin_check(&self, key: &ConfigKey) -> Option<Arc<()>> {
        let mut latest = self.latest.lock();
        let running = latest.checks.entry(key.clone()).or_default();
        (running.strong_count() == 0).then(|| {
            let check = Arc::new(());
            *running = Arc::downgrade(&check);
            check
        })
    }
}
