//! Results of queries in the Kusto language.

use neap_connect::json::elements;
use neap_connect::{PollError, Response};
use neap_triggers::driver::Measured;
use serde_json::Value;

/// The time of a poll. Without this limit, a server may work for minutes on a query for which nobody waits.
pub(super) const MAX_QUERY_SECONDS: u8 = 30;

/// Returns the first column of the only row.
pub(super) fn single_value(response: &Response, rows: &Value) -> Result<Measured, PollError> {
    let [row] = elements(rows) else {
        let count = elements(rows).len();
        return Err(response.invalid(format!("it has {count} rows; the query must return one")));
    };
    let value = row[0].as_f64().filter(|value| *value >= 0.0);
    value
        .map(Measured::value)
        .ok_or_else(|| response.invalid("its first column is not a number of at least 0"))
}
