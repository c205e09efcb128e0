//! Event sources with several servers.

use crate::field_error::FieldError;
use crate::poll_error::PollError;

/// Tries the servers in order, and returns the first result. Each attempt needs a timeout of its own.
///
/// # Errors
/// That of the last server. A refused login ends the search, because more attempts could lock the account.
pub async fn first_available<'a, S, T, F>(
    servers: &'a [S],
    attempt: impl Fn(&'a S) -> F,
) -> Result<T, PollError>
where
    F: Future<Output = Result<T, PollError>>,
{
    let mut result = Err(FieldError::missing("address", "at least one is required").into());
    for server in servers {
        result = attempt(server).await;
        if matches!(result, Ok(_) | Err(PollError::Login { .. })) {
            break;
        }
    }
    result
}
