//! What a query needs, and why one is refused.

use std::time::Duration;

use neap_exposition::{MatchOp, Matcher};
use neap_promql::{MAX_OPERATORS, Query};

#[track_caller]
fn query(text: &str) -> Query {
    Query::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

#[track_caller]
fn assert_refused(text: &str, start: &str) {
    match Query::parse(text) {
        Ok(_) => panic!("{text} is accepted"),
        Err(error) => assert!(error.to_string().starts_with(start), "{text}: {error}"),
    }
}

fn matcher(label: &str, op: MatchOp, value: &str) -> Matcher {
    Matcher {
        label: label.to_owned(),
        op,
        value: value.to_owned(),
    }
}

fn list(count: usize, separator: &str, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(separator)
}

#[test]
fn equal_selectors_share_an_index_and_pods_are_not_matched_by_the_agent() {
    let query = query(
        r#"a{x="1",y!~"2",pod="p"} + rate({y!~'2',__name__="a",x="1",namespace=~"n"}[5s]) + b"#,
    );
    let name = |name| matcher("__name__", MatchOp::Equal, name);
    let first = vec![
        name("a"),
        matcher("x", MatchOp::Equal, "1"),
        matcher("y", MatchOp::NotMatches, "2"),
    ];
    assert_eq!(query.selection().selectors, [first, vec![name("b")]]);
}

#[test]
fn the_labels_of_by_and_of_histograms_are_kept() {
    let query = query(
        "sum by (z, pod, offset) (histogram_quantile(0.9, a)) / max by (namespace, b, z) (a)",
    );
    assert_eq!(query.selection().labels, ["b", "le", "offset", "z"]);
}

#[test]
fn strings_and_comments_hide_what_they_contain() {
    for (text, op, value) in [
        (r"a{b=~`\d+\\`}", MatchOp::Matches, r"\d+\\"),
        ("a{b=~ # \"why\" @ [\n 'c\\'\"'}", MatchOp::Matches, "c'\""),
        (
            r#"a{b!="=~ # [1:] offset @ }\\"}"#,
            MatchOp::NotEqual,
            r"=~ # [1:] offset @ }\",
        ),
        (r#"{"a", b="é\n"}"#, MatchOp::Equal, "é\n"),
    ] {
        assert_eq!(
            query(text).selection().selectors[0][1],
            matcher("b", op, value),
            "{text}"
        );
    }
}

#[test]
fn windows_are_reported() {
    let windows = |text| {
        (
            query(text).longest_window(),
            query(text).shortest_rate_window(),
        )
    };
    let seconds = Duration::from_secs;
    assert_eq!(windows("a"), (Duration::ZERO, None));
    assert_eq!(windows("max_over_time(a[600000ms])"), (seconds(600), None));
    assert_eq!(
        windows("rate(a[1m30s]) + irate((a[ 5 ])) + last_over_time(a[2s])"),
        (seconds(90), Some(seconds(5)))
    );
}

#[test]
fn defaults_and_single_results_are_recognised() {
    for (text, has_default, is_single) in [
        ("1 + 2", true, true),
        ("a", false, false),
        ("sum(a) / count(b)", false, true),
        ("sum by (pod) (a)", false, false),
        ("sum by (pod) (max(a))", false, true),
        ("2 * (sum(a) or vector(0))", true, true),
        ("a or vector(0)", true, false),
        ("(sum(a) or vector(0)) + sum(b)", false, true),
        ("(sum(a) or vector(0)) > 1", false, true),
        ("histogram_quantile(0.9, sum by (le) (a))", false, true),
        (
            "histogram_quantile(0.9, 2 * sum by (le) (a) or sum by (le) (b))",
            false,
            true,
        ),
        (
            "histogram_quantile(0.9, sum by (le, pod) (a))",
            false,
            false,
        ),
        ("histogram_quantile(0.9, a)", false, false),
    ] {
        assert_eq!(
            (query(text).has_default(), query(text).is_single()),
            (has_default, is_single),
            "{text}"
        );
    }
}

#[test]
fn a_pod_is_selected_if_any_selector_accepts_it() {
    let query =
        query(r#"sum(a{pod=~"web-.*",namespace="shop"}) + sum(rate(b{pod="gateway"}[5s]))"#);
    assert!(query.selects_pod("web-1", "shop") && query.selects_pod("gateway", "blog"));
    assert!(!query.selects_pod("web-1", "blog") && !query.selects_pod("my-web-1", "shop"));
}

#[test]
fn what_is_not_supported_is_refused_with_its_name() {
    for (text, start) in [
        (
            "sum without (a) (b)",
            "`without` is not supported; name the labels to keep with `by`",
        ),
        (
            "a / on (b) c",
            "`on` is not supported; series match if all their labels are equal",
        ),
        (
            "a or ignoring (b) c",
            "`ignoring` is not supported; series match",
        ),
        (
            "a * on (b) group_left c",
            "a join with `group_left` or `group_right` is not supported",
        ),
        ("a + fill(0) b", "`fill` is not supported"),
        (
            "a and b",
            "the operator `and` is not supported; the operators are + - * / % ^ == != < <= > >= and `or`",
        ),
        ("a unless b", "the operator `unless` is not supported"),
        ("a atan2 b", "the operator `atan2` is not supported"),
        (
            "a offset 5m",
            "`offset` is not supported; a query always ends at the last scrape",
        ),
        ("a @ 100", "`@` is not supported"),
        (
            "max_over_time(rate(a[5s])[1m:])",
            "a subquery is not supported; a window may only follow a selector",
        ),
        (
            "abs(a)",
            "the function abs is not supported; the functions are rate, irate, increase, clamp,",
        ),
        (
            "absent_over_time(a[5s])",
            "the function absent_over_time is not supported",
        ),
        (
            "rat(a[5s])",
            "the function rat is not supported; the functions are",
        ),
        ("vector(time())", "the function time is not supported"),
        (
            "topk(1, a)",
            "the aggregation topk is not supported; the aggregations are sum, avg,",
        ),
        ("'a'", "a string as the result is not supported"),
        (
            r#"a{b="1" or b="2"}"#,
            "`or` between matchers is not supported; use =~",
        ),
        ("sum by (__name__) (a)", "`by (__name__)` is not supported"),
        (
            "a[5s]",
            "a range vector as the result is not supported; pass it to a function",
        ),
        (
            "rate(a[1999ms])",
            "the window [1s999ms] is not allowed; use a duration from 2s to 10m",
        ),
        ("rate(a[601s])", "the window [10m1s] is not allowed"),
        (
            r#"{pod="a",b=~".*"}"#,
            "a selector needs the name of a metric",
        ),
    ] {
        assert_refused(text, start);
    }
}

#[test]
fn mistakes_are_explained() {
    for (text, start) in [
        ("", "it is not valid PromQL: no expression found"),
        ("a +", "it is not valid PromQL"),
        (r#"a{b!=~"c"}"#, "it is not valid PromQL"),
        ("sum(a", "it is not valid PromQL: unclosed left parenthesis"),
        (
            "rate(a)",
            "it is not valid PromQL: expected type matrix in call to function 'rate'",
        ),
        (
            r#"a{b=~"\d"}"#,
            r#"the string "\d" is not valid; it needs a closing quote, \\ for a backslash"#,
        ),
        (r#"a{b="\x00=~c"}"#, r#"the string "\x00=~c" is not valid"#),
        (r#"a{b=~"("}"#, r#"the regular expression "(" is not valid"#),
        (
            r#"a{pod=~"a{1000}{1000}"}"#,
            r#"the regular expression "a{1000}{1000}" is not valid"#,
        ),
    ] {
        assert_refused(text, start);
    }
}

#[test]
fn durations_that_the_library_cannot_hold_are_refused() {
    for window in [
        "1e30",
        "99999999999999999999999",
        "0x7fffffffffffffff",
        "4294967296h5s",
        "999999y",
        "0",
    ] {
        assert_refused(&format!("rate(a[{window}])"), "the window [");
    }
    for offset in ["offset 1e30", "offset -Inf", "offset # ,\n NaN"] {
        assert_refused(&format!("a {offset}"), "`offset` is not supported");
    }
    assert_refused("a OFFSET 1e30", "`OFFSET` is not supported");
}

#[test]
fn each_limit_can_be_reached_but_not_exceeded() {
    let check = |limit: usize, start: &str, text: &dyn Fn(usize) -> String| {
        query(&text(limit));
        assert_refused(&text(limit + 1), start);
    };
    check(2_048, "it has 2049 bytes; at most 2048 are allowed", &|n| {
        format!("{:n$}", "a")
    });
    check(
        100,
        "it has 101 operators and pairs of parentheses; at most 100",
        &|n| "-".repeat(n) + "a",
    );
    check(
        16,
        "it has too many different selectors; at most 16",
        &|n| list(n, "+", |i| format!("a{i}")),
    );
    check(
        15,
        "a selector has 17 matchers, counting its name; at most 16",
        &|n| format!("a{{{}}}", list(n, ",", |i| format!("b{i}='c'"))),
    );
    check(8, "it groups by too many labels; at most 8", &|n| {
        format!("sum by (pod, {}) (a)", list(n, ",", |i| format!("b{i}")))
    });
    check(
        256,
        "the value for the label b has 257 bytes; at most 256",
        &|n| format!("a{{b='{}'}}", "c".repeat(n)),
    );
    check(256, "the name of a label has 257 bytes; 1 to 256", &|n| {
        format!("sum by ({}) (a)", "b".repeat(n))
    });
    check(
        16,
        "it has too many regular expressions for pod and namespace; at most 16",
        &|n| list(n, "+", |i| format!("a{{pod=~'{i}'}}")),
    );
}

#[test]
fn the_deepest_queries_need_less_than_half_of_a_threads_stack() {
    let nest = || {
        for (before, after) in [
            ("(", ")"),
            ("-", ""),
            ("sum(", ")"),
            ("a^", ""),
            ("", " or a"),
            ("clamp_min(", ",1)"),
            ("quantile(1,", ")"),
        ] {
            let text = |depth| format!("{}a{}", before.repeat(depth), after.repeat(depth));
            let deepest = query(&text(MAX_OPERATORS));
            assert!(!deepest.has_default() && deepest.selects_pod("a", "b"));
            assert_eq!(deepest.is_single(), before.starts_with(['s', 'q']));
            assert_refused(&text(MAX_OPERATORS + 1), "it has 101 operators");
        }
    };
    let thread = std::thread::Builder::new().stack_size(1 << 20).spawn(nest);
    thread.expect("a thread").join().expect("no panic");
}

#[test]
fn damaged_queries_cause_no_panic() {
    let valid =
        r#"sum by ( le ) ( rate ( a { b =~ "c" , d != `e` } [ 5s ] ) ) > bool - 1 or vector ( 0 )"#;
    let strays =
        "( ) { } [ ] \" ' ` \\ # \n : , é \0 =~ !~ offset @ 1e30 Inf 0x 9999999999y on fill + . ''";
    let strays: Vec<_> = strays.split(' ').collect();
    let mut random = fastrand::Rng::with_seed(1);
    let mut accepted = 0;
    for _ in 0..2_000 {
        let mut tokens: Vec<_> = valid.split(' ').collect();
        for _ in 0..random.u8(1..4) {
            let at = random.usize(..tokens.len());
            tokens.splice(at..at + random.usize(..2), random.choice(&strays).copied());
        }
        accepted +=
            usize::from(Query::parse(&tokens.join(if random.bool() { " " } else { "" })).is_ok());
    }
    assert!((1..1_000).contains(&accepted), "{accepted}");
}
