//! Rules for `spec.advanced.scalingModifiers`, and for the fallback that depends on it.

use std::collections::BTreeSet;

use neap_formula::Formula;

use super::{Reason, Refusal};
use crate::advanced::{ModifiersMetricType, ScalingModifiers};
use crate::scaled_object::ScaledObjectSpec;

const FIELD: &str = "spec.advanced.scalingModifiers";

pub(super) fn check(spec: &ScaledObjectSpec, allows_resources: bool, refusals: &mut Vec<Refusal>) {
    let modifiers = spec.scaling_modifiers();
    if let Some(modifiers) = modifiers
        && let Err(refusal) = check_modifiers(spec, modifiers, allows_resources)
    {
        refusals.push(*refusal);
    }
    if spec.fallback_by_scaling_modifiers() && modifiers.and_then(|m| m.formula()).is_none() {
        refusals.push(Refusal::new(
            Reason::ScalingModifiersFallback,
            "the fallback is left to a formula, but there is none",
            "spec.fallback.behavior",
            "scalingModifiers",
            "scalingModifiers with a formula, or another behavior",
        ));
    }
}

fn check_modifiers(
    spec: &ScaledObjectSpec,
    modifiers: &ScalingModifiers,
    allows_resources: bool,
) -> Result<(), Box<Refusal>> {
    let refusal = |message: String, field: &str, value: &str, allowed: &str| {
        Box::new(Refusal::new(
            Reason::ScalingModifiers,
            message,
            format!("{FIELD}.{field}"),
            if value.is_empty() { "absent" } else { value },
            allowed,
        ))
    };
    let Some(text) = modifiers.formula() else {
        return Err(refusal(
            "scalingModifiers has no formula".to_owned(),
            "formula",
            "",
            "an expression over the names of the triggers",
        ));
    };
    let Some(target) = modifiers.target() else {
        return Err(refusal(
            "the formula has no target".to_owned(),
            "target",
            "",
            "a number above 0",
        ));
    };
    let usable = spec
        .triggers
        .iter()
        .filter(|t| allows_resources || !t.is_cpu_or_memory());
    let names: BTreeSet<&str> = usable.filter_map(|t| t.name()).collect();
    let names: Vec<&str> = names.into_iter().collect();
    let checked = Formula::parse(text).and_then(|formula| formula.check(&names));
    if let Err(error) = checked {
        return Err(refusal(
            format!("the formula is invalid: {error}"),
            "formula",
            text,
            &format!(
                "a numeric expression over the names of triggers other than cpu and memory: {}",
                if names.is_empty() {
                    "none has a name".to_owned()
                } else {
                    names.join(", ")
                }
            ),
        ));
    }
    if !target
        .parse::<f64>()
        .is_ok_and(|n| n > 0.0 && n.is_finite())
    {
        return Err(refusal(
            format!("the formula's target {target:?} is not a positive number"),
            "target",
            target,
            "a number above 0",
        ));
    }
    if let Some(activation) = modifiers.activation_target()
        && !activation.parse::<f64>().is_ok_and(f64::is_finite)
    {
        return Err(refusal(
            format!("the formula's activationTarget {activation:?} is not a number"),
            "activationTarget",
            activation,
            "a number",
        ));
    }
    if let Some(ModifiersMetricType::Other(metric_type)) = modifiers.metric_type() {
        return Err(refusal(
            format!("a formula cannot have the metricType {metric_type}"),
            "metricType",
            metric_type,
            &ModifiersMetricType::ALLOWED.join(", "),
        ));
    }
    Ok(())
}
