//! Credentials in requests.

use futures::future::BoxFuture;
use jiff::Timestamp;
use reqwest::Request;
use reqwest::header::{HeaderName, HeaderValue};

use crate::digest::Digest;
use crate::field_error::FieldError;
use crate::poll_error::PollError;
use crate::recipients::Recipients;

/// Adds a token or a signature to each request.
pub trait Authorizer: Send + Sync {
    /// Adds the credentials to a request that is otherwise complete.
    fn authorize<'a>(
        &'a self,
        request: &'a mut Request,
        now: Timestamp,
    ) -> BoxFuture<'a, Result<(), PollError>>;

    /// Returns who may receive the credentials if they are the coordinator's own, and `None` if they are a tenant's.
    fn recipients(&self) -> Option<&Recipients>;

    /// Identifies the secret behind tokens that differ between triggers, so that these obey a rate limit together.
    fn credential(&self) -> Option<Digest> {
        None
    }

    /// Discards cached credentials after a server has refused them.
    fn discard(&self) {}
}

/// Parses the name of an HTTP header, which `field` contains.
///
/// # Errors
/// If it has characters that HTTP forbids.
pub fn header_name(field: &str, name: &str) -> Result<HeaderName, FieldError> {
    HeaderName::try_from(name)
        .map_err(|_| FieldError::redacted(field, "it must be the name of an HTTP header"))
}

/// Parses the value of an HTTP header and marks it as sensitive, so that logs do not contain it.
///
/// # Errors
/// If it has characters that HTTP forbids.
pub fn secret_header(field: &str, value: &str) -> Result<HeaderValue, FieldError> {
    let mut value = HeaderValue::try_from(value)
        .map_err(|_| FieldError::redacted(field, "it must be a valid value of an HTTP header"))?;
    value.set_sensitive(true);
    Ok(value)
}
