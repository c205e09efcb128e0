//! `pod-metric` triggers, and the `prometheus` triggers that could be one.

use super::{assert_clean, assert_finds, lint, object, outline};

fn scaled_object(minimum: u8, trigger_type: &str, metadata: &str) -> String {
    let trigger = format!("{{type: {trigger_type}, metadata: {{threshold: '8', {metadata}}}}}");
    let spec = format!(
        "{{scaleTargetRef: {{name: web}}, minReplicaCount: {minimum}, triggers: [{trigger}]}}"
    );
    object("keda.sh/v1alpha1", "ScaledObject", "web", &spec)
}

/// `pod` has more fields of the pod's spec.
fn with_target(metadata: &str, annotations: &str, pod: &str) -> String {
    let containers = "[{name: app, ports: [{containerPort: 8000, name: http}, {containerPort: 53, protocol: UDP}]}]";
    let template = format!(
        "{{metadata: {{annotations: {{{annotations}}}}}, spec: {{containers: {containers}, {pod}}}}}"
    );
    scaled_object(1, "pod-metric", metadata)
        + &object(
            "apps/v1",
            "Deployment",
            "web",
            &format!("{{template: {template}}}"),
        )
}

#[test]
fn the_fields_and_the_minimum_are_checked() {
    let own = |minimum, metadata| scaled_object(minimum, "pod-metric", metadata);
    assert_clean(&own(1, "preset: vllm"));
    assert_clean(&own(0, "preset: vllm, podSelector: app=gateway"));
    assert_finds(&own(0, "preset: vllm"), "Error invalid 4", "1 or more");
    assert_finds(
        &own(1, "port: http, query: busy"),
        "Error invalid-trigger 4",
        "sum(...)",
    );
    assert_finds(
        &own(1, "port: http, query: avg(busy)"),
        "Warning average-of-average 4",
        "metricType: Value",
    );
    for preset in neap_triggers::POD_METRIC_PRESETS {
        assert_clean(&scaled_object(
            1,
            "pod-metric",
            &format!("preset: {}", preset.name),
        ));
    }
}

#[test]
fn the_pods_of_the_target_must_allow_the_port_and_the_path() {
    const LOOPBACK: &str = "neap.dev/metrics-loopback-ports: '9901, 8000'";
    const PATHS: &str = "neap.dev/metrics-paths: '/a, /stats?all'";
    const SIDECAR: &str =
        "initContainers: [{name: proxy, restartPolicy: Always, ports: [{containerPort: 9901}]}]";
    for (metadata, annotations, pod) in [
        ("preset: vllm", "", ""),
        ("preset: vllm, port: http", "", ""),
        ("preset: vllm, path: '/stats?all'", PATHS, ""),
        ("preset: envoy", LOOPBACK, ""),
        ("preset: envoy", "", SIDECAR),
        ("preset: envoy, podSelector: app=gateway", "", ""),
        ("preset: envoy", "prometheus.io/port: '9901'", ""),
        ("preset: istio", "", ""),
    ] {
        assert_clean(&with_target(metadata, annotations, pod));
    }
    let (port, path) = ("Warning port-not-allowed 4", "Warning path-not-allowed 4");
    for (metadata, annotations, pod, expected, remedy) in [
        ("preset: envoy", "", "", port, "add a containerPort"),
        (
            "preset: vllm, port: '53'",
            "",
            "",
            port,
            "add a containerPort",
        ),
        ("preset: vllm, port: metrics", "", "", port, "this name"),
        (
            "preset: envoy",
            LOOPBACK,
            "hostNetwork: true",
            port,
            "remove the annotation",
        ),
        (
            "preset: vllm, path: /stats",
            PATHS,
            "",
            path,
            "neap.dev/metrics-paths",
        ),
    ] {
        assert_finds(&with_target(metadata, annotations, pod), expected, remedy);
    }
}

#[test]
fn scaling_in_cannot_rank_pods_by_the_preset_for_sidekiq() {
    const OWN_WORK: &str = "count(sidekiq_running_job_runtime_seconds > 0) or vector(0)";
    let ranked = |triggers: &[&str]| {
        let trigger =
            |fields| format!("{{type: pod-metric, metadata: {{threshold: '8', {fields}}}}},");
        let triggers: String = triggers.iter().map(trigger).collect();
        let spec = format!(
            "{{scaleTargetRef: {{name: web}}, minReplicaCount: 1, triggers: [{triggers}]}}"
        );
        object("keda.sh/v1alpha1", "ScaledObject", "web", &spec).replace(
            "metadata: {name: web}",
            "metadata: {name: web, annotations: {neap.dev/scale-in: idle-only}}",
        )
    };
    let (sidekiq, others) = ("preset: sidekiq", "preset: puma, podSelector: app=api");
    for triggers in [&[sidekiq][..], &[others, sidekiq]] {
        assert_finds(
            &ranked(triggers),
            "Warning same-work-on-all-pods 4",
            OWN_WORK,
        );
    }
    assert_clean(&ranked(&[
        &format!("port: '9394', query: '{OWN_WORK}'"),
        sidekiq,
    ]));
    assert_clean(&ranked(&[&format!("{sidekiq}, query: '{OWN_WORK}'")]));
    assert_clean(&ranked(&["preset: sidekiq, podSelector: app=exporter"]));
}

#[test]
fn a_query_of_the_targets_own_pods_gets_a_hint() {
    let prometheus = |minimum, query: &str| {
        scaled_object(
            minimum,
            "prometheus",
            &format!("serverAddress: 'http://prometheus', query: '{query}'"),
        )
    };
    for (minimum, query, remedy) in [
        (1, "sum(vllm:num_requests_waiting)", "preset: vllm"),
        (
            1,
            r#"sum(rate(requests_total{app="web"}[1m]))"#,
            "without the labels",
        ),
        (
            1,
            r#"sum(sidekiq_jobs_waiting_count{queue="mail"})"#,
            "without the labels",
        ),
        (0, r#"sum(busy{pod=~"web-.*"})"#, "minimum of 1"),
    ] {
        assert_finds(
            &prometheus(minimum, query),
            "Hint could-be-pod-metric 4",
            remedy,
        );
    }
    for query in [
        "vector(1)",
        r#"sum(rate(istio_requests_total{reporter="source"}[1m]))"#,
        r#"sum(busy{app="other"})"#,
        r#"sum(busy{app="web"}) + sum(jobs)"#,
        r#"sum(busy{app="web"} offset 1h)"#,
        r#"sum(app:busy:sum{app="web"})"#,
        r#"sum(rate(nginx_ingress_controller_requests{service="web"}[1m]))"#,
    ] {
        assert_clean(&prometheus(1, query));
    }
}

#[test]
fn a_hint_does_not_turn_a_placeholder_into_a_finding() {
    let metadata =
        r#"serverAddress: 'http://prometheus', query: 'sum(busy{app="web",zone="$ZONE"})'"#;
    let findings = lint(&[("a.yaml", &scaled_object(1, "prometheus", metadata))]);
    assert_eq!(outline(&findings), ["Hint could-be-pod-metric 4"]);
}
