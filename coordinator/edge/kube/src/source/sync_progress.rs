//! Reports to the cache whether a kind of object is synced, and whether its watches work.

use std::sync::Arc;

use neap_cluster::{ClusterCache, ObjectKind};
use neap_kube_access::{WatchError, is_forbidden, is_unwatchable};
use neap_units::clock::BootTime;
use parking_lot::Mutex;

/// The progress of one watch.
///
/// Several watches of a kind share their answers. The kind is synced once each of them has received a complete list. If
/// the API server does not allow to list some of the watched namespaces, nothing is scaled in them, and the others do not
/// wait for them.
#[derive(Debug)]
pub(super) struct SyncProgress {
    cache: Arc<ClusterCache>,
    kind: ObjectKind,
    /// The watched namespace; `None` means all.
    namespace: Option<Arc<str>>,
    answers: Arc<Mutex<Answers>>,
    is_answered: bool,
    is_listed: bool,
    /// Whether the kind counts as synced although its list is forbidden. The cache still knows that it has none.
    is_optional: bool,
}

/// What the API server has answered to the watches of a kind.
#[derive(Debug)]
struct Answers {
    /// Number of watches that have received neither a list nor a refusal.
    missing: usize,
    has_list: bool,
}

impl SyncProgress {
    /// Creates the progress of all watches of a kind, one for each of `namespaces`.
    pub(super) fn for_watches(
        cache: &Arc<ClusterCache>,
        kind: ObjectKind,
        namespaces: Vec<Option<Arc<str>>>,
        is_optional: bool,
    ) -> impl Iterator<Item = Self> + use<> {
        let answers = Arc::new(Mutex::new(Answers {
            missing: namespaces.len(),
            has_list: false,
        }));
        let cache = cache.clone();
        namespaces.into_iter().map(move |namespace| Self {
            cache: cache.clone(),
            kind,
            namespace,
            answers: answers.clone(),
            is_answered: false,
            is_listed: false,
            is_optional,
        })
    }

    /// Records that the watch has received a complete list.
    pub(super) fn list_completed(&mut self) {
        self.cache.mark_allowed(self.kind, self.namespace.clone());
        self.stop_waiting();
    }

    fn stop_waiting(&mut self) {
        if self.is_listed {
            return;
        }
        self.is_listed = true;
        if let Some(namespace) = &self.namespace {
            self.cache.mark_readable(namespace, self.kind);
        }
        self.record_answer(true);
    }

    /// Marks the kind as synced if this is the last answer that was missing.
    fn record_answer(&mut self, is_list: bool) {
        let is_synced = |answers: &Answers| answers.missing == 0 && answers.has_list;
        let mut answers = self.answers.lock();
        let was_synced = is_synced(&answers);
        if !std::mem::replace(&mut self.is_answered, true) {
            answers.missing -= 1;
        }
        answers.has_list |= is_list;
        if is_synced(&answers) && !was_synced {
            self.cache.mark_synced(self.kind);
        }
    }

    /// Records that the watch works.
    pub(super) fn succeeded(&mut self) {
        self.cache.mark_allowed(self.kind, self.namespace.clone());
        self.cache.mark_recovered(self.kind);
    }

    /// Records that the watch has been failing since `since`.
    pub(super) fn failed(&mut self, since: BootTime, error: &WatchError) {
        let message = error.to_string();
        // Syncing clears the recorded error, so it comes first.
        if is_forbidden(error) {
            self.cache.mark_forbidden(self.kind, self.namespace.clone());
            self.on_forbidden(&message);
        } else if is_unwatchable(error) {
            // Without their definition, there are no objects.
            self.cache.mark_allowed(self.kind, self.namespace.clone());
        }
        if is_forbidden(error) || is_unwatchable(error) {
            self.cache.mark_refused(self.kind, since, &message);
        } else {
            self.cache.mark_failing(self.kind, since, &message);
        }
    }

    fn on_forbidden(&mut self, message: &str) {
        if self.is_optional {
            return self.stop_waiting();
        }
        // Objects that have been listed stay in use.
        let Some(namespace) = self.namespace.as_ref().filter(|_| !self.is_listed) else {
            return;
        };
        self.cache.mark_unreadable(namespace, self.kind, message);
        if !self.is_answered {
            tracing::warn!(
                %namespace,
                resource = self.kind.name(),
                "not allowed to list this resource; nothing is scaled in the namespace (see watchNamespaces in docs/reference/rbac.md)"
            );
            self.record_answer(false);
        }
    }
}
