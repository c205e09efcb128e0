//! What is remembered about servers for a short time.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::digest::Digest;
use crate::lookups::NamespaceId;
use crate::metrics::count_limit_reached;

/// A bounded table whose entries expire. A namespace can add one only while it has fewer than are free.
pub(crate) struct TimedTable<V> {
    limit: usize,
    item: &'static str,
    entries: Mutex<HashMap<Key, (Instant, V)>>,
}

pub(crate) type Key = (NamespaceId, Digest);

impl<V: Clone> TimedTable<V> {
    /// `item` names an entry in metrics.
    pub(crate) fn new(limit: usize, item: &'static str) -> Self {
        Self {
            limit,
            item,
            entries: Mutex::default(),
        }
    }

    /// Does nothing if the present entry lasts longer, or the namespace has used its share.
    pub(crate) fn insert(&self, key: Key, lifetime: Duration, value: V) {
        let (mut entries, now) = (self.entries.lock(), Instant::now());
        match entries.get(&key) {
            Some((end, _)) if *end >= now + lifetime => return,
            Some(_) => {}
            None => {
                entries.retain(|_, (end, _)| *end > now);
                let own = entries.keys().filter(|(namespace, _)| *namespace == key.0);
                if own.count() >= self.limit - entries.len() {
                    count_limit_reached(self.item);
                    return;
                }
            }
        }
        entries.insert(key, (now + lifetime, value));
    }

    /// Returns an entry with the rest of its lifetime.
    pub(crate) fn get(&self, key: Key) -> Option<(Duration, V)> {
        let entries = self.entries.lock();
        let (end, value) = entries.get(&key)?;
        let rest = end.saturating_duration_since(Instant::now());
        (!rest.is_zero()).then(|| (rest, value.clone()))
    }

    pub(crate) fn remove(&self, key: Key) {
        self.entries.lock().remove(&key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::exported;

    #[tokio::test(start_paused = true)]
    async fn entries_beyond_the_share_of_a_namespace_are_dropped_and_counted() {
        let (table, lifetime) = (TimedTable::new(4, "note"), Duration::from_secs(1));
        let is_kept = |namespace, number| {
            let key = (NamespaceId::of(namespace), Digest(number));
            table.insert(key, lifetime, ());
            table.get(key).is_some()
        };
        assert_eq!(
            [1, 2, 3].map(|number| is_kept("shop", number)),
            [true, true, false]
        );
        assert!(is_kept("bank", 3));
        tokio::time::advance(lifetime).await;
        assert!(is_kept("shop", 3));
        assert_eq!(
            exported(r#"neap_trigger_limit_reached_total{limit="note"}"#),
            1
        );
    }
}
