//! What the administrator allows.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::str::FromStr;

/// By default, no file is read and no token is created.
#[derive(Clone, Debug, Default)]
pub struct StoreSettings {
    /// The directory in which `filePath` names a file.
    pub file_root: Option<PathBuf>,
    /// The ServiceAccounts for which tokens may be created.
    pub token_audiences: Vec<TokenAudience>,
    /// What one namespace may use.
    pub budget: StoreBudget,
}

/// What one namespace may use of the secret stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreBudget {
    /// Sources in use. Further ones are refused.
    pub sources: NonZeroU32,
    /// First reads of new sources. Further ones wait.
    pub logins_per_minute: NonZeroU32,
}

impl StoreBudget {
    /// The defaults of the chart.
    pub const DEFAULT: Self = Self {
        sources: NonZeroU32::new(1_000).unwrap(),
        logins_per_minute: NonZeroU32::new(600).unwrap(),
    };
}

impl Default for StoreBudget {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// A ServiceAccount with the audience of its tokens, written as `NAMESPACE/NAME=AUDIENCE`.
///
/// Tenants choose where a token is sent. With its audience, the administrator chooses who accepts it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenAudience {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) audience: String,
}

impl FromStr for TokenAudience {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (account, audience) = text.split_once('=').unwrap_or_default();
        let (namespace, name) = account.split_once('/').unwrap_or_default();
        if [namespace, name, audience].contains(&"") {
            return Err("it must be NAMESPACE/NAME=AUDIENCE");
        }
        Ok(Self {
            namespace: namespace.into(),
            name: name.into(),
            audience: audience.into(),
        })
    }
}
