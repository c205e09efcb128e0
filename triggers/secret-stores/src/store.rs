//! What every source implements.

use std::time::Duration;

use futures::future::BoxFuture;
use neap_connect::{FieldError, PollError};
use neap_tasks::Panic;

use crate::token_issuer::TokenError;

/// Time after which a secret that does not expire is read again. Cloud providers charge for each read.
pub(crate) const MAX_AGE: Duration = Duration::from_secs(300);
/// Minimum time between two reads of a source.
pub(crate) const MIN_AGE: Duration = Duration::from_secs(10);
/// Maximum size of the parameters of one source.
const MAX_BYTES: usize = 128 << 10;

pub(crate) type Fetch<'a> = BoxFuture<'a, Result<Fetched, StoreError>>;

/// One source of one TriggerAuthentication.
pub(crate) trait Store: Send + Sync {
    /// Reads all of its parameters.
    fn fetch(&self) -> Fetch<'_>;

    /// The same after an event source has refused the last ones.
    fn fetch_after_refusal(&self) -> Fetch<'_> {
        self.fetch()
    }

    /// Ends what its server keeps for it. It is not read afterwards.
    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

pub(crate) struct Fetched {
    pub(crate) parameters: Vec<(String, String)>,
    /// Time after which they have to be read again.
    pub(crate) max_age: Duration,
    /// Whether each read creates new ones, such as a user in a database.
    pub(crate) is_dynamic: bool,
    bytes: usize,
}

impl Fetched {
    pub(crate) fn new(max_age: Duration) -> Self {
        Self {
            parameters: Vec::new(),
            max_age,
            is_dynamic: false,
            bytes: 0,
        }
    }

    /// Adds a parameter. Unlike in KEDA, one without a value is an error: the trigger might work without it, wrongly.
    pub(crate) fn add(&mut self, parameter: &str, value: Option<&str>) -> Result<(), FieldError> {
        let invalid = |allowed: &str| FieldError::invalid("parameter", parameter, allowed);
        let value =
            value.ok_or_else(|| invalid("its secret must have a text under the given key"))?;
        self.bytes += parameter.len() + value.len();
        if self.bytes > MAX_BYTES {
            return Err(invalid(&format!(
                "the parameters of one source may have {MAX_BYTES} bytes together"
            )));
        }
        self.parameters
            .push((parameter.to_owned(), value.to_owned()));
        Ok(())
    }

    /// Adds the parameters of `other`, which have to be read again after `max_age`.
    pub(crate) fn extend(&mut self, other: &Self, max_age: Duration) -> Result<(), FieldError> {
        self.max_age = self.max_age.min(max_age);
        let mut parameters = other.parameters.iter();
        parameters.try_for_each(|(parameter, value)| self.add(parameter, Some(value)))
    }
}

/// Why parameters could not be read.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StoreError {
    /// The source is invalid or not allowed, or its server failed.
    #[error(transparent)]
    Store(#[from] PollError),
    /// The API server created no token.
    #[error(transparent)]
    Token(#[from] TokenError),
    /// Reading the source panicked.
    #[error(transparent)]
    Panic(#[from] Panic),
}

impl From<FieldError> for StoreError {
    fn from(error: FieldError) -> Self {
        Self::Store(error.into())
    }
}

impl StoreError {
    /// Whether the API server did not answer. A store that does not answer is a fault of its trigger alone.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        matches!(self, Self::Token(error) if error.is_temporary)
    }
}
