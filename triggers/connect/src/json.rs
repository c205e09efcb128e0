//! JSON from event sources.

use serde_json::Value;

/// Maximum number of values in a document. In memory, a small map needs a hundred times the space of its text.
pub const MAX_VALUES: usize = 100_000;

/// Returns a finite number. Many APIs write large or exact numbers as text.
#[must_use]
pub fn number(value: &Value) -> Option<f64> {
    let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
    number.filter(|number| number.is_finite())
}

/// Returns the elements of a list that a server leaves out if it is empty. A foreign answer has none either, so they
/// do not show that a result is empty.
#[must_use]
pub fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Parses a response.
///
/// # Errors
/// Returns what is wrong with it.
pub fn parse_json(body: &[u8]) -> Result<Value, String> {
    // Each value follows one of these signs, except the first.
    let signs = body.iter().filter(|sign| b",[{".contains(sign)).count();
    if signs > MAX_VALUES {
        return Err(format!("it has more than {MAX_VALUES} values"));
    }
    serde_json::from_slice(body).map_err(|_| "it is not JSON".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_and_nesting_of_values_is_limited() {
        let maps = |count: usize| format!("[{}0]", "{},".repeat(count)).into_bytes();
        assert!(parse_json(&maps(1_000)).is_ok());
        assert_eq!(
            parse_json(&maps(100_000)),
            Err("it has more than 100000 values".to_owned())
        );
        assert!(parse_json("[".repeat(90_000).as_bytes()).is_err());
    }
}
