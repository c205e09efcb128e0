//! A set that is small when it has few values.

/// A set in a sorted vector. It is for the many sets with one or a few values, for which a `BTreeSet` reserves room for 11.
#[derive(Debug)]
pub(crate) struct SortedSet<T>(Vec<T>);

impl<T> Default for SortedSet<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Ord> SortedSet<T> {
    /// Adds a value, unless the set has it.
    pub(crate) fn insert(&mut self, value: T) {
        if let Err(position) = self.0.binary_search(&value) {
            if self.0.is_empty() {
                self.0.reserve_exact(1);
            }
            self.0.insert(position, value);
        }
    }

    pub(crate) fn remove(&mut self, value: &T) {
        if let Ok(position) = self.0.binary_search(value) {
            self.0.remove(position);
        }
    }
}

impl<T> std::ops::Deref for SortedSet<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.0
    }
}

impl<T: Ord> FromIterator<T> for SortedSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(values: I) -> Self {
        let mut values: Vec<T> = values.into_iter().collect();
        values.sort_unstable();
        values.dedup();
        Self(values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_sorted_and_distinct() {
        let mut set: SortedSet<u8> = [5, 1, 5].into_iter().collect();
        set.insert(3);
        set.insert(1);
        set.remove(&4);
        assert_eq!(*set, [1, 3, 5]);
        set.remove(&1);
        assert_eq!(*set, [3, 5]);
    }
}
