use std::cmp::Ordering;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::{MilliValue, quantity_text};

/// The notation in which a quantity was written, and in which it is printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Format {
    /// `n u m k M G T P E`: powers of ten. Also used for numbers without a suffix.
    #[default]
    DecimalSi,
    /// `Ki Mi Gi Ti Pi Ei`: powers of 1024.
    BinarySi,
    /// `1e3`: a power of ten as an exponent.
    DecimalExponent,
}

/// A Kubernetes quantity: a decimal number with a suffix, such as `500m`, `1.5Gi` or `1e3`.
///
/// Parsing, rounding and printing follow `k8s.io/apimachinery` 0.36: parsing rounds to nano units away from zero and
/// caps binary values at 2^63-1, and text that is already canonical is printed unchanged. Conversions to whole units
/// and thousandths round away from zero and *saturate*, whereas Go wraps around silently.
#[derive(Clone, Debug, Default)]
pub struct Quantity {
    /// The value is `mantissa * 10^exponent`. Stored as parsed and not reduced, because the conversion to a float
    /// depends on it.
    mantissa: i128,
    exponent: i32,
    format: Format,
    /// Whether Kubernetes stores the value as a big decimal (`infDecAmount`), which rounds differently.
    big: bool,
    /// The parsed text, if Kubernetes prints it unchanged.
    canonical_text: Option<Box<str>>,
}

/// Why a string is not a quantity.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuantityError {
    /// The string is not an optional sign, digits with at most one decimal point, and a suffix.
    #[error(
        "quantity {0:?}: expected a decimal number and an optional suffix, such as 500m, 2 or 1.5Gi"
    )]
    Format(String),
    /// The number has no digits.
    #[error("quantity {0:?}: the number has no digits")]
    Numeric(String),
    /// Kubernetes does not have this suffix.
    #[error(
        "quantity {0:?}: unknown suffix; allowed are n u m k M G T P E, Ki Mi Gi Ti Pi Ei and an \
         exponent such as e3"
    )]
    Suffix(String),
    /// The number has too many digits (about 38 are supported).
    #[error("quantity {0:?}: too large")]
    TooLarge(String),
}

impl Quantity {
    pub(crate) const fn from_parts(
        mantissa: i128,
        exponent: i32,
        format: Format,
        canonical_text: Option<Box<str>>,
    ) -> Self {
        Self {
            mantissa,
            exponent,
            format,
            big: false,
            canonical_text,
        }
    }

    /// Creates a quantity that Kubernetes stores as a big decimal.
    pub(crate) const fn big(mantissa: i128, exponent: i32, format: Format) -> Self {
        Self {
            mantissa,
            exponent,
            format,
            big: true,
            canonical_text: None,
        }
    }

    /// Creates a quantity from thousandths, printed with a decimal suffix.
    #[must_use]
    pub fn from_milli(thousandths: MilliValue) -> Self {
        Self::from_parts(i128::from(thousandths.get()), -3, Format::DecimalSi, None)
    }

    /// Creates a quantity from a whole number, printed in `format`.
    #[must_use]
    pub fn from_units(units: i64, format: Format) -> Self {
        Self::from_parts(i128::from(units), 0, format, None)
    }

    pub(crate) const fn mantissa(&self) -> i128 {
        self.mantissa
    }

    pub(crate) const fn exponent(&self) -> i32 {
        self.exponent
    }

    pub(crate) fn canonical_text(&self) -> Option<&str> {
        self.canonical_text.as_deref()
    }

    /// Returns the notation in which the quantity was written.
    #[must_use]
    pub const fn format(&self) -> Format {
        self.format
    }

    /// Returns whether the value is 0.
    #[must_use]
    pub const fn is_zero(&self) -> bool {
        self.mantissa == 0
    }

    /// Returns whether the value is below 0.
    #[must_use]
    pub const fn is_negative(&self) -> bool {
        self.mantissa < 0
    }

    /// Returns the value in whole units, rounded away from zero and limited to the range of `i64`.
    ///
    /// Negative numbers that Kubernetes stores as big decimals are truncated towards zero, and then 1 is added if they
    /// were not whole. This reproduces a quirk of Kubernetes.
    #[must_use]
    pub fn value(&self) -> i64 {
        self.scaled(0).0
    }

    /// Returns the value in thousandths, rounded as in [`Self::value`]. Limited to the range of `i64`, whereas Go wraps
    /// around; see [`Self::milli_overflows`].
    #[must_use]
    pub fn milli(&self) -> MilliValue {
        MilliValue::new(self.scaled(-3).0)
    }

    /// Returns whether the result of [`Self::milli`] is out of range, or Go's calculation of it wraps around.
    #[must_use]
    pub fn milli_overflows(&self) -> bool {
        self.scaled(-3).1
    }

    /// Returns the value in units of `10^exponent`, and whether Go's arithmetic would wrap around.
    fn scaled(&self, exponent: i32) -> (i64, bool) {
        let clamped = |value: Option<i128>| match value.map(i64::try_from) {
            Some(Ok(value)) => (value, false),
            _ if self.mantissa < 0 => (i64::MIN, true),
            _ => (i64::MAX, true),
        };
        let rounded = quantity_text::round_up(self.mantissa, self.exponent, exponent);
        if !self.big || self.mantissa >= 0 || self.exponent >= exponent {
            return clamped(rounded);
        }
        // For negative values that are not whole, Kubernetes truncates and then adds one. Before that, it converts the
        // mantissa to an int64, which wraps around if the mantissa does not fit.
        let divisor = 10_i128.checked_pow(exponent.abs_diff(self.exponent));
        let (value, _) =
            clamped(divisor.map(|by| self.mantissa / by + i128::from(self.mantissa % by != 0)));
        (value, i64::try_from(self.mantissa).is_err())
    }

    /// Returns the value as Kubernetes approximates it: the mantissa times a power of ten, calculated in doubles. The
    /// result can differ from the nearest double by one unit in the last place. The HPA compares tolerances with it.
    #[must_use]
    pub fn approximate_f64(&self) -> f64 {
        // A capped binary number is the only big decimal that is stored in whole units.
        let capped = self.format == Format::BinarySi && self.exponent == 0;
        if self.big && !capped && self.exponent > quantity_text::NANO {
            return quantity_text::in_nanos(self.mantissa, self.exponent)
                * quantity_text::power_of_ten(quantity_text::NANO);
        }
        if self.exponent == 0 {
            self.mantissa as f64
        } else {
            self.mantissa as f64 * quantity_text::power_of_ten(self.exponent)
        }
    }
}

impl FromStr for Quantity {
    type Err = QuantityError;

    fn from_str(text: &str) -> Result<Self, QuantityError> {
        quantity_text::parse(text)
    }
}

/// Compares values regardless of notation: `1000m` equals `1`.
impl PartialEq for Quantity {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Quantity {}

impl PartialOrd for Quantity {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Quantity {
    fn cmp(&self, other: &Self) -> Ordering {
        quantity_text::compare(
            (self.mantissa, self.exponent),
            (other.mantissa, other.exponent),
        )
    }
}

impl Serialize for Quantity {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Quantity {
    /// Accepts a string or a number, as the API server does.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;

        impl de::Visitor<'_> for Visitor {
            type Value = Quantity;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a quantity such as \"500m\" or 2")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Quantity, E> {
                text.trim().parse().map_err(E::custom)
            }

            fn visit_i64<E: de::Error>(self, number: i64) -> Result<Quantity, E> {
                number.to_string().parse().map_err(E::custom)
            }

            fn visit_u64<E: de::Error>(self, number: u64) -> Result<Quantity, E> {
                number.to_string().parse().map_err(E::custom)
            }

            fn visit_f64<E: de::Error>(self, number: f64) -> Result<Quantity, E> {
                number.to_string().parse().map_err(E::custom)
            }
        }

        deserializer.deserialize_any(Visitor)
    }
}
