//! Requests beside their recommendations: the list of all workloads, and the view of one.

mod list;
mod usage;
mod workload;

use maud::{Markup, html};
use neap_console::size;
use neap_size::answers::{Balance, SizeStatus};
use neap_size::{PerResource, Resource};

pub(super) use list::view as list;
pub(super) use workload::view as workload;

/// The top of both views.
fn heading(title: Markup, total: PerResource<Balance>, status: &SizeStatus) -> Markup {
    html! {
        div.heading id="heading" {
            div { (title) }
            dl.figures.balance {
                @for resource in Resource::ALL {
                    @for (word, sum) in [("to save", total[resource].saved), ("missing", total[resource].missing)] {
                        div { dt { (size::title(resource)) " " (word) } dd { (size::amount(resource, sum)) } }
                    }
                }
            }
        }
        @for warning in size::warnings(status) { p.notice { (warning) } }
    }
}
