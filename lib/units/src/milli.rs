use std::fmt;

use serde::{Deserialize, Serialize};

/// A number in thousandths: 500 is 0.5 (half a core, half a message, 500 milli-bytes).
///
/// The HPA and KEDA use the same unit for every metric (`resource.Quantity.MilliValue`), so their rounding can be
/// reproduced exactly. Arithmetic saturates, whereas Go's wraps around.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct MilliValue(i64);

impl MilliValue {
    /// Zero.
    pub const ZERO: Self = Self(0);
    /// The largest value, at which sums saturate.
    pub const MAX: Self = Self(i64::MAX);

    /// Creates a value from a number of thousandths.
    #[must_use]
    pub const fn new(thousandths: i64) -> Self {
        Self(thousandths)
    }

    /// Creates a value from a whole number. Saturates.
    #[must_use]
    pub const fn from_units(units: i64) -> Self {
        Self(units.saturating_mul(1000))
    }

    /// Returns the number of thousandths.
    #[must_use]
    pub const fn get(self) -> i64 {
        self.0
    }

    /// Converts to a floating-point number of whole units.
    #[must_use]
    pub fn as_f64(self) -> f64 {
        self.0 as f64 / 1000.0
    }

    /// Converts a metric value as KEDA does for the HPA: rounds the exact binary value to three decimals (Go's `%.3f`).
    /// Negative, NaN and infinite values become 0. Values above the range saturate.
    #[must_use]
    pub fn from_metric_f64(value: f64) -> Self {
        if !value.is_finite() || value < 0.0 {
            return Self::ZERO;
        }
        // Formatting with three decimals rounds the exact binary value, as Go does. Multiplying by 1000 first would
        // round twice.
        let text = format!("{value:.3}");
        let digits: String = text.chars().filter(char::is_ascii_digit).collect();
        Self(digits.parse().unwrap_or(i64::MAX))
    }

    /// Returns the sum, limited to the range.
    #[must_use]
    pub const fn saturating_add(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }

    /// Returns the sum, or `None` if it is out of range.
    #[must_use]
    pub const fn checked_add(self, other: Self) -> Option<Self> {
        match self.0.checked_add(other.0) {
            Some(sum) => Some(Self(sum)),
            None => None,
        }
    }
}

impl fmt::Display for MilliValue {
    /// Formats a decimal number without trailing zeros, such as `0.5`, `12` or `-1.025`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.0 < 0 { "-" } else { "" };
        let magnitude = self.0.unsigned_abs();
        let (whole, fraction) = (magnitude / 1000, magnitude % 1000);
        match (fraction, fraction % 10, fraction % 100) {
            (0, _, _) => write!(f, "{sign}{whole}"),
            (_, _, 0) => write!(f, "{sign}{whole}.{}", fraction / 100),
            (_, 0, _) => write!(f, "{sign}{whole}.{:02}", fraction / 10),
            _ => write!(f, "{sign}{whole}.{fraction:03}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_printed_without_trailing_zeros() {
        let cases = [
            (0, "0"),
            (500, "0.5"),
            (12_000, "12"),
            (-1_025, "-1.025"),
            (1_020, "1.02"),
        ];
        for (milli, text) in cases {
            assert_eq!(MilliValue::new(milli).to_string(), text);
        }
    }

    #[test]
    fn floats_are_converted_as_in_keda() {
        let cases = [
            (0.0005, 1),
            (0.0004, 0),
            (0.0015, 2),
            (1.0, 1000),
            (2.0005, 2001),
            (-1.0, 0),
            (f64::NAN, 0),
            (f64::INFINITY, 0),
            (1e300, i64::MAX),
        ];
        for (float, milli) in cases {
            assert_eq!(MilliValue::from_metric_f64(float).get(), milli, "{float}");
        }
    }

    #[test]
    fn a_million_additions_do_not_drift() {
        let step = MilliValue::new(1);
        let sum = (0..1_000_000).fold(MilliValue::ZERO, |sum, _| sum.saturating_add(step));
        assert_eq!(sum, MilliValue::from_units(1000));
    }
}
