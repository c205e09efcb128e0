//! Tests sources with a fake API server and a fake destination.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::http::{HeaderMap, Method, StatusCode};
use neap_api::annotations::ALLOWED_HOSTS;
use neap_api::cloud_event_source::{CloudEventSource, CloudEventSourceSpec};
use neap_cluster::{ClusterCache, EventRecord, EventSeverity, KedaPresence, ObjectKind};
use neap_control::testing::{FakeLease, held_lease};
use neap_control::{ApiClient, EventObserver};
use neap_fakes::ApiServer;
use neap_kube_access::{Client, KubeReader, Watched, WatchedObjects};
use neap_poller::AuthContext;
use neap_secret_stores::SecretStores;
use neap_triggers::TriggerContext;
use neap_units::ObjectKey;
use neap_units::clock::{BootClock, BootTime, Clock, ManualClock, SystemClock};
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};

use crate::subscribers::{MAX_QUEUED, MAX_SOURCES};
use crate::{DeliveryContext, Subscribers};

const STATUS: &str =
    "/apis/eventing.keda.sh/v1alpha1/namespaces/shop/cloudeventsources/events/status";
const SECRET: &str = "/api/v1/namespaces/shop/secrets/topic";

/// The source `shop/events`, after it has written its status.
struct Source {
    api: ApiServer,
    cache: Arc<ClusterCache>,
    subscribers: Arc<Subscribers>,
    _sources: watch::Sender<WatchedObjects<CloudEventSource>>,
}

async fn start(spec: Value) -> Source {
    start_with(spec, |_, _| {}).await
}

async fn start_with(spec: Value, change: impl FnOnce(&mut DeliveryContext, Client)) -> Source {
    let (api, client) = ApiServer::new();
    api.handle(Method::PATCH, STATUS, |_| (200, Vec::new(), json!({})));
    api.get(SECRET, json!({"data": {"key": "b2xk"}}));
    let cache = Arc::new(ClusterCache::new());
    cache.set_keda_presence(KedaPresence::Absent);
    for kind in ObjectKind::ALL {
        cache.mark_synced(kind);
    }
    let authentication = json!({"metadata": {"namespace": "shop", "name": "topic"},
        "spec": {"secretTargetRef": [{"parameter": "accessKey", "name": "topic", "key": "key"}]}});
    cache.apply_authentication(serde_json::from_value(authentication).unwrap());
    let subscribers = Arc::<Subscribers>::default();
    let mut context = DeliveryContext {
        subscribers: subscribers.clone(),
        api: ApiClient::new(
            client.clone(),
            Arc::new(SystemClock),
            "neap-0",
            held_lease(),
        ),
        auth: AuthContext {
            cache: cache.clone(),
            secrets: Arc::new(KubeReader::new(client.clone())),
            stores: Arc::new(SecretStores::new(Default::default(), Default::default())),
            values: Arc::default(),
            cluster_namespaces: Arc::default(),
        },
        triggers: TriggerContext::default().with_local_addresses(true),
        cluster_name: "east".to_owned(),
        own_namespace: "neap".to_owned(),
        control: FakeLease::default().control(Arc::new(SystemClock)),
        clock: Arc::new(SystemClock),
    };

    change(&mut context, client);
    let object = CloudEventSource::new("events", serde_json::from_value(spec).unwrap());
    let source = (
        ObjectKey::new("shop", "events"),
        Arc::new(Watched {
            object,
            error: None,
        }),
    );
    let (sources, receiver) = watch::channel([source].into());
    tokio::spawn(crate::run(Arc::new(context), receiver));
    api.asked(STATUS, 1).await;
    Source {
        api,
        cache,
        subscribers,
        _sources: sources,
    }
}

/// Returns the URL of a destination that refuses the key `old`, and its requests.
async fn fake_destination() -> (String, mpsc::Receiver<(HeaderMap, Value)>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (sender, requests) = mpsc::channel(8);
    let receive = async move |headers: HeaderMap, axum::Json(body)| {
        let is_old = headers.get("aeg-sas-key").is_some_and(|key| key == "old");
        sender.send((headers, body)).await.unwrap();
        if is_old {
            StatusCode::UNAUTHORIZED
        } else {
            StatusCode::OK
        }
    };
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(receive)).into_future());
    (url, requests)
}

fn record(subscribers: &Subscribers, namespace: &str, reason: &str) {
    let event = EventRecord {
        regarding: ObjectKey::new(namespace, "web"),
        uid: String::new(),
        severity: EventSeverity::Normal,
        reason: reason.to_owned(),
        note: "text".to_owned(),
    };
    subscribers.observe("ScaledObject", &event, jiff::Timestamp::UNIX_EPOCH);
}

#[tokio::test]
async fn a_server_gets_the_selected_events_of_its_own_namespace() {
    let (url, mut requests) = fake_destination().await;
    let source = start(json!({"destination": {"http": {"uri": url}},
        "eventSubscription": {"excludedEventTypes": ["keda.scaledobject.paused.v1"]}}))
    .await;
    record(&source.subscribers, "other", "ScaledObjectReady");
    for reason in [
        "ScaledObjectPaused",
        "KEDAScaleTargetActivated",
        "ScaledObjectDeleted",
    ] {
        record(&source.subscribers, "shop", reason);
    }
    let (headers, body) = requests.recv().await.unwrap();
    assert_eq!(headers["ce-type"], "keda.scaledobject.removed.v1");
    assert_eq!(headers["ce-source"], "/east/neap/keda");
    assert_eq!(headers["ce-subject"], "/east/shop/scaledobject/web");
    assert_eq!(
        body,
        json!({"reason": "ScaledObjectDeleted", "message": "text"})
    );
}

#[tokio::test]
async fn a_refused_event_is_sent_again_with_the_rotated_key() {
    let (url, mut requests) = fake_destination().await;
    let source = start(
        json!({"destination": {"azureEventGridTopic": {"endpoint": url}},
        "authenticationRef": {"name": "topic"}}),
    )
    .await;
    record(&source.subscribers, "shop", "ScaledObjectReady");
    let (_, refused) = requests.recv().await.unwrap();
    assert_eq!(refused[0]["type"], "keda.scaledobject.ready.v1");
    source.api.get(SECRET, json!({"data": {"key": "bmV3"}}));
    let (headers, repeated) = requests.recv().await.unwrap();
    assert_eq!(headers["aeg-sas-key"], "new");
    assert_eq!(repeated, refused);
}

#[tokio::test]
async fn credentials_that_were_withdrawn_are_not_sent_again() {
    let withdrawals: [fn(&Source); 3] = [
        |source| {
            source
                .cache
                .remove_authentication(&ObjectKey::new("shop", "topic"))
        },
        |source| source.api.get(SECRET, json!({"data": {}})),
        |source| {
            let known = source.cache.trigger_authentication("shop", "topic");
            let mut narrowed = Arc::unwrap_or_clone(known.unwrap().unwrap());
            let hosts = (ALLOWED_HOSTS.key.to_owned(), "topic.example.com".to_owned());
            narrowed.metadata.annotations = Some([hosts].into());
            source.cache.apply_authentication(narrowed);
        },
    ];
    for withdraw in withdrawals {
        let (url, mut requests) = fake_destination().await;
        let spec = json!({"destination": {"azureEventGridTopic": {"endpoint": url}},
            "authenticationRef": {"name": "topic"}});
        let clock = ManualClock::new(BootTime::default(), jiff::Timestamp::UNIX_EPOCH);
        let source = start_with(spec, |context, _| context.clock = Arc::new(clock.clone())).await;
        source.api.get(SECRET, json!({"data": {"key": "bmV3"}}));
        record(&source.subscribers, "shop", "ScaledObjectReady");
        requests.recv().await.unwrap();
        withdraw(&source);
        record(&source.subscribers, "shop", "ScaledObjectReady");
        let reported = source.api.asked(STATUS, 2);
        tokio::pin!(reported);
        loop {
            tokio::select! {
                biased;
                request = requests.recv() => panic!("{request:?}"),
                () = &mut reported => break,
                () = tokio::time::sleep(Duration::from_millis(5)) => clock.advance(Duration::from_secs(1)),
            }
        }
        let status = source.api.last(STATUS).body.to_string();
        assert!(status.contains("CloudEventSourceFailed"), "{status}");
    }
}

#[tokio::test]
async fn shared_credentials_go_to_no_topic_that_a_tenant_chooses() {
    let (url, mut requests) = fake_destination().await;
    let spec = json!({"destination": {"azureEventGridTopic": {"endpoint": url}},
        "authenticationRef": {"kind": "ClusterTriggerAuthentication", "name": "topic"}});
    let clock = ManualClock::new(BootTime::default(), jiff::Timestamp::UNIX_EPOCH);
    let source = start_with(spec, |context, _| {
        context.clock = Arc::new(clock.clone());
        context.auth.cluster_namespaces = ["shop".into()].into();
        let cache = &context.auth.cache;
        let own = cache.trigger_authentication("shop", "topic").unwrap();
        let shared = json!({"metadata": {"name": "topic"}, "spec": own.unwrap().spec});
        cache.apply_cluster_authentication(serde_json::from_value(shared).unwrap());
    })
    .await;
    record(&source.subscribers, "shop", "ScaledObjectReady");
    let reported = source.api.asked(STATUS, 2);
    tokio::pin!(reported);
    loop {
        tokio::select! {
            biased;
            request = requests.recv() => panic!("{request:?}"),
            () = &mut reported => break,
            () = tokio::time::sleep(Duration::from_millis(5)) => clock.advance(Duration::from_secs(1)),
        }
    }
    let status = source.api.last(STATUS).body.to_string();
    assert!(status.contains(ALLOWED_HOSTS.key), "{status}");
}

/// Panics when it is first read.
#[derive(Debug, Default)]
struct PanicsOnce(AtomicBool);

impl BootClock for PanicsOnce {
    fn boottime(&self) -> BootTime {
        assert!(self.0.swap(true, Ordering::Relaxed), "no lease");
        SystemClock.boottime()
    }
}

impl Clock for PanicsOnce {
    fn wall(&self) -> jiff::Timestamp {
        SystemClock.wall()
    }

    fn sleep_until(&self, deadline: BootTime) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        SystemClock.sleep_until(deadline)
    }
}

#[tokio::test]
async fn the_status_shows_a_panic() {
    let spec = json!({"destination": {"http": {"uri": "http://events"}}});
    let source = start_with(spec, |context, client| {
        context.api = ApiClient::new(client, Arc::<PanicsOnce>::default(), "neap-0", held_lease());
    })
    .await;
    assert_eq!(
        source.api.last(STATUS).body["status"]["conditions"][0]["message"],
        "Failed to send events to the configured destination: a bug in Neap: CloudEventSource panicked: no lease; edit the object to try again"
    );
}

#[tokio::test]
async fn the_status_names_what_is_wrong() {
    for (destination, expected) in [
        (
            json!({"http": {"uri": "http://events"}}),
            "CloudEventSourceActive",
        ),
        (
            json!({"http": {"uri": "events:80"}}),
            "destination.http.uri",
        ),
        (
            json!({"azureEventGridTopic": {"endpoint": "https://topic"}}),
            "accessKey",
        ),
    ] {
        let status = start(json!({"destination": destination}))
            .await
            .api
            .last(STATUS)
            .body;
        assert!(status.to_string().contains(expected), "{status}");
    }
}

#[test]
fn sources_and_their_queues_are_bounded() {
    let (subscribers, spec) = (Subscribers::default(), CloudEventSourceSpec::default());
    let subscribe = |namespace, number: usize| {
        subscribers.subscribe(&ObjectKey::new(namespace, number.to_string()), &spec)
    };
    assert_eq!(
        (0..100)
            .filter_map(|number| subscribe("shop", number))
            .count(),
        MAX_SOURCES
    );
    let cluster_scoped = subscribe("", 0).unwrap();
    for _ in 0..MAX_QUEUED + 3 {
        record(&subscribers, "shop", "ScaledObjectReady");
    }
    assert_eq!(
        (
            cluster_scoped.events.len(),
            cluster_scoped.counts.failed.get()
        ),
        (MAX_QUEUED, 3)
    );
}
