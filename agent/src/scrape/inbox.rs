//! Passes the active stream and its directives to the scraper. New ones replace those that it has not taken.

use std::collections::HashSet;

use neap_proto::node::ScrapeDirective;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::plan::DirectiveKey;
use crate::sampler::SampleQueue;

/// What has changed since the previous [`Inbox::take`].
#[derive(Debug, Default)]
pub(super) struct Changes {
    /// The queue of a new active stream, or `Some(None)` if there is none any more.
    pub(super) queue: Option<Option<SampleQueue>>,
    pub(super) directives: Option<Vec<ScrapeDirective>>,
    /// `directives` come from the stream that is active now.
    pub(super) is_from_active_stream: bool,
    /// If sets of directives were replaced unseen: the directives that were in all of them.
    pub(super) never_withdrawn: Option<HashSet<DirectiveKey>>,
}

/// Shared by the streams and the scraper.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    changes: Mutex<Changes>,
    changed: Notify,
}

impl Inbox {
    /// Sends results to `queue` from now on, or to nobody.
    pub(crate) fn set_queue(&self, queue: Option<SampleQueue>) {
        let mut changes = self.changes.lock();
        changes.queue = Some(queue);
        changes.is_from_active_stream = false;
        self.changed.notify_one();
    }

    /// Replaces the directives.
    pub(crate) fn set_directives(&self, directives: Vec<ScrapeDirective>) {
        let mut changes = self.changes.lock();
        if let Some(unseen) = changes.directives.replace(directives) {
            let mut keys: HashSet<_> = unseen.iter().map(DirectiveKey::of).collect();
            if let Some(earlier) = &changes.never_withdrawn {
                keys.retain(|key| earlier.contains(key));
            }
            changes.never_withdrawn = Some(keys);
        }
        changes.is_from_active_stream = true;
        self.changed.notify_one();
    }

    /// Waits for changes. None is lost if the future is dropped.
    pub(super) async fn take(&self) -> Changes {
        self.changed.notified().await;
        std::mem::take(&mut *self.changes.lock())
    }
}
