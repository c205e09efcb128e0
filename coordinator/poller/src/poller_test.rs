use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use neap_api::keys::ALLOWED_HOSTS;
use neap_api::{
    AuthenticationKind, AuthenticationRef, ClusterTriggerAuthentication, ScaleTrigger,
    TriggerAuthentication,
};
use neap_cluster::{ClusterCache, ConfigData, ConfigReader, PodTemplate, ReadError};
use neap_connect::Network;
use neap_reporting::metrics::Metrics;
use neap_secret_stores::{SecretStores, StoreSettings};
use neap_triggers::{
    AllowedHosts, OnChange, PollCall, PollError, PollFuture, PolledTrigger, PushSource, QueryKey,
    Reading,
};
use neap_units::clock::{BootTime, Clock, ManualClock};
use neap_units::{MilliValue, ObjectKey};
use serde_json::json;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::config_digests::{LatestDigests, RecordingReader};
use super::*;

fn trigger_id() -> TriggerId {
    TriggerId::new("ScaledObject", "ns", "web", 0)
}

/// An event source whose value is the number of its polls.
#[derive(Debug)]
struct CountingSource {
    key: u128,
    polls: AtomicUsize,
    refuses: AtomicBool,
}

impl PolledTrigger for CountingSource {
    fn poll(&self, _: PollCall) -> PollFuture<'_> {
        let polls = self.polls.fetch_add(1, Ordering::SeqCst) + 1;
        let value = MilliValue::from_units(i64::try_from(polls).unwrap());
        let refuses = self.refuses.load(Ordering::SeqCst);
        Box::pin(async move {
            if refuses {
                return Err(PollError::Refused {
                    source_name: "test",
                    reason: "wrong password".to_owned(),
                });
            }
            Ok(Reading {
                values: vec![value],
                active: true,
                no_data: false,
                incomplete: None,
            })
        })
    }

    fn query_key(&self) -> QueryKey {
        QueryKey(self.key)
    }
}

/// A Secret that tests can rotate.
#[derive(Debug, Default)]
struct OneSecret {
    value: std::sync::Mutex<String>,
    reads: AtomicUsize,
}

impl ConfigReader for OneSecret {
    fn service_account_annotations<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<ConfigData>, ReadError>> {
        let role = format!("role of {namespace}/{name}").into_bytes();
        let annotations = ConfigData::from([("eks.amazonaws.com/role-arn".to_owned(), role)]);
        Box::pin(async move { Ok((name != "default").then_some(annotations)) })
    }

    fn secret<'a>(
        &'a self,
        _: &'a str,
        _: &'a str,
    ) -> BoxFuture<'a, Result<Option<ConfigData>, ReadError>> {
        self.reads.fetch_add(1, Ordering::SeqCst);
        let value = self.value.lock().unwrap().clone().into_bytes();
        Box::pin(async move { Ok(Some(ConfigData::from([("key".to_owned(), value)]))) })
    }

    fn config_map<'a>(
        &'a self,
        _: &'a str,
        _: &'a str,
    ) -> BoxFuture<'a, Result<Option<ConfigData>, ReadError>> {
        Box::pin(async { Ok(None) })
    }
}

const INTERVAL: Duration = Duration::from_secs(30);

struct TestPoller {
    clock: ManualClock,
    poller: Arc<Poller>,
    events: mpsc::Receiver<PollEvent>,
    secret: Arc<OneSecret>,
    auth: AuthContext,
    stop: CancellationToken,
}

impl TestPoller {
    fn start() -> Self {
        let clock = ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH);
        let shared: Arc<dyn Clock> = Arc::new(clock.clone());
        let (poller, events) = Poller::new(shared, Arc::new(Metrics::new()), PollLimits::default());
        let secret = Arc::new(OneSecret::default());
        let cache = Arc::new(ClusterCache::new());
        let mut authentication = TriggerAuthentication::default();
        authentication.metadata.namespace = Some("ns".into());
        authentication.metadata.name = Some("auth".into());
        authentication.spec.secret_target_ref =
            vec![neap_api::trigger_authentication::AuthTargetRef {
                parameter: "password".into(),
                name: "secret".into(),
                key: "key".into(),
            }];
        cache.apply_authentication(authentication);
        let auth = AuthContext {
            cache,
            secrets: secret.clone(),
            stores: Arc::default(),
            values: Arc::default(),
            cluster_namespaces: ["neap".into()].into(),
        };
        let stop = CancellationToken::new();
        tokio::spawn(poller.clone().run(auth.secrets.clone(), stop.clone()));
        Self {
            clock,
            poller,
            events,
            secret,
            auth,
            stop,
        }
    }

    async fn event(&mut self) -> PollEvent {
        tokio::time::timeout(Duration::from_secs(60), self.events.recv())
            .await
            .unwrap()
            .unwrap()
    }

    /// Returns the next polled value with its target, or -1 if the references changed.
    async fn value(&mut self) -> (ObjectKey, i64) {
        loop {
            match self.event().await {
                PollEvent::Polled { key, result, .. } => {
                    return (key, result.reading.unwrap().values[0].get() / 1000);
                }
                PollEvent::ReferencesChanged { key } => return (key, -1),
                PollEvent::Panicked { panic, .. } => panic!("{panic}"),
                PollEvent::PushFailed { .. } | PollEvent::Restarted => {}
            }
        }
    }
}

fn source(key: u128) -> Arc<CountingSource> {
    Arc::new(CountingSource {
        key,
        polls: AtomicUsize::new(0),
        refuses: AtomicBool::new(false),
    })
}

fn plain(source: &Arc<CountingSource>) -> PollSpec {
    PollSpec {
        trigger: 0,
        source: source.clone(),
        interval: INTERVAL,
        retry_interval: None,
        digests: Arc::default(),
    }
}

fn key(name: &str) -> ObjectKey {
    ObjectKey::new("ns", name)
}

#[tokio::test]
async fn equal_queries_share_one_poll_and_only_the_leader_polls() {
    let mut test = TestPoller::start();
    // For a query key of 0, the first interval is half the normal one.
    let source = source(0);
    test.poller.set(&key("a"), vec![plain(&source)]);
    test.poller.set(&key("b"), vec![plain(&source)]);
    assert_eq!(test.poller.metrics.poll_queries.get(), 1);
    test.clock.advance(Duration::from_secs(100));
    tokio::task::yield_now().await;
    assert_eq!(
        source.polls.load(Ordering::SeqCst),
        0,
        "a follower does not poll"
    );

    test.poller.set_polling(true);
    assert_eq!(
        (test.value().await, test.value().await),
        ((key("a"), 1), (key("b"), 1))
    );
    test.clock.advance(Duration::from_secs(15));
    assert_eq!(
        (test.value().await, test.value().await),
        ((key("a"), 2), (key("b"), 2))
    );
    test.poller.set(&key("c"), vec![plain(&source)]);
    assert_eq!(
        test.value().await,
        (key("c"), 2),
        "a new subscriber gets the last result at once"
    );
    test.poller.remove(&key("a"));
    test.poller.remove(&key("b"));
    test.clock.advance(Duration::from_secs(30));
    assert_eq!(test.value().await, (key("c"), 3));
    test.poller.remove(&key("c"));
    assert_eq!(test.poller.metrics.poll_queries.get(), 0);
    test.stop.cancel();
}

#[tokio::test]
async fn each_leader_term_polls_at_once_and_then_in_intervals() {
    let mut test = TestPoller::start();
    let source = source(0);
    test.poller.set(&key("a"), vec![plain(&source)]);
    for term in 0..2 {
        test.poller.set_polling(true);
        assert_eq!(test.value().await, (key("a"), 3 * term + 1));
        // The first interval is half the normal one.
        for (polls, seconds) in [(2, 15), (3, 30)] {
            test.clock.advance(Duration::from_secs(seconds));
            assert_eq!(test.value().await, (key("a"), 3 * term + polls));
        }
        test.poller.set_polling(false);
    }
    test.stop.cancel();
}

#[tokio::test]
async fn results_of_an_earlier_leader_term_are_not_reused() {
    let mut test = TestPoller::start();
    let source = source(0);
    test.poller.set(&key("a"), vec![plain(&source)]);
    test.poller.set_polling(true);
    assert_eq!(test.value().await, (key("a"), 1));
    test.poller.set_polling(false);
    assert!(matches!(test.event().await, PollEvent::Restarted));
    test.poller.set(&key("b"), vec![plain(&source)]);
    test.poller.set_polling(true);
    assert_eq!(
        (test.value().await, test.value().await),
        ((key("a"), 2), (key("b"), 2)),
        "the new subscriber gets a new result"
    );
    test.stop.cancel();
}

/// Subscribes `a` to a query that uses the Secret.
async fn subscribe_with_secret(test: &TestPoller, source: &Arc<CountingSource>) {
    let definition = ScaleTrigger {
        authentication_ref: Some(AuthenticationRef {
            name: "auth".into(),
            kind: None,
        }),
        ..ScaleTrigger::default()
    };
    let resolved = resolve(&test.auth, trigger_id(), &definition, None, None).await;
    let spec = PollSpec {
        digests: Arc::new(resolved.unwrap().digests),
        ..plain(source)
    };
    test.poller.set(&key("a"), vec![spec]);
}

#[tokio::test]
async fn a_changed_secret_takes_effect_within_a_minute() {
    let mut test = TestPoller::start();
    test.poller.set_polling(true);
    subscribe_with_secret(&test, &source(0)).await;
    assert_eq!(test.value().await, (key("a"), 1));
    *test.secret.value.lock().unwrap() = "new".to_owned();
    test.clock.advance(INTERVAL / 2);
    assert_eq!(test.value().await, (key("a"), 2));
    test.clock.advance(INTERVAL);
    assert_eq!(test.value().await, (key("a"), 3));
    assert_eq!(test.value().await, (key("a"), -1));
    let reads = test.secret.reads.load(Ordering::SeqCst);
    assert_eq!(reads, 2, "not before each poll");
    test.stop.cancel();
}

fn trigger_with_shared_credentials() -> ScaleTrigger {
    ScaleTrigger {
        authentication_ref: Some(AuthenticationRef {
            name: "shared".into(),
            kind: Some(AuthenticationKind::ClusterTriggerAuthentication),
        }),
        ..ScaleTrigger::default()
    }
}

#[tokio::test]
async fn an_authentication_that_is_too_large_is_refused() {
    let test = TestPoller::start();
    let mut authentication = ClusterTriggerAuthentication::default();
    authentication.metadata.name = Some("shared".into());
    authentication.spec.0.file_path = Some("x".repeat(300_000));
    test.auth.cache.apply_cluster_authentication(authentication);
    let trigger = trigger_with_shared_credentials();
    let resolved = resolve(&test.auth, trigger_id(), &trigger, None, None).await;
    let error = resolved.unwrap_err().to_string();
    assert!(
        error.starts_with("ClusterTriggerAuthentication \"shared\" is refused")
            && error.contains("spec.filePath = 300002 bytes; allowed: at most 262144 bytes"),
        "{error}"
    );
    test.stop.cancel();
}

#[tokio::test]
async fn an_annotation_limits_the_hosts_of_credentials() {
    let test = TestPoller::start();
    let definition = trigger_with_shared_credentials();
    let mut authentication = ClusterTriggerAuthentication::default();
    authentication.metadata.name = Some("shared".into());
    for (annotation, expected) in [(None, None), (Some("db"), Some(AllowedHosts::parse("db")))] {
        authentication.metadata.annotations =
            annotation.map(|hosts| [(ALLOWED_HOSTS.to_owned(), hosts.to_owned())].into());
        let cache = &test.auth.cache;
        cache.apply_cluster_authentication(authentication.clone());
        let resolved = resolve(&test.auth, trigger_id(), &definition, None, None).await;
        assert_eq!(resolved.unwrap().allowed_hosts, expected);
    }
    test.stop.cancel();
}

#[tokio::test]
async fn a_secret_is_read_again_when_the_event_source_refuses_it() {
    let mut test = TestPoller::start();
    test.poller.set_polling(true);
    let source = source(0);
    subscribe_with_secret(&test, &source).await;
    assert_eq!(test.value().await, (key("a"), 1));
    *test.secret.value.lock().unwrap() = "new".to_owned();
    source.refuses.store(true, Ordering::SeqCst);
    test.clock.advance(INTERVAL / 2);
    let event = test.event().await;
    assert!(matches!(event, PollEvent::Polled { result, .. } if result.reading.is_err()));
    assert_eq!(test.value().await, (key("a"), -1));
    test.stop.cancel();
}

#[tokio::test]
async fn triggers_with_the_same_secret_read_it_once() {
    let test = TestPoller::start();
    let secrets = test.secret.as_ref();
    let changes = neap_cluster::ConfigChanges::default();
    let recorder = RecordingReader::new(secrets, &changes);
    recorder.secret("ns", "secret").await.unwrap();
    let digests = recorder.into_digests(Vec::new()).objects;
    let (secret, used) = digests.first_key_value().unwrap();
    let latest = LatestDigests::new(Arc::new(test.clock.clone()));
    latest.store(&digests);
    let max_age = Duration::from_secs(45);
    let has_changed = || latest.has_changed(secrets, secret, *used, max_age);
    *secrets.value.lock().unwrap() = "new".to_owned();
    assert!(!has_changed().await, "not read again yet");
    test.clock.advance(max_age);
    assert!(has_changed().await);
    assert!(has_changed().await);
    assert_eq!(secrets.reads.load(Ordering::SeqCst), 2);
}

#[tokio::test]
async fn the_error_names_what_cannot_be_read() {
    let test = TestPoller::start();
    let mut definition = ScaleTrigger {
        authentication_ref: Some(AuthenticationRef {
            name: "none".into(),
            kind: None,
        }),
        ..ScaleTrigger::default()
    };
    let error = resolve(&test.auth, trigger_id(), &definition, None, None)
        .await
        .unwrap_err();
    assert!(!error.is_temporary());
    assert!(
        error
            .to_string()
            .contains("authenticationRef.name: \"none\" is not allowed"),
        "{error}"
    );

    let mut authentication = TriggerAuthentication::default();
    authentication.metadata.namespace = Some("ns".into());
    authentication.metadata.name = Some("vault".into());
    authentication.spec.file_path = Some("creds.json".into());
    test.auth.cache.apply_authentication(authentication);
    definition.authentication_ref = Some(AuthenticationRef {
        name: "vault".into(),
        kind: None,
    });
    let error = resolve(&test.auth, trigger_id(), &definition, None, None)
        .await
        .unwrap_err();
    assert!(
        error
            .to_string()
            .contains("filePath of TriggerAuthentication \"vault\""),
        "{error}"
    );
    test.stop.cancel();
}

/// Resolves a ClusterTriggerAuthentication for a workload with this ServiceAccount.
async fn resolve_spec(
    test: &TestPoller,
    spec: serde_json::Value,
    account: Option<&str>,
) -> Result<Resolved, String> {
    let object = ClusterTriggerAuthentication::new("shared", serde_json::from_value(spec).unwrap());
    test.auth.cache.apply_cluster_authentication(object);
    let template = PodTemplate {
        service_account: account.map(Arc::from),
        ..PodTemplate::default()
    };
    let trigger = trigger_with_shared_credentials();
    resolve(&test.auth, trigger_id(), &trigger, Some(&template), None)
        .await
        .map_err(|error| error.to_string())
}

#[tokio::test]
async fn a_reference_with_an_empty_name_counts_as_absent() {
    let trigger = json!({"type": "redis", "metadata": {}, "authenticationRef": {"name": ""}});
    let trigger = serde_json::from_value(trigger).unwrap();
    let test = TestPoller::start();
    resolve(&test.auth, trigger_id(), &trigger, None, None)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_variable_without_a_container_is_that_of_the_first_or_else_of_the_env_source() {
    let test = TestPoller::start();
    let spec = json!({"env": [{"parameter": "a", "name": "A"}, {"parameter": "b", "name": "B"}]});
    let object = ClusterTriggerAuthentication::new("shared", serde_json::from_value(spec).unwrap());
    test.auth.cache.apply_cluster_authentication(object);
    let template = neap_cluster::partial::pod_template(&json!({"spec": {"containers": [
        {"name": "first", "env": [{"name": "A", "value": "1"}]},
        {"name": "worker", "env": [{"name": "A", "value": "2"}, {"name": "B", "value": "3"}]},
    ]}}));
    let trigger = trigger_with_shared_credentials();
    let resolved = resolve(
        &test.auth,
        trigger_id(),
        &trigger,
        template.as_ref(),
        Some("worker"),
    );
    let params = resolved.await.unwrap().params;
    assert_eq!([params.get("a"), params.get("b")], [Some("1"), Some("3")]);
}

#[tokio::test]
async fn fields_of_a_later_keda_are_refused_by_name() {
    let spec = json!({
        "oracleVault": {"clientId": "a"},
        "env": [],
        "secretTargetRef": [{"parameter": "a", "name": "b", "key": "c", "optional": false}],
    });
    let error = resolve_spec(&TestPoller::start(), spec, None)
        .await
        .unwrap_err();
    assert!(
        error.ends_with("does not know spec.oracleVault, spec.secretTargetRef[0].optional"),
        "{error}"
    );
}

#[tokio::test]
async fn the_identity_of_a_workload_is_the_role_of_its_service_account() {
    let test = TestPoller::start();
    let spec = json!({"podIdentity": {"provider": "aws", "identityOwner": "workload"}});
    let resolved = resolve_spec(&test, spec.clone(), Some("worker"))
        .await
        .unwrap();
    assert_eq!(resolved.identity.role_arn, "role of ns/worker");
    let error = resolve_spec(&test, spec, None).await.unwrap_err();
    assert!(error.contains("must have the annotation"), "{error}");
}

#[tokio::test]
async fn oauth2_becomes_the_parameters_that_triggers_read() {
    let test = TestPoller::start();
    *test.secret.value.lock().unwrap() = "s3cret".to_owned();
    let spec = json!({"oauth2": {
        "clientId": "me", "tokenUrl": "https://login", "scopes": ["a", "b"], "tokenUrlParams": {"x": "1&2"},
        "clientSecret": {"valueFrom": {"secretKeyRef": {"name": "secret", "key": "key"}}},
    }});
    let params = resolve_spec(&test, spec, None).await.unwrap().params;
    let names = [
        "oauthTokenURI",
        "clientID",
        "clientSecret",
        "scopes",
        "endpointParams",
    ];
    assert_eq!(
        names.map(|name| params.get(name).unwrap()),
        ["https://login", "me", "s3cret", "a,b", "x=1%262"]
    );
}

#[tokio::test]
async fn a_change_in_a_secret_store_is_reported_after_the_next_poll() {
    let (mut test, root) = (TestPoller::start(), tempfile::tempdir().unwrap());
    let settings = StoreSettings {
        file_root: Some(root.path().into()),
        ..StoreSettings::default()
    };
    test.auth.stores = Arc::new(SecretStores::new(
        neap_connect::Network::default(),
        settings,
    ));
    let write = |password| {
        std::fs::write(
            root.path().join("db"),
            json!({"password": password}).to_string(),
        )
        .unwrap()
    };
    write("old");
    let resolved = resolve_spec(&test, json!({"filePath": "db"}), None)
        .await
        .unwrap();
    assert_eq!(resolved.params.get("password"), Some("old"));

    write("new");
    tokio::time::pause();
    tokio::time::advance(INTERVAL).await;
    tokio::time::resume();
    test.poller.set_polling(true);
    test.poller.set(
        &key("a"),
        vec![PollSpec {
            digests: Arc::new(resolved.digests),
            ..plain(&source(0))
        }],
    );
    assert_eq!([test.value().await.1, test.value().await.1], [1, -1]);
}

/// An event source that hands the test a sender for each stream. A message on it reports a change.
#[derive(Debug, Clone)]
struct PushingSource {
    counting: Arc<CountingSource>,
    streams: mpsc::Sender<mpsc::Sender<()>>,
}

impl PolledTrigger for PushingSource {
    fn poll(&self, call: PollCall) -> PollFuture<'_> {
        self.counting.poll(call)
    }

    fn query_key(&self) -> QueryKey {
        self.counting.query_key()
    }

    fn push_source(&self) -> Option<Arc<dyn PushSource>> {
        Some(Arc::new(self.clone()))
    }

    fn needs_rebuild(&self) -> bool {
        self.counting.polls.load(Ordering::SeqCst) == 3
    }
}

impl PushSource for PushingSource {
    fn watch<'a>(&'a self, on_change: OnChange<'a>) -> BoxFuture<'a, Result<(), PollError>> {
        Box::pin(async move {
            let (sender, mut changes) = mpsc::channel(1);
            self.streams.send(sender).await.unwrap();
            while changes.recv().await.is_some() {
                on_change();
            }
            Ok(())
        })
    }
}

#[tokio::test]
async fn a_source_that_pushes_is_polled_early_and_only_the_leader_has_its_stream() {
    let mut test = TestPoller::start();
    let (counting, (streams, mut opened)) = (source(0), mpsc::channel(1));
    let mut spec = plain(&counting);
    spec.source = Arc::new(PushingSource { counting, streams });
    test.poller.set(&key("a"), vec![spec]);
    test.poller.set_polling(true);
    assert_eq!(test.value().await.1, 1);
    let stream = tokio::time::timeout(INTERVAL, opened.recv())
        .await
        .unwrap()
        .unwrap();
    // The third poll finds other metrics, and has no value.
    for expected in [2, -1] {
        test.clock.advance(Duration::from_secs(1));
        stream.send(()).await.unwrap();
        assert_eq!(test.value().await.1, expected);
    }
    test.poller.set_polling(false);
    tokio::time::timeout(INTERVAL, stream.closed())
        .await
        .expect("the stream ends");
    assert!(opened.is_empty(), "one stream served all polls");
}

#[tokio::test]
async fn a_service_principal_is_validated_and_its_binary_certificate_is_base64() {
    let test = TestPoller::start();
    *test.secret.value.lock().unwrap() = "\0\0\0".to_owned();
    let secret = json!({"valueFrom": {"secretKeyRef": {"name": "secret", "key": "key"}}});
    let spec = json!({"azureServicePrincipal": {"tenantId": "t", "clientId": "c", "clientCertificate": secret}});
    let params = resolve_spec(&test, spec.clone(), None)
        .await
        .unwrap()
        .params;
    assert_eq!(
        params.get("azureServicePrincipalClientCertificate"),
        Some("AAAA")
    );
    for (field, value, expected) in [
        ("clientSecret", secret, "clientSecret cannot be set"),
        ("clientCertificate", json!(null), "clientSecret is required"),
        (
            "cloud",
            json!("Private"),
            "activeDirectoryEndpoint is required",
        ),
    ] {
        let mut spec = spec.clone();
        spec["azureServicePrincipal"][field] = value;
        let error = resolve_spec(&test, spec, None).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_rotation_in_a_secret_store_is_no_failure_unless_it_does_not_help() {
    let (mut test, source) = (TestPoller::start(), source(0));
    let directory = tempfile::tempdir().unwrap();
    let store = |password: &str| {
        std::fs::write(
            directory.path().join("login"),
            json!({"password": password}).to_string(),
        )
        .unwrap()
    };
    let settings = StoreSettings {
        file_root: Some(directory.path().into()),
        ..StoreSettings::default()
    };
    test.auth.stores = Arc::new(SecretStores::new(Network::default(), settings));
    store("old");
    let resolved = resolve_spec(&test, json!({"filePath": "login"}), None).await;
    test.poller.set(
        &key("a"),
        vec![PollSpec {
            digests: resolved.unwrap().digests.into(),
            ..plain(&source)
        }],
    );
    test.poller.set_polling(true);
    assert_eq!(test.value().await, (key("a"), 1));

    store("new");
    source.refuses.store(true, Ordering::SeqCst);
    tokio::time::advance(INTERVAL).await;
    test.clock.advance(INTERVAL);
    assert!(matches!(
        test.event().await,
        PollEvent::ReferencesChanged { .. }
    ));
    test.clock.advance(INTERVAL);
    assert!(
        matches!(test.event().await, PollEvent::Polled { result, .. } if result.reading.is_err())
    );
}

#[tokio::test(start_paused = true)]
async fn only_a_failed_poll_is_repeated_after_the_retry_interval() {
    let (mut test, source, retry) = (TestPoller::start(), source(0), Duration::from_secs(5));
    source.refuses.store(true, Ordering::SeqCst);
    test.poller.set(
        &key("a"),
        vec![PollSpec {
            retry_interval: Some(retry),
            ..plain(&source)
        }],
    );
    test.poller.set_polling(true);
    assert!(
        matches!(test.event().await, PollEvent::Polled { result, .. } if result.reading.is_err())
    );
    source.refuses.store(false, Ordering::SeqCst);
    test.clock.advance(retry);
    assert_eq!(test.value().await, (key("a"), 2));
    test.clock.advance(retry);
    assert!(
        tokio::time::timeout(retry, test.events.recv())
            .await
            .is_err()
    );
}
