//! Tests one watch against a fake API server. Time stands still unless a test advances it.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use http::Method;
use k8s_openapi::api::core::v1::ConfigMap;
use neap_cluster::{ClusterCache, MAX_WATCH_AGE};
use neap_fakes::{ApiServer, status};
use neap_units::clock::{BootClock, ManualClock};
use serde_json::{Value, json};

use super::*;

const PATH: &str = "/api/v1/configmaps";

#[derive(Default)]
struct Observed {
    objects: BTreeSet<String>,
    failures: Vec<String>,
}

struct Recorder(Arc<Mutex<Observed>>);

impl WatchHandler for Recorder {
    type Object = ConfigMap;
    type Key = String;
    fn apply(&mut self, object: ConfigMap) -> Option<String> {
        self.0.lock().unwrap().objects.insert(object.name_any());
        Some(object.name_any())
    }
    fn remove(&mut self, object: ConfigMap) {
        self.0.lock().unwrap().objects.remove(&object.name_any());
    }
    fn list_completed(&mut self, listed: &HashSet<String>) {
        let mut observed = self.0.lock().unwrap();
        observed.objects.retain(|object| listed.contains(object));
    }
    fn failed(&mut self, _: BootTime, error: &WatchError) {
        self.0.lock().unwrap().failures.push(error.to_string());
    }
}

struct Fixture {
    api: ApiServer,
    clock: ManualClock,
    cache: ClusterCache,
    observed: Arc<Mutex<Observed>>,
}

impl Fixture {
    fn start(api: ApiServer, client: kube::Client) -> Self {
        Self::start_with(api, client, None)
    }

    fn start_with(api: ApiServer, client: kube::Client, heartbeat: Option<Heartbeat>) -> Self {
        let fixture = Self {
            api,
            clock: ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH),
            cache: ClusterCache::new(),
            observed: Arc::default(),
        };
        let clock = fixture.clock.clone();
        let age = (fixture.cache).add_watch("configmaps".into(), None, clock.boottime());
        let watch = Watch {
            api: Api::all(client),
            object_name: None,
            age: age.with_heartbeat(heartbeat, clock.boottime()),
            max_age: MAX_WATCH_AGE,
            is_optional: false,
        };
        let mut recorder = Recorder(fixture.observed.clone());
        tokio::spawn(async move {
            run_watch(watch, &mut recorder, &clock, &CancellationToken::new()).await;
        });
        fixture
    }

    /// Waits until `condition` holds. Before each check, the clock advances by `step`.
    async fn advance_until(&self, step: Duration, mut condition: impl FnMut(&Self) -> bool) {
        let advancing = async {
            while !condition(self) {
                self.clock.advance(step);
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        let result = tokio::time::timeout(Duration::from_secs(60), advancing).await;
        result.expect("the condition holds");
    }

    fn has(&self, names: &[&str]) -> bool {
        let observed = self.observed.lock().unwrap();
        observed.objects.iter().eq(names.iter())
    }

    /// Seconds since the objects were last current.
    fn age(&self) -> u64 {
        let ages = self.cache.watch_ages(self.clock.boottime());
        ages.values().map(Duration::as_secs).sum()
    }

    /// Number of lists that were requested.
    fn lists(&self) -> usize {
        let requests = self.api.all(&Method::GET).into_iter();
        let is_list = |query: &str| query.contains("sendInitialEvents=true");
        requests.filter(|sent| is_list(&sent.query)).count()
    }
}

fn config_map(name: &str) -> Value {
    json!({"metadata": {"name": name, "namespace": "shop", "resourceVersion": "1"}})
}

async fn start_with_one_object() -> Fixture {
    let (api, client) = ApiServer::new();
    api.watch(PATH, vec![config_map("a")]);
    let fixture = Fixture::start(api, client);
    // A list and a watch.
    fixture.api.asked(PATH, 2).await;
    assert!(fixture.has(&["a"]));
    fixture
}

#[tokio::test]
async fn the_objects_of_a_frozen_watch_age_until_they_are_listed_again() {
    let fixture = start_with_one_object().await;
    fixture.api.freeze(PATH);
    fixture.api.tell(PATH, "ADDED", config_map("b"));
    fixture
        .clock
        .advance(MAX_WATCH_AGE - Duration::from_secs(1));
    tokio::task::yield_now().await;
    assert_eq!(fixture.age(), 89);
    assert!(fixture.has(&["a"]));

    let step = Duration::from_millis(500);
    fixture
        .advance_until(step, |now| now.has(&["a", "b"]))
        .await;
    fixture.advance_until(step, |now| now.age() < 10).await;
    let failures = fixture.observed.lock().unwrap().failures.clone();
    assert_eq!(failures, ["no response, event or bookmark in time"]);
}

#[tokio::test]
async fn no_list_accepts_an_old_view() {
    let fixture = start_with_one_object().await;
    fixture.api.freeze(PATH);
    let step = Duration::from_secs(1);
    fixture.advance_until(step, |now| now.lists() == 2).await;
    for request in fixture.api.all(&Method::GET) {
        let is_list = request.query.contains("sendInitialEvents=true");
        let version = request.query.split("resourceVersion=").nth(1);
        assert_eq!(is_list, version == Some(""), "{}", request.query);
    }
}

#[tokio::test]
async fn the_objects_of_a_healthy_watch_are_not_listed_again() {
    let fixture = start_with_one_object().await;
    let duration = MAX_WATCH_AGE * 2 / 5;
    // The API server sends no bookmarks. It ends each watch in time.
    for ended in 1..6 {
        fixture.clock.advance(duration);
        fixture.api.cut(PATH);
        fixture.api.asked(PATH, 2 + ended).await;
        assert_eq!(fixture.age(), 0);
    }
    // It sends them.
    for ended in 6..11 {
        fixture.clock.advance(duration);
        fixture.api.bookmark(PATH);
        fixture
            .advance_until(Duration::ZERO, |now| now.age() == 0)
            .await;
        fixture.api.cut(PATH);
        fixture.api.asked(PATH, 2 + ended).await;
    }
    assert_eq!(fixture.lists(), 1);
    assert!(fixture.observed.lock().unwrap().failures.is_empty());

    // It stops sending them, but still accepts watches.
    for ended in 11..13 {
        fixture.clock.advance(duration);
        fixture.api.cut(PATH);
        fixture.api.asked(PATH, 2 + ended).await;
    }
    assert_eq!(fixture.lists(), 2, "before the objects are too old");
    assert!(fixture.observed.lock().unwrap().failures.is_empty());
}

#[tokio::test]
async fn only_a_complete_list_removes_missing_objects() {
    let (api, client) = ApiServer::new();
    let page = |names: &[&str], next: &str| {
        let items: Vec<Value> = names.iter().map(|name| config_map(name)).collect();
        let metadata = json!({"resourceVersion": "7", "continue": next});
        let list = json!({"apiVersion": "v1", "kind": "ConfigMapList", "metadata": metadata, "items": items});
        (200, vec![], list)
    };
    let error = |code| (code, vec![], status(code, "No", "no"));
    let pages = Mutex::new(VecDeque::from([
        page(&["a"], "2"),
        page(&["b"], ""),
        // The version of the list has expired when the watch begins, so there is another one.
        page(&["b"], "2"),
        error(500),
        page(&["b"], "2"),
        page(&["c"], ""),
    ]));
    api.handle(Method::GET, PATH, move |sent| {
        if sent.query.contains("sendInitialEvents=true") {
            return error(422);
        }
        if sent.query.contains("watch=true") {
            return error(410);
        }
        let next = pages.lock().unwrap().pop_front();
        next.unwrap_or_else(|| error(503))
    });
    let fixture = Fixture::start(api, client);
    let failures = |fixture: &Fixture| fixture.observed.lock().unwrap().failures.len();
    fixture
        .advance_until(Duration::ZERO, |now| failures(now) == 1)
        .await;
    assert!(fixture.has(&["a", "b"]), "streaming lists are optional");
    let step = Duration::from_millis(100);
    fixture.advance_until(step, |now| failures(now) == 2).await;
    assert!(fixture.has(&["a", "b"]), "the list was incomplete");
    fixture.advance_until(step, |now| failures(now) == 3).await;
    assert!(fixture.has(&["b", "c"]));
}

/// Starts with an API server that answers streaming lists with the HTTP status `code` and `body`, and serves pages.
fn start_without_streaming(code: u16, body: Value) -> Fixture {
    let (api, client) = ApiServer::new();
    api.handle(Method::GET, PATH, move |sent| {
        if sent.query.contains("sendInitialEvents=true") {
            return (code, vec![], body.clone());
        }
        if sent.query.contains("watch=true") {
            return (410, vec![], status(410, "Expired", "too old"));
        }
        let list = json!({"metadata": {"resourceVersion": "7"}, "items": [config_map("a")]});
        (200, vec![], list)
    });
    Fixture::start(api, client)
}

#[tokio::test]
async fn pages_are_read_after_any_refusal_of_a_streaming_list() {
    let refusal = |code| {
        status(
            code,
            "No",
            "the required storage feature RequestWatchProgress is disabled",
        )
    };
    // With an old etcd, the watch begins, and its first event is the error.
    let event = json!({"type": "ERROR", "object": refusal(500)});
    let refusals = [403, 405, 500, 501, 504].map(|code| (code, refusal(code)));
    for (code, body) in refusals.into_iter().chain([(200, event)]) {
        let fixture = start_without_streaming(code, body);
        fixture
            .advance_until(Duration::ZERO, |now| now.has(&["a"]))
            .await;
        // The next list tries streaming again.
        let step = Duration::from_millis(100);
        fixture.advance_until(step, |now| now.lists() >= 2).await;
        let failures = fixture.observed.lock().unwrap().failures.clone();
        assert!(
            failures.iter().all(|error| error.contains("too old")),
            "{code}: {failures:?}"
        );
    }
}

#[tokio::test]
async fn a_throttled_streaming_list_is_repeated_later() {
    let fixture = start_without_streaming(429, status(429, "TooManyRequests", "later"));
    let step = Duration::from_millis(100);
    fixture.advance_until(step, |now| now.lists() >= 3).await;
    assert!(fixture.has(&[]), "no page was read");
}

/// Starts with an API server that refuses streaming lists with `code`, and ends each watch on time and empty. It stops
/// answering after `lists` lists, or after 5 minutes.
fn start_with_empty_watches(code: u16, heartbeat: Option<Heartbeat>, lists: usize) -> Fixture {
    let (api, client) = ApiServer::new();
    let fixture = Fixture::start_with(api.clone(), client, heartbeat);
    let (clock, listed) = (fixture.clock.clone(), AtomicUsize::new(0));
    let end = clock.boottime() + Duration::from_secs(300);
    fixture.api.handle(Method::GET, PATH, move |sent| {
        if sent.query.contains("sendInitialEvents=true") {
            return (code, vec![], status(code, "No", "no"));
        }
        let mut parameters = sent.query.split('&');
        if let Some(seconds) = parameters.find_map(|pair| pair.strip_prefix("timeoutSeconds=")) {
            clock.advance(Duration::from_secs(seconds.parse().unwrap()));
            if clock.boottime() >= end {
                api.silence(PATH);
            }
            // No event.
            return (200, vec![], Value::Null);
        }
        if listed.fetch_add(1, Ordering::Relaxed) + 1 == lists {
            api.silence(PATH);
        }
        let list = json!({"metadata": {"resourceVersion": "7"}, "items": [config_map("a")]});
        (200, vec![], list)
    });
    fixture
}

#[tokio::test]
async fn the_empty_watches_of_a_stalled_cache_do_not_confirm_the_objects() {
    for (code, heartbeat) in [(504, None), (500, Some(Heartbeat::of_watches(1)))] {
        let fixture = start_with_empty_watches(code, heartbeat, 2);
        let elapsed = |now: &Fixture| now.clock.boottime().since(BootTime::from_micros(0));
        let is_over = |now: &Fixture| now.lists() == 2 || elapsed(now) >= MAX_WATCH_AGE;
        fixture.advance_until(Duration::ZERO, is_over).await;
        assert!(elapsed(&fixture) < MAX_WATCH_AGE, "{code}");
    }
}

#[tokio::test]
async fn a_watch_with_a_heartbeat_is_resumed_if_its_response_does_not_begin() {
    let heartbeat = Heartbeat::of_watches(1);
    let fixture = start_with_empty_watches(500, Some(heartbeat), 1);
    // A streaming list, a page and a watch.
    fixture.api.asked(PATH, 3).await;
    fixture.clock.advance(heartbeat.timeout());
    fixture.api.asked(PATH, 4).await;
    assert_eq!(fixture.lists(), 1);
    assert!(fixture.observed.lock().unwrap().failures.is_empty());
}

#[tokio::test]
async fn the_objects_are_listed_again_after_an_outage_but_not_after_throttling() {
    for (code, expected) in [(503, "restored"), (401, "restored"), (429, "a")] {
        let (api, client) = ApiServer::new();
        api.handle(Method::GET, PATH, move |sent| {
            if sent.query.contains("sendInitialEvents=true") {
                return (500, vec![], status(500, "No", "no"));
            }
            if sent.query.contains("watch=true") {
                return (code, vec![], status(code, "No", "no"));
            }
            let list = json!({"metadata": {"resourceVersion": "900"}, "items": [config_map("a")]});
            (200, vec![], list)
        });
        let fixture = Fixture::start(api, client);
        let has_failed = |now: &Fixture| !now.observed.lock().unwrap().failures.is_empty();
        fixture.advance_until(Duration::ZERO, has_failed).await;

        // Its version is lower.
        fixture.api.watch(PATH, vec![config_map("restored")]);
        fixture.clock.advance(BACKOFF.first);
        let is_watching = |now: &Fixture| {
            now.api.count(PATH) > 3 && !now.api.last(PATH).query.contains("sendInitialEvents=true")
        };
        fixture.advance_until(Duration::ZERO, is_watching).await;
        assert!(fixture.has(&[expected]), "{code}");
    }
}

#[tokio::test]
async fn the_objects_are_listed_again_after_an_outage_without_errors() {
    let heartbeat = Heartbeat::of_watches(1);
    let fixture = start_with_empty_watches(500, Some(heartbeat), 1);
    fixture.api.asked(PATH, 3).await;
    fixture.clock.advance(heartbeat.timeout());
    fixture.api.asked(PATH, 4).await;
    fixture.api.watch(PATH, vec![config_map("restored")]);
    fixture.clock.advance(heartbeat.timeout());
    fixture
        .advance_until(Duration::ZERO, |now| now.has(&["restored"]))
        .await;
}

#[tokio::test]
async fn the_objects_are_listed_again_after_a_watch_that_ends_late() {
    let fixture = start_with_one_object().await;
    fixture
        .clock
        .advance(MAX_WATCH_AGE * 2 / 5 + MAX_END_DELAY * 2);
    fixture.api.cut(PATH);
    fixture.api.asked(PATH, 3).await;
    assert_eq!(fixture.lists(), 2);
}

#[tokio::test]
async fn the_objects_are_listed_again_after_one_long_silence() {
    let heartbeat = Heartbeat::of_watches(200);
    let fixture = start_with_empty_watches(500, Some(heartbeat), 1);
    fixture.api.asked(PATH, 3).await;
    fixture.api.watch(PATH, vec![config_map("restored")]);
    fixture.clock.advance(heartbeat.timeout());
    fixture
        .advance_until(Duration::ZERO, |now| now.has(&["restored"]))
        .await;
}

#[tokio::test]
async fn further_late_watches_cause_a_list_after_a_minute_or_when_one_ends_in_time() {
    let fixture = start_with_one_object().await;
    // Each watch should last 36 s.
    let steps = [(47, 2), (47, 2), (47, 3), (47, 3), (36, 4), (36, 4)];
    for (watches, (seconds, lists)) in (2..).zip(steps) {
        fixture.clock.advance(Duration::from_secs(seconds));
        fixture.api.bookmark(PATH);
        fixture
            .advance_until(Duration::ZERO, |now| now.age() == 0)
            .await;
        fixture.api.cut(PATH);
        fixture.api.asked(PATH, watches + lists).await;
        assert_eq!(fixture.lists(), lists, "before watch {watches}");
    }
}

#[test]
fn a_broken_connection_may_hide_a_restore() {
    let reset = kube::Error::ReadEvents(std::io::ErrorKind::ConnectionReset.into());
    assert!(needs_list(&WatchError::Request(reset)));
}

/// Returns objects that are nested `depth` times.
fn nested(depth: usize) -> Value {
    (0..depth).fold(json!({}), |inner, _| json!({ "f:a": inner }))
}

#[tokio::test]
async fn an_object_that_cannot_be_decoded_does_not_hide_the_others() {
    let mut invalid = config_map("invalid");
    invalid["metadata"]["creationTimestamp"] = json!("not a time");
    let mut deep = config_map("deep");
    deep["metadata"]["managedFields"] = json!([{"fieldsV1": nested(1_000)}]);
    let (api, client) = ApiServer::new();
    api.watch(PATH, vec![deep.clone(), invalid.clone(), config_map("a")]);
    let fixture = Fixture::start(api, client);
    // A list and a watch.
    fixture.api.asked(PATH, 2).await;
    fixture.api.tell(PATH, "ADDED", invalid.clone());
    fixture.api.tell(PATH, "ADDED", config_map("b"));
    fixture
        .advance_until(Duration::ZERO, |now| now.has(&["a", "b"]))
        .await;

    // This API server does not stream lists.
    let (api, client) = ApiServer::new();
    api.handle(Method::GET, PATH, move |sent| {
        if sent.query.contains("watch=true") {
            return (422, vec![], status(422, "Invalid", "no"));
        }
        let items = json!([deep, invalid, config_map("a")]);
        let list = json!({"apiVersion": "v1", "kind": "ConfigMapList", "metadata": {"resourceVersion": "7"}, "items": items});
        (200, vec![], list)
    });
    let fixture = Fixture::start(api, client);
    fixture
        .advance_until(Duration::ZERO, |now| now.has(&["a"]))
        .await;
}

#[test]
fn jitter_is_at_most_half_of_the_backoff() {
    for _ in 0..1_000 {
        let delay = with_jitter(Duration::from_secs(10), random_fraction());
        assert!(
            delay >= Duration::from_secs(5) && delay <= Duration::from_secs(10),
            "{delay:?}"
        );
    }
}
