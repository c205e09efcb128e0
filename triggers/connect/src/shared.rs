//! Clients and connections that triggers with equal settings share.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::digest::Digest;
use crate::field_error::FieldError;
use crate::metrics::count_limit_reached;

/// A bounded table of shared values. A value is dropped with the last trigger that uses it.
///
/// A namespace can add a value only while it has added fewer than are free. So one namespace has at most half of the
/// table, and the others find free space.
pub struct SharedTable<V> {
    limit: usize,
    item: &'static str,
    entries: Mutex<HashMap<Digest, Entry<V>>>,
}

struct Entry<V> {
    value: Weak<V>,
    /// The namespace of the trigger that added the value.
    namespace: String,
}

impl<V> SharedTable<V> {
    /// Creates a table of at most `limit` values. `item` names one of them in errors and metrics.
    #[must_use]
    pub fn new(limit: usize, item: &'static str) -> Self {
        Self {
            limit,
            item,
            entries: Mutex::new(HashMap::new()),
        }
    }

    /// Returns the value for `key` to a trigger in `namespace`. Calls `create` if no trigger uses one yet.
    ///
    /// # Errors
    /// If the namespace has used its share or `create` fails.
    pub fn get_or_create(
        &self,
        namespace: &str,
        key: Digest,
        create: impl FnOnce() -> Result<V, FieldError>,
    ) -> Result<Arc<V>, FieldError> {
        let mut entries = self.entries.lock();
        if let Some(value) = entries.get(&key).and_then(|entry| entry.value.upgrade()) {
            return Ok(value);
        }
        entries.retain(|_, entry| entry.value.strong_count() > 0);
        let free = self.limit.saturating_sub(entries.len());
        let values = entries.values();
        let used = values.filter(|entry| entry.namespace == namespace).count();
        if used >= free {
            count_limit_reached(self.item);
            return Err(FieldError::missing(
                self.item,
                format!("the namespace has used its share of {}", self.limit),
            ));
        }
        let value = Arc::new(create()?);
        let entry = Entry {
            value: Arc::downgrade(&value),
            namespace: namespace.to_owned(),
        };
        entries.insert(key, entry);
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_shared_while_it_is_in_use() {
        let table = SharedTable::<u32>::new(4, "number");
        let get = |key: &str, value| {
            let found = table.get_or_create("ns", Digest::of([key]), || Ok(value));
            found.ok()
        };
        let first = get("a", 1);
        assert_eq!(get("a", 2).as_deref(), Some(&1), "in use");
        assert_eq!(get("b", 3).as_deref(), Some(&3));
        assert_eq!(get("b", 4).as_deref(), Some(&4), "dropped in between");
        let second = get("c", 5);
        assert_eq!(get("d", 6), None, "the namespace has half of the table");
        assert_eq!(crate::metrics::exported(r#"{limit="number"}"#), 1);
        let other = table.get_or_create("other", Digest::of(["d"]), || Ok(7));
        assert!(other.is_ok_and(|value| *value == 7));
        drop((first, second));
        assert_eq!(get("d", 8).as_deref(), Some(&8));
    }
}
