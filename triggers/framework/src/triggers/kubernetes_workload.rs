//! The `kubernetes-workload` trigger: the number of pods in the namespace that match a selector.

use neap_api::Selector;
use neap_connect::FieldError;
use neap_units::MilliValue;

use crate::built::{Activation, BuiltTrigger, Source, Workload};
use crate::config::TriggerConfig;
use crate::external_metric::{external_kind, external_metric};
use crate::metadata::{self, Field};
use crate::registry::BuildResult;

/// Maximum length of `podSelector` in bytes. It is compared with the labels of every pod in the namespace.
const MAX_SELECTOR: usize = 4096;

const FIELDS: &[Field] = &[
    Field::text("podSelector").required(),
    Field::float("value").or_default("0"),
    Field::float("activationValue").or_default("0"),
    Field::boolean("groupByNode").or_default("false"),
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let (settings, mut errors) = metadata::read(&[FIELDS], config);
    let kind = external_kind(config, &mut errors);
    let value = settings.float("value");
    if value <= 0.0
        && !config.as_metric_source
        && !errors.iter().any(|error| error.field == "value")
    {
        let allowed = "it must be a number greater than 0";
        errors.push(match config.metadata.get("value") {
            Some(given) if !given.trim().is_empty() => FieldError::invalid("value", given, allowed),
            _ => FieldError::missing("value", allowed),
        });
    }
    let selector = pod_selector(settings.text("podSelector"));
    errors.extend(selector.as_ref().err().cloned());
    let (Ok(selector), true) = (selector, errors.is_empty()) else {
        return Err(errors);
    };
    let namespace = config.object.namespace.clone();
    let metrics = external_metric(
        config,
        kind,
        &format!("workload-{namespace}"),
        MilliValue::from_metric_f64(value),
    );
    let source = Source::Workload(Workload {
        selector,
        namespace,
        group_by_node: settings.boolean("groupByNode"),
    });
    let activation = Activation::Above(settings.float("activationValue"));
    Ok(BuiltTrigger::new(
        "kubernetes-workload",
        config,
        metrics,
        activation,
        source,
        settings,
    ))
}

/// Parses the field `podSelector`.
pub(super) fn pod_selector(text: &str) -> Result<Selector, FieldError> {
    let invalid = |allowed| FieldError::invalid("podSelector", text, allowed);
    if text.len() > MAX_SELECTOR {
        return Err(invalid(format!(
            "it must have at most {MAX_SELECTOR} bytes"
        )));
    }
    Selector::parse(text).map_err(|error| {
        let reason = error.reason;
        invalid(format!(
            "it must be a label selector such as app=demo, app!=demo, app in (a, b), !app or rank>3: {reason}"
        ))
    })
}
