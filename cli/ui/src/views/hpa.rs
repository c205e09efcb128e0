//! What adopting a plain HPA would gain, and the command that does or undoes it.

use jiff::Timestamp;
use maud::{Markup, html};
use neap_answers::overview::{Health, Row};
use neap_answers::{Lead, TargetDetails};

use super::{parts, text};

pub(super) fn card(row: &Row, target: &TargetDetails, now: Timestamp) -> Markup {
    let command = |verb: &str| html! { code { "neap " (verb) " hpa/" (target.name) " --namespace " (target.namespace) } };
    let facts = html! {
        dl.facts {
            @if target.adopted {
                dt { "Controller" }
                @if target.standby {
                    dd { "It is on standby, and scales up if Neap has not done so for three minutes. Only Neap scales down." }
                } @else {
                    dd { "It enforces only the minimum and the maximum. This HPA does not scale without Neap." }
                }
                dt { "To undo" } dd { (command("handback")) }
            } @else {
                (leads(&target.leads, now))
                dt { "To adopt" }
                dd { @if row.health == Health::Failing { "Solve the problems above, and then: " } (command("adopt")) }
            }
        }
    };
    let title = if target.adopted {
        "Adopted"
    } else {
        "Compared with the HPA controller"
    };
    parts::card(
        "adoption",
        title,
        html! { @if !target.adopted { "Neap writes no replicas" } },
        facts,
    )
}

fn leads(leads: &[Lead], now: Timestamp) -> Markup {
    let ahead = leads.iter().filter_map(Lead::sooner).count();
    html! {
        dt { "Last change" }
        @if let Some(last) = leads.first() {
            dd { "From " (last.from) " to " (last.to) ", " (text::ago(last.at, now)) ". " b { (last.verdict()) "." } }
        } @else {
            dd { "None is recorded. The next one shows how much sooner Neap would have acted." }
        }
        @if leads.len() > 1 {
            dt { "All changes" }
            dd {
                "Neap was ahead at " (ahead) " of " (leads.len())
                @if let Some(median) = Lead::median(leads) { ", by a median of " (median.as_secs()) " s" } "."
            }
        }
    }
}
