use serde_json::{Value, json};

use super::{Path, Selection, TooManySteps};

fn to_json(selection: &Selection<'_>) -> Value {
    match selection {
        Selection::Value(value) => (*value).clone(),
        Selection::Key(key) => json!(key),
        Selection::Length(length) => json!(length),
        Selection::List(list) => list.iter().map(to_json).collect(),
    }
}

fn select(document: &Value, path: &str) -> Option<Value> {
    let path = Path::parse(path).expect(path);
    let selected = path.select(document).expect("few steps");
    selected.as_ref().map(to_json)
}

/// The document and most paths are the examples in GJSON's documentation.
#[test]
fn paths_have_the_meaning_that_gjson_documents() {
    let document = json!({
        "name": {"first": "Tom", "last": "Anderson"},
        "age": 37,
        "children": ["Sara", "Alex", "Jack"],
        "fav.movie": "Deer Hunter",
        "friends": [
            {"first": "Dale", "last": "Murphy", "age": 44, "nets": ["ig", "fb", "tw"]},
            {"first": "Roger", "last": "Craig", "age": 68, "nets": ["fb", "tw"]},
            {"first": "Jane", "last": "Murphy", "age": 47, "nets": ["ig", "tw"]},
        ],
        "@count": 5,
        "ready": [true, false, true],
    });
    for (path, expected) in [
        ("name.last", json!("Anderson")),
        ("children.1", json!("Alex")),
        ("friends.1.first", json!("Roger")),
        ("child*.2", json!("Jack")),
        ("c?ildren.0", json!("Sara")),
        (r"fav\.movie", json!("Deer Hunter")),
        ("friends.#", json!(3)),
        ("friends|#", json!(3)),
        ("friends.#.age", json!([44, 68, 47])),
        ("friends.#.nets.#", json!([3, 2, 2])),
        ("friends.#.age|1", json!(68)),
        (r#"friends.#(last=="Murphy").first"#, json!("Dale")),
        (r#"friends.#[last="Craig"].age"#, json!(68)),
        (r#"friends.#(age=="68").first"#, json!("Roger")),
        (
            r#"friends.#(last=="Murphy")#.first"#,
            json!(["Dale", "Jane"]),
        ),
        (r#"friends.#(last=="Murphy")#.0"#, json!([])),
        (r#"friends.#(last=="Murphy")#|0.first"#, json!("Dale")),
        (r#"friends.#(last=="Murphy")#|#"#, json!(2)),
        ("friends.#(age>45)#.last", json!(["Craig", "Murphy"])),
        ("friends.#(age<=47)#|#", json!(2)),
        (r#"friends.#(first%"D*").last"#, json!("Murphy")),
        (r#"friends.#(first!%"D*").last"#, json!("Craig")),
        (r#"children.#(!%"*a*")"#, json!("Alex")),
        (r#"children.#(%"*a*")#"#, json!(["Sara", "Jack"])),
        (
            r#"friends.#(nets.#(=="fb"))#.first"#,
            json!(["Dale", "Roger"]),
        ),
        ("friends.#(nick)#|#", json!(0)),
        ("ready.#(==true)#|#", json!(2)),
        ("children.@reverse.0", json!("Jack")),
        ("@this.age", json!(37)),
        ("@this|@pretty:{\"width\":0.5}|age", json!(37)),
        ("name.@keys|#", json!(2)),
        ("name|@values|1", json!("Anderson")),
        ("friends.#.nets|@flatten|#", json!(7)),
        ("@count", json!(5)),
    ] {
        assert_eq!(select(&document, path), Some(expected), "{path}");
    }
    for path in [
        "nothing",
        "age.0",
        "children.first",
        "children.3",
        "name.#",
        "friends.#(age>90)",
    ] {
        assert_eq!(select(&document, path), None, "{path}");
    }
    let nested = json!([1, [2, [3]]]);
    assert_eq!(select(&nested, "@flatten|#"), Some(json!(3)));
    assert_eq!(
        select(&nested, r#"@flatten:{"deep": true}"#),
        Some(json!([1, 2, 3]))
    );
}

#[test]
fn a_path_that_is_too_large_or_unsupported_is_refused() {
    for (path, allowed) in [
        ("@this|".repeat(11_000), "at most 1000 bytes"),
        ("a.".repeat(100), "at most 100 components"),
        ("#.".repeat(100), "at most 100 components"),
        ("#(a.".repeat(200), "closing bracket"),
        (
            format!("{}{}", "#(a.".repeat(150), ")".repeat(150)),
            "at most 100 components",
        ),
        ("{a,b}".to_owned(), "multipaths"),
        ("a|@join".to_owned(), "@join"),
        ("#(a==~true)".to_owned(), "~"),
        ("#(a!b)".to_owned(), "== !="),
    ] {
        let error = Path::parse(&path).expect_err(&path);
        assert!(
            error.starts_with("it") && error.contains(allowed),
            "{error}"
        );
    }
}

#[test]
fn the_number_of_steps_is_limited() {
    let numbers: Value = (0..50_000).collect();
    let path = Path::parse(&vec!["@reverse"; 50].join("|")).expect("valid");
    assert_eq!(path.select(&numbers).err(), Some(TooManySteps));
    let text = json!({"a".repeat(100_000): 1});
    let path = Path::parse(&format!("*{}b", "a".repeat(500))).expect("valid");
    assert_eq!(path.select(&text).err(), Some(TooManySteps));
}
