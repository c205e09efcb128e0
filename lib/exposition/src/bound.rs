//! One spelling for the bounds of buckets and for quantiles. Go writes `le="1"` where Python writes `le="1.0"`.

use std::borrow::Cow;
use std::fmt::Write;

/// Returns whether the values of this label are numbers.
pub(crate) fn is_bound(label: &str) -> bool {
    matches!(label, "le" | "quantile")
}

/// Returns a number in the spelling of [`write_bound`], and other text as it is.
pub(crate) fn normalised(value: &str) -> Cow<'_, str> {
    value.parse().map_or(Cow::Borrowed(value), |number| {
        let mut text = String::new();
        write_bound(&mut text, number);
        Cow::Owned(text)
    })
}

/// Appends a number as Prometheus 3 stores it: `1.0`, `0.25`, `1e+06`, `1e-05`, `+Inf`.
pub(crate) fn write_bound(text: &mut String, number: f64) {
    // Writing to a String cannot fail.
    if number.is_nan() {
        text.push_str("NaN");
    } else if number.is_infinite() {
        text.push_str(if number > 0.0 { "+Inf" } else { "-Inf" });
    } else if number == 0.0 {
        text.push_str("0.0");
    } else if (1e-4..1e6).contains(&number.abs()) {
        let fraction = if number.fract() == 0.0 { ".0" } else { "" };
        let _ = write!(text, "{number}{fraction}");
    } else {
        let _ = write!(text, "{number:e}");
        let start = text.rfind('e').map_or(0, |position| position + 1);
        let exponent: i32 = text[start..].parse().unwrap_or_default();
        text.truncate(start);
        let _ = write!(text, "{exponent:+03}");
    }
}
