//! Tests the reader of the metrics APIs against a fake API server.

use neap_cluster::MetricSubject;
use neap_fakes::ApiServer;
use neap_units::MilliValue;
use neap_units::clock::ManualClock;
use serde_json::json;

use super::*;
use crate::metrics_request::MAX_RESPONSE_BYTES;

const PODS: &str = "/apis/metrics.k8s.io/v1beta1/namespaces/shop/pods";

fn start(own_service: Option<(String, String)>) -> (ApiServer, ManualClock, KubeUsageReader) {
    let (api, client) = ApiServer::new();
    let clock = ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH);
    let reader = KubeUsageReader::new(client, Arc::new(clock.clone()), own_service);
    (api, clock, reader)
}

async fn read(reader: &KubeUsageReader) -> Result<Vec<PodUsage>, UsageError> {
    reader.pod_usage("shop", &"app=web".parse().unwrap()).await
}

#[tokio::test]
async fn values_are_rounded_up_and_absent_ones_are_not_zero() {
    let (api, _, reader) = start(None);
    let at = "2026-11-22T10:00:00Z";
    api.get(
        PODS,
        json!({"items": [
            {"metadata": {"name": "a"}, "timestamp": at, "window": "15.062s", "containers": [
                {"name": "app", "usage": {"cpu": "123456789n", "memory": "2Ki"}},
                {"name": "proxy", "usage": {"cpu": "-1"}},
            ]},
            {"metadata": {"name": "without-time"}, "timestamp": null, "window": "15s", "containers": []},
        ]}),
    );
    let container = |name: &str, cpu: Option<i64>, memory: Option<i64>| ContainerUsage {
        name: name.into(),
        cpu: cpu.map(MilliValue::new),
        memory: memory.map(MilliValue::from_units),
    };
    let expected = PodUsage {
        name: "a".into(),
        at: at.parse().unwrap(),
        window: Duration::from_millis(15_062),
        containers: vec![
            container("app", Some(124), Some(2_048)),
            container("proxy", None, None),
        ],
    };
    assert_eq!(read(&reader).await, Ok(vec![expected]));
    assert!(api.last(PODS).query.ends_with("labelSelector=app%3Dweb"));
    assert_eq!(api.count(API_SERVICE), 0);
}

#[tokio::test(start_paused = true)]
async fn each_failure_says_what_to_do() {
    let (api, _, reader) = start(None);
    let error = async || read(&reader).await.unwrap_err().to_string();
    assert_eq!(
        error().await,
        "this cluster does not serve metrics.k8s.io: install metrics-server"
    );
    api.fail(PODS, 403);
    assert!(error().await.contains("may not list pods.metrics.k8s.io"));
    api.fail(PODS, 503);
    assert!(error().await.contains("kubectl describe apiservice"));
    api.get(PODS, json!({"items": "none"}));
    assert!(error().await.contains("invalid type"));
    api.get(PODS, json!("x".repeat(MAX_RESPONSE_BYTES)));
    assert!(error().await.contains("length limit exceeded"));
    api.silence(PODS);
    assert!(error().await.contains("no response within 10 s"));
}

#[tokio::test]
async fn neap_never_asks_itself() {
    let (api, clock, reader) = start(Some(("neap".into(), "neap-coordinator".into())));
    let served_by = |namespace: &str, name: &str| {
        let service = json!({"namespace": namespace, "name": name});
        api.get(API_SERVICE, json!({"spec": {"service": service}}));
    };
    api.get(PODS, json!({"items": []}));
    api.fail(API_SERVICE, 403);
    assert!(matches!(
        read(&reader).await,
        Err(UsageError::Unavailable(_))
    ));
    served_by("neap", "neap-coordinator");
    for _ in 0..10 {
        assert_eq!(read(&reader).await, Err(UsageError::ServedByNeap));
    }
    assert_eq!((api.count(API_SERVICE), api.count(PODS)), (2, 0));

    served_by("kube-system", "metrics-server");
    clock.advance(SERVER_KNOWN_FOR);
    assert_eq!(read(&reader).await, Ok(Vec::new()));
}

const CUSTOM: &str = "/apis/custom.metrics.k8s.io/v1beta2/namespaces/shop";
const EXTERNAL: &str = "/apis/external.metrics.k8s.io/v1beta1/namespaces/shop";

async fn read_metric(
    reader: &KubeUsageReader,
    name: &str,
    subject: MetricSubject,
) -> Result<Vec<MetricItem>, String> {
    let query = MetricQuery {
        name: name.into(),
        selector: "verb=GET".parse().unwrap(),
        subject,
    };
    reader
        .metric("shop", &"app=web".parse().unwrap(), &query)
        .await
}

fn object(api_version: &str, kind: &str, name: &str) -> MetricSubject {
    MetricSubject::Object {
        api_version: api_version.into(),
        kind: kind.into(),
        name: name.into(),
    }
}

#[tokio::test]
async fn each_kind_of_metric_is_read_at_the_path_of_the_controller() {
    let (api, _, reader) = start(None);
    for (path, plural, kind) in [
        ("/api/v1", "services", "Service"),
        ("/apis/net.io/v1", "ingresses", "Ingress"),
    ] {
        let resource = json!({"name": plural, "singularName": "", "kind": kind, "namespaced": true, "verbs": []});
        api.get(path, json!({"groupVersion": "v1", "resources": [resource]}));
    }
    let preferred = json!({"groupVersion": "net.io/v1", "version": "v1"});
    api.get(
        "/apis/net.io",
        json!({"name": "net.io", "versions": [], "preferredVersion": preferred}),
    );
    let series = "metricLabelSelector=verb%3DGET";
    let of_pods = format!("labelSelector=app%3Dweb&{series}");
    for (subject, base, path, query) in [
        (
            MetricSubject::External,
            EXTERNAL,
            "",
            "labelSelector=verb%3DGET",
        ),
        (MetricSubject::Pods, CUSTOM, "/pods/*", of_pods.as_str()),
        (
            object("", "Service", "web"),
            CUSTOM,
            "/services/web",
            series,
        ),
        (
            object("net.io/v1beta1", "Ingress", "web"),
            CUSTOM,
            "/ingresses.net.io/web",
            series,
        ),
        (
            object("v1", "Namespace", "bank"),
            CUSTOM,
            "/metrics",
            series,
        ),
    ] {
        let path = format!("{base}{path}/a%7Cb%3F");
        api.get(
            &path,
            json!({"items": [{"describedObject": {"name": "web"}, "value": "1500m"}]}),
        );
        let expected = MetricItem {
            object: "web".into(),
            value: MilliValue::new(1_500),
        };
        assert_eq!(
            read_metric(&reader, "a|b?", subject).await,
            Ok(vec![expected])
        );
        assert_eq!(api.last(&path).query, query);
    }
}

#[tokio::test]
async fn an_adapter_without_v1beta2_is_asked_for_it_once() {
    let (api, _, reader) = start(None);
    let path = format!("{CUSTOM}/pods/*/load");
    api.get(&path.replace("v1beta2", "v1beta1"), json!({"items": []}));
    for _ in 0..3 {
        assert_eq!(
            read_metric(&reader, "load", MetricSubject::Pods).await,
            Ok(Vec::new())
        );
    }
    assert_eq!(api.count(&path), 1);
}

#[tokio::test(start_paused = true)]
async fn bad_names_and_bad_answers_of_an_adapter_are_errors() {
    let (api, _, reader) = start(None);
    for (name, subject, field) in [
        ("../bank/load", MetricSubject::External, "metric.name"),
        (
            "load",
            object("v1", "Service", ".."),
            "describedObject.name",
        ),
        (
            "load",
            object("../v1", "Service", "web"),
            "describedObject.apiVersion",
        ),
        (
            "load",
            object("v1", "Servise", "web"),
            "describedObject.kind",
        ),
    ] {
        let error = read_metric(&reader, name, subject).await.unwrap_err();
        assert!(error.starts_with(field), "{error}");
    }
    let path = format!("{EXTERNAL}/load");
    let error = async || {
        read_metric(&reader, "load", MetricSubject::External)
            .await
            .unwrap_err()
    };
    api.fail(&path, 403);
    assert!(
        error()
            .await
            .contains("may not read external.metrics.k8s.io")
    );
    api.fail(&path, 503);
    assert!(error().await.contains("kubectl get apiservices"));
    api.get(&path, json!({"items": [{"value": "1"}, {}]}));
    assert!(error().await.contains("missing field `value`"));
    api.silence(&path);
    assert!(error().await.contains("no response within 10 s"));
}
