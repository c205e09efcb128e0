//! The syntax of answers, what is kept of them, and their limits.

use neap_exposition::{Fault, MAX_LINE, MatchOp, Reader, Selection, TextError, TooManySeries};

use crate::{filter, matcher, read, selector};

/// Returns the value of a label in each series of `x`, with the sample's value.
fn kept(label: &str, text: &str) -> Vec<(String, f64)> {
    let selected = read(&filter(vec![selector("x", &[])], &[label]), text).unwrap();
    let labels = selected
        .series
        .iter()
        .map(|series| series.labels[0].to_string());
    labels.zip(selected.values).collect()
}

#[test]
fn every_spelling_of_a_sample_is_read() {
    for (line, label, value) in [
        ("x 1", "", 1.0),
        ("x{} +Inf", "", f64::INFINITY),
        ("\t x \t{ a = \"b\" , }\t-1.5E3 \r", "b", -1500.0),
        (r#"x{a="1,2}",b="c",}2 -1700000000000"#, "1,2}", 2.0),
        (r#"x{a="\\n\"\n\t"} 3"#, "\\n\"\n\\t", 3.0),
        (r#"x{a="é"} 4 1.5 # {id="a b"} 9 2.5"#, "é", 4.0),
        (r#"{"x","a"="b","c.d"="e"} 5"#, "b", 5.0),
        (r#"{a="b", "x"} 6"#, "b", 6.0),
    ] {
        for text in [
            format!("\u{feff}{line}"),
            format!("# HELP x y\n\nx:y 7\nxy{{a=\"z\"}} 8\n{line}\n# EOF\n"),
        ] {
            assert_eq!(kept("a", &text), [(label.to_owned(), value)], "{text}");
        }
    }
    assert_eq!(kept("a", ""), []);
}

#[test]
fn other_formats_are_errors_even_if_nothing_is_selected() {
    let nothing = filter(vec![selector("nothing", &[])], &[]);
    for text in [
        &b"<!DOCTYPE html>\n"[..],
        b"{\"secret\": 1}",
        b"{\n",
        b"{}",
        b"[1]",
        b"OK",
        b"404 page not found\n",
        b"secret is wrong\n",
        b"body { color: red }\n",
        b"Active connections: 1\n",
        b"\x1f\x8b\x08\0",
        b"a 1\nnot found\n",
        b"a 1\n</pre>",
    ] {
        let error = read(&nothing, text).unwrap_err().to_string();
        assert!(
            error.contains("is not Prometheus text") && !error.contains("secret"),
            "{error}"
        );
    }
}

#[test]
fn an_error_names_the_line_and_the_fault() {
    let labels: String = (0..129).map(|number| format!("a{number}=\"b\",")).collect();
    let (crowded, long) = (format!("x{{{labels}}} 1"), "#".repeat(MAX_LINE + 1));
    for (line, fault) in [
        (&b"x.y 1"[..], Fault::Name),
        (b"x", Fault::Value),
        (b"x 0x10", Fault::Value),
        (b"x 1,5", Fault::Value),
        (b"x 1 2 3", Fault::Trailer),
        (b"x{a=\"b", Fault::Labels),
        (b"x{a=b} 1", Fault::Labels),
        (b"x{a=\"b\" c=\"d\"} 1", Fault::Labels),
        (b"x{\"y\"} 1", Fault::Labels),
        (b"x{a=\"b\",a=\"\"} 1", Fault::DuplicateLabel),
        (b"x{__name__=\"y\"} 1", Fault::DuplicateLabel),
        (b"x{a=\"\xff\"} 1", Fault::Encoding),
        (crowded.as_bytes(), Fault::TooManyLabels),
        (long.as_bytes(), Fault::TooLong),
    ] {
        let found = read(
            &filter(vec![selector("x", &[])], &[]),
            [&b"y 1\n\n"[..], line].concat(),
        );
        assert_eq!(
            found,
            Err(TextError { line: 3, fault }),
            "{}",
            line.escape_ascii()
        );
    }
    assert_eq!(kept("a", &format!("{}\nx 1", &long[1..])).len(), 1);
}

#[test]
fn the_first_of_equal_series_is_kept() {
    for (first, second) in [
        (r#"a="1",b="2""#, r#"b="2",a="1""#),
        (r#"a="""#, ""),
        (r#"le="1""#, r#"le="1.0""#),
        (r#"pod="a""#, r#"exported_pod="a""#),
    ] {
        assert_eq!(
            kept("z", &format!("x{{{first}}} 1\nx{{{second}}} 2\n")),
            [(String::new(), 1.0)]
        );
    }
    assert_eq!(kept("z", "x{a=\"bc\"} 1\nx{ab=\"c\"} 2\nx 3\n").len(), 3);
}

#[test]
fn labels_are_those_that_prometheus_stores() {
    let text = r#"x{pod="a",exported_pod="b",namespace="c"} 1"#;
    for (label, value) in [
        ("pod", ""),
        ("exported_pod", "b"),
        ("exported_exported_pod", "a"),
        ("exported_namespace", "c"),
    ] {
        assert_eq!(kept(label, text)[0].0, value, "{label}");
    }
    for (written, stored) in [
        ("1", "1.0"),
        ("-0", "0.0"),
        (".00010", "0.0001"),
        ("1.0E-5", "1e-05"),
        ("100000", "100000.0"),
        ("1048576", "1.048576e+06"),
        ("inf", "+Inf"),
        ("other", "other"),
    ] {
        assert_eq!(kept("le", &format!("x{{le=\"{written}\"}} 1"))[0].0, stored);
    }
}

#[test]
fn long_values_are_cut_and_stay_apart() {
    let start = "é".repeat(1_000);
    let series = kept(
        "a",
        &format!("x{{a=\"{start}1\"}} 1\nx{{a=\"{start}2\"}} 2\n"),
    );
    assert_ne!(series[0].0, series[1].0);
    assert!(
        series
            .iter()
            .all(|(label, _)| label.len() <= Selection::MAX_TEXT)
    );
}

#[test]
fn neither_order_nor_release_changes_the_series() {
    let both = filter(
        vec![selector("x", &[]), selector("x", &[("b", "c")])],
        &["a"],
    );
    let selected = read(&both, "x{a=\"1\"} 1\nx{a=\"2\",b=\"c\"} 2\n").unwrap();
    assert_eq!(
        read(&both, "x{b=\"c\",a=\"2\"} 2\nx{a=\"1\"} 1\n").unwrap(),
        selected
    );
    assert_eq!(selected.values, [1.0, 2.0, 2.0]);
    let (x, b_c) = (0x08f1_c907_b58e_ba68, 0x017f_7199_9fe1_20b8);
    let found = selected
        .series
        .iter()
        .map(|series| (series.selector, series.name, series.other_labels));
    assert_eq!(Vec::from_iter(found), [(0, x, 0), (0, x, b_c), (1, x, b_c)]);
}

#[test]
fn too_many_series_fail_only_their_filter_and_free_its_memory() {
    let x = filter(vec![selector("x", &[])], &["a"]);
    let lines = |count| -> String {
        (0..count)
            .map(|number| format!("x{{a=\"{number}\"}} 1\n"))
            .collect()
    };
    let mut reader = Reader::new(vec![(x.clone(), 2), (x.clone(), 3)]);
    reader.feed(lines(3).repeat(2).as_bytes()).unwrap();
    let counts = reader
        .finish()
        .unwrap()
        .into_iter()
        .map(|result| result.map(|selected| selected.values.len()));
    assert_eq!(Vec::from_iter(counts), [Err(TooManySeries), Ok(3)]);

    let mut reader = Reader::new(vec![(x, usize::MAX)]);
    reader.feed(lines(1_000).as_bytes()).unwrap();
    assert!(reader.memory() > 50_000);
    reader.feed(lines(10_000).as_bytes()).unwrap();
    assert!(reader.memory() < 1_000);
    assert_eq!(reader.finish(), Ok(vec![Err(TooManySeries)]));
}

#[test]
fn an_endless_line_is_refused_for_good() {
    let mut reader = Reader::new(Vec::new());
    let error = (0..65)
        .find_map(|_| reader.feed(&[b'a'; 1_024]).err())
        .unwrap();
    assert_eq!(error.to_string(), "line 1 is longer than 65536 bytes");
    assert_eq!(reader.feed(b" 1\n"), Err(error));
    assert_eq!(reader.finish(), Err(error));
}

#[test]
fn the_work_of_regular_expressions_is_bounded() {
    let costly = filter(vec![vec![matcher("a", MatchOp::Matches, "[b]{400}")]], &[]);
    let line = |length| format!("x{{a=\"{}\"}} 1\n", "a".repeat(length));
    let refused = |line| {
        Err(TextError {
            line,
            fault: Fault::TooMuchWork,
        })
    };
    assert_eq!(read(&costly, line(60_000)), refused(1));
    assert_eq!(read(&costly, line(900).repeat(200)), refused(109));
}

#[test]
fn many_ordinary_expressions_fit_the_work_of_a_line() {
    let path = matcher("path", MatchOp::Matches, "/api/v[12]/(orders|users)/.*");
    let mut selector = selector("x", &[]);
    selector.extend([path, matcher("code", MatchOp::NotMatches, "5..")]);
    let mut reader = Reader::new(vec![(filter(vec![selector; 2], &[]), 2); 16]);
    let line = format!(
        "x{{code=\"200\",path=\"/api/v1/users/{}\"}} 1\n",
        "a".repeat(100)
    );
    reader.feed(line.as_bytes()).unwrap();
    for selected in reader.finish().unwrap() {
        assert_eq!(selected.unwrap().values, [1.0; 2]);
    }
}
