//! Labels of pods and nodes.

use std::fmt;
use std::sync::Arc;

use crate::interner::Interner;

/// A set of labels, sorted by key. Clones share the labels.
///
/// All keys and values are in one string, because an allocation for each would be larger than most of them. Each one
/// follows a character whose code is its length in bytes.
#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub struct Labels(Arc<str>);

impl Labels {
    /// Returns the value of the label `key`.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.iter()
            .find_map(|(known, value)| (known == key).then_some(value))
    }

    /// Returns all labels, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut rest = &*self.0;
        std::iter::from_fn(move || Some((take_text(&mut rest)?, take_text(&mut rest)?)))
    }

    /// Returns the copy that all equal sets share.
    pub(crate) fn shared(self, strings: &mut Interner<str>) -> Self {
        Self(strings.intern(self.0))
    }
}

/// Removes the first key or value from `rest`, and returns it.
fn take_text<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let mut characters = rest.chars();
    let length = characters.next()? as usize;
    let (text, after) = characters.as_str().split_at_checked(length)?;
    *rest = after;
    Some(text)
}

/// Returns the character that precedes `text`. There is one for each length up to 55,295 bytes. Kubernetes allows 317.
fn length_of(text: &str) -> Option<char> {
    char::from_u32(u32::try_from(text.len()).ok()?)
}

impl<K: AsRef<str> + Ord, V: AsRef<str> + Ord> FromIterator<(K, V)> for Labels {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        let mut pairs: Vec<(K, V)> = pairs.into_iter().collect();
        pairs.sort();
        pairs.dedup_by(|later, earlier| later.0 == earlier.0);
        let mut text = String::new();
        for (key, value) in &pairs {
            let (key, value) = (key.as_ref(), value.as_ref());
            if let (Some(key_length), Some(value_length)) = (length_of(key), length_of(value)) {
                text.push(key_length);
                text.push_str(key);
                text.push(value_length);
                text.push_str(value);
            }
        }
        Self(text.into())
    }
}

impl fmt::Debug for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_label_sets_are_shared() {
        let mut strings = Interner::default();
        let a = Labels::from_iter([("tier", "web"), ("app", "shop")]).shared(&mut strings);
        let b = Labels::from_iter([("app", "shop"), ("tier", "web")]).shared(&mut strings);
        assert!(Arc::ptr_eq(&a.0, &b.0));
        assert_eq!(a.get("app"), Some("shop"));
        assert_eq!(a.get("apple"), None);
        assert_eq!(a.get("shop"), None, "a value is not a key");
        assert_ne!(a, Labels::from_iter([("app", "shop")]));
    }

    #[test]
    fn keys_and_values_may_be_empty_long_or_of_any_characters() {
        let long = "k".repeat(317);
        let pairs = [("", "a"), ("empty", ""), (&long, "\0\u{3}"), ("ü", "日本")];
        let labels: Labels = pairs.into_iter().rev().collect();
        assert_eq!(labels.iter().collect::<Vec<_>>(), pairs);
        assert_eq!(labels.get("empty"), Some(""));
        assert_eq!(Labels::default().iter().count(), 0);
    }
}
