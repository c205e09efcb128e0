//! Search, choice of the namespace and pages of a list.

use maud::{Markup, html};

use super::parts;
use crate::location::{Filter, Location, PAGE_SIZE};
use crate::page::Page;

pub(super) struct Controls<'a> {
    pub(super) page: &'a Page<'a>,
    pub(super) filter: &'a Filter,
    pub(super) view: fn(Filter) -> Location,
}

impl Controls<'_> {
    pub(super) fn form(&self, namespaces: &[String]) -> Markup {
        let Filter {
            namespace, search, ..
        } = self.filter;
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

    pub(super) fn pages(&self, listed: usize, all: usize) -> Markup {
        let start = self.filter.offset;
        let end = start.saturating_add(listed);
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

    /// Stands for a list without rows: `nothing`, unless the filter is the reason.
    pub(super) fn empty(&self, nothing: Markup) -> Markup {
        let unfiltered = Filter::of(&self.filter.namespace);
        if *self.filter == unfiltered {
            return nothing;
        }
        parts::empty(
            "Nothing matches",
            html! { a href=(self.link(unfiltered)) { "Show the whole list" } },
        )
    }

    fn link(&self, filter: Filter) -> String {
        self.page.link(&(self.view)(filter))
    }
}
