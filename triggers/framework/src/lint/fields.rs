//! Trigger types, and the keys of their metadata.
//!
//! The names come from `fields.txt` and not from the registry, because the webhook builds no triggers.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use neap_api::ScaleTrigger;

use super::spelling::{meant, remedy};
use super::{MAX_UNKNOWN_NAMES, Warning, examined, value};

static TYPES: LazyLock<BTreeMap<&str, Names>> = LazyLock::new(|| {
    let lines = include_str!("fields.txt").lines();
    lines
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split_once(':'))
        .map(|(trigger_type, names)| (trigger_type, Names::parse(names)))
        .collect()
});

/// The names that one type reads.
#[derive(Default)]
struct Names {
    keys: Vec<&'static str>,
    /// The keys that nothing can replace.
    required: Vec<&'static str>,
    /// Every key that begins with it is read.
    prefix: Option<&'static str>,
    /// Those that only an authentication can give.
    parameters: Vec<&'static str>,
    /// The keys of each target value and its activation value, such as `listLength` and `activationListLength`.
    thresholds: Vec<[&'static str; 2]>,
}

impl Names {
    fn parse(line: &'static str) -> Self {
        let mut names = Self::default();
        for word in line.split_whitespace() {
            if let Some(parameter) = word.strip_prefix('@') {
                names.parameters.push(parameter);
            } else if let Some(prefix) = word.strip_suffix('*') {
                names.prefix = Some(prefix);
            } else {
                names.required.extend(word.strip_suffix('!'));
                names.keys.push(word.trim_end_matches('!'));
            }
        }
        let pairs = names.keys.iter().filter_map(|activation| {
            let rest = activation.strip_prefix("activation")?;
            let target = names
                .keys
                .iter()
                .find(|key| key.eq_ignore_ascii_case(rest))?;
            Some([*target, *activation])
        });
        names.thresholds = pairs.collect();
        names
    }

    fn has(&self, key: &str) -> bool {
        self.keys.contains(&key) || self.prefix.is_some_and(|prefix| key.starts_with(prefix))
    }

    fn remedy_for(&self, key: &str, trigger: &ScaleTrigger) -> String {
        const REMOVE: &str = "remove it";
        let parameter = key.strip_suffix("FromEnv").unwrap_or(key);
        if self.parameters.contains(&parameter) {
            return format!("give {parameter} in a TriggerAuthentication");
        }
        match key {
            "authenticationRef" | "metricType" | "name" | "useCachedMetrics" => {
                "move it out of metadata, next to type".to_owned()
            }
            "cooldownPeriod" | "idleReplicaCount" | "maxReplicaCount" | "minReplicaCount"
            | "pollingInterval" => "move it to spec".to_owned(),
            // Older versions of KEDA had it in many types.
            "metricName" => REMOVE.to_owned(),
            _ => {
                let keys = self.keys.iter().copied();
                let unused = keys.filter(|name| !trigger.metadata.contains_key(*name));
                let similar = meant(key, unused).or_else(|| self.counterpart(key, trigger));
                remedy(similar, REMOVE)
            }
        }
    }

    /// If `key` is the target or the activation value of another type, returns the unused key for that in this one.
    fn counterpart(&self, key: &str, trigger: &ScaleTrigger) -> Option<&'static str> {
        // These have several targets, and adding one changes what they measure.
        let type_ = trigger.type_.as_str();
        if matches!(type_, "gcp-pubsub" | "rabbitmq")
            || (type_.starts_with("redis-") && type_.ends_with("-streams"))
        {
            return None;
        }
        let mut of_all_types = TYPES.values().flat_map(|names| &names.thresholds);
        let role = of_all_types.find_map(|pair| pair.iter().position(|name| *name == key))?;
        match self.thresholds[..] {
            [pair] if !trigger.metadata.contains_key(pair[role]) => Some(pair[role]),
            _ => None,
        }
    }
}

fn remedy_for_type(unknown: &str) -> String {
    let of_vendor =
        |replacement: &str| format!("it belongs to the vendor Kedify; use {replacement}");
    match unknown {
 "stan" => "KEDA has removed this type for NATS Streaming; move to JetStream, and use nats-jetstream".to_owned(),
 "kedify-http" | "kedify-envoy-http" => of_vendor("an HTTPScaledObject or InterceptorRoute"),
 "kedify-otel" => of_vendor("pod-metric or prometheus"),
 _ if unknown.starts_with("kedify-") => of_vendor("one of the types in the manual"),
 _ => remedy(meant(unknown, TYPES.keys().copied()), "use one of the types in the manual"),
 }
}

/// Warns of an unknown type, or of the keys that the type does not read.
pub(super) fn unknown_names(path: &str, trigger: &ScaleTrigger) -> Vec<Warning> {
    let trigger_type = trigger.type_.as_str();
    let Some(names) = TYPES.get(trigger_type) else {
        return vec![Warning::new(
            "unknown-type",
            format!("{path}.type"),
            format!("there is no trigger type {trigger_type:?}"),
            remedy_for_type(trigger_type),
        )];
    };
    let unknown = trigger.metadata.keys().filter(|key| !names.has(key));
    let warn = |key: &String| {
        Warning::new(
            "unknown-field",
            format!("{path}.metadata.{key}"),
            format!("{trigger_type} has no such field in its metadata, and ignores it"),
            names.remedy_for(key, trigger),
        )
    };
    unknown.take(MAX_UNKNOWN_NAMES).map(warn).collect()
}

/// Returns the fields that `triggers` lack, of those that only the metadata can give.
///
/// It is for callers that do not [build](crate::build) the triggers, which reports these and more as errors.
#[must_use]
pub fn missing_fields(triggers: &[ScaleTrigger]) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (path, trigger) in examined(triggers) {
        let names = TYPES.get(trigger.type_.as_str());
        let required = names.into_iter().flat_map(|names| &names.required);
        for key in required.filter(|key| value(trigger, key).is_empty()) {
            warnings.push(Warning::new(
                "missing-field",
                format!("{path}.metadata.{key}"),
                format!("{} does not work without it", trigger.type_),
                "give it a value",
            ));
        }
    }
    warnings
}
