//! The two lists: everything that scales, and what Neap only observes.

use maud::{Markup, html};
use neap_reporting::answers::overview::{Health, Kind, Overview, Row, Totals};

use super::text::or_dash;
use super::{chart, parts};
use crate::location::{Filter, Location, Object, PAGE_SIZE};
use crate::page::Page;

pub(super) fn overview(page: &Page<'_>, filter: &Filter, data: &Overview) -> Markup {
    let list = List {
        page,
        filter,
        data,
        view: Location::Overview,
    };
    let nothing = parts::empty(
        "Nothing scales here yet",
        html! {
            "ScaledObjects, HPAs, ScaledJobs and HTTP routes appear as soon as you apply them. "
            code { "neap init" } " writes examples."
        },
    );
    html! {
        div.heading id="heading" { h1 { "Overview" } (totals(data.totals)) }
        (list.card(nothing, html! { th.number { "Ready" } }, replicas))
    }
}

pub(super) fn observed(page: &Page<'_>, filter: &Filter, data: &Overview) -> Markup {
    let list = List {
        page,
        filter,
        data,
        view: Location::Observed,
    };
    let nothing = parts::empty(
        "No other autoscaler owns a workload here",
        html! { "Plain HPAs appear here, and so do ScaledObjects while KEDA runs." },
    );
    html! {
        div.heading id="heading" {
            div {
                h1 { "Observed" }
                p.muted { "While KEDA or an HPA scales a workload, Neap decides too, and writes nothing." }
            }
            @if !data.rows.is_empty() { (chart::legend(chart::COMPARED)) }
        }
        (list.card(nothing, html! { th.number { "Actual / Neap" } }, comparison))
    }
}

fn totals(totals: Totals) -> Markup {
    let counts = [
        (Health::Failing, totals.failing),
        (Health::Warning, totals.warning),
        (Health::Healthy, totals.healthy),
        (Health::Idle, totals.idle),
        (Health::Paused, totals.paused),
        (Health::Unknown, totals.unknown),
    ];
    html! {
        ul.totals {
            @for (health, count) in counts {
                @if count > 0 { li { (parts::state(health, &format!("{count} {}", parts::health_name(health)))) } }
            }
        }
    }
}

fn replicas(row: &Row) -> Markup {
    html! {
        b { (or_dash(row.ready)) }
        @if let Some(replicas) = row.replicas { " / " (replicas) }
        @if let (Some(min), Some(max)) = (row.min, row.max) { small { (min) " to " (max) } }
    }
}

fn comparison(row: &Row) -> Markup {
    // A target whose triggers fail keeps its replicas, so equal counts prove nothing.
    let counts = row
        .replicas
        .zip(row.wanted)
        .filter(|_| row.health != Health::Failing);
    html! {
        b { (or_dash(row.replicas)) " / " (or_dash(row.wanted)) }
        @match counts.map(|(actual, wanted)| wanted.saturating_sub(actual)) {
            None => { small { "not comparable" } }
            Some(0) => { small { "the same" } }
            Some(more) if more > 0 => { small.high { (more) " more" } }
            Some(fewer) => { small.high { (fewer.unsigned_abs()) " fewer" } }
        }
    }
}

struct List<'a> {
    page: &'a Page<'a>,
    filter: &'a Filter,
    data: &'a Overview,
    view: fn(Filter) -> Location,
}

impl List<'_> {
    fn link(&self, filter: Filter) -> String {
        self.page.link(&(self.view)(filter))
    }

    fn card(&self, nothing: Markup, counts_head: Markup, counts: fn(&Row) -> Markup) -> Markup {
        let unfiltered = Filter::of(&self.filter.namespace);
        html! {
            section.card id="list" {
                header { (self.form()) (self.pages()) }
                @if !self.data.rows.is_empty() {
                    table.rows {
                        thead { tr { th { "Health" } th { "Name" } th { "Now" } (counts_head) th { "Last 15 minutes" } } }
                        tbody { @for row in &self.data.rows { (self.row(row, counts(row))) } }
                    }
                } @else if self.data.as_of.is_none() {
                    (parts::not_reported())
                } @else if *self.filter == unfiltered {
                    (nothing)
                } @else {
                    (parts::empty("Nothing matches", html! { a href=(self.link(unfiltered)) { "Show the whole list" } }))
                }
            }
        }
    }

    fn form(&self) -> Markup {
        let Filter {
            namespace, search, ..
        } = self.filter;
        let namespaces = &self.data.namespaces;
        let unlisted =
            (!namespace.is_empty() && !namespaces.contains(namespace)).then_some(namespace);
        html! {
            form role="search" action=(self.link(Filter::default())) {
                input id="search" type="search" name="search" value=(search) placeholder="Search"
                    aria-label="Search" autocomplete="off" spellcheck="false";
                select id="namespace" name="namespace" aria-label="Namespace" {
                    option value="" { "All namespaces" }
                    @for name in namespaces.iter().chain(unlisted) {
                        option value=(name) selected[name == namespace] { (name) }
                    }
                }
                button.without-script { "Apply" }
            }
        }
    }

    fn pages(&self) -> Markup {
        let (start, all) = (self.filter.offset, self.data.matching);
        let end = start.saturating_add(self.data.rows.len());
        let from = |offset| {
            self.link(Filter {
                offset,
                ..self.filter.clone()
            })
        };
        html! {
            @if end > start {
                nav.aside aria-label="Pages" {
                    span { (start + 1) "–" (end) " of " (all) }
                    @if start > 0 { a.button rel="prev" href=(from(start.saturating_sub(PAGE_SIZE))) { "Previous" } }
                    @if end < all { a.button rel="next" href=(from(end)) { "Next" } }
                }
            }
        }
    }

    fn row(&self, row: &Row, counts: Markup) -> Markup {
        let health = parts::health_name(row.health);
        let object = Object::new(row.kind, &row.namespace, &row.name);
        let kind = if row.kind.is_hpa() {
            "HPA"
        } else {
            row.kind.as_str()
        };
        let link = (row.kind != Kind::Other).then(|| self.page.link(&object));
        html! {
            tr data-key={ (row.kind) "/" (row.namespace) "/" (row.name) } data-health=(health) {
                td.health { (parts::state(row.health, health)) }
                th scope="row" { a href=[link] { (row.name) } small { (row.namespace) " · " (kind) } }
                td.sentence { (row.sentence) }
                td.number.replicas { (counts) }
                td.trend { @if let Some(values) = &row.chart { (chart::spark(row, values)) } }
            }
        }
    }
}
