//! Tests the reader of the metrics APIs against a fake API server.

use neap_cluster::MetricSubject;
use neap_fakes::ApiServer;
use neap_kube_access::metrics_request::MAX_RESPONSE_BYTES;
use neap_units::MilliValue;
use neap_units::clock::ManualClock;
use serde_json::json;

use super::*;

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
        selector: "verb=GET".into(),
        subject,
    };
    reader
        .metric("shop", &"app=web".parse().unwrap(), &query)
        .await
}

fn serve_group(api: &ApiServer, group: &str, versions: &[&str], preferred: &str) {
    let entry =
        |version: &str| json!({"groupVersion": format!("{group}/{version}"), "version": version});
    let versions: Vec<_> = versions.iter().copied().map(entry).collect();
    let body = json!({"name": group, "versions": versions, "preferredVersion": entry(preferred)});
    api.get(&format!("/apis/{group}"), body);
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
    serve_group(&api, "net.io", &["v1"], "v1");
    serve_group(&api, "custom.metrics.k8s.io", &["v1beta2"], "v1beta2");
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
        let letter = if base == EXTERNAL { "a" } else { "A" };
        let path = format!("{base}{path}/{letter}%7Cb%3F");
        api.get(
            &path,
            json!({"items": [{"describedObject": {"name": "web"}, "value": "1500m"}]}),
        );
        let expected = MetricItem {
            object: "web".into(),
            value: MilliValue::new(1_500),
        };
        assert_eq!(
            read_metric(&reader, "A|b?", subject).await,
            Ok(vec![expected])
        );
        assert_eq!(api.last(&path).query, query);
    }
}

#[tokio::test]
async fn only_the_preferred_version_is_asked() {
    let (api, clock, reader) = start(None);
    let read = async || read_metric(&reader, "load", MetricSubject::Pods).await;
    assert!(read().await.unwrap_err().contains("install an adapter"));
    let (group, both) = ("custom.metrics.k8s.io", ["v1beta2", "v1beta1"]);
    api.get(&format!("{CUSTOM}/pods/*/load"), json!({"items": []}));
    for preferred in ["v1beta1", "v1beta2"] {
        serve_group(&api, group, &both, preferred);
        assert!(read().await.unwrap_err().contains("v1beta1"));
    }
    clock.advance(Duration::from_secs(15));
    assert_eq!(read().await, Ok(Vec::new()));
}

#[tokio::test]
async fn only_a_throttled_metric_waits() {
    let (api, clock, reader) = start(None);
    let read = async |name| read_metric(&reader, name, MetricSubject::External).await;
    let path = format!("{EXTERNAL}/load");
    api.handle(http::Method::GET, &path, |_| {
        (429, vec![("retry-after", "30".into())], json!({}))
    });
    api.get(&format!("{EXTERNAL}/other"), json!({"items": []}));
    for requests in [1, 1, 2] {
        assert!(read("load").await.unwrap_err().contains("429"));
        assert_eq!(api.count(&path), requests);
        assert_eq!(read("other").await, Ok(Vec::new()));
        clock.advance(Duration::from_secs(15));
    }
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
