//! Metric names as in KEDA.

/// Returns `s<index>-<base>`. As in KEDA, some characters are replaced with dashes.
#[must_use]
pub fn metric_name(index: u32, base: &str) -> String {
    format!("s{index}-{}", normalize(base))
}

/// Replaces slashes, dots, colons, percent signs and parentheses with dashes.
fn normalize(text: &str) -> String {
    text.chars()
        .map(|c| {
            if matches!(c, '/' | '.' | ':' | '%' | '(' | ')') {
                '-'
            } else {
                c
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_names_are_normalized_as_in_keda() {
        assert_eq!(metric_name(3, "a/b.c:d%e(f)g-h_i"), "s3-a-b-c-d-e-f-g-h_i");
    }
}
