//! Connection strings: `Key=value;Key=value`.

use neap_connect::FieldError;

pub(super) struct ConnectionString<'a>(pub(super) &'a str);

impl<'a> ConnectionString<'a> {
    /// Keys are not case-sensitive.
    pub(super) fn get(&self, key: &str) -> Option<&'a str> {
        let mut entries = self.0.split(';').filter_map(|entry| entry.split_once('='));
        let (_, value) = entries.find(|(name, _)| name.trim().eq_ignore_ascii_case(key))?;
        Some(value.trim())
    }

    pub(super) fn require(&self, key: &str) -> Result<&'a str, FieldError> {
        self.get(key).ok_or_else(|| {
            FieldError::redacted("connection", format!("it must have the key {key}"))
        })
    }
}
