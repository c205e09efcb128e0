//! The environment variables of the coordinator.

use std::collections::BTreeMap;
use std::fmt;

use crate::field_error::FieldError;

/// Variables that name proxies and the coordinator's cloud identities. `Debug` shows none of them.
#[derive(Clone, Default)]
pub struct Environment(BTreeMap<String, String>);

impl Environment {
    /// Returns the variables of this process.
    #[must_use]
    pub fn of_process() -> Self {
        std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
            .collect()
    }

    /// Returns a variable, unless it is empty.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        let value = self.0.get(name)?;
        (!value.is_empty()).then_some(value)
    }

    /// Reads the token in the file that a variable names. It is not cached, because the kubelet replaces it.
    ///
    /// # Errors
    /// If the variable is not set or the file cannot be read. The error names `chart_value`, which provides both.
    pub async fn read_token(&self, name: &str, chart_value: &str) -> Result<String, FieldError> {
        let missing = || {
            FieldError::missing(
                name,
                format!("the coordinator has no such token; set the chart value {chart_value}"),
            )
        };
        let token = tokio::fs::read_to_string(self.get(name).ok_or_else(missing)?).await;
        Ok(token.map_err(|_| missing())?.trim().to_owned())
    }
}

impl<K: Into<String>, V: Into<String>> FromIterator<(K, V)> for Environment {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(variables: I) -> Self {
        let variables = variables.into_iter();
        Self(
            variables
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
        )
    }
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Environment").finish_non_exhaustive()
    }
}
