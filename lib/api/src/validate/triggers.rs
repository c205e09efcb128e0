//! Rules for the list of triggers. The `neap-triggers` crate validates the metadata of each trigger.

use std::collections::BTreeSet;

use super::{Reason, Refusal};
use crate::trigger::ScaleTrigger;

pub(super) fn check(triggers: &[ScaleTrigger], refusals: &mut Vec<Refusal>) {
    if triggers.is_empty() {
        refusals.push(Refusal::new(
            Reason::IncorrectTriggers,
            "the list of triggers is empty",
            "spec.triggers",
            "[]",
            "at least one trigger",
        ));
    }
    let mut names = BTreeSet::new();
    for (index, trigger) in triggers.iter().enumerate() {
        if trigger.uses_cached_metrics() && (trigger.is_pod_local() || trigger.type_ == "cron") {
            refusals.push(Refusal::new(
                Reason::IncorrectTriggers,
                format!(
                    "a {} trigger is not polled, so useCachedMetrics has nothing to cache",
                    trigger.type_
                ),
                format!("spec.triggers[{index}].useCachedMetrics"),
                true,
                "false for triggers that are not polled",
            ));
        }
        if let Some(name) = trigger.name()
            && !names.insert(name)
        {
            refusals.push(Refusal::new(
                Reason::IncorrectTriggers,
                format!("several triggers have the name {name:?}"),
                format!("spec.triggers[{index}].name"),
                name,
                "a name that no other trigger of the object has",
            ));
        }
        if let Some(reference) = trigger.authentication_ref()
            && !reference.kind().is_known()
        {
            refusals.push(Refusal::new(
                Reason::IncorrectTriggers,
                format!(
                    "unknown authenticationRef kind {:?}",
                    reference.kind().as_str()
                ),
                format!("spec.triggers[{index}].authenticationRef.kind"),
                reference.kind(),
                crate::trigger::AuthenticationKind::ALLOWED.join(", "),
            ));
        }
    }
}
