//! Lists and watches objects, and reconnects with backoff.
//!
//! The API server streams the list (`sendInitialEvents`). If it refuses that, the list is read in pages, as in client-go.
//! While the server is unreachable, the last known objects stay in use. Objects that cannot be decoded are ignored.
//!
//! No list has a `resourceVersion`. So each one is at least as new as its request, also from an API server that lags behind
//! etcd: it waits until its own cache has caught up. Any other value would allow it to answer with an old view.
//!
//! A broken connection may deliver neither events nor an error. So each watch is short: the API server sends a bookmark
//! shortly before its end. If there is no event and no bookmark for too long, the objects are listed again. Some resources have
//! no bookmarks, so until the first one the end of an empty watch counts too. But an API server whose cache has stalled also ends
//! its watches. So such ends do not count after a streamed list has timed out, and never for a watch with a [`Heartbeat`].
//!
//! After an outage the objects are listed again, because etcd may have been restored. The API server does not refuse a watch from
//! a version that it has yet to reach. It silently omits all changes up to that version. A coordinator that was cut off during
//! the outage sees only a broken connection, or a watch that ends late. So these count as outages too.
//!
//! A watch with a heartbeat is much shorter, and its end at the due time is the heartbeat. If it goes silent, or its response does
//! not begin, it is resumed without a list. It counts as late if the next response begins long after it should have ended.

use std::collections::HashSet;
use std::hash::Hash;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{AsyncBufReadExt, StreamExt, TryFutureExt, TryStreamExt};
use kube::ResourceExt;
use kube::api::{Api, ListParams, Request, WatchEvent, WatchParams};
use neap_cluster::{Heartbeat, MAX_WATCH_AGE, WatchAge};
use neap_limits::{Backoff, with_jitter};
use neap_units::clock::{BootTime, Clock};
use tokio_util::sync::CancellationToken;

use crate::object_page::{ObjectPage, UndecodableObject, decode};

/// Handles the objects of one watch.
pub trait WatchHandler {
    /// The object as it is deserialised.
    type Object;
    /// Identifies an object in a list.
    type Key: Eq + Hash;

    /// Restricts the watch to objects with these labels.
    const LABEL_SELECTOR: Option<&'static str> = None;

    /// Whether it is normal that the API server does not serve the resource. That is not logged then.
    const MAY_BE_ABSENT: bool = false;

    /// Called when a list starts. [`list_completed`](Self::list_completed) ends it.
    fn list_started(&mut self) {}

    /// Called for an object that is listed, added or modified. Returns its key, or `None` if it lacks the metadata for
    /// one.
    ///
    /// A listed object has a key even if the handler does not need it. Otherwise it would count as deleted.
    fn apply(&mut self, object: Self::Object) -> Option<Self::Key>;

    /// Called for a deleted object.
    fn remove(&mut self, object: Self::Object);

    /// Called after a complete list with the keys of its objects. All other objects were deleted.
    fn list_completed(&mut self, listed: &HashSet<Self::Key>);

    /// Called when a list or a watch works again after a failure.
    fn succeeded(&mut self) {}

    /// Called after each failure. `since` is the time of the first one since the watch last worked.
    fn failed(&mut self, _since: BootTime, _error: &WatchError) {}
}

/// Why a list or a watch failed.
#[derive(Debug, thiserror::Error)]
pub enum WatchError {
    /// The API server is unreachable, or refused the request.
    #[error("{0}")]
    Request(kube::Error),
    /// The connection is open, but nothing arrives.
    #[error("no response, event or bookmark in time")]
    Silent,
    /// The response ended too early.
    #[error("the response ended early")]
    Ended,
}

/// A few watches of a few replicas can retry at the longest pause without a noticeable load on the API server.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
/// A watch that ends earlier than this without an event counts as failed, so that it is not repeated at once.
const MIN_DURATION: Duration = Duration::from_secs(1);
/// A watch that ends later than it should by more than this may hide a restore of etcd.
const MAX_END_DELAY: Duration = Duration::from_secs(10);
/// While all watches are late, this is the time between lists. They add to the load of an API server that is already slow.
const LATE_LIST_INTERVAL: Duration = Duration::from_secs(60);
/// Objects per page of a list that is not streamed.
const PAGE_SIZE: u32 = 500;
/// Maximum number of undecodable objects that are remembered, so that each is logged only once.
const MAX_UNDECODABLE: usize = 1_000;
/// Annotation of the bookmark that ends a streamed list.
const LIST_END: &str = "k8s.io/initial-events-end";

/// What to watch.
pub struct Watch<K> {
    /// The API, for one namespace or for all.
    pub api: Api<K>,
    /// Restricts the watch to objects with this `metadata.name`.
    pub object_name: Option<&'static str>,
    /// Records when the objects are current.
    pub age: WatchAge,
    /// At this age, the objects are listed again.
    pub max_age: Duration,
    /// Whether Neap works without these objects if the API server refuses to list them. They have no age then.
    pub is_optional: bool,
}

impl<K> Watch<K> {
    /// An optional watch of all objects of `api`.
    pub fn new(api: Api<K>, age: WatchAge) -> Self {
        Self {
            api,
            object_name: None,
            age,
            max_age: MAX_WATCH_AGE,
            is_optional: true,
        }
    }
}

/// Decides when watches that end late cause a list.
#[derive(Default)]
struct Lateness {
    /// When the first silent watch should have ended. A list or a new response clears it.
    missed_end: Option<BootTime>,
    /// Whether a watch has been late since the last list.
    was_late: bool,
    /// The earliest time of the next list while watches keep ending late.
    next_list: Option<BootTime>,
}

impl Lateness {
    /// Records the end of a watch that should have ended at `due`. Returns whether to list the objects now.
    fn record_end(&mut self, due: BootTime, now: BootTime) -> bool {
        let is_late = now > due + MAX_END_DELAY;
        self.was_late |= is_late;
        self.was_late && (!is_late || self.next_list.is_none_or(|next| now >= next))
    }

    fn record_list(&mut self, now: BootTime) {
        if std::mem::take(&mut self.was_late) {
            self.next_list = Some(now + LATE_LIST_INTERVAL);
        }
    }
}

/// The lines of a response. Each is an event.
type Lines = BoxStream<'static, std::io::Result<String>>;

struct Watcher<'a, K, H> {
    watch: Watch<K>,
    handler: &'a mut H,
    clock: &'a dyn Clock,
    /// The `resourceVersion` at which the next watch begins. `None`: the objects have to be listed first.
    version: Option<String>,
    /// When to stop waiting for the API server.
    deadline: BootTime,
    /// Whether the API server may support streaming lists.
    streams_lists: bool,
    /// Whether the end of a watch without events and bookmarks shows that the objects are current.
    trusts_empty_watches: bool,
    lateness: Lateness,
    failing_since: Option<BootTime>,
    backoff: Duration,
    last_error: String,
    /// Namespace and name of the objects that cannot be decoded.
    undecodable: HashSet<(String, String)>,
}

/// Runs a watch until `shutdown` is cancelled.
pub async fn run_watch<K, H>(
    watch: Watch<K>,
    handler: &mut H,
    clock: &dyn Clock,
    shutdown: &CancellationToken,
) where
    K: kube::Resource + Clone + serde::de::DeserializeOwned + std::fmt::Debug + Send + 'static,
    H: WatchHandler<Object = K> + Send,
    H::Key: Send,
{
    let mut watcher = Watcher {
        watch,
        handler,
        clock,
        version: None,
        deadline: clock.boottime(),
        streams_lists: true,
        trusts_empty_watches: false,
        lateness: Lateness::default(),
        failing_since: None,
        backoff: BACKOFF.first,
        last_error: String::new(),
        undecodable: HashSet::new(),
    };
    shutdown.run_until_cancelled(watcher.run()).await;
}

impl<K, H> Watcher<'_, K, H>
where
    K: kube::Resource + Clone + serde::de::DeserializeOwned + std::fmt::Debug + Send + 'static,
    H: WatchHandler<Object = K> + Send,
    H::Key: Send,
{
    async fn run(&mut self) {
        loop {
            let started = self.clock.boottime();
            if started >= self.deadline {
                self.version = None;
            }
            let result = match self.version.clone() {
                Some(version) => self.watch_from(&version).await,
                None => self.list().await,
            };
            match result {
                Ok(()) => {}
                // No failure yet: another connection may work.
                Err(WatchError::Silent) if self.clock.boottime() < self.deadline => {
                    let resource = self.watch.age.resource();
                    tracing::warn!(resource, "a watch has gone silent; resuming it");
                    let due = started + self.duration();
                    self.lateness.missed_end.get_or_insert(due);
                }
                Err(error) => self.on_failure(&error).await,
            }
        }
    }

    /// Lists all objects.
    async fn list(&mut self) -> Result<(), WatchError> {
        let started = self.clock.boottime();
        self.extend_deadline();
        self.lateness.missed_end = None;
        self.handler.list_started();
        self.trusts_empty_watches = self.watch.age.heartbeat().is_none();
        let mut listed = HashSet::new();
        let version = match self.try_stream_list(&mut listed).await? {
            Some(version) => version,
            None => {
                listed.clear();
                self.read_pages(&mut listed).await?
            }
        };
        self.version = Some(version).filter(|version| !version.is_empty());
        self.lateness.record_list(self.clock.boottime());
        self.handler.list_completed(&listed);
        self.on_recovery();
        self.confirm_objects();
        self.watch
            .age
            .record_heartbeat(started, self.clock.boottime());
        Ok(())
    }

    /// Like [`stream_list`](Self::stream_list), but returns `None` if the API server refuses. It does so with many codes:
    /// for example with 500 if its etcd is too old.
    async fn try_stream_list(
        &mut self,
        listed: &mut HashSet<H::Key>,
    ) -> Result<Option<String>, WatchError> {
        if !self.streams_lists {
            return Ok(None);
        }
        let error = match self.stream_list(listed).await {
            Ok(version) => return Ok(Some(version)),
            Err(error) => error,
        };
        let resource = self.watch.age.resource();
        match status_code(&error) {
            // An API server that is unreachable or overloaded would not answer another request either.
            None | Some(429) => return Err(error),
            Some(400 | 422) => {
                tracing::info!(
                    resource,
                    "the API server does not support streaming lists; reading pages"
                );
                self.streams_lists = false;
            }
            // This may pass, and a streamed list needs less memory in the API server. So the next list tries again.
            Some(code) => {
                // With 504, the cache of the API server has not caught up. Pages come from etcd, but watches do not.
                self.trusts_empty_watches &= code != 504;
                tracing::debug!(resource, %error, "a streaming list was refused; reading pages")
            }
        }
        Ok(None)
    }

    /// Receives a list as events. Returns its `resourceVersion`.
    async fn stream_list(&mut self, listed: &mut HashSet<H::Key>) -> Result<String, WatchError> {
        let params = WatchParams {
            send_initial_events: true,
            ..WatchParams::default()
        };
        let mut events = self.start_watch(params, "", self.deadline).await?;
        while let Some(event) = self.next_event(&mut events, self.deadline).await? {
            self.extend_deadline();
            match event {
                WatchEvent::Added(object) | WatchEvent::Modified(object) => {
                    listed.extend(self.handler.apply(object));
                }
                WatchEvent::Bookmark(end) if end.metadata.annotations.contains_key(LIST_END) => {
                    return Ok(end.metadata.resource_version);
                }
                WatchEvent::Bookmark(_) | WatchEvent::Deleted(_) => {}
                WatchEvent::Error(status) => return Err(refusal(status)),
            }
        }
        Err(WatchError::Ended)
    }

    /// Reads a list in pages. Returns its `resourceVersion`.
    async fn read_pages(&mut self, listed: &mut HashSet<H::Key>) -> Result<String, WatchError> {
        let mut params = ListParams {
            field_selector: self.field_selector(),
            label_selector: H::LABEL_SELECTOR.map(str::to_owned),
            limit: Some(PAGE_SIZE),
            ..ListParams::default()
        };
        loop {
            let request = ObjectPage::read(&self.watch.api, &params);
            let page = wait_for(request, self.clock, self.deadline).await?;
            self.extend_deadline();
            for object in page.objects {
                listed.extend(self.handler.apply(object));
            }
            for object in page.undecodable {
                self.log_undecodable(object);
            }
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return Ok(page.metadata.resource_version.unwrap_or_default());
            }
        }
    }

    /// Handles the changes since `version`, until the API server ends the watch.
    async fn watch_from(&mut self, version: &str) -> Result<(), WatchError> {
        let started = self.clock.boottime();
        let duration = self.duration();
        let params = WatchParams {
            timeout: u32::try_from(duration.as_secs()).ok(),
            ..WatchParams::default()
        };
        let mut events = self.start_watch(params, version, self.silent_at()).await?;
        // Only now, because a list would wait much longer for a server that does not answer.
        if let Some(due) = self.lateness.missed_end.take()
            && self.check_lateness(due)
        {
            self.version = None;
            return Ok(());
        }
        self.on_recovery();
        let mut is_silent = true;
        while let Some(event) = self.next_event(&mut events, self.silent_at()).await? {
            self.version = match event {
                WatchEvent::Added(object) | WatchEvent::Modified(object) => {
                    let version = object.resource_version();
                    self.handler.apply(object);
                    version
                }
                WatchEvent::Deleted(object) => {
                    let version = object.resource_version();
                    self.handler.remove(object);
                    version
                }
                WatchEvent::Bookmark(bookmark) => {
                    self.trusts_empty_watches = false;
                    Some(bookmark.metadata.resource_version)
                }
                WatchEvent::Error(status) => return Err(refusal(status)),
            };
            self.confirm_watch();
            is_silent = false;
        }
        let now = self.clock.boottime();
        if is_silent && now.since(started) < MIN_DURATION {
            return Err(WatchError::Ended);
        }
        if self.check_lateness(started + duration) {
            self.version = None;
            return Ok(());
        }
        if !self.lateness.was_late {
            self.watch.age.record_heartbeat(started + duration, now);
        }
        if is_silent && self.trusts_empty_watches && !self.lateness.was_late {
            self.confirm_watch();
        }
        // An API server sends a bookmark only if its cache has advanced. For a kind without changes, that can take as long
        // as etcd's interval of progress notifications. So the objects are listed again before they are too old.
        if now + duration.max(self.usual_duration() / 2) > self.deadline {
            self.version = None;
        }
        Ok(())
    }

    /// Records whether a watch that should have ended at `due` is late. Returns whether to list the objects now.
    fn check_lateness(&mut self, due: BootTime) -> bool {
        if !self.lateness.record_end(due, self.clock.boottime()) {
            return false;
        }
        let resource = self.watch.age.resource();
        tracing::warn!(
            resource,
            "a watch was late and may have missed changes; listing the objects again"
        );
        true
    }

    /// The API server sends a bookmark 2 s before the end. There are two watches until the deadline, so one bookmark may be
    /// lost.
    fn usual_duration(&self) -> Duration {
        Duration::from_secs(self.watch.max_age.as_secs() * 2 / 5)
    }

    fn duration(&self) -> Duration {
        let heartbeat = self.watch.age.heartbeat();
        heartbeat.map_or(self.usual_duration(), Heartbeat::interval)
    }

    /// Returns when a watch counts as silent if nothing arrives from now on.
    fn silent_at(&self) -> BootTime {
        let heartbeat = self.watch.age.heartbeat();
        let patience = heartbeat.map_or(self.watch.max_age, Heartbeat::timeout);
        self.deadline.min(self.clock.boottime() + patience)
    }

    async fn start_watch(
        &mut self,
        mut params: WatchParams,
        version: &str,
        deadline: BootTime,
    ) -> Result<Lines, WatchError> {
        params.field_selector = self.field_selector();
        params.label_selector = H::LABEL_SELECTOR.map(str::to_owned);
        let request = Request::new(self.watch.api.resource_url());
        let request = if K::metadata_api() {
            request.watch_metadata(&params, version)
        } else {
            request.watch(&params, version)
        };
        let request = request.map_err(kube::Error::BuildRequest);
        let request = request.map_err(WatchError::Request)?;
        let client = self.watch.api.clone().into_client();
        let response = client.request_stream(request);
        let response = wait_for(response, self.clock, deadline).await?;
        Ok(response.lines().boxed())
    }

    /// Returns the next event, or `None` at the end. Skips objects that cannot be decoded.
    async fn next_event(
        &mut self,
        events: &mut Lines,
        deadline: BootTime,
    ) -> Result<Option<WatchEvent<K>>, WatchError> {
        loop {
            let line = events.try_next().map_err(kube::Error::ReadEvents);
            let Some(line) = wait_for(line, self.clock, deadline).await? else {
                return Ok(None);
            };
            match decode(&line, "/object/metadata") {
                Ok(event) => return Ok(Some(event)),
                // The response ended within an event.
                Err(error) if error.is_eof() => return Ok(None),
                Err(error) => {
                    self.log_undecodable(UndecodableObject::of_event(&line, &error));
                }
            }
        }
    }

    fn log_undecodable(&mut self, object: UndecodableObject) {
        let UndecodableObject {
            namespace,
            name,
            reason,
        } = object;
        if self.undecodable.len() >= MAX_UNDECODABLE {
            self.undecodable.clear();
        }
        if self.undecodable.insert((namespace.clone(), name.clone())) {
            let resource = self.watch.age.resource();
            tracing::warn!(
                resource,
                namespace,
                name,
                reason,
                "cannot decode an object; it is ignored"
            );
        }
    }

    fn field_selector(&self) -> Option<String> {
        let name = self.watch.object_name?;
        Some(format!("metadata.name={name}"))
    }

    fn extend_deadline(&mut self) {
        self.deadline = self.clock.boottime() + self.watch.max_age;
    }

    /// Records that the known objects are current.
    fn confirm_objects(&mut self) {
        self.extend_deadline();
        self.watch.age.reset(self.clock.boottime());
        self.last_error.clear();
    }

    /// A list does not end the backoff. Otherwise watches that always fail would cause one list after another.
    fn confirm_watch(&mut self) {
        self.confirm_objects();
        self.backoff = BACKOFF.first;
    }

    fn on_recovery(&mut self) {
        if self.failing_since.take().is_some() {
            tracing::info!(resource = self.watch.age.resource(), "watch works again");
            self.handler.succeeded();
        }
    }

    /// Reports a failure, and waits before the next attempt.
    async fn on_failure(&mut self, error: &WatchError) {
        let resource = self.watch.age.resource();
        if needs_list(error) {
            self.version = None;
        }
        if self.watch.is_optional && (is_forbidden(error) || is_unwatchable(error)) {
            self.watch.age.forget();
        }
        let now = self.clock.boottime();
        self.handler
            .failed(*self.failing_since.get_or_insert(now), error);
        let is_expected = H::MAY_BE_ABSENT && is_unwatchable(error);
        let error = error.to_string();
        if error != self.last_error && !is_expected {
            tracing::warn!(
                resource,
                error,
                "watch failed; the last known objects stay in use"
            );
            self.last_error = error;
        }
        let pause = with_jitter(self.backoff, random_fraction());
        self.clock.sleep_until(now + pause).await;
        self.backoff = BACKOFF.after(self.backoff);
    }
}

/// Waits for the API server until `deadline`.
async fn wait_for<T>(
    response: impl Future<Output = kube::Result<T>>,
    clock: &dyn Clock,
    deadline: BootTime,
) -> Result<T, WatchError> {
    tokio::select! {
        biased;
        response = response => response.map_err(WatchError::Request),
        () = clock.sleep_until(deadline) => Err(WatchError::Silent),
    }
}

fn refusal(status: Box<kube::core::Status>) -> WatchError {
    WatchError::Request(kube::Error::Api(status))
}

/// Returns a random number from 0 to 1. The simulation seeds this source, but not that of `fastrand`.
fn random_fraction() -> f64 {
    use std::hash::{BuildHasher, RandomState};
    let random = RandomState::new().hash_one(0_u8);
    f64::from(u32::try_from(random >> 32).unwrap_or_default()) / f64::from(u32::MAX)
}

/// Returns whether a watch could miss changes if it were resumed after `error`.
fn needs_list(error: &WatchError) -> bool {
    match error {
        // With 410, the API server no longer has the changes. After 401, a restore of etcd may make the token valid
        // again, and the whole restore may happen between two attempts.
        WatchError::Request(kube::Error::Api(status)) => matches!(status.code, 401 | 410 | 500..),
        // The server has only just answered. In an outage, the next attempt fails too.
        WatchError::Ended => false,
        WatchError::Request(_) | WatchError::Silent => true,
    }
}

/// Returns whether the API server does not allow this list or watch.
pub fn is_forbidden(error: &WatchError) -> bool {
    matches!(status_code(error), Some(401 | 403))
}

/// Returns whether the API server does not serve the resource, or does not support watching it.
pub fn is_unwatchable(error: &WatchError) -> bool {
    matches!(status_code(error), Some(404 | 405))
}

fn status_code(error: &WatchError) -> Option<u16> {
    match error {
        WatchError::Request(kube::Error::Api(status)) => Some(status.code),
        _ => None,
    }
}

#[cfg(test)]
#[path = "watch_test.rs"]
mod tests;
