//! Matchers, and the limits of a selection.

use neap_exposition::MatchOp::{Equal, Matches, NotEqual, NotMatches};
use neap_exposition::{CompiledMatcher, Filter, Selection};

use crate::{matcher, selector};

#[test]
fn matchers_compare_the_whole_value() {
    for (label, op, pattern, value, expected) in [
        ("a", Equal, "1", "1.0", false),
        ("le", Equal, "1", "1.0", true),
        ("quantile", NotEqual, "0.50", "5e-1", false),
        ("le", Matches, r"1\.0", "1", true),
        ("a", Matches, "b|c", "bc", false),
        ("a", Matches, "b|c", "c", true),
        ("a", Matches, "b.c", "b\nc", true),
        ("a", Matches, "(?m)b$", "b\nc", false),
        ("a", Matches, "", "", true),
        ("a", NotMatches, ".+", "", true),
        ("a", NotMatches, "bc?", "b", false),
    ] {
        let compiled = CompiledMatcher::new(&matcher(label, op, pattern)).unwrap();
        assert_eq!(
            compiled.matches(value),
            expected,
            "{label} {op:?} {pattern:?} {value:?}"
        );
    }
}

#[test]
fn the_shortcut_for_a_literal_prefix_changes_no_result() {
    let parts = [
        "a", "b", "ab", "|", "(", ")", "(?:", "(?i)", "[", "]", "[(]", "[:a]", r"\(", "?", "*",
        "{0}", ".",
    ];
    let (mut rng, mut matches) = (fastrand::Rng::with_seed(1), 0);
    for _ in 0..20_000 {
        let pattern: String = (0..rng.usize(1..7))
            .map(|_| parts[rng.usize(..parts.len())])
            .collect();
        let Ok(compiled) = CompiledMatcher::new(&matcher("a", Matches, &pattern)) else {
            continue;
        };
        let plain = regex_lite::Regex::new(&format!("^(?:{pattern})$")).unwrap();
        for value in ["", "a", "b", "ab", "aB", "ba", "a(", "abb"] {
            assert_eq!(
                compiled.matches(value),
                plain.is_match(value),
                "{pattern} {value}"
            );
            matches += usize::from(compiled.matches(value));
        }
    }
    assert!(matches > 1_000, "{matches}");
}

#[test]
fn invalid_and_costly_expressions_are_refused() {
    let nested = format!("{}a{}", "(?:".repeat(30), ")".repeat(30));
    let groups = "(a)".repeat(60);
    for pattern in [
        "a)|(b",
        "(?x)a#",
        "a\\",
        "a{1000}",
        "((a{99}){99}){99}",
        &nested,
        &groups,
    ] {
        let error = CompiledMatcher::new(&matcher("a", Matches, pattern)).unwrap_err();
        assert!(
            error.to_string().contains("regular expression"),
            "{pattern}: {error}"
        );
    }
    assert!(CompiledMatcher::new(&matcher("a", Matches, &"a".repeat(Selection::MAX_TEXT))).is_ok());
}

#[test]
fn each_limit_of_a_selection_is_checked() {
    let long = "a".repeat(257);
    let large = vec![matcher("a", Matches, "a{400}"); 16];
    for (selectors, labels, expected) in [
        (vec![vec![]; 17], vec![], "17 selectors; at most 16"),
        (
            vec![selector("x", &[("a", "b"); 16])],
            vec![],
            "17 matchers in a selector; at most 16",
        ),
        (
            vec![],
            vec!["a".to_owned(); 9],
            "9 labels to keep; at most 8",
        ),
        (vec![], vec![long.clone()], "257 bytes; at most 256"),
        (vec![selector(&long, &[])], vec![], "257 bytes; at most 256"),
        (
            vec![selector("x", &[(long.as_str(), "")])],
            vec![],
            "257 bytes; at most 256",
        ),
        (vec![large; 2], vec![], "too large"),
    ] {
        let error = Filter::new(&Selection {
            selectors,
            labels,
            sums_if_too_many: false,
        })
        .unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}
