//! Patterns for the names of blobs.

use regex_lite::Regex;

/// Maximum length of a pattern in bytes. The time of a match grows with it.
pub(super) const MAX_GLOB: usize = 256;

/// Compiles a pattern with `*`, `?`, `[a-z]`, `[!a-z]`, `{a,b}` and `\`. As in KEDA, wildcards match slashes too.
pub(super) fn compile(glob: &str) -> Option<Regex> {
    if glob.len() > MAX_GLOB {
        return None;
    }
    let literal = |sign: char| regex_lite::escape(&sign.to_string());
    let mut regex = String::new();
    let (mut in_class, mut open_braces) = (false, 0);
    let mut signs = glob.chars().peekable();
    while let Some(sign) = signs.next() {
        match sign {
            '\\' => regex += &literal(signs.next()?),
            ']' | '-' if in_class => {
                in_class = sign == '-';
                regex.push(sign);
            }
            _ if in_class => regex += &literal(sign),
            '[' => {
                in_class = true;
                regex += signs.next_if_eq(&'!').map_or("[", |_| "[^");
            }
            '*' => regex += ".*",
            '?' => regex += ".",
            '{' => {
                open_braces += 1;
                regex += "(?:";
            }
            ',' if open_braces > 0 => regex += "|",
            '}' if open_braces > 0 => {
                open_braces -= 1;
                regex += ")";
            }
            _ => regex += &literal(sign),
        }
    }
    Regex::new(&format!("(?s)^{regex}$")).ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn patterns_match_whole_names() {
        for (glob, name, other) in [
            ("*.csv", "a/b.csv", "a.csv.gz"),
            ("{a,b?}.x", "bc.x", "a-x"),
            ("[!a-c]", "d", "b"),
            (r"\*", "*", "a"),
        ] {
            let regex = super::compile(glob).unwrap();
            assert!(regex.is_match(name) && !regex.is_match(other), "{glob}");
        }
    }
}
