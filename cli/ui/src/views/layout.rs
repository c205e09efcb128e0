//! What surrounds each view: navigation, the state of the installation, and failures.

use std::time::Duration;

use maud::{DOCTYPE, Markup, html};
use neap_answers::overview::{Health, Installation};
use neap_answers::{AsOf, Member};

use super::{list, nodes, object, parts, size, text};
use crate::location::{Filter, Location};
use crate::page::{Data, Failure, Page};

/// The leader reports to the other replicas every 1 to 4 s, so older data is late.
const MAX_REPORT_AGE: Duration = Duration::from_secs(10);
/// A member that is silent for longer counts as lost.
const MAX_SILENCE_MILLIS: u64 = 3_000;

pub(crate) fn document(page: &Page<'_>) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title(page.location)) " · Neap" }
                link rel="icon" href={ (page.base) "icon.svg" };
                link rel="stylesheet" href={ (page.base) "style.css" };
                script type="module" src={ (page.base) "script.js" } {}
            }
            body {
                a.skip href="#view" { "Skip to the content" }
                p.banner id="offline" role="status" hidden {}
                div id="live" { (live(page)) }
            }
        }
    }
}

pub(crate) fn live(page: &Page<'_>) -> Markup {
    let source = page.data.ok().map(source);
    let banner = source.and_then(|(installation, as_of)| outdated(page, installation, as_of));
    html! {
        header id="top" {
            a.brand href=(page.base) { img src={ (page.base) "icon.svg" } alt="" width="22" height="22"; "Neap" }
            (navigation(page))
            @if let Some((known, _)) = source { (installation(known, page.outdated.is_some())) }
        }
        main id="view" {
            @if let Some(banner) = banner { (banner) }
            div.stack id="content" { (content(page)) }
        }
    }
}

fn content(page: &Page<'_>) -> Markup {
    match (page.location, page.data) {
        (_, Err(failure)) => failed(page, failure),
        (Location::Overview(filter), Ok(Data::List(data))) => list::overview(page, filter, data),
        (Location::Observed(filter), Ok(Data::List(data))) => list::observed(page, filter, data),
        (Location::Nodes(_), Ok(Data::Nodes(data))) => nodes::view(data),
        (Location::Object(object), Ok(Data::Object(data))) => object::view(page, object, data),
        (Location::Sizes(filter), Ok(Data::Sizes(sizes, overview))) => {
            size::list(page, filter, sizes, overview)
        }
        (Location::Size(_), Ok(Data::Size(detail, _))) => size::workload(page, detail),
        _ => failed(
            page,
            &Failure::Unavailable("the data belongs to another view".to_owned()),
        ),
    }
}

fn title(location: &Location) -> &str {
    match location {
        Location::Overview(_) => "Overview",
        Location::Observed(_) => "Observed",
        Location::Sizes(_) => "Sizes",
        Location::Size(workload) => &workload.name,
        Location::Nodes(_) => "Nodes",
        Location::Object(object) => &object.name,
    }
}

fn namespace(location: &Location) -> &str {
    match location {
        Location::Overview(filter)
        | Location::Observed(filter)
        | Location::Sizes(filter)
        | Location::Nodes(filter) => &filter.namespace,
        Location::Object(_) | Location::Size(_) => "",
    }
}

/// The links keep the namespace that a list is filtered by.
fn navigation(page: &Page<'_>) -> Markup {
    let views = [
        Location::Overview,
        Location::Observed,
        Location::Sizes,
        Location::Nodes,
    ];
    let views = views.map(|view| view(Filter::of(namespace(page.location))));
    html! {
        nav aria-label="Views" {
            @for view in &views {
                @let is_current = std::mem::discriminant(view) == std::mem::discriminant(page.location);
                a href=(page.link(view)) aria-current=[is_current.then_some("page")] { (title(view)) }
            }
        }
    }
}

fn source(data: &Data) -> (&Installation, Option<&AsOf>) {
    match data {
        Data::List(list) | Data::Sizes(_, list) | Data::Size(_, list) => {
            (&list.installation, list.as_of.as_ref())
        }
        Data::Object(object) => (&object.details.installation, object.details.as_of.as_ref()),
        Data::Nodes(nodes) => (&nodes.capacity.installation, nodes.capacity.as_of.as_ref()),
    }
}

fn installation(installation: &Installation, is_outdated: bool) -> Markup {
    let Installation {
        leader,
        members,
        agents,
        ..
    } = installation;
    let health = |is_well| match (is_outdated || leader.is_none(), is_well) {
        (true, _) => Health::Unknown,
        (false, true) => Health::Healthy,
        (false, false) => Health::Warning,
    };
    let share = |well: usize, all: usize, noun: &str| match all {
        0 => parts::state(Health::Idle, &format!("no {noun}s")),
        _ => parts::state(
            health(well == all),
            &format!("{well}/{}", text::count(all, noun)),
        ),
    };
    let leader = leader
        .as_ref()
        .map(|leader| leader.name.as_ref().unwrap_or(&leader.id));
    let answers = |member: &&Member| {
        Some(&member.name) == leader
            || member
                .silent_millis
                .is_some_and(|millis| millis <= MAX_SILENCE_MILLIS)
    };
    let describe = |member| {
        let state = if answers(&member) {
            "answers"
        } else {
            "is silent"
        };
        format!("{} {state}", member.name)
    };
    let names: Vec<String> = members.iter().map(describe).collect();
    html! {
        ul id="installation" aria-label="Installation" {
            li.leader {
                @match leader {
                    Some(name) => (parts::state(health(true), &format!("leader {name}"))),
                    None => (parts::state(Health::Failing, "no leader")),
                }
            }
            li title=(names.join("\n")) { (share(members.iter().filter(answers).count(), members.len(), "coordinator")) }
            li { (share(agents.fresh, agents.known, "agent")) }
        }
    }
}

/// Returns a banner if the data is not current.
fn outdated(page: &Page<'_>, installation: &Installation, as_of: Option<&AsOf>) -> Option<Markup> {
    let age = as_of.map(|as_of| Duration::from_millis(as_of.age_millis));
    let (cause, age) = match &page.outdated {
        Some(outdated) => (
            "No data from the coordinator.",
            Some(outdated.age + age.unwrap_or_default()),
        ),
        None if installation.leader.is_none() => {
            ("There is no leader, so Neap changes no replicas.", age)
        }
        None if age.is_none_or(|age| age > MAX_REPORT_AGE) => {
            ("Waiting for a report of the leader.", age)
        }
        None => return None,
    };
    Some(html! {
        p.banner id="outdated" {
            // The age is outside of the status, or a screen reader would repeat it every second.
            strong role="status" { (cause) }
            @if let Some(age) = age { " This data is " (text::span(age)) " old." }
            " The page recovers by itself."
            @if let Some(outdated) = &page.outdated { small { (outdated.error) } }
        }
    })
}

fn failed(page: &Page<'_>, failure: &Failure) -> Markup {
    let (heading, message) = match failure {
        Failure::Forbidden(message) => ("Your token may not read this", message),
        Failure::NotFound(message) => ("Not found", message),
        Failure::Invalid(message) => ("This link is not valid", message),
        Failure::Unavailable(message) => ("No data from the coordinator", message),
    };
    let overview = Location::Overview(Filter::of(namespace(page.location)));
    html! {
        div.card.empty id="failure" {
            h1 { (heading) }
            p { samp { (message) } }
            @match failure {
                Failure::Forbidden(_) => {
                    p { "If it is for one namespace, enter its name." }
                    form action=(page.base) {
                        input id="allowed-namespace" name="namespace" aria-label="Namespace" placeholder="Namespace" required;
                        button { "Show" }
                    }
                }
                Failure::Unavailable(_) => {
                    p { "The page keeps trying. " code { "neap doctor" } " checks the installation." }
                }
                _ => { p { a href=(page.link(&overview)) { "Go to the overview" } } }
            }
        }
    }
}
