//! The values of queries. The comparison with a real Prometheus has the breadth; these are the edges.

use std::sync::Arc;

use anyhow::Result;
use neap_exposition::{Filter, Reader, Scrape, Selection, Series};
use neap_promql::{Element, EvaluationError, PodScrapes, Query};

/// The answers of a pod, each with its time in milliseconds.
type Answers<'a> = &'a [(i64, &'a str)];

fn scrapes(query: &Query, answers: Answers<'_>) -> Result<Vec<Scrape>> {
    let filter = Arc::new(Filter::new(query.selection())?);
    let scrape = |&(at_ms, text): &(i64, &str)| {
        let mut reader = Reader::new(vec![(filter.clone(), Selection::MAX_SERIES)]);
        reader.feed(text.as_bytes())?;
        let selected = reader.finish()?.remove(0)?;
        Ok(Scrape {
            at_ms,
            series: selected.series.into(),
            values: selected.values.into(),
        })
    };
    answers.iter().map(scrape).collect()
}

fn pod(scrapes: &[Scrape]) -> PodScrapes<'_> {
    PodScrapes {
        name: "web-0",
        namespace: "shop",
        scrapes,
    }
}

fn evaluate(text: &str, answers: &[Answers<'_>]) -> Result<Vec<Element>> {
    let query = Query::parse(text)?;
    let scrapes: Vec<_> = answers
        .iter()
        .map(|answers| scrapes(&query, answers))
        .collect::<Result<_>>()?;
    let pods = scrapes.iter().zip(["web-0", "web-1"]);
    let pods: Vec<_> = pods
        .map(|(scrapes, name)| PodScrapes {
            name,
            ..pod(scrapes)
        })
        .collect();
    Ok(query.evaluate(&pods, &mut 100_000)?)
}

#[track_caller]
fn assert_values(text: &str, answers: &[Answers<'_>], expected: &[f64]) {
    let result = evaluate(text, answers).unwrap_or_else(|error| panic!("{text}: {error}"));
    let mut found: Vec<_> = result.iter().map(|element| element.value).collect();
    found.sort_by(f64::total_cmp);
    assert_eq!(format!("{found:.9?}"), format!("{expected:.9?}"), "{text}");
}

#[test]
fn a_window_leaves_out_its_start_and_ends_at_the_last_scrape_of_each_pod() {
    let early: Answers = &[(0, "a 1"), (1_000, "a 2"), (2_000, "a 4")];
    let late: Answers = &[(900_000, "a 10"), (901_999, "a 20")];
    assert_values("sum_over_time(a[2s])", &[early, late, &[]], &[6.0, 30.0]);
}

#[test]
fn a_series_that_the_last_scrape_lacks_is_only_in_windows() {
    let answers: Answers = &[(0, "a{b=\"1\"} 1\na{b=\"2\"} 2"), (1_000, "a{b=\"2\"} 3")];
    assert_values("a", &[answers], &[3.0]);
    assert_values("last_over_time(a[5s])", &[answers], &[1.0, 3.0]);
    assert_values("irate(a[5s])", &[answers], &[1.0]);
}

#[test]
fn a_reset_affects_only_its_series() {
    let answers: Answers = &[
        (1_000, "a 100\na{b=\"1\"} 100"),
        (2_000, "a 110\na{b=\"1\"} 200"),
        (3_000, "a 10\na{b=\"1\"} 300"),
    ];
    assert_values("rate(a[3s])", &[answers], &[10.0, 100.0]);
    assert_values("irate(a[3s])", &[answers], &[10.0, 100.0]);
}

#[test]
fn a_new_counter_is_extrapolated_by_half_an_interval_but_not_below_zero() {
    // Prometheus 2 gives 18 for the first.
    assert_values(
        "increase(a[1m])",
        &[&[(0, "a 8"), (1_000, "a 18")]],
        &[15.0],
    );
    assert_values(
        "increase(a[1m])",
        &[&[(0, "a 2"), (1_000, "a 12")]],
        &[12.0],
    );
    assert_values("increase(a[1m])", &[&[(0, "a 2")]], &[]);
}

#[test]
fn values_that_are_not_numbers_are_treated_as_in_prometheus_3() {
    let answers: Answers = &[(
        0,
        "a{b=\"1\"} NaN\na{b=\"2\"} 2\na{b=\"3\"} 4\nc +Inf\nd{b=\"1\"} 1e308\nd 1e308",
    )];
    for (text, expected) in [
        ("min(a)", 2.0),
        ("max(a)", 4.0),
        ("sum(a)", f64::NAN),
        ("count(a > 0)", 2.0),
        ("count(a != 2)", 2.0),
        ("quantile(0.75, a)", 3.0),
        ("quantile(-0.1, a)", f64::NEG_INFINITY),
        ("clamp(a{b='1'}, 0, 1)", f64::NAN),
        ("stddev(a{b='1'})", f64::NAN),
        ("stdvar(c)", f64::NAN),
        ("sum(c)", f64::INFINITY),
        ("avg(d)", 1e308),
    ] {
        assert_values(text, &[answers], &[expected]);
    }
}

#[test]
fn small_values_are_not_lost_beside_large_ones() {
    assert_values(
        "sum_over_time(a[5s])",
        &[&[(0, "a 1e100"), (1, "a 1"), (2, "a -1e100")]],
        &[1.0],
    );
}

#[test]
fn series_match_by_labels_that_are_not_kept() {
    let answers: Answers = &[(
        0,
        "a{x=\"1\"} 1\na{x=\"2\"} 2\nb{x=\"2\"} 10\nb{x=\"3\"} 20",
    )];
    assert_values("a + b", &[answers], &[12.0]);
    assert_values("a or b", &[answers], &[1.0, 2.0, 20.0]);
    assert_values("1 < a", &[answers], &[2.0]);
    assert_values("a + b", &[&[(0, "a 1")], &[(0, "b 1")]], &[]);
}

#[test]
fn series_that_differ_only_in_their_names_are_errors_where_they_are_in_prometheus() {
    let answers: Answers = &[(0, "a 1\nb 2")];
    assert_values("sum({__name__=~'a|b'} > 0)", &[answers], &[3.0]);
    for (text, expected) in [
        ("-{__name__=~'a|b'}", EvaluationError::DuplicateLabels),
        (
            "max_over_time({__name__=~'a|b'}[5s])",
            EvaluationError::DuplicateLabels,
        ),
        ("a + {__name__=~'a|b'}", EvaluationError::ManyToMany),
        ("{__name__=~'a|b'} + a", EvaluationError::ManyToOne),
    ] {
        let error = evaluate(text, &[answers]).expect_err(text);
        assert_eq!(error.downcast_ref(), Some(&expected), "{text}");
    }
}

#[test]
fn a_result_has_the_labels_that_are_known() -> Result<()> {
    let result = evaluate(
        "sum by (x, pod, absent) (a)",
        &[&[(0, "a{x=\"1\",y=\"2\"} 3")]],
    )?;
    let labels =
        [("pod", "web-0"), ("x", "1")].map(|(name, value)| (name.to_owned(), value.to_owned()));
    assert_eq!(
        result,
        [Element {
            labels: labels.into(),
            value: 3.0
        }]
    );
    Ok(())
}

#[test]
fn histograms_are_interpolated_and_repaired() {
    let histogram = |buckets: &[(&str, f64)]| -> String {
        buckets
            .iter()
            .map(|(le, count)| format!("a{{le=\"{le}\"}} {count}\n"))
            .collect()
    };
    for (level, buckets, expected) in [
        (
            0.75,
            &[("1", 2.0), ("3", 4.0), ("+Inf", 4.0), ("x", 9.0)][..],
            2.0,
        ),
        (0.9, &[("1", 1.0), ("+Inf", 4.0)], 1.0),
        (
            0.75,
            &[("1", 2.0), ("2", 1.0), ("4", 4.0), ("+Inf", 4.0)],
            3.0,
        ),
        (
            1.0,
            &[("1", 1.0), ("2", 1.0 + 1e-15), ("+Inf", 1.0 + 1e-15)],
            1.0,
        ),
        (0.1, &[("-1", 1.0), ("+Inf", 1.0)], -1.0),
        (0.5, &[("1", 0.0), ("+Inf", 0.0)], f64::NAN),
        (0.5, &[("1", 1.0), ("2", 2.0)], f64::NAN),
        (0.5, &[("+Inf", 2.0)], f64::NAN),
    ] {
        assert_values(
            &format!("histogram_quantile({level}, a)"),
            &[&[(0, &histogram(buckets))]],
            &[expected],
        );
    }
}

fn series(selector: u8, labels: &[&str]) -> Series {
    Series {
        selector,
        labels: labels.iter().map(|&label| label.into()).collect(),
        name: 1,
        other_labels: 0,
    }
}

#[test]
fn two_spellings_of_a_bound_are_one_bucket() -> Result<()> {
    let series = ["1", "1.0", "+Inf"].map(|le| series(0, &[le])).into();
    let scrapes = [Scrape {
        at_ms: 0,
        series,
        values: [1.0, 3.0, 4.0].into(),
    }];
    let result =
        Query::parse("histogram_quantile(0.5, a)")?.evaluate(&[pod(&scrapes)], &mut 1_000)?;
    assert_eq!(result[0].value, 0.5);
    Ok(())
}

#[test]
fn scrapes_that_break_their_rules_cause_no_panic() -> Result<()> {
    let list: Arc<[_]> = [
        series(0, &[]),
        series(200, &["1"]),
        series(0, &["1"; 40]),
        series(0, &[]),
    ]
    .into();
    let scrapes = [
        (i64::MAX, 9),
        (i64::MIN, 0),
        (5, 1),
        (5, 4),
        (3, 2),
        (i64::MIN, 3),
        (6, 3),
    ]
    .map(|(at_ms, count)| Scrape {
        at_ms,
        series: list.clone(),
        values: vec![1.0; count].into(),
    });
    for text in [
        "sum by (b) (a)",
        "irate(a[5s]) + rate(a[5s])",
        "histogram_quantile(1, last_over_time(a[5s]))",
    ] {
        let query = Query::parse(&format!("count({text}) or vector(0)"))?;
        for end in 0..=scrapes.len() {
            assert_eq!(
                query.evaluate(&[pod(&scrapes[..end])], &mut 10_000)?.len(),
                1
            );
        }
    }
    Ok(())
}

#[test]
fn a_sample_costs_about_one_step_and_the_steps_are_a_limit() -> Result<()> {
    let list: Arc<[_]> = (0..50)
        .map(|other_labels| Series {
            other_labels,
            ..series(0, &[])
        })
        .collect();
    let scrape = |second: i64| Scrape {
        at_ms: second * 1_000,
        series: list.clone(),
        values: [1.0; 50].into(),
    };
    let scrapes: Vec<_> = (0..600).map(scrape).collect();
    let query = Query::parse("sum(rate(a[200s]))")?;
    let mut steps = 1_000_000;
    query.evaluate(&[pod(&scrapes)], &mut steps)?;
    let needed = 1_000_000 - steps;
    assert!((10_000..11_000).contains(&needed), "{needed}");

    let mut steps = needed - 1;
    assert_eq!(
        query.evaluate(&[pod(&scrapes)], &mut steps),
        Err(EvaluationError::TooManySteps)
    );
    assert_eq!(steps, 0);
    Ok(())
}
