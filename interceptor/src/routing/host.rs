//! Names of hosts.

/// Maximum length of a DNS name. Longer names match no wildcard except `*`, so that a request cannot
/// cause many look-ups.
const MAX_NAME: usize = 253;

/// Returns what the wildcards that match a name have after their `*`, the most specific one first. The last one is empty.
pub(super) fn suffixes(name: &str) -> impl Iterator<Item = &str> {
    let labels = if name.len() <= MAX_NAME { name } else { "" };
    labels
        .match_indices('.')
        .map(|(dot, _)| &labels[dot..])
        .chain([""])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_go_from_specific_to_general() {
        let all = |name: &str| suffixes(name).map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(all("a.b.c.com"), [".b.c.com", ".c.com", ".com", ""]);
        assert_eq!(all("localhost"), [""]);
        assert_eq!(all(&".".repeat(254)), [""]);
    }
}
