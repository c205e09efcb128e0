//! The usage of nodes, and the room that CapacityPolicies request.

use std::time::Duration;

use maud::{Markup, html};
use neap_answers::overview::{Capacity, Health, Policy};
use neap_answers::{NodeUsage, Top};

use super::parts;
use super::text::{self, or_dash};
use crate::page::{Failure, NodesData};

/// The columns of a class of pods, as in `neap pressure`, and their meanings.
const COLUMNS: [(&str, &str); 8] = [
    ("Wanted", "Replicas that are wanted now"),
    ("Growth", "Expected until a new node could be ready"),
    (
        "Hot",
        "What pods on overloaded nodes use beyond their requests",
    ),
    ("Leaving", "Pods on cordoned or lost nodes"),
    ("Buffer", "The room that is requested"),
    ("Unscheduled", "Pods without a node"),
    ("Free", "Further pods that fit on the existing nodes"),
    ("Pressure", "Pods that need new nodes"),
];

pub(super) fn view(data: &NodesData) -> Markup {
    let body = match &data.nodes {
        Ok(nodes) if nodes.items.is_empty() => parts::empty(
            "No agent reports",
            html! { "Nodes are measured by Neap's agents, which are optional. " code { "neap doctor" } " checks them." },
        ),
        Ok(nodes) => usage(nodes),
        Err(Failure::Forbidden(message)) => parts::empty(
            "Your token may not read nodes",
            html! { samp { (message) } },
        ),
        Err(
            Failure::Unavailable(message) | Failure::NotFound(message) | Failure::Invalid(message),
        ) => parts::empty(
            "The usage is not known at the moment",
            html! { samp { (message) } },
        ),
    };
    let count = html! { @if let Ok(nodes) = &data.nodes { (parts::shown(nodes.items.len(), nodes.total, "node")) } };
    html! {
        div.heading id="heading" { h1 { "Nodes" } }
        (parts::card("nodes", "Usage", count, body))
        (capacity(&data.capacity))
    }
}

fn usage(top: &Top<NodeUsage>) -> Markup {
    // In the order of their usage, the rows would jump with each refresh.
    let mut nodes: Vec<&NodeUsage> = top.items.iter().collect();
    nodes.sort_by_key(|&node| (node.is_reporting, &node.name));
    let memory = |node: &NodeUsage| node.memory_bytes.map(|bytes| bytes as f64);
    let most_cpu = parts::largest(top.items.iter().map(|node| node.cpu_cores));
    let most_memory = parts::largest(top.items.iter().map(memory));
    let columns = [
        "CPU",
        "Memory",
        "Load",
        "CPU pressure",
        "Memory pressure",
        "I/O pressure",
        "Queue",
        "Pods",
    ];
    let head = html! { th { "Node" } th { "Agent" } @for name in columns { th.number { (name) } } };
    let rows = html! {
        @for node in nodes {
            tr data-key=(node.name) {
                th scope="row" { (node.name) }
                td { @if node.is_reporting { (parts::state(Health::Healthy, "reporting")) } @else { (parts::state(Health::Failing, "silent")) } }
                (parts::measure(node.cpu_cores, most_cpu, text::cores))
                (parts::measure(memory(node), most_memory, text::bytes))
                td.number { (or_dash(node.load.map(|load| format!("{load:.2}")))) }
                @for percent in parts::pressures(node.pressure) { (parts::pressure(percent)) }
                td.number { (or_dash(node.queue)) }
                td.number { (or_dash(node.pods)) }
            }
        }
    };
    html! {
        (parts::table("Nodes", head, rows))
        p.note {
            @if top.omitted > 0 { "These nodes use the most CPU. " }
            "Bars compare a node with the busiest one. Pressure is the share of the last " (top.window_seconds)
            " seconds in which a task waited."
        }
    }
}

fn capacity(capacity: &Capacity) -> Markup {
    let head = html! { th { "Pods that request" } @for (name, meaning) in COLUMNS { th.number title=(meaning) { (name) } } };
    let listed = capacity.policies.len();
    let body = html! {
        @if listed == 0 && capacity.as_of.is_none() {
            (parts::not_reported())
        } @else if listed == 0 {
            (parts::empty("No CapacityPolicies", html! { "With one, Neap requests nodes before replicas need them." }))
        } @else {
            (parts::table("CapacityPolicies", head, html! { @for one in &capacity.policies { (policy(one)) } }))
            p.note {
                "All numbers are pods. The buffer is the room that is requested for growth, hot and leaving. "
                "Pressure is what needs new nodes: buffer + unscheduled − free."
            }
        }
    };
    let count =
        html! { @if listed < capacity.total { (listed) " of " (capacity.total) " policies" } };
    parts::card("capacity", "Requested room", count, body)
}

fn policy(policy: &Policy) -> Markup {
    let status = &policy.status;
    html! {
        tr.group {
            td colspan=(COLUMNS.len() + 1) {
                b { (policy.namespace) " / " (policy.name) }
                small {
                    (text::count(status.scaled_objects as usize, "ScaledObject"))
                    " · a node takes " (text::span(Duration::from_secs(status.horizon_seconds.into())))
                    @if status.protected_nodes > 0 { " · " (text::count(status.protected_nodes as usize, "protected node")) }
                }
                // Conditions have a message only if there is something to explain.
                @for condition in status.conditions.iter().filter(|condition| !condition.message.is_empty()) {
                    small.high { (condition.reason) ": " (condition.message) }
                }
            }
        }
        @for class in &status.classes {
            tr {
                th scope="row" { (class.requests) }
                @for pods in [class.wanted, class.growth, class.hot, class.leaving] { td.number { (pods) } }
                td.number { b { (class.buffer) } }
                td.number { (class.unscheduled) }
                td.number { (or_dash(class.free)) }
                td.number.high[class.pressure() > Some(0)] { (or_dash(class.pressure())) }
            }
        }
    }
}
