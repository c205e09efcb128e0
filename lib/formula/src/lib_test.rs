use super::*;

fn value(source: &str) -> Option<f64> {
    let formula = Formula::parse(source).unwrap();
    let value_of = |name: &str| match name {
        "a" => Some(1.0),
        "b" => Some(4.0),
        "c" => Some(10.0),
        _ => None,
    };
    formula
        .evaluate(value_of)
        .unwrap_or_else(|error| panic!("{source}: {error}"))
}

#[test]
fn precedence_and_number_types_match_expr_lang() {
    let cases = [
        ("(a + b)/2", 2.5),
        ("5/2", 2.5),
        ("2 ** 3 ** 2", 512.0),
        ("-2 ** 2", -4.0),
        ("7 % 4 + 1", 4.0),
        ("a + b * c", 41.0),
        ("b > 2 ? a + b : 1", 5.0),
        ("a > 2 ? 1 : b > 3 ? 2 : 3", 2.0),
        ("missing ?? 0 + b", 4.0),
        ("missing ?? other ?? 7", 7.0),
        ("count([a, b, c], {# > 1}) > 1 ? 5 : 0", 5.0),
        ("count([a, b, c], # > 1)", 2.0),
        ("sum([a, b, c])", 15.0),
        ("sum([a, b], {# * 2})", 10.0),
        ("max(a, b, c) - min([a, b])", 9.0),
        ("mean([a, b, c])", 5.0),
        ("median(a, b, c)", 4.0),
        ("float(int(2.9))", 2.0),
        ("round(2.5) + ceil(0.1) + floor(0.9) + abs(-1)", 5.0),
        ("any([a, b], # > 3) and not all([a, b], # > 3) ? 1 : 0", 1.0),
        ("[a, b, c] | filter(# > 1) | map(# * 10) | sum()", 140.0),
        ("[a, b, c][1]", 4.0),
        ("[a, b, c][-1]", 10.0),
        ("len(filter([a, b, c], {# >= 4}))", 2.0),
        ("let x = a * 2; let y = x + 1; y * b", 12.0),
        ("if a > 0 { b } else if a < 0 { 2 } else { 3 }", 4.0),
        ("a in [1, 2] && b not in [1] ? 8 : 9", 8.0),
        ("first([b, a]) + last([b, c])", 14.0),
        ("1e3 + 0x10 + 1_000", 2016.0),
        ("b /*/ + 1 */ // + 1", 4.0),
        ("a == 1 or b != 4 ? 3 : 2", 3.0),
        ("find([a, b, c], # > 1)", 4.0),
        ("one([a, b], # > 3) && none([a, b], # > 30) ? 1 : 2", 1.0),
    ];
    for (source, expected) in cases {
        assert_eq!(value(source), Some(expected), "{source}");
    }
}

#[test]
fn a_missing_value_evaluates_to_nil() {
    assert_eq!(value("missing"), None);
    assert_eq!(value("missing ?? nil"), None);
    assert_eq!(value("missing == nil ? 1 : 2"), Some(1.0));
}

#[test]
fn unsupported_constructs_are_rejected_by_name() {
    let cases = [
        ("1..3", "the operator '..'"),
        ("'x'", "a string"),
        ("a matches b", "the operator 'matches'"),
        ("{x: 1}", "a map"),
        ("a.b", "member access"),
        ("now()", "the function 'now'"),
        ("trim(a)", "the function 'trim'"),
        ("reduce([a], # + 1)", "the function 'reduce'"),
        ("sum([a], #acc)", "'#acc'"),
        ("$env", "'$env'"),
    ];
    for (source, expected) in cases {
        let error = Formula::parse(source).unwrap_err();
        assert!(
            matches!(&error, FormulaError::Unsupported { construct, .. } if construct == expected),
            "{source}: {error}"
        );
    }
}

#[test]
fn invalid_expressions_are_rejected() {
    for source in [
        "",
        "  ",
        "1 +",
        "(1",
        "[1, ",
        "a b",
        "1 ? 2",
        "if a { 1 }",
        "#",
        "let = 1; 2",
        "a ?? ",
    ] {
        assert!(Formula::parse(source).is_err(), "{source}");
    }
    let deep = "(".repeat(1000) + "1" + &")".repeat(1000);
    assert!(Formula::parse(&deep).is_err());
    assert!(matches!(
        Formula::parse(&"1+".repeat(3000)).unwrap_err(),
        FormulaError::TooLong { len: 6000 }
    ));
}

#[test]
fn operations_reject_values_of_the_wrong_type_or_range() {
    for source in [
        "missing + 1",
        "a && b",
        "1 < true",
        "1.5 % 2",
        "1 % 0",
        "-true",
        "sum(1)",
        "[1][5]",
        "a ? 1 : 2",
        "[a, b]",
        "true",
        "9223372036854775807 + 1",
    ] {
        let formula = Formula::parse(source).unwrap();
        let error = formula
            .evaluate(|name| (name != "missing").then_some(1.0))
            .unwrap_err();
        assert!(matches!(error, FormulaError::Type(_)), "{source}: {error}");
    }
    for source in ["a / 0", "min(0 / 0)", "max(0 / 0)"] {
        let formula = Formula::parse(source).unwrap();
        let result = formula.evaluate(|_| Some(1.0));
        assert_eq!(result, Err(FormulaError::NotFinite), "{source}");
    }
}

#[test]
fn nested_predicates_exceed_the_step_limit() {
    let list = format!("[{}]", vec!["1"; 60].join(","));
    let source = format!("count({list}, count({list}, count({list}, # > 0) > 0) > 0)");
    let formula = Formula::parse(&source).unwrap();
    assert!(matches!(
        formula.evaluate(|_| None).unwrap_err(),
        FormulaError::TooManySteps { .. }
    ));
}

#[test]
fn check_reports_the_unknown_trigger() {
    let formula = Formula::parse("a + z").unwrap();
    assert_eq!(
        formula.check(&["a", "b"]).unwrap_err().to_string(),
        "formula: \"z\" is not the name of a trigger; known names are a, b"
    );
    assert!(Formula::parse("a + true").unwrap().check(&["a"]).is_err());
    assert!(Formula::parse("1 / (a + 1)").unwrap().check(&["a"]).is_ok());
}
