//! Names the objects that Neap treats differently from KEDA on purpose. These notes never fail a check.

use std::io::{self, Write};

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::api::DynamicObject;
use neap_client::inventory::setting;
use serde_json::Value;

use super::restore::full_name;

const SCRAPERS: &str = "a scraper without a token gets no keda_* series about your objects from Neap, so alerts on them \
    go quiet. Set podMonitor.enabled, or give the scraper a bearer token whose user may get ScaledObjects in all \
    namespaces (docs/operate/monitoring.md)";

/// Seconds between two queries of KEDA's HPA.
const HPA_PERIOD: i64 = 15;

/// The types to which `polling.metered` applies.
const METERED: [&str; 5] = [
    "aws-cloudwatch",
    "azure-monitor",
    "datadog",
    "github-runner",
    "new-relic",
];

/// An entry of docs/migrate/differences.md whose objects can be recognised.
struct Difference {
    kind: &'static str,
    affects: fn(&Value) -> bool,
    text: &'static str,
}

const DIFFERENCES: &[Difference] = &[
    Difference {
        kind: "ScaledObject",
        affects: |object| {
            let status = &object["status"];
            status["hpaName"].is_null()
                && any(&status["conditions"], |one| {
                    one["reason"] == "ScaledObjectCheckFailed"
                })
        },
        text: "Neap enforces the minimum and the maximum even if the triggers have never worked, and KEDA has no HPA",
    },
    Difference {
        kind: "ScaledObject",
        affects: |object| object["spec"]["idleReplicaCount"].as_i64() > Some(0),
        text: "Neap keeps an idle count above zero, which KEDA's HPA raises to the minimum",
    },
    Difference {
        kind: "ScaledObject",
        affects: |object| {
            object["spec"]["fallback"].is_object()
                || has_trigger(object, |one| one["type"] == "cron")
        },
        text: "Neap scales to the exact count of a cron trigger or a fallback, where the HPA stays within its tolerance",
    },
    Difference {
        kind: "ScaledObject",
        affects: |object| object["spec"]["advanced"]["scalingModifiers"]["formula"].is_string(),
        text: "Neap counts a negative formula as 0, and does not scale to zero while a formula fails",
    },
    Difference {
        kind: "ScaledObject",
        affects: |object| {
            has_long_interval(object)
                && has_trigger(object, |one| is_cached(one) && one["metricType"] == "Value")
        },
        text: "Neap applies a cached Value metric once, where the HPA applies it at each sync",
    },
    Difference {
        kind: "ScaledObject",
        affects: |object| {
            has_long_interval(object)
                && has_trigger(object, |one| {
                    !is_cached(one) && METERED.iter().any(|name| one["type"] == *name)
                })
        },
        text: "Neap queries a billed API every 30 s by default (polling.metered), where the HPA does every 15 s",
    },
    Difference {
        kind: "ScaledJob",
        affects: |object| object["spec"]["scalingStrategy"]["strategy"] == "custom",
        text: "Neap counts pending Jobs in full with the strategy custom",
    },
    Difference {
        kind: "CloudEventSource",
        affects: |_| true,
        text: "Neap sends a CloudEventSource only the events of its own namespace",
    },
];

/// Applies only with `polling.asInKeda=false`.
const OWN_PACE: &Difference = &Difference {
    kind: "ScaledObject",
    affects: |object| {
        let spec = &object["spec"];
        let can_rest =
            spec["minReplicaCount"].as_i64() < Some(1) || spec["idleReplicaCount"].is_number();
        has_trigger(object, is_cached)
            || (can_rest && spec["pollingInterval"].as_i64() > Some(HPA_PERIOD))
    },
    text: "polling.asInKeda is false, so pollingInterval and useCachedMetrics act differently than in KEDA",
};

/// Prints each difference that affects some of `objects`, with their names.
pub(super) fn write(
    objects: &[DynamicObject],
    coordinators: &[StatefulSet],
    out: &mut dyn Write,
) -> io::Result<()> {
    writeln!(out, "Note: {SCRAPERS}.")?;
    let has_own_pace = coordinators
        .iter()
        .any(|one| setting(one, "NEAP_POLLING_AS_IN_KEDA") == Some("false"));
    for Difference {
        kind,
        affects,
        text,
    } in DIFFERENCES.iter().chain(has_own_pace.then_some(OWN_PACE))
    {
        let affected = objects.iter().filter(|object| {
            object
                .types
                .as_ref()
                .is_some_and(|types| types.kind == *kind)
                && affects(&object.data)
        });
        let names: Vec<_> = affected.map(full_name).collect();
        if !names.is_empty() {
            writeln!(out, "Note: {text} (docs/migrate/differences.md):")?;
            writeln!(out, "  {}", names.join("\n  "))?;
        }
    }
    Ok(())
}

/// KEDA's default is long too.
fn has_long_interval(object: &Value) -> bool {
    object["spec"]["pollingInterval"]
        .as_i64()
        .is_none_or(|seconds| seconds > HPA_PERIOD)
}

fn is_cached(trigger: &Value) -> bool {
    trigger["useCachedMetrics"] == true
}

fn has_trigger(object: &Value, matches: fn(&Value) -> bool) -> bool {
    any(&object["spec"]["triggers"], matches)
}

fn any(array: &Value, matches: fn(&Value) -> bool) -> bool {
    array.as_array().into_iter().flatten().any(matches)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn notes(mut object: Value, as_in_keda: &str) -> String {
        object["apiVersion"] = json!("keda.sh/v1alpha1");
        object["kind"] = json!("ScaledObject");
        object["metadata"] = json!({"namespace": "shop", "name": "web"});
        let env = json!([{"name": "NEAP_POLLING_AS_IN_KEDA", "value": as_in_keda}]);
        let pod = json!({"spec": {"containers": [{"name": "coordinator", "env": env}]}});
        let coordinator = json!({"spec": {"selector": {}, "template": pod}});
        let mut out = Vec::new();
        write(
            &[serde_json::from_value(object).unwrap()],
            &[serde_json::from_value(coordinator).unwrap()],
            &mut out,
        )
        .unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn an_ordinary_object_gets_only_the_note_about_scrapers() {
        let spec =
            json!({"pollingInterval": 60, "idleReplicaCount": 0, "triggers": [{"type": "kafka"}]});
        assert_eq!(
            notes(json!({"spec": spec}), "true"),
            format!("Note: {SCRAPERS}.\n")
        );
    }

    #[test]
    fn an_affected_object_is_named_below_its_difference() {
        let failed = json!({"conditions": [{"reason": "ScaledObjectCheckFailed"}]});
        for (object, part) in [
            (json!({"status": failed}), "never worked"),
            (json!({"spec": {"idleReplicaCount": 1}}), "idle count"),
            (json!({"spec": {"fallback": {}}}), "exact count"),
            (
                json!({"spec": {"triggers": [{"type": "datadog"}]}}),
                "billed",
            ),
            (json!({"spec": {"pollingInterval": 60}}), "asInKeda"),
        ] {
            let text = notes(object, "false");
            let lines: Vec<_> = text.lines().collect();
            assert!(
                matches!(lines[..], [_, note, name] if note.contains(part) && name.ends_with("shop/web")),
                "{text}"
            );
        }
    }
}
