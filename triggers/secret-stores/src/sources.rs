//! Keeps the sources of each namespace open, within its budget.
//!
//! A source outlasts its last lease. So a trigger that is invalid, or whose source fails, finds the same login at its next
//! attempt.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use neap_connect::{Digest, FieldError};
use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::ConstGauge;
use tokio::time::Instant;

use crate::lease::CachedStore;
use crate::logins::Logins;
use crate::settings::StoreBudget;
use crate::store::Store;

/// Time after which a source that nobody uses is closed. Invalid triggers are tried again every minute.
const MAX_IDLE: Duration = Duration::from_secs(300);

pub(crate) struct Sources {
    budget: StoreBudget,
    namespaces: Mutex<HashMap<String, Namespace>>,
    refused: Counter,
    delayed: Counter,
}

struct Namespace {
    sources: HashMap<Digest, Entry>,
    logins: Arc<Logins>,
}

struct Entry {
    source: Arc<CachedStore>,
    used_at: Instant,
}

impl Entry {
    fn is_in_use(&self) -> bool {
        Arc::strong_count(&self.source) > 1
    }

    fn close(self) {
        neap_tasks::spawn("secret store", async move { self.source.close().await });
    }
}

impl Sources {
    pub(crate) fn new(budget: StoreBudget) -> Self {
        Self {
            budget,
            namespaces: Mutex::default(),
            refused: Counter::default(),
            delayed: Counter::default(),
        }
    }

    /// Returns the source with this key. Calls `open` if the namespace has none yet.
    pub(crate) fn get_or_open<S: Store + 'static>(
        &self,
        namespace: &str,
        key: Digest,
        field: &'static str,
        open: impl FnOnce() -> Result<S, FieldError>,
    ) -> Result<Arc<CachedStore>, FieldError> {
        let (mut namespaces, used_at) = (self.namespaces.lock(), Instant::now());
        let known = namespaces.get_mut(namespace);
        if let Some(entry) = known.and_then(|known| known.sources.get_mut(&key)) {
            entry.used_at = used_at;
            return Ok(entry.source.clone());
        }
        let (store, total) = (open()?, count(&namespaces));
        let own = namespaces.entry(namespace.to_owned()).or_insert_with(|| {
            let per_minute = self.budget.logins_per_minute;
            Namespace {
                sources: HashMap::new(),
                logins: Arc::new(Logins::new(namespace, per_minute, self.delayed.clone())),
            }
        });
        self.make_room(own, total)?;
        let source = Arc::new(CachedStore::new(field, store, own.logins.clone()));
        let entry = Entry {
            source: source.clone(),
            used_at,
        };
        own.sources.insert(key, entry);
        Ok(source)
    }

    /// All namespaces together have twice the budget of one. Each may have half of what the others leave.
    fn make_room(&self, own: &mut Namespace, total: usize) -> Result<(), FieldError> {
        let budget = self.budget.sources.get() as usize;
        let share = budget.saturating_sub((total - own.sources.len()) / 2);
        while own.sources.len() >= share {
            let idle = own.sources.iter().filter(|(_, entry)| !entry.is_in_use());
            let oldest = idle.min_by_key(|(_, entry)| entry.used_at);
            let key = oldest.map(|(key, _)| *key);
            let Some(entry) = key.and_then(|key| own.sources.remove(&key)) else {
                self.refused.inc();
                return Err(FieldError::invalid(
                    "number of secret stores in the namespace",
                    (own.sources.len() + 1).to_string(),
                    format!(
                        "it may use {share}: {budget} (chart value budgets.secretStores), less half of those of other namespaces"
                    ),
                ));
            };
            entry.close();
        }
        Ok(())
    }

    pub(crate) fn close_idle(&self) {
        let now = Instant::now();
        self.namespaces.lock().retain(|_, namespace| {
            let idle = namespace.sources.extract_if(|_, entry| {
                if entry.is_in_use() {
                    entry.used_at = now;
                }
                now - entry.used_at >= MAX_IDLE
            });
            idle.for_each(|(_, entry)| entry.close());
            !namespace.sources.is_empty()
        });
    }

    pub(crate) async fn close_all(&self) {
        let namespaces = std::mem::take(&mut *self.namespaces.lock());
        let entries = namespaces.values().flat_map(|own| own.sources.values());
        let closing: Vec<_> = entries.map(|entry| entry.source.close()).collect();
        join_all(closing).await;
    }
}

fn count(namespaces: &HashMap<String, Namespace>) -> usize {
    namespaces.values().map(|own| own.sources.len()).sum()
}

impl fmt::Debug for Sources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Sources").field(&self.budget).finish()
    }
}

impl Collector for Sources {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let open = count(&self.namespaces.lock());
        ConstGauge::new(open as i64).encode(encoder.encode_descriptor(
            "neap_secret_stores",
            "Number of open sources of authentications: Vault, secret managers, bound tokens and files",
            None,
            MetricType::Gauge,
        )?)?;
        self.refused.encode(encoder.encode_descriptor(
            "neap_secret_stores_refused",
            "Number of times that such a source was refused because its namespace had used budgets.secretStores",
            None,
            MetricType::Counter,
        )?)?;
        self.delayed.encode(encoder.encode_descriptor(
            "neap_secret_store_logins_delayed",
            "Number of new sources that waited because their namespace had used budgets.secretStoreLoginsPerMinute",
            None,
            MetricType::Counter,
        )?)
    }
}

#[cfg(test)]
mod tests {
    use futures::future::BoxFuture;
    use tokio::time::sleep;

    use super::*;
    use crate::store::{Fetch, Fetched, MAX_AGE};

    /// Counts how often one was closed.
    struct FakeStore(Counter);

    impl Store for FakeStore {
        fn fetch(&self) -> Fetch<'_> {
            Box::pin(async { Ok(Fetched::new(MAX_AGE)) })
        }

        fn close(&self) -> BoxFuture<'_, ()> {
            self.0.inc();
            Box::pin(async {})
        }
    }

    fn open(
        sources: &Sources,
        namespace: &str,
        key: u128,
        closed: &Counter,
    ) -> Result<Arc<CachedStore>, FieldError> {
        let open = || Ok(FakeStore(closed.clone()));
        sources.get_or_open(namespace, Digest(key), "test", open)
    }

    #[tokio::test(start_paused = true)]
    async fn a_source_is_closed_when_nobody_has_used_it_for_a_while() {
        let (sources, closed) = (Sources::new(StoreBudget::default()), Counter::default());
        let _leased = open(&sources, "shop", 0, &closed).unwrap();
        open(&sources, "shop", 1, &closed).unwrap();
        for _ in 0..10 {
            // As an invalid trigger does.
            open(&sources, "shop", 2, &closed).unwrap();
            sources.close_idle();
            sleep(Duration::from_secs(60)).await;
        }
        assert_eq!((closed.get(), count(&sources.namespaces.lock())), (1, 2));
        sources.close_all().await;
        assert_eq!(closed.get(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn a_namespace_beyond_its_budget_is_refused_and_leaves_room_for_others() {
        let (sources, closed) = (Sources::new(StoreBudget::default()), Counter::default());
        let open = |namespace, key| open(&sources, namespace, key, &closed);
        let mut leased: Vec<_> = (0..1_000).map(|key| open("shop", key).unwrap()).collect();
        assert_eq!(
            open("shop", 1_000).err().unwrap().to_string(),
            "number of secret stores in the namespace: \"1001\" is not allowed: it may use 1000: 1000 (chart value budgets.secretStores), less half of those of other namespaces"
        );
        assert_eq!(sources.refused.get(), 1);
        leased.pop();
        assert!(open("shop", 1_000).is_ok(), "an idle one makes room");
        assert!(open("bank", 0).is_ok());
        sleep(Duration::from_secs(1)).await;
        assert_eq!(closed.get(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn logins_beyond_the_budget_wait_and_delay_no_other_namespace() {
        let (sources, closed) = (Sources::new(StoreBudget::default()), Counter::default());
        let started = Instant::now();
        let log_in = async |namespace, key| {
            let source = open(&sources, namespace, key, &closed).unwrap();
            source.lease().await.unwrap();
            started.elapsed().as_secs()
        };
        let many = join_all((0..700).map(|key| log_in("shop", key)));
        let (mut many, other) = tokio::join!(many, log_in("bank", 0));
        many.sort_unstable();
        assert_eq!([many[599], many[699], other], [0, 10, 0]);
        assert_eq!(sources.delayed.get(), 100);
    }
}
