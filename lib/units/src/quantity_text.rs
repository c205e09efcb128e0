//! Parses and prints quantities, with the integer arithmetic that both need.

use std::cmp::Ordering;
use std::fmt;

use crate::quantity::{Format, Quantity, QuantityError};

/// Exponent of the smallest unit of a quantity, 10^-9.
pub(crate) const NANO: i32 = -9;
/// Number of decimal digits that always fit into an `i64`. Longer numbers take Kubernetes' slow path, which rounds
/// immediately and does not keep the text.
const FAST_DIGITS: i32 = 18;
/// Number of decimal digits of the largest `i128`.
const MAX_DIGITS: usize = 39;

/// The parts of a quantity as written.
struct Parts<'a> {
    negative: bool,
    /// Digits before the decimal point without leading zeros, or "0" if there are none.
    whole: &'a str,
    /// Digits after the decimal point.
    fraction: &'a str,
    suffix: &'a str,
}

/// Splits a quantity into its parts. Returns `None` if it contains characters that no quantity contains there. Whether
/// the suffix exists is not checked.
fn split(text: &str) -> Option<Parts<'_>> {
    let (negative, rest) = match text.as_bytes().first()? {
        b'-' => (true, &text[1..]),
        b'+' => (false, &text[1..]),
        _ => (false, text),
    };
    let stripped = rest.trim_start_matches('0');
    let (digits, rest) = take_digits(stripped);
    let (fraction, suffix) = match rest.strip_prefix('.') {
        Some(rest) => take_digits(rest),
        None => ("", rest),
    };
    let letters = suffix.trim_start_matches(|c| "eEinumkKMGTP".contains(c));
    let exponent = letters.strip_prefix(['-', '+']).unwrap_or(letters);
    if !exponent.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let whole = if digits.is_empty() { "0" } else { digits };
    Some(Parts {
        negative,
        whole,
        fraction,
        suffix,
    })
}

/// Splits `text` after its leading digits.
fn take_digits(text: &str) -> (&str, &str) {
    let end = text
        .bytes()
        .position(|b| !b.is_ascii_digit())
        .unwrap_or(text.len());
    text.split_at(end)
}

enum Suffix {
    /// A power of ten.
    Decimal(i32, Format),
    /// A power of two.
    Binary(u32),
}

fn parse_suffix(text: &str) -> Option<Suffix> {
    let si = |exponent| Some(Suffix::Decimal(exponent, Format::DecimalSi));
    match text {
        "" => si(0),
        "n" => si(-9),
        "u" => si(-6),
        "m" => si(-3),
        "k" => si(3),
        "M" => si(6),
        "G" => si(9),
        "T" => si(12),
        "P" => si(15),
        "E" => si(18),
        "Ki" => Some(Suffix::Binary(10)),
        "Mi" => Some(Suffix::Binary(20)),
        "Gi" => Some(Suffix::Binary(30)),
        "Ti" => Some(Suffix::Binary(40)),
        "Pi" => Some(Suffix::Binary(50)),
        "Ei" => Some(Suffix::Binary(60)),
        _ => {
            let exponent = text.strip_prefix(['e', 'E'])?.parse::<i64>().ok()?;
            // Kubernetes keeps only the low 32 bits of larger exponents. Such numbers are not meaningful.
            let exponent = i32::try_from(exponent).ok()?;
            Some(Suffix::Decimal(exponent, Format::DecimalExponent))
        }
    }
}

pub(crate) fn parse(text: &str) -> Result<Quantity, QuantityError> {
    let parts = split(text).ok_or_else(|| QuantityError::Format(text.to_owned()))?;
    let suffix =
        parse_suffix(parts.suffix).ok_or_else(|| QuantityError::Suffix(text.to_owned()))?;
    if text == "0" {
        return Ok(Quantity::from_parts(
            0,
            0,
            Format::DecimalSi,
            Some(text.into()),
        ));
    }
    if let Some(quantity) = parse_fast(text, &parts, &suffix) {
        return Ok(quantity);
    }
    // Kubernetes parses a string without digits as 0 on the fast path, such as "m", and refuses it on the slow path.
    if !text.bytes().any(|b| b.is_ascii_digit()) {
        return Err(QuantityError::Numeric(text.to_owned()));
    }
    parse_slow(&parts, &suffix).ok_or_else(|| QuantityError::TooLarge(text.to_owned()))
}

/// Parses a number that is certain to fit. Returns `None` for others. The number is stored exactly, with its text if
/// that is canonical.
fn parse_fast(text: &str, parts: &Parts<'_>, suffix: &Suffix) -> Option<Quantity> {
    let whole_digits = i32::try_from(parts.whole.len()).ok()?;
    let fraction_digits = i32::try_from(parts.fraction.len()).ok()?;
    let written = [parts.whole, parts.fraction].concat();
    let digits: i64 = written.parse().ok()?;
    let sign = if parts.negative { -1 } else { 1 };
    match *suffix {
        Suffix::Decimal(exponent, format) => {
            let scale = exponent.checked_sub(fraction_digits)?;
            if whole_digits + fraction_digits > FAST_DIGITS || scale < NANO {
                return None;
            }
            let canonical = scale % 3 == 0 && !written.ends_with("000") && parts.whole != "0";
            let canonical_text = canonical.then(|| text.into());
            Some(Quantity::from_parts(
                sign * i128::from(digits),
                scale,
                format,
                canonical_text,
            ))
        }
        Suffix::Binary(shift) => {
            // Number of decimal digits of the power of two, as estimated by Kubernetes.
            let width = i32::try_from(shift).ok()? * 3 / 10;
            if !parts.fraction.is_empty() || whole_digits + width > 14 {
                return None;
            }
            let value = digits.checked_mul(1_i64.checked_shl(shift)?)?;
            let canonical_text = (digits & 7 != 0).then(|| text.into());
            Some(Quantity::from_parts(
                sign * i128::from(value),
                0,
                Format::BinarySi,
                canonical_text,
            ))
        }
    }
}

/// Parses any number. Rounds to nano units away from zero, and caps binary numbers at 2^63-1. Returns `None` if the
/// number is too large.
fn parse_slow(parts: &Parts<'_>, suffix: &Suffix) -> Option<Quantity> {
    let factor = match *suffix {
        Suffix::Decimal(..) => 1,
        Suffix::Binary(shift) => 1_i128 << shift,
    };
    // Uses as many digits of the fraction as fit. The others only decide whether to round up.
    let product = |kept: usize| {
        let digits: i128 = [parts.whole, &parts.fraction[..kept]]
            .concat()
            .parse()
            .ok()?;
        Some((kept, digits.checked_mul(factor)?))
    };
    let zeros = if parts.whole == "0" {
        parts.fraction.len() - parts.fraction.trim_start_matches('0').len()
    } else {
        0
    };
    // More digits after the leading zeros never fit. Trying them all would take quadratic time.
    let most = parts.fraction.len().min(zeros + MAX_DIGITS);
    let fitting = (0..=most).rev().find_map(product);
    // `has_rest`: the digits that were not used are not all zero.
    let (mut mantissa, mut exponent, mut format, has_rest) = match (suffix, fitting) {
        (_, Some((kept, product))) => {
            let scale = -i32::try_from(kept).ok()?;
            let has_rest = parts.fraction[kept..].bytes().any(|b| b != b'0');
            match *suffix {
                Suffix::Decimal(exponent, format) => {
                    (product, scale.checked_add(exponent)?, format, has_rest)
                }
                Suffix::Binary(_) => (product, scale, Format::BinarySi, has_rest),
            }
        }
        // Above the cap the digits do not matter.
        (Suffix::Binary(_), None) => (i128::from(i64::MAX), 1, Format::BinarySi, false),
        (Suffix::Decimal(..), None) => return None,
    };
    if has_rest && mantissa != 0 {
        mantissa = mantissa.checked_add(1)?;
    } else if has_rest {
        // The value is not zero, but smaller than the digits that were used: round up to the smallest unit.
        (mantissa, exponent) = (1, exponent.min(NANO));
    }
    if mantissa != 0 {
        // Kubernetes stores every number of this path in nano units, even if it is a multiple of a larger unit.
        match round_up(mantissa, exponent, NANO) {
            Some(nanos) => (mantissa, exponent) = (nanos, NANO),
            // Above 10^29: whole powers of ten need no rounding, and binary numbers are capped below.
            None if exponent > NANO => {}
            None => return None,
        }
    }
    if format == Format::BinarySi {
        let cap = i128::from(i64::MAX);
        if compare((mantissa, exponent), (cap, 0)) == Ordering::Greater {
            (mantissa, exponent) = (cap, 0);
        }
        if mantissa > 0 && compare((mantissa, exponent), (1, 0)) == Ordering::Less {
            format = Format::DecimalSi;
        }
    }
    let mantissa = if parts.negative { -mantissa } else { mantissa };
    Some(Quantity::big(mantissa, exponent, format))
}

/// Converts `mantissa * 10^from` to units of `10^to`, rounded away from zero. Returns `None` if the result does not
/// fit.
pub(crate) fn round_up(mantissa: i128, from: i32, to: i32) -> Option<i128> {
    if mantissa == 0 {
        return Some(0);
    }
    let shift = from.checked_sub(to)?;
    let power = 10_i128.checked_pow(shift.unsigned_abs());
    if shift >= 0 {
        return mantissa.checked_mul(power?);
    }
    let Some(power) = power else {
        return Some(mantissa.signum());
    };
    let rest = mantissa % power;
    Some(mantissa / power + if rest == 0 { 0 } else { mantissa.signum() })
}

/// Returns 10 to the power of `exponent` as Go's `math.Pow10` does: as the product of two table entries. Above 31
/// places the result can therefore differ slightly from the nearest double.
pub(crate) fn power_of_ten(exponent: i32) -> f64 {
    // Parsing rounds correctly, powi does not.
    let nearest = |exponent: i32| format!("1e{exponent}").parse().unwrap_or(f64::INFINITY);
    let (whole, rest) = (exponent / 32 * 32, exponent % 32);
    match exponent {
        ..-323 => 0.0,
        -323..0 => nearest(whole) / nearest(-rest),
        0..=308 => nearest(whole) * nearest(rest),
        309.. => f64::INFINITY,
    }
}

/// Converts `mantissa * 10^exponent` to nano units, as the nearest double.
pub(crate) fn in_nanos(mantissa: i128, exponent: i32) -> f64 {
    let places = i64::from(exponent) - i64::from(NANO);
    format!("{mantissa}e{places}")
        .parse()
        .unwrap_or(f64::INFINITY)
}

/// Compares two values `mantissa * 10^exponent`.
pub(crate) fn compare(a: (i128, i32), b: (i128, i32)) -> Ordering {
    if a.0.signum() != b.0.signum() || a.0 == 0 {
        return a.0.signum().cmp(&b.0.signum());
    }
    // Converts both values to the smaller exponent.
    let smaller = a.1.min(b.1);
    let convert = |(mantissa, exponent): (i128, i32)| {
        mantissa.checked_mul(10_i128.checked_pow(exponent.abs_diff(smaller))?)
    };
    match (convert(a), convert(b)) {
        (Some(a), Some(b)) => a.cmp(&b),
        // Only the value with the larger exponent can overflow, and then it has the larger magnitude.
        (None, _) if a.0 > 0 => Ordering::Greater,
        (None, _) => Ordering::Less,
        (_, None) if b.0 > 0 => Ordering::Less,
        (_, None) => Ordering::Greater,
    }
}

impl fmt::Display for Quantity {
    /// Formats the quantity in its canonical form, as Kubernetes does.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(text) = self.canonical_text() {
            return f.write_str(text);
        }
        if self.is_zero() {
            return f.write_str("0");
        }
        if self.format() == Format::BinarySi
            && let Some(units) = self.binary_units()
        {
            return write_binary(f, units);
        }
        write_decimal(f, self)
    }
}

impl Quantity {
    /// Returns the value in whole units if it can be printed with a binary suffix: a whole number of at least 1024, or
    /// at most -1024.
    fn binary_units(&self) -> Option<i128> {
        let value = (self.mantissa(), self.exponent());
        let small = compare(value, (-1024, 0)) == Ordering::Greater
            && compare(value, (1024, 0)) == Ordering::Less;
        let units = round_up(value.0, value.1, 0)?;
        (!small && compare((units, 0), value) == Ordering::Equal).then_some(units)
    }
}

fn write_binary(f: &mut fmt::Formatter<'_>, mut units: i128) -> fmt::Result {
    const SUFFIXES: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
    let mut suffix = 0;
    while units % 1024 == 0 && suffix + 1 < SUFFIXES.len() {
        units /= 1024;
        suffix += 1;
    }
    write!(f, "{units}{}", SUFFIXES[suffix])
}

fn write_decimal(f: &mut fmt::Formatter<'_>, quantity: &Quantity) -> fmt::Result {
    // The exponent may already be the largest `i32`.
    let (mut mantissa, mut exponent) = (quantity.mantissa(), i64::from(quantity.exponent()));
    while mantissa % 10 == 0 {
        mantissa /= 10;
        exponent += 1;
    }
    let pad = usize::try_from(exponent.rem_euclid(3)).unwrap_or(0);
    let exponent = exponent - exponent.rem_euclid(3);
    let zeros = &"00"[..pad];
    match quantity.format() {
        Format::DecimalExponent if exponent == 0 => write!(f, "{mantissa}{zeros}"),
        Format::DecimalExponent => write!(f, "{mantissa}{zeros}e{exponent}"),
        Format::DecimalSi | Format::BinarySi => {
            const SUFFIXES: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
            let place = usize::try_from(exponent / 3 + 3).ok();
            // Kubernetes prints numbers beyond its largest suffix without a suffix.
            let suffix = place.and_then(|place| SUFFIXES.get(place)).unwrap_or(&"");
            write!(f, "{mantissa}{zeros}{suffix}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MilliValue;

    /// Text, thousandths and canonical text, as produced by apimachinery 0.36.3.
    const EXAMPLES: [(&str, i64, &str); 18] = [
        ("0", 0, "0"),
        ("0.0", 0, "0"),
        ("1.", 1000, "1."),
        (".5", 500, "500m"),
        ("+1.5Gi", 1_610_612_736_000, "1536Mi"),
        ("1e3", 1_000_000, "1e3"),
        ("12E6", 12_000_000_000, "12E6"),
        ("1000m", 1000, "1"),
        ("0.5Ki", 512_000, "512"),
        ("1024Ki", 1_048_576_000, "1Mi"),
        ("0.0000000001", 1, "1n"),
        ("3.141592653589", 3142, "3141592654n"),
        ("123456789n", 124, "123456789n"),
        ("100000", 100_000_000, "100k"),
        ("m", 0, "0"),
        ("0001", 1000, "0001"),
        ("-1.5", -1500, "-1500m"),
        ("690.006Ki", 706_566_144, "706566144m"),
    ];

    #[test]
    fn quantities_are_parsed_and_printed_as_in_kubernetes() {
        for (text, thousandths, canonical) in EXAMPLES {
            let quantity: Quantity = text.parse().unwrap_or_else(|error| panic!("{error}"));
            assert_eq!(quantity.milli().get(), thousandths, "{text}");
            assert_eq!(quantity.to_string(), canonical, "{text}");
        }
    }

    #[test]
    fn invalid_quantities_are_rejected_with_the_reason() {
        let cases = [
            ("", "expected a decimal number"),
            ("1.1.1", "expected a decimal number"),
            ("1_000", "expected a decimal number"),
            ("1Zi", "expected a decimal number"),
            ("abc", "expected a decimal number"),
            ("1mm", "unknown suffix"),
            ("Pi", "has no digits"),
            ("1e99999999999", "unknown suffix"),
        ];
        for (text, why) in cases {
            let error = text
                .parse::<Quantity>()
                .map(|q| q.to_string())
                .unwrap_err()
                .to_string();
            assert!(error.contains(why), "{text}: {error}");
        }
    }

    #[test]
    fn the_largest_exponent_is_printed() {
        let quantity: Quantity = "10e2147483647".parse().unwrap();
        assert_eq!(quantity.to_string(), "100e2147483646");
    }

    /// Without a limit on the digits that are tried, this takes minutes.
    #[test]
    fn a_long_fraction_is_rounded_up() {
        for (digit, printed) in [("1", "111111112n"), ("0", "0")] {
            let text = format!("0.{}", digit.repeat(1_000_000));
            let quantity: Quantity = text.parse().unwrap();
            assert_eq!(quantity.to_string(), printed);
        }
    }

    #[test]
    fn large_values_saturate_and_report_the_overflow() {
        let exa: Quantity = "1E".parse().unwrap();
        assert!(exa.milli_overflows());
        assert_eq!(exa.milli(), MilliValue::MAX);
        assert_eq!(exa.value(), 1_000_000_000_000_000_000);
        let capped: Quantity = "99999999999999999999Ki".parse().unwrap();
        assert_eq!(capped.value(), i64::MAX);
        let far: Quantity = "1e300".parse().unwrap();
        assert_eq!((far.value(), far.milli()), (i64::MAX, MilliValue::MAX));
    }

    /// The expected values were produced by apimachinery 0.36.3.
    #[test]
    fn negative_big_decimals_are_truncated_and_one_is_added() {
        for (text, thousandths, value) in [
            ("-0.0001Ki", -101, 1),
            ("-98599e-62", 1, 1),
            ("-1500m", -1500, -2),
        ] {
            let quantity: Quantity = text.parse().unwrap();
            assert_eq!(quantity.milli().get(), thousandths, "{text}");
            assert_eq!(quantity.value(), value, "{text}");
        }
        let wraps: Quantity = "-420336.9Ti".parse().unwrap();
        assert!(wraps.milli_overflows());
    }

    #[test]
    fn quantities_are_compared_by_value() {
        let of = |text: &str| text.parse::<Quantity>().unwrap();
        assert_eq!(of("1000m"), of("1"));
        assert!(of("1Ki") > of("1k"));
        assert!(of("-2") < of("-1") && of("-1") < of("1n"));
        assert!(of("1e30") > of("1E") && of("-1e30") < of("0"));
    }
}
