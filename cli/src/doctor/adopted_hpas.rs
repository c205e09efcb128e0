//! Adopted HPAs, which do not scale without Neap. They are read from the API server, so they are found without it too.

use std::collections::HashMap;

use neap_engine::hpa_spec::SelectPolicies;
use neap_reporting::answers::{AsOf, TargetSummary};
use serde_json::Value;

use super::api::{Api, all};
use super::coordinator::Leader;
use super::outcome::{Checked, Outcome, Unchecked, some_of};
use crate::hpa::{self, Hpa, full_name};
use crate::trigger_values::{NOT_REPORTED, TriggerValues};

const HPAS: &str = "/apis/autoscaling/v2/horizontalpodautoscalers";

enum State {
    Scaled,
    Paused,
    Undecided,
    Failing(String),
}

/// `leader` is `None` if Neap is not installed.
pub(super) async fn check(api: &Api, leader: Option<&Leader>) -> Checked {
    let annotated = |object: Value| {
        let hpa: Hpa = serde_json::from_value(object).ok()?;
        let needs_neap = hpa::policies(&hpa) == SelectPolicies::DISABLED;
        hpa::has_annotation(&hpa).then(|| (full_name(&hpa), needs_neap))
    };
    let (mut adopted, mut warnings) = (Vec::new(), Vec::new());
    for (name, needs_neap) in api.list_with(HPAS, all(), annotated).await? {
        if needs_neap {
            adopted.push(name);
        } else {
            warnings.push(format!(
                "{name} has the annotation, but not selectPolicy Disabled in both directions"
            ));
        }
    }
    if adopted.is_empty() {
        return Ok(outcome("no HPA is adopted".to_owned(), &warnings));
    }
    let names = format!("({}): {}", adopted.len(), some_of(&adopted, ", "));
    let reported = match leader {
        Some(leader) => leader.hpas().await?,
        None => Err("Neap is not installed"),
    };
    let reported = match reported {
        Ok(reported) => reported,
        Err(reason) => {
            return Ok(Outcome::failed(
                format!("{reason}, and nothing else scales the adopted HPAs {names}"),
                "Correct that, or give them back to the HPA controller: neap handback --hpas -A",
            ));
        }
    };
    let targets = reported.targets.iter();
    let targets: HashMap<_, _> = targets
        .map(|one| (format!("{}/{}", one.namespace, one.name), one))
        .collect();
    let (mut failing, mut undecided) = (Vec::new(), Vec::new());
    for name in &adopted {
        match state(targets.get(name).copied(), reported.as_of.as_ref()) {
            State::Scaled => {}
            State::Paused => warnings.push(format!("{name} is paused")),
            State::Undecided => undecided.push(name),
            State::Failing(reason) => failing.push(format!("{name}: {reason}")),
        }
    }
    if !failing.is_empty() {
        return Ok(Outcome::failed(
            format!(
                "adopted HPAs fail ({}): {}",
                failing.len(),
                some_of(failing, "; ")
            ),
            "Correct each, or give it back to the HPA controller: neap handback hpa/NAME -n NAMESPACE",
        ));
    }
    if !undecided.is_empty() {
        let reason = format!("no values yet for {}", some_of(undecided, ", "));
        return Err(Unchecked::new(reason, "Run this again."));
    }
    Ok(outcome(
        format!("these HPAs are adopted, and do not scale without Neap {names}"),
        &warnings,
    ))
}

fn outcome(message: String, warnings: &[String]) -> Outcome {
    if warnings.is_empty() {
        return Outcome::ok(message);
    }
    Outcome::warning(
        format!("{message}; {}", some_of(warnings, "; ")),
        "For details: neap explain hpa/NAME -n NAMESPACE",
    )
}

fn state(target: Option<&TargetSummary>, as_of: Option<&AsOf>) -> State {
    let Some(target) = target else {
        return State::Failing(NOT_REPORTED.to_owned());
    };
    if let Some(fault) = &target.fault {
        return State::Failing(fault.clone());
    }
    match (
        target.owner_kind.as_deref(),
        TriggerValues::of(target, as_of),
    ) {
        (Some("paused"), _) => State::Paused,
        _ if target.desired.is_none() => State::Undecided,
        (_, TriggerValues::Missing(reason)) => State::Failing(reason),
        (Some("neap"), TriggerValues::NotComputed(_)) => State::Undecided,
        (Some("neap"), _) => State::Scaled,
        _ => State::Failing("Neap only observes it".to_owned()),
    }
}
