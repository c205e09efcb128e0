use neap_console::text::is_unprintable;

use super::{chart, details, html, json, table};
use crate::report::{
    Amount, Chart, Finding, Line, NotChecked, Period, Report, Rule, Totals, Workload,
};

const FREED: Amount = Amount {
    cores: 1.5,
    gib: 12.0,
};

/// A week in which no value equals the one before, which gives the longest path.
fn week() -> Chart {
    let values = (0..336).map(|index| Some(f64::from(index * 37 % 101) / 13.0));
    Chart {
        unit: "cores",
        start: 0,
        step_seconds: 1_800,
        lines: vec![Line {
            label: "usage",
            values: values.collect(),
        }],
        levels: vec![("request", 10.0)],
        marks: Vec::new(),
    }
}

fn workload(name: &str, rules: &[Rule]) -> Workload {
    let findings = rules.iter().map(|&rule| Finding {
        rule,
        evidence: "The evidence.".to_owned(),
        edit: "The edit.".to_owned(),
        patch: None,
        needs_neap: rule == Rule::CouldBeZero,
        frees: (!rule.is_risk()).then_some(FREED),
        request: None,
        chart: Some(week()),
    });
    Workload {
        namespace: "shop".to_owned(),
        kind: "Deployment".to_owned(),
        name: name.to_owned(),
        findings: findings.collect(),
        ..Workload::default()
    }
}

fn unchecked(mut workload: Workload, cause: &str) -> Workload {
    workload.not_checked.push(NotChecked {
        rule: Rule::Oversized,
        cause: cause.to_owned(),
    });
    workload
}

fn report(workloads: Vec<Workload>) -> Report {
    Report {
        period: Some(Period {
            start: 0,
            end: 604_800,
            step_seconds: 300,
        }),
        workloads,
        ..Report::default()
    }
}

fn large_report() -> Report {
    let rules = [Rule::RolloutRise, Rule::Oversized, Rule::AtMinimum];
    let workloads = (0..200).map(|index| {
        let name = format!("{}-{index}", "long".repeat(15));
        unchecked(
            workload(&name, &rules),
            &format!("größe {index} ").repeat(50),
        )
    });
    report(workloads.collect())
}

/// Ignores how the words are aligned.
#[track_caller]
fn assert_says(text: &str, expected: &str) {
    let words: Vec<&str> = text.split_whitespace().collect();
    assert!(
        words.join(" ").contains(expected),
        "{expected:?} is not in:\n{text}"
    );
}

#[test]
fn the_table_has_a_row_for_each_workload_with_findings_and_the_totals() {
    let text = table(&Report {
        totals: Totals {
            oversized: FREED,
            ..Totals::default()
        },
        ..report(vec![
            workload("web", &[Rule::OomKills, Rule::Flapping]),
            workload("api", &[Rule::Oversized, Rule::Oversized]),
            workload("healthy", &[]),
        ])
    });
    assert_says(
        &text,
        "3 workloads from 1970-01-01 00:00 to 1970-01-08 00:00 UTC. Found risks in 1 and waste in 1.",
    );
    assert_says(
        &text,
        "shop/web OOM kills, flapping - - shop/api oversized requests 3.00 24.0",
    );
    assert_says(&text, "Smaller requests would free 1.50 cores, 12.0 GiB");
    assert!(
        !text.contains("healthy") && !text.contains("checked"),
        "{text}"
    );
}

#[test]
fn the_table_of_200_workloads_fits_one_screen_and_counts_what_it_leaves_out() {
    let text = table(&large_report());
    assert_eq!(text.lines().count(), 36, "{text}");
    assert!(
        text.lines().all(|line| line.chars().count() <= 100),
        "{text}"
    );
    let rest = 200 - text.matches("shop/").count();
    assert_says(&text, &format!("and {rest} more with findings"));
    assert_says(&text, "long-0 rises in rollouts +2");
    assert_says(&text, "and 199 more causes");
    assert_says(&text, "--html FILE");
}

#[test]
fn what_was_not_checked_is_neither_zero_nor_clean() {
    let workloads = ["a", "b"].map(|name| unchecked(workload(name, &[]), "no Prometheus"));
    let report = Report {
        not_checked: vec!["bank is forbidden".to_owned(), "no Prometheus".to_owned()],
        workloads: workloads.to_vec(),
        ..Report::default()
    };
    for text in [table(&report), html(&report)] {
        assert_says(&text, "2 could not be fully checked");
        assert_says(&text, "bank is forbidden");
        assert_says(&text, "no Prometheus (2 workloads: oversized requests)");
        assert_eq!(text.matches("no Prometheus").count(), 1);
        assert!(!text.contains("without findings"));
    }
    assert_says(
        &table(&report),
        "would free unknown 2 workloads not checked",
    );
    assert_says(&table(&report), "Next: see above why there is no history");
    let text = details(&report, &workloads[0]);
    assert_says(&text, "Not checked: oversized requests no Prometheus");
    assert!(!text.contains("No findings"), "{text}");
}

#[test]
fn an_empty_report_suggests_another_namespace() {
    assert_says(&table(&Report::default()), "--namespace");
}

#[test]
fn details_say_which_edits_need_neap() {
    let report = report(vec![workload("web", &[Rule::Throttled, Rule::CouldBeZero])]);
    assert_says(
        &details(&report, &report.workloads[0]),
        "Risk: throttled The evidence. Edit (works without Neap): The edit. \
         Waste: could be at zero The evidence. Edit (needs Neap): The edit. Frees 1.50 cores, 12.0 GiB.",
    );
}

#[test]
fn foreign_texts_stay_text_in_each_format() {
    let foreign = "\"><script>\u{1b}[2J\u{9b}\u{202e}\r\nforged";
    let mut odd = unchecked(workload(foreign, &[Rule::LintError]), foreign);
    odd.namespace = foreign.to_owned();
    odd.kind = foreign.to_owned();
    odd.autoscaler = Some(foreign.to_owned());
    odd.findings[0].evidence = foreign.to_owned();
    odd.findings[0].edit = foreign.to_owned();
    let mut report = report(vec![odd, workload(foreign, &[])]);
    report.not_checked.push(foreign.repeat(2));

    let (page, data) = (html(&report), json(&report).unwrap());
    assert!(page.contains("&quot;&gt;&lt;script&gt;") && !page.contains("<script"));
    let parsed: serde_json::Value = serde_json::from_str(&data).unwrap();
    assert_eq!(parsed["workloads"][0]["name"], foreign);
    for text in [
        table(&report),
        details(&report, &report.workloads[0]),
        page,
        data,
    ] {
        assert!(
            text.contains("forged") && !text.contains("\nforged"),
            "{text:?}"
        );
        assert!(!text.replace('\n', "").contains(is_unprintable), "{text:?}");
    }
}

#[test]
fn the_page_of_200_workloads_has_all_charts_loads_nothing_and_fits_in_an_email() {
    let page = html(&large_report());
    assert_eq!(page.matches("<figure ").count(), 600);
    assert!(page.len() < 5 << 20, "{} bytes", page.len());
    assert!(page.contains("href=\"#workload-200\"") && page.contains("id=\"workload-200\""));
    assert_eq!(
        page.matches("href=").count(),
        page.matches("href=\"#").count()
    );
    for reference in ["src=", "url(", "@import"] {
        assert!(!page.contains(reference), "{reference}");
    }
}

#[test]
fn a_chart_shows_gaps_and_single_moments() {
    let mut history = week();
    history.lines[0].values = vec![Some(5.0), None, Some(f64::NAN), Some(10.0)];
    history.marks = vec![(60, 60)];
    let figure = chart::figure(&history, Rule::OomKills).into_string();
    // The four steps begin at x = 64, 278, 492 and 706.
    assert_says(&figure, r#"first" d="M64 50H278M706 0H920""#);
    assert_says(&figure, r#"missing" d="M278 0H706V100H278Z""#);
    assert_says(&figure, r#"marked" d="M64 0H278V100H64Z""#);
}
