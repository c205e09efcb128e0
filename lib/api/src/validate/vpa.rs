//! The rules for VerticalPodAutoscalers.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity as QuantityText;
use neap_units::{Format, Quantity};

use super::{Reason, Refusal};
use crate::vpa::{
    BoostType, ChangeRequirement, ContainerMode, ContainerPolicy, ControlledValues, StartupBoost,
    UpdateMode, UpdatePolicy, VerticalPodAutoscalerSpec,
};

/// Returns all violations of a VerticalPodAutoscaler. Empty if it is valid.
///
/// The VPA also runs without its webhook. So what that refuses is accepted if its meaning is clear, such as an
/// `updatePolicy` without a mode.
pub fn vertical_pod_autoscaler(spec: &VerticalPodAutoscalerSpec) -> Vec<Refusal> {
    let mut check = Check::default();
    check.required(
        "spec.targetRef.kind",
        &spec.target_ref.kind,
        "a kind such as Deployment",
    );
    check.required(
        "spec.targetRef.name",
        &spec.target_ref.name,
        "the name of a workload",
    );
    if let count @ 2.. = spec.recommenders.len() {
        check.refuse(
            "there are several recommenders",
            "spec.recommenders",
            &format!("{count} items"),
            "at most one",
        );
    }
    if let Some(policy) = &spec.update_policy {
        check.update_policy("spec.updatePolicy", policy);
    }
    for (index, policy) in spec.container_policies().iter().enumerate() {
        check.container_policy(
            &format!("spec.resourcePolicy.containerPolicies[{index}]"),
            policy,
        );
    }
    check.startup_boost("spec", spec.startup_boost.as_ref());
    check.0
}

#[derive(Default)]
struct Check(Vec<Refusal>);

impl Check {
    fn update_policy(&mut self, path: &str, policy: &UpdatePolicy) {
        if let Some(UpdateMode::Other(mode)) = &policy.update_mode {
            self.unknown(&format!("{path}.updateMode"), mode, UpdateMode::ALLOWED);
        }
        self.positive(&format!("{path}.minReplicas"), policy.min_replicas);
        for (index, requirement) in policy.eviction_requirements.iter().enumerate() {
            if let ChangeRequirement::Other(change) = &requirement.change_requirement {
                let field = format!("{path}.evictionRequirements[{index}].changeRequirement");
                self.unknown(&field, change, ChangeRequirement::ALLOWED);
            }
        }
    }

    fn container_policy(&mut self, path: &str, policy: &ContainerPolicy) {
        let field = |name: &str| format!("{path}.{name}");
        self.required(
            &field("containerName"),
            &policy.container_name,
            "the name of a container, or *",
        );
        if let Some(ContainerMode::Other(mode)) = &policy.mode {
            self.unknown(&field("mode"), mode, ContainerMode::ALLOWED);
        }
        if let Some(ControlledValues::Other(values)) = &policy.controlled_values {
            self.unknown(
                &field("controlledValues"),
                values,
                ControlledValues::ALLOWED,
            );
        }
        for resource in ["cpu", "memory"] {
            let field = |bound: &str| format!("{path}.{bound}.{resource}");
            let min = self.bound(
                &field("minAllowed"),
                resource,
                policy.min_allowed.get(resource),
            );
            let max = self.bound(
                &field("maxAllowed"),
                resource,
                policy.max_allowed.get(resource),
            );
            if let Some((min, max)) = min.zip(max).filter(|(min, max)| max < min) {
                self.refuse(
                    "maxAllowed is below minAllowed",
                    &field("maxAllowed"),
                    &max.to_string(),
                    &format!("{min} or more"),
                );
            }
        }
        self.quantity(
            &field("oomBumpUpRatio"),
            policy.oom_bump_up_ratio.as_ref(),
            1,
        );
        self.quantity(&field("oomMinBumpUp"), policy.oom_min_bump_up.as_ref(), 0);
        self.startup_boost(path, policy.startup_boost.as_ref());
    }

    fn startup_boost(&mut self, parent: &str, boost: Option<&StartupBoost>) {
        let Some(cpu) = boost.and_then(|boost| boost.cpu.as_ref()) else {
            return;
        };
        let field = |name: &str| format!("{parent}.startupBoost.cpu.{name}");
        match (&cpu.type_, cpu.factor, &cpu.quantity) {
            (BoostType::Factor, Some(_), None) => self.positive(&field("factor"), cpu.factor),
            (BoostType::Quantity, None, Some(quantity)) => {
                self.quantity(&field("quantity"), Some(quantity), 0);
            }
            _ => self.refuse(
                "the boost does not match its type",
                &field("type"),
                cpu.type_.as_str(),
                "Factor with only a factor, or Quantity with only a quantity",
            ),
        }
    }

    /// Returns a bound if it is valid. A fraction of a byte is usually `m` in place of `Mi`.
    fn bound(
        &mut self,
        field: &str,
        resource: &str,
        text: Option<&QuantityText>,
    ) -> Option<Quantity> {
        let bound = self.quantity(field, text, 0)?;
        let (rounded, allowed) = match resource {
            "cpu" => (
                Quantity::from_milli(bound.milli()),
                "whole millicores, such as 250m",
            ),
            _ => (whole(bound.value()), "whole bytes, such as 512Mi"),
        };
        // A huge bound saturates, and so is rounded down.
        if rounded > bound {
            self.refuse("the quantity is too precise", field, &text?.0, allowed);
            return None;
        }
        Some(bound)
    }

    /// Returns a quantity if it is valid.
    fn quantity(&mut self, field: &str, text: Option<&QuantityText>, min: i64) -> Option<Quantity> {
        let text = &text?.0;
        match text.parse::<Quantity>() {
            Ok(quantity) if quantity >= whole(min) => return Some(quantity),
            Ok(_) => self.refuse(
                "the value is too small",
                field,
                text,
                &format!("{min} or more"),
            ),
            Err(_) => self.refuse(
                "the value is not a quantity",
                field,
                text,
                "a number with an optional suffix, such as 250m or 512Mi",
            ),
        }
        None
    }

    fn positive(&mut self, field: &str, value: Option<i32>) {
        if let Some(value @ ..=0) = value {
            self.refuse(
                "the value is too small",
                field,
                &value.to_string(),
                "1 or more",
            );
        }
    }

    fn required(&mut self, field: &str, value: &str, allowed: &str) {
        if value.is_empty() {
            self.refuse("a required field is empty", field, r#""""#, allowed);
        }
    }

    fn unknown(&mut self, field: &str, value: &str, allowed: &[&str]) {
        self.refuse("the value is unknown", field, value, &allowed.join(", "));
    }

    fn refuse(&mut self, message: &str, field: &str, value: &str, allowed: &str) {
        self.0.push(Refusal::new(
            Reason::Unlabelled,
            message,
            field,
            value,
            allowed,
        ));
    }
}

fn whole(units: i64) -> Quantity {
    Quantity::from_units(units, Format::default())
}
