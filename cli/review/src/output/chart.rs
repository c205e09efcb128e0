//! The chart of a finding, drawn like those of `neap ui`.

use maud::{Markup, html};
use neap_console::chart::{Panel, Step};
use neap_ui::look::{grid, percent};
use neap_units::Timestamp;

use crate::report::{Chart, Rule};

const LINE_CLASSES: [&str; 2] = ["first", "second"];
const LEVEL_CLASSES: [&str; 2] = ["request", "target"];

pub(super) fn figure(chart: &Chart, rule: Rule) -> Markup {
    let panel = panel(chart);
    let gaps = bands(chart, &panel, |index| {
        chart
            .lines
            .iter()
            .all(|line| value(&line.values, index).is_none())
    });
    let marks = bands(chart, &panel, |index| is_marked(chart, index));
    let lines = || chart.lines.iter().zip(LINE_CLASSES);
    let levels = || chart.levels.iter().zip(LEVEL_CLASSES);
    html! {
        figure.of-risk[rule.is_risk()] {
            figcaption {
                ul.legend {
                    @if chart.lines.iter().all(|line| line.label != chart.unit) { li.unit { (chart.unit) } }
                    @for (line, class) in lines() { li.(class) { (line.label) } }
                    @for ((label, level), class) in levels() { li.(class) { (label) " " ((level * 1000.0).round() / 1000.0) } }
                    @if !marks.is_empty() { li.filled.marked { (rule.title()) } }
                    @if !gaps.is_empty() { li.filled.missing { "no data" } }
                }
            }
            svg.plot role="img" aria-label={ "History in " (chart.unit) } {
                g.grid { (grid(&panel)) }
                svg viewBox=(Panel::view_box()) preserveAspectRatio="none" {
                    path.area.missing d=(gaps) {}
                    path.area.marked d=(marks) {}
                    @for (line, class) in lines() {
                        @let points = steps(chart, |index| value(&line.values, index));
                        path.line.(class) d=(panel.line(&points)) {}
                    }
                }
                @for ((_, level), class) in levels() {
                    @let y = percent(panel.top(*level));
                    line.level.(class) x2="100%" y1=(y) y2=(y) {}
                }
            }
        }
    }
}

fn panel(chart: &Chart) -> Panel {
    let values = chart
        .lines
        .iter()
        .flat_map(|line| line.values.iter().flatten().copied());
    let levels = chart.levels.iter().map(|(_, level)| *level);
    let largest = values
        .chain(levels)
        .filter(|value| value.is_finite())
        .fold(0.0, f64::max);
    let (start, end) = (time(chart, 0), time(chart, length(chart)));
    // Whole ticks suit replicas, and any unit once its values are large enough.
    if largest >= 1.0 {
        Panel::of_counts(start, end, largest)
    } else {
        Panel::of_values(start, end, largest)
    }
}

fn length(chart: &Chart) -> usize {
    chart
        .lines
        .iter()
        .map(|line| line.values.len())
        .max()
        .unwrap_or(0)
}

fn seconds(chart: &Chart, index: usize) -> i64 {
    chart.start + index as i64 * chart.step_seconds as i64
}

fn time(chart: &Chart, index: usize) -> Timestamp {
    Timestamp::from_millis(seconds(chart, index) * 1000)
}

fn value(values: &[Option<f64>], index: usize) -> Option<f64> {
    values.get(index)?.filter(|value| value.is_finite())
}

/// A mark fills each step that it touches, so that a single OOM kill is visible in a week.
fn is_marked(chart: &Chart, index: usize) -> bool {
    let (start, end) = (seconds(chart, index), seconds(chart, index + 1));
    chart
        .marks
        .iter()
        .any(|&(from, to)| from < end && to.max(from + 1) > start)
}

/// Returns only the changes of a value, which keeps the file small.
fn steps(chart: &Chart, read: impl Fn(usize) -> Option<f64>) -> Vec<Step> {
    let mut steps: Vec<Step> = (0..length(chart))
        .map(|index| (time(chart, index), read(index)))
        .collect();
    steps.dedup_by_key(|step| step.1);
    steps
}

/// Returns a path that covers the panel's whole height at the selected steps.
fn bands(chart: &Chart, panel: &Panel, is_selected: impl Fn(usize) -> bool) -> String {
    panel.area(&steps(chart, |index| {
        is_selected(index).then_some(f64::INFINITY)
    }))
}
