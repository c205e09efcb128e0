//! The streams on which the event sources of one ScaledJob report changes.

use std::collections::HashMap;
use std::sync::Arc;

use kube_core::ResourceExt;
use neap_api::ScaledJob;
use neap_poller::{Stream, push_failed_event};
use neap_tasks::isolate_future;
use neap_triggers::QueryKey;
use neap_units::ObjectKey;
use tokio::sync::Notify;
use tokio_util::sync::DropGuard;

use crate::context::JobContext;
use crate::status::publish_event;
use crate::triggers::Triggers;

const TASK: &str = "stream of a ScaledJob";

#[derive(Default)]
pub(crate) struct Streams {
    /// Triggers are built again from time to time. A stream stays open as long as its query is the same.
    open: HashMap<QueryKey, DropGuard>,
    changed: Arc<Notify>,
}

impl Streams {
    /// Opens the streams that the triggers offer, and closes all others.
    pub(crate) fn update(
        &mut self,
        context: &Arc<JobContext>,
        key: &ObjectKey,
        object: &ScaledJob,
        triggers: &Triggers,
    ) {
        let mut offered: HashMap<_, _> = triggers
            .polled()
            .filter_map(|(_, source)| Some((source.query_key(), source.push_source()?)))
            .collect();
        self.open.retain(|query, _| offered.remove(query).is_some());
        for (query, source) in offered {
            if let Some((stream, guard)) = context.streams.take(&key.namespace, source) {
                self.open.insert(query, guard);
                let (changed, uid) = (self.changed.clone(), object.uid().unwrap_or_default());
                let following = follow(stream, changed, context.clone(), key.clone(), uid);
                neap_tasks::spawn(TASK, following);
            }
        }
    }

    pub(crate) fn close(&mut self) {
        self.open.clear();
    }

    /// Waits for a change. One that was reported since the last call counts too.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }
}

async fn follow(
    stream: Stream,
    changed: Arc<Notify>,
    context: Arc<JobContext>,
    key: ObjectKey,
    uid: String,
) {
    let on_change = || changed.notify_one();
    let on_error = |error| {
        publish_event(
            &context,
            push_failed_event(key.clone(), uid.clone(), &error),
        )
    };
    let following = stream.follow(context.clock.as_ref(), &on_change, on_error);
    let followed = isolate_future(TASK, following).await;
    // The stream still counts as open, so the next round does not repeat the panic.
    if let Err(panic) = followed {
        publish_event(&context, push_failed_event(key, uid, &panic)).await;
    }
}
