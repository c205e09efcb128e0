//! Durations in Go's syntax, with the further units `d` and `w`.

use std::time::Duration;

use neap_triggers::metadata::parse_go_duration;

/// Returns `None` if the duration is invalid or negative.
pub(super) fn parse(mut text: &str) -> Option<Duration> {
    let mut total: u64 = 0;
    loop {
        let unit_and_rest = text.trim_start_matches(|sign: char| !sign.is_alphabetic());
        let rest = unit_and_rest.trim_start_matches(char::is_alphabetic);
        let part = text.strip_suffix(rest)?;
        let factor = match part.chars().last()? {
            'd' => 24,
            'w' => 7 * 24,
            _ => 1,
        };
        let (false, nanos) = parse_go_duration(&part.replace(['d', 'w'], "h"))? else {
            return None;
        };
        total = total.checked_add(nanos.checked_mul(factor)?)?;
        if rest.is_empty() {
            return Some(Duration::from_nanos(total));
        }
        text = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_and_weeks_add_to_the_units_of_go() {
        assert_eq!(parse("1w1.5d120m"), Some(Duration::from_hours(206)));
        for invalid in ["", "7", "d", "-1d", "1y", "1dd", "999999w"] {
            assert_eq!(parse(invalid), None, "{invalid}");
        }
    }
}
