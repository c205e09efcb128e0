use serde_json::{Value, json};

use super::*;

fn trigger(trigger_type: &str, metadata: Value) -> Value {
    json!({"type": trigger_type, "metadata": metadata})
}

fn queue() -> Value {
    trigger("kafka", json!({"topic": "orders"}))
}

fn prometheus(query: &str, threshold: &str) -> Value {
    trigger(
        "prometheus",
        json!({"query": query, "threshold": threshold}),
    )
}

/// Returns a manifest that is both a ScaledObject and a ScaledJob.
fn manifest(annotations: Value, mut spec: Value) -> Value {
    spec["scaleTargetRef"] = json!({"name": "web"});
    spec["jobTargetRef"] = json!({"template": {}});
    json!({"metadata": {"name": "web", "annotations": annotations}, "spec": spec})
}

fn warnings(manifest: Value, known: Known<'_>) -> Vec<Warning> {
    scaled_object(&serde_json::from_value(manifest).unwrap(), known)
}

fn of_trigger(trigger: Value) -> Vec<Warning> {
    let spec = json!({"triggers": [trigger]});
    warnings(manifest(json!({}), spec), Known::default())
}

fn of_job(annotations: Value, trigger: Value) -> Vec<Warning> {
    let manifest = manifest(annotations, json!({"triggers": [trigger]}));
    scaled_job(&serde_json::from_value(manifest).unwrap(), Known::default())
}

fn codes(warnings: &[Warning]) -> Vec<&str> {
    warnings.iter().map(|warning| warning.code).collect()
}

#[track_caller]
fn only(mut warnings: Vec<Warning>) -> Warning {
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    warnings.remove(0)
}

#[test]
fn a_misspelt_field_of_a_drivers_type_is_named() {
    assert_eq!(
        only(of_trigger(trigger("kafka", json!({"lagTreshold": "5"})))).to_string(),
        "spec.triggers[0].metadata.lagTreshold: kafka has no such field in its metadata, and ignores it; \
         did you mean lagThreshold?"
    );
}

#[test]
fn a_field_in_the_wrong_place_is_told_where_it_belongs() {
    for (trigger_type, key, remedy) in [
        ("cpu", "metricType", "move it out of metadata, next to type"),
        ("redis", "pollingInterval", "move it to spec"),
        (
            "datadog",
            "apiKey",
            "give apiKey in a TriggerAuthentication",
        ),
        (
            "datadog",
            "apiKeyFromEnv",
            "give apiKey in a TriggerAuthentication",
        ),
        ("azure-app-insights", "metricName", "remove it"),
        ("cron", "colour", "remove it"),
        ("rabbitmq", "threshold", "remove it"),
        ("redis-streams", "threshold", "remove it"),
        (
            "azure-servicebus",
            "queueLength",
            "did you mean messageCount?",
        ),
        (
            "kafka",
            "activationListLength",
            "did you mean activationLagThreshold?",
        ),
    ] {
        let warning = only(of_trigger(trigger(trigger_type, json!({key: "a"}))));
        assert_eq!((warning.code, &*warning.remedy), ("unknown-field", remedy));
    }
}

#[test]
fn aliases_variables_and_open_lists_of_keys_are_known() {
    for (trigger_type, key) in [
        ("datadog", "queryValue"),
        ("redis", "passwordFromEnv"),
        ("aws-sqs-queue", "awsSecretAccessKeyFromEnv"),
        ("sumologic", "query.A"),
        ("external", "anything"),
        ("external-push", "anything"),
    ] {
        assert_eq!(of_trigger(trigger(trigger_type, json!({key: "a"}))), []);
    }
}

#[test]
fn an_unknown_type_gets_the_one_that_was_meant() {
    for (written, remedy) in [
        ("prometeus", "did you mean prometheus?"),
        ("postgres", "did you mean postgresql?"),
        ("sqs", "did you mean aws-sqs-queue?"),
        ("weather", "use one of the types in the manual"),
    ] {
        let warning = only(of_trigger(trigger(written, json!({"a": "b"}))));
        assert_eq!(warning.field, "spec.triggers[0].type");
        assert_eq!((warning.code, &*warning.remedy), ("unknown-type", remedy));
    }
}

#[test]
fn a_field_is_missing_only_if_nothing_else_can_give_it() {
    let missing = |trigger| missing_fields(&[serde_json::from_value(trigger).unwrap()]);
    let warning = only(missing(trigger("redis", json!({"listName": " "}))));
    assert_eq!(warning.field, "spec.triggers[0].metadata.listName");
    assert_eq!(missing(trigger("aws-sqs-queue", json!({}))), []);
    assert_eq!(missing(trigger("external-push", json!({}))), []);
}

#[test]
fn annotations_that_only_look_right_are_named() {
    let of_key = |key: &str| {
        let spec = json!({"triggers": [queue()]});
        warnings(manifest(json!({key: "1"}), spec), Known::default())
    };
    for (key, remedy) in [
        ("neap.dev/maxwait", "did you mean neap.dev/max-wait?"),
        ("neap.io/max-wait", "did you mean neap.dev/max-wait?"),
        ("keda.sh/paused", "did you mean autoscaling.keda.sh/paused?"),
        (
            "autoscaling.keda.sh/pause",
            "did you mean autoscaling.keda.sh/paused?",
        ),
        ("neap.dev/colour", "remove it"),
        (
            "neap.dev/allowed-hosts",
            "remove it, or set it on an authentication",
        ),
    ] {
        let warning = only(of_key(key));
        assert_eq!(warning.field, format!("metadata.annotations[{key}]"));
        assert_eq!(warning.remedy, remedy);
    }
    for key in [
        "autoscaling.keda.sh/paused-replicas",
        "example.com/paused",
        "keda.example.com/team",
        "paused",
    ] {
        assert_eq!(of_key(key), []);
    }
}

#[test]
fn the_scaled_object_of_a_route_has_its_annotations() {
    let annotations = json!({"neap.dev/probe-pods": "false"});
    let mut object = manifest(annotations, json!({"triggers": [queue()]}));
    let found = warnings(object.clone(), Known::default());
    assert_eq!(codes(&found), ["misplaced-annotation"]);
    object["metadata"]["ownerReferences"] = json!([{"apiVersion": "http.keda.sh/v1alpha1", "kind": "HTTPScaledObject", "name": "web", "uid": "1"}]);
    assert_eq!(warnings(object, Known::default()), []);
}

#[test]
fn a_scaled_job_has_other_annotations_and_no_metric_type() {
    assert_eq!(
        only(of_job(json!({"neap.dev/max-wait": "5s"}), queue())).to_string(),
        "metadata.annotations[neap.dev/max-wait]: it has no effect on a ScaledJob; remove it, or set it on a ScaledObject"
    );
    let own = json!({"autoscaling.keda.sh/paused": "true", "neap.dev/last-job-number": "7"});
    assert_eq!(of_job(own, prometheus("avg(a)", "5")), []);
    let misspelt = trigger("kafka", json!({"topik": "a"}));
    assert_eq!(codes(&of_job(json!({}), misspelt)), ["unknown-field"]);
}

#[test]
fn a_reference_to_no_authentication_is_named() {
    let missing = [AuthenticationRef {
        name: "login".to_owned(),
        kind: None,
    }];
    let of_reference = |reference| {
        let mut trigger = queue();
        trigger["authenticationRef"] = reference;
        let known = Known {
            missing_authentications: &missing,
            ..Known::default()
        };
        warnings(manifest(json!({}), json!({"triggers": [trigger]})), known)
    };
    assert_eq!(
        only(of_reference(json!({"name": "login"}))).to_string(),
        "spec.triggers[0].authenticationRef.name: there is no TriggerAuthentication \"login\", and the trigger \
         fails until there is; create it, or correct the name or the kind"
    );
    assert_eq!(
        codes(&of_reference(json!({"name": ""}))),
        ["no-authentication"]
    );
    let of_cluster = json!({"name": "login", "kind": "ClusterTriggerAuthentication"});
    assert_eq!(of_reference(of_cluster), []);
}

#[test]
fn an_average_needs_the_metric_type_value() {
    for (mut trigger, field) in [
        (prometheus("sum(busy) / sum(workers)", "0.7"), "query"),
        (prometheus("avg(busy)", "1"), "query"),
        (
            trigger(
                "new-relic",
                json!({"nrql": "SELECT average(duration) FROM Span"}),
            ),
            "nrql",
        ),
        (
            trigger("aws-cloudwatch", json!({"metricName": "CPUUtilization"})),
            "metricName",
        ),
        (
            trigger(
                "aws-cloudwatch",
                json!({"metricName": "Latency", "metricStat": "p99.9"}),
            ),
            "metricStat",
        ),
        (
            trigger("azure-monitor", json!({"metricName": "Percentage CPU"})),
            "metricName",
        ),
        (
            trigger(
                "gcp-stackdriver",
                json!({"alignmentReducer": "percentile_95"}),
            ),
            "alignmentReducer",
        ),
    ] {
        let warning = only(of_trigger(trigger.clone()));
        assert_eq!(warning.code, "average-of-average");
        assert_eq!(warning.field, format!("spec.triggers[0].metadata.{field}"));
        trigger["metricType"] = json!("Value");
        assert_eq!(of_trigger(trigger), []);
    }
}

#[test]
fn totals_computed_replicas_and_inputs_of_a_formula_suit_average_value() {
    assert_eq!(of_trigger(prometheus("sum(rate(hits[1m]))", "5")), []);
    assert_eq!(of_trigger(prometheus("sum(work) / slots", "1.0")), []);
    let depth =
        json!({"metricName": "ApproximateNumberOfMessagesVisible", "metricStat": "Average"});
    assert_eq!(of_trigger(trigger("aws-cloudwatch", depth)), []);
    let spec = json!({
        "advanced": {"scalingModifiers": {"formula": "a * 2", "target": "1"}},
        "triggers": [prometheus("avg(busy)", "5")],
    });
    assert_eq!(warnings(manifest(json!({}), spec), Known::default()), []);
}

#[test]
fn a_rate_needs_two_scrapes() {
    let found = of_trigger(prometheus("sum(rate(hits[20s]))", "5"));
    assert_eq!(codes(&found), ["short-rate-window"]);
    assert_eq!(of_trigger(prometheus("sum(rate(hits[30s]))", "5")), []);
}

#[test]
fn windows_are_examined_in_triggers_and_in_periods() {
    let window = |end| json!({"start": "0 9 * * 2-4", "end": end, "timezone": "UTC"});
    let periods = json!([window("0 17 * * 2-4"), window("0 17 31 6 *")]).to_string();
    let triggers = ["0 17 * * *", "0 17 * * 2-4", "later"].map(|end| trigger("cron", window(end)));
    let object = manifest(
        json!({"neap.dev/replica-schedule": periods}),
        json!({"triggers": triggers}),
    );
    let found = warnings(object, Known::default());
    assert_eq!(codes(&found), ["never-open", "unequal-days"]);
    assert_eq!(
        found[0].field,
        "metadata.annotations[neap.dev/replica-schedule][1]"
    );
    assert_eq!(found[1].field, "spec.triggers[0].metadata.end");
    assert!(
        found[1]
            .message
            .contains("from Thursday 09:00 until Monday 17:00")
    );
    assert_eq!(found[1].remedy, "did you mean end \"0 17 * * 2-4\"?");
}

#[test]
fn a_goal_applies_to_queues_or_to_the_only_polled_trigger() {
    let goal = json!({"neap.dev/max-wait": "10s"});
    let timed = json!({"neap.dev/max-wait": "10s", "neap.dev/time-per-message": "1s"});
    let applies_to = |annotations: &Value, spec| {
        let object = serde_json::from_value(manifest(annotations.clone(), spec)).unwrap();
        goal_triggers(&object).map_err(|warning| warning.remedy)
    };
    let (rows, cpu) = (trigger("mysql", json!({})), trigger("cpu", json!({})));
    let route = trigger("external-push", json!({"interceptorRoute": "web"}));
    assert_eq!(
        applies_to(&goal, json!({"triggers": [rows, queue()]})),
        Ok(vec![1])
    );
    assert_eq!(
        applies_to(&timed, json!({"triggers": [cpu, route, rows]})),
        Ok(vec![2])
    );
    assert_eq!(
        applies_to(&json!({}), json!({"triggers": [queue()]})),
        Ok(vec![])
    );
    let [vllm, nginx] =
        ["vllm", "nginx"].map(|name| trigger("pod-metric", json!({"preset": name})));
    let own = trigger(
        "pod-metric",
        json!({"waitingQuery": "a", "completedQuery": "b"}),
    );
    assert_eq!(
        applies_to(&goal, json!({"triggers": [vllm, nginx, own]})),
        Ok(vec![0, 2])
    );
    let formula = json!({"scalingModifiers": {"formula": "a", "target": "1"}});
    for (annotations, spec, remedy) in [
        (
            &timed,
            json!({"triggers": [nginx]}),
            "give the pod-metric trigger a waitingQuery and a completedQuery",
        ),
        (
            &goal,
            json!({"triggers": [rows]}),
            "if the polled trigger counts messages, set neap.dev/time-per-message",
        ),
        (&timed, json!({"triggers": [rows, rows]}), "remove it"),
        (
            &goal,
            json!({"triggers": [queue()], "advanced": formula}),
            "remove it or scalingModifiers",
        ),
    ] {
        assert_eq!(applies_to(annotations, spec), Err(remedy.to_owned()));
    }
}

#[test]
fn a_goal_that_cannot_be_met_is_named() {
    let check = |annotations, mut spec: Value, probe_seconds: Option<u64>, expected: &[&str]| {
        spec["triggers"] = json!([queue()]);
        let known = Known {
            probe_delay: probe_seconds.map(Duration::from_secs),
            ..Known::default()
        };
        let object = manifest(annotations, spec);
        assert_eq!(
            codes(&warnings(object.clone(), known)),
            expected,
            "{object}"
        );
    };
    let goal = |wait: &str| json!({"neap.dev/max-wait": wait});
    check(goal("10s"), json!({}), None, &[]);
    check(goal("10s"), json!({"pollingInterval": 10}), Some(5), &[]);
    check(
        goal("10s"),
        json!({"pollingInterval": 11}),
        None,
        &["goal-below-polling"],
    );
    let slow_at_zero =
        json!({"neap.dev/max-wait": "10s", "neap.dev/polling-interval-at-zero": "60"});
    check(
        slow_at_zero.clone(),
        json!({}),
        None,
        &["goal-below-polling"],
    );
    check(slow_at_zero, json!({"minReplicaCount": 1}), Some(20), &[]);
    check(goal("10s"), json!({}), Some(20), &["goal-below-start"]);
    let idle = json!({"minReplicaCount": 2, "idleReplicaCount": 0});
    check(goal("500ms"), idle, None, &["goal-below-start"]);
    let alone = json!({"neap.dev/time-per-message": "1s"});
    check(alone, json!({}), None, &["goal-without-effect"]);
    let alone = json!({"neap.dev/pod-concurrency": "4"});
    check(alone, json!({}), None, &["goal-without-effect"]);
}

#[test]
fn a_goal_is_checked_against_what_its_source_counts_and_how_late() {
    let (unstated, late) = ("goal-without-concurrency", "goal-below-delay");
    for (trigger_type, fields, mut expected) in [
        ("azure-queue", json!({}), vec![unstated]),
        (
            "azure-queue",
            json!({"queueLengthStrategy": "visibleonly"}),
            vec![],
        ),
        ("gcp-pubsub", json!({}), vec![unstated, late]),
        ("gcp-cloudtasks", json!({}), vec![unstated, late]),
        ("aws-sqs-queue", json!({}), vec![]),
        (
            "redis",
            json!({"listName": "dramatiq:default"}),
            vec![unstated],
        ),
        ("redis", json!({"listName": "celery"}), vec![]),
    ] {
        let spec = json!({"triggers": [trigger(trigger_type, fields)]});
        let mut goal = json!({"neap.dev/max-wait": "30s", "neap.dev/time-per-message": "1s"});
        let found = warnings(manifest(goal.clone(), spec.clone()), Known::default());
        assert_eq!(codes(&found), expected, "{spec}");

        goal["neap.dev/pod-concurrency"] = json!("16");
        expected.retain(|code| *code != unstated);
        let found = warnings(manifest(goal, spec.clone()), Known::default());
        assert_eq!(codes(&found), expected, "{spec}");
    }
}

#[test]
fn the_warnings_of_admission_keep_their_text() {
    let spec = json!({"minReplicaCount": 1, "cooldownPeriod": 5, "triggers": [queue()]});
    let object = serde_json::from_value(manifest(json!({}), spec)).unwrap();
    let warning = only(scaled_object(&object, Known::default()));
    assert_eq!(warning.field, "spec.cooldownPeriod");
    assert_eq!(
        validate::scaled_object_warnings(&object),
        [warning.to_string()]
    );
}

#[test]
fn the_work_for_a_huge_object_is_limited() {
    let keys = (0..50).map(|number| (format!("key{number}"), "a"));
    let metadata = json!(keys.collect::<std::collections::BTreeMap<_, _>>());
    for (trigger, before, last) in [
        (
            trigger("cpu", metadata),
            ENOUGH_WARNINGS,
            "spec.triggers[5]",
        ),
        (queue(), 0, "spec.triggers[100]"),
    ] {
        let spec = json!({"triggers": vec![trigger; 1000]});
        let mut found = warnings(manifest(json!({}), spec), Known::default());
        let end = only(found.split_off(before));
        assert_eq!((end.code, &*end.field), ("not-examined", last));
    }
}
