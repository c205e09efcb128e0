//! Warnings about objects that are valid, but probably do not do what was meant.
//!
//! `neap lint` and the admission webhook share them. The rules are pure, and the same in every build.

mod annotations;
mod expression;
mod fields;
mod goal;
mod own_pods;
mod queries;
mod schedules;
mod spelling;
mod tokens;

use std::fmt;
use std::time::Duration;

use neap_api::annotations::Kind;
use neap_api::{AuthenticationRef, ScaleTrigger, ScaledJob, ScaledObject, validate};

pub use annotations::annotation_warnings;
pub use fields::missing_fields;
pub use goal::{QUEUE_TYPES, goal_triggers, has_goal_at_zero};
pub use own_pods::pod_metric_hints;
pub use spelling::meant;
pub use tokens::unmatched_bracket;

/// Maximum number of triggers that are examined in one object. It bounds the time of an admission.
const MAX_TRIGGERS: usize = 100;

/// No further trigger is examined after so many warnings, because finding a remedy takes time.
const ENOUGH_WARNINGS: usize = 100;

/// Maximum number of unknown names that are reported for one trigger, and for the annotations.
const MAX_UNKNOWN_NAMES: usize = 20;

/// The code of the warnings that KEDA's webhook has too.
const NOT_RELEVANT: &str = "not-relevant";

/// A setting that probably does not do what was meant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// Names the rule, such as `unknown-field`. It stays the same in later versions.
    pub code: &'static str,
    /// The path of the field: `spec.triggers[1].metadata.lagTreshold`, `metadata.annotations[neap.dev/max-wait]`, or
    /// `metadata.annotations[neap.dev/replica-schedule][0]`. The object may lack the last part of it.
    pub field: String,
    /// What happens. It does not repeat the path.
    pub message: String,
    /// What to do about it.
    pub remedy: String,
}

impl Warning {
    fn new(
        code: &'static str,
        field: impl Into<String>,
        message: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self {
            code,
            field: field.into(),
            message: message.into(),
            remedy: remedy.into(),
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Their text already names the field.
        if self.code == NOT_RELEVANT {
            return f.write_str(&self.message);
        }
        write!(f, "{}: {}; {}", self.field, self.message, self.remedy)
    }
}

/// What the caller knows about other objects. By default nothing, and the rules that need it do not apply.
#[derive(Clone, Copy, Debug, Default)]
pub struct Known<'a> {
    /// The references in the object's triggers that lead to no object.
    pub missing_authentications: &'a [AuthenticationRef],
    /// The least time that a pod of the target needs to become ready, from [`neap_api::validate::probe_delay`].
    pub probe_delay: Option<Duration>,
}

/// Returns the warnings for a ScaledObject, with those of [`neap_api::validate::scaled_object_warnings`].
#[must_use]
pub fn scaled_object(object: &ScaledObject, known: Known<'_>) -> Vec<Warning> {
    let remedy = |field| match field {
        "spec.pollingInterval" => "remove it, unless Neap is to poll more often than every 15 s",
        _ => "remove it",
    };
    let mut warnings: Vec<_> = validate::irrelevant_fields(object)
        .into_iter()
        .map(|(field, message)| Warning::new(NOT_RELEVANT, field, message, remedy(field)))
        .collect();
    warnings.extend(annotations::of_scaled_object(object));
    warnings.extend(schedules::of_periods(&object.replica_schedule()));
    warnings.extend(goal::check(object, known.probe_delay));
    warnings.extend(of_triggers(&object.spec.triggers, known));
    // A formula has its own target, and may multiply a ratio with anything.
    if object.spec.scaling_modifiers().is_none() {
        let triggers = examined(&object.spec.triggers);
        warnings.extend(triggers.filter_map(|(path, trigger)| queries::average(&path, trigger)));
    }
    warnings
}

/// Returns the warnings for a ScaledJob.
#[must_use]
pub fn scaled_job(object: &ScaledJob, known: Known<'_>) -> Vec<Warning> {
    let mut warnings =
        annotation_warnings(&[Kind::ScaledJob], object.metadata.annotations.as_ref());
    warnings.extend(of_triggers(&object.spec.triggers, known));
    warnings
}

fn of_triggers(triggers: &[ScaleTrigger], known: Known<'_>) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (index, trigger) in triggers.iter().enumerate() {
        let path = trigger_path(index);
        if index == MAX_TRIGGERS || warnings.len() >= ENOUGH_WARNINGS {
            let message = format!(
                "the search for warnings ends here, after {MAX_TRIGGERS} triggers or {ENOUGH_WARNINGS} warnings"
            );
            let remedy = "check the other triggers in a copy of the object";
            warnings.push(Warning::new("not-examined", path, message, remedy));
            break;
        }
        warnings.extend(fields::unknown_names(&path, trigger));
        warnings.extend(authentication(&path, trigger, known));
        warnings.extend(schedules::of_trigger(&path, trigger));
        warnings.extend(queries::short_window(&path, trigger));
    }
    warnings
}

/// Returns the triggers that are examined, each after its path.
fn examined(triggers: &[ScaleTrigger]) -> impl Iterator<Item = (String, &ScaleTrigger)> {
    (0..MAX_TRIGGERS).map(trigger_path).zip(triggers)
}

fn trigger_path(index: usize) -> String {
    format!("spec.triggers[{index}]")
}

fn authentication(path: &str, trigger: &ScaleTrigger, known: Known<'_>) -> Option<Warning> {
    let reference = trigger.authentication_ref.as_ref()?;
    let (message, remedy) = if reference.name.is_empty() {
        (
            "it is empty, so the trigger has no credentials".to_owned(),
            "name an authentication, or remove authenticationRef",
        )
    } else if known.missing_authentications.contains(reference) {
        (
            format!(
                "there is no {} {:?}, and the trigger fails until there is",
                reference.kind(),
                reference.name
            ),
            "create it, or correct the name or the kind",
        )
    } else {
        return None;
    };
    let field = format!("{path}.authenticationRef.name");
    Some(Warning::new("no-authentication", field, message, remedy))
}

/// Returns a value of the metadata as triggers read it. It is empty if it is missing.
fn value<'a>(trigger: &'a ScaleTrigger, key: &str) -> &'a str {
    trigger.metadata.get(key).map_or("", |value| value.trim())
}

#[cfg(test)]
#[path = "lint_test.rs"]
mod tests;
