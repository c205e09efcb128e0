//! Rules for `pod-metric` triggers that concern more than their metadata.

use neap_formula::Formula;

use super::{Reason, Refusal};
use crate::scaled_object::{ScaledObject, ScaledObjectSpec};
use crate::trigger::{POD_METRIC, ScaleTrigger};

/// Maximum number of `pod-metric` triggers in one object. Each is evaluated on all of its pods every second.
const MAX_TRIGGERS: usize = 8;

/// Returns whether a trigger can activate the target while it has no pods.
pub fn can_activate(spec: &ScaledObjectSpec) -> bool {
    let formula = spec.scaling_modifiers().and_then(|m| m.formula());
    // Other triggers than those in the formula do not count then. The rule is not applied to objects that KEDA accepts.
    let formula = formula
        .filter(|_| spec.triggers.iter().any(ScaleTrigger::reads_own_metrics))
        .and_then(|text| Formula::parse(text).ok());
    let counts = |trigger: &ScaleTrigger| {
        let formula = formula.as_ref();
        formula.is_none_or(|formula| formula.variables().any(|name| trigger.name() == Some(name)))
    };
    let mut triggers = spec.triggers.iter();
    triggers
        .any(|trigger| !trigger.is_pod_local() && !trigger.reads_own_metrics() && counts(trigger))
}

pub(super) fn check_object(so: &ScaledObject, refusals: &mut Vec<Refusal>) {
    let spec = &so.spec;
    check_triggers(&spec.triggers, refusals);
    if !spec.triggers.iter().any(ScaleTrigger::reads_own_metrics)
        || can_activate(spec)
        || so.is_metrics_only()
    {
        return;
    }
    let (field, value, allowed) = if spec.min_replicas() < 1 {
        ("spec.minReplicaCount", spec.min_replica_count, "1 or more")
    } else if spec.idle_replica_count == Some(0) {
        ("spec.idleReplicaCount", Some(0), "absent, or 1 or more")
    } else {
        return;
    };
    let place = spec.scaling_modifiers().map_or("", |_| " in the formula");
    refusals.push(Refusal::new(
        Reason::ScaleToZeroRequirementsNotMet,
        "an object that reads only its own pods needs a minimum of 1, because nothing could scale it up from zero",
        field,
        value.map_or_else(|| "absent".to_owned(), |count| count.to_string()),
        format!("{allowed}; for 0, a trigger{place} with podSelector or on an event source"),
    ));
}

pub(super) fn check_job(triggers: &[ScaleTrigger], refusals: &mut Vec<Refusal>) {
    check_triggers(triggers, refusals);
    for (index, _) in pod_metrics(triggers).filter(|(_, trigger)| trigger.reads_own_metrics()) {
        refusals.push(Refusal::new(
            Reason::IncorrectTriggers,
            "a ScaledJob has no target whose pods a pod-metric trigger could read",
            format!("spec.triggers[{index}].metadata.podSelector"),
            "absent",
            "a selector of the pods that have the metric, such as app=gateway",
        ));
    }
}

fn check_triggers(triggers: &[ScaleTrigger], refusals: &mut Vec<Refusal>) {
    let count = pod_metrics(triggers).count();
    if count > MAX_TRIGGERS {
        refusals.push(Refusal::new(
            Reason::IncorrectTriggers,
            "the object has too many pod-metric triggers",
            "spec.triggers",
            count,
            format!("at most {MAX_TRIGGERS} of this type"),
        ));
    }
    for (index, trigger) in pod_metrics(triggers) {
        if let Some(reference) = trigger.authentication_ref() {
            refusals.push(Refusal::new(
                Reason::IncorrectTriggers,
                "a pod-metric trigger sends no credentials",
                format!("spec.triggers[{index}].authenticationRef"),
                &reference.name,
                "absent",
            ));
        }
    }
}

fn pod_metrics(triggers: &[ScaleTrigger]) -> impl Iterator<Item = (usize, &ScaleTrigger)> {
    let all = triggers.iter().enumerate();
    all.filter(|(_, trigger)| trigger.type_ == POD_METRIC)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn own() -> Value {
        json!({"type": "pod-metric", "name": "own", "metadata": {}})
    }

    fn gateway() -> Value {
        json!({"type": "pod-metric", "name": "gateway", "metadata": {"podSelector": "app=gateway"}})
    }

    fn refused_fields(mut spec: Value) -> Vec<String> {
        spec["scaleTargetRef"] = json!({"name": "shop"});
        let mut refusals = Vec::new();
        let object = ScaledObject::new("shop", serde_json::from_value(spec).unwrap());
        check_object(&object, &mut refusals);
        refusals.into_iter().map(|refusal| refusal.field).collect()
    }

    #[test]
    fn an_object_that_reads_only_its_own_pods_cannot_reach_zero() {
        let [cpu, cron] = ["cpu", "cron"].map(|type_| json!({"type": type_, "metadata": {}}));
        for triggers in [json!([own()]), json!([own(), cpu])] {
            assert_eq!(
                refused_fields(json!({"triggers": triggers})),
                ["spec.minReplicaCount"]
            );
            let idle = |count| json!({"triggers": triggers, "minReplicaCount": 2, "idleReplicaCount": count});
            assert_eq!(refused_fields(idle(0)), ["spec.idleReplicaCount"]);
            assert!(refused_fields(idle(1)).is_empty());
        }
        for triggers in [
            json!([gateway()]),
            json!([own(), gateway()]),
            json!([own(), cron]),
        ] {
            assert!(refused_fields(json!({"triggers": triggers})).is_empty());
        }
    }

    #[test]
    fn only_the_triggers_in_a_formula_can_activate() {
        let with = |formula: &str| {
            let modifiers = json!({"formula": formula, "target": "1"});
            refused_fields(
                json!({"triggers": [own(), gateway()], "advanced": {"scalingModifiers": modifiers}}),
            )
        };
        assert_eq!(with("own * 2"), ["spec.minReplicaCount"]);
        assert!(with("own + gateway").is_empty());
    }

    #[test]
    fn credentials_and_too_many_triggers_are_refused() {
        let mut with_login = gateway();
        with_login["authenticationRef"] = json!({"name": "login"});
        assert_eq!(
            refused_fields(json!({"triggers": [with_login]})),
            ["spec.triggers[0].authenticationRef"]
        );
        let many = |count| refused_fields(json!({"triggers": vec![gateway(); count]}));
        assert!(many(MAX_TRIGGERS).is_empty());
        assert_eq!(many(MAX_TRIGGERS + 1), ["spec.triggers"]);
    }

    #[test]
    fn a_scaled_job_needs_a_selector() {
        let triggers: Vec<_> = serde_json::from_value(json!([gateway(), own()])).unwrap();
        let mut refusals = Vec::new();
        check_job(&triggers, &mut refusals);
        let fields: Vec<_> = refusals.iter().map(|refusal| &refusal.field).collect();
        assert_eq!(fields, ["spec.triggers[1].metadata.podSelector"]);
    }
}
