//! The meanings of the fields. `meanings.txt` describes its own format.

use std::collections::{BTreeMap, BTreeSet};

const FILE: &str = "triggers/framework/tests/sources/keda_metadata/pages/meanings.txt";

const ANY_TYPE: &str = "*";

/// A type, and one of its fields.
type Key = (String, String);

#[derive(Default)]
pub(super) struct Meanings {
    texts: BTreeMap<Key, String>,
    unused: BTreeSet<Key>,
    missing: BTreeSet<Key>,
}

impl Meanings {
    pub(super) fn read() -> Self {
        let mut meanings = Self::default();
        let mut types = "";
        for line in &super::data_lines(FILE) {
            if line.starts_with('[') {
                types = line.trim_matches(['[', ']']);
                continue;
            }
            let (fields, text) = line.split_once(": ").expect(line);
            for trigger_type in types.split(' ') {
                for field in fields.split(' ') {
                    meanings.add((trigger_type.to_owned(), field.to_owned()), text);
                }
            }
        }
        meanings
    }

    fn add(&mut self, key: Key, text: &str) {
        assert!(self.unused.insert(key.clone()), "{FILE} has {key:?} twice");
        self.texts.insert(key, text.to_owned());
    }

    /// Returns an empty text if the field has no meaning. The final check then lists all such fields.
    pub(super) fn of(&mut self, trigger_type: &str, field: &str) -> &str {
        let [own, shared] =
            [trigger_type, ANY_TYPE].map(|name| (name.to_owned(), field.to_owned()));
        for key in [&own, &shared] {
            if let Some(text) = self.texts.get(key) {
                self.unused.remove(key);
                return text;
            }
        }
        self.missing.insert(own);
        ""
    }

    pub(super) fn assert_match_the_fields(&self) {
        assert!(
            self.missing.is_empty() && self.unused.is_empty(),
            "{FILE} has fields without a meaning: {:?}, and meanings without a field: {:?}",
            self.missing,
            self.unused
        );
    }
}
