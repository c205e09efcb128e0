//! The task that follows all groups.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use neap_cluster::{ClusterCache, MemberId, ScaleError};
use neap_consensus::{Consensus, Leadership};
use neap_outcomes::StatusSink;
use neap_units::clock::{BootTime, Clock};
use tokio_util::sync::CancellationToken;

use super::namespace::NamespaceGroups;
use super::reconcile_context::ReconcileContext;
use crate::context::DeciderParts;
use crate::scale_client::{ScaleClient, ScaleWrite};

/// Maximum time between two reconciliations. No event reports that a watch is current again, or that KEDA has stopped.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A namespace waits for this many times the duration of its last reconciliation, so that a busy one cannot take a whole thread.
const REST_FACTOR: u32 = 9;
/// Limits that wait, because a reconciliation also takes long if the process was stalled.
const MAX_REST: Duration = Duration::from_millis(200);

/// The namespace, the member, and the error.
type FinishedWrite = (Arc<str>, MemberId, Option<ScaleError>);

/// Publishes the state of groups on every replica, and scales their members on the leader.
pub struct GroupController {
    cache: Arc<ClusterCache>,
    consensus: Consensus,
    clock: Arc<dyn Clock>,
    reporter: Arc<dyn StatusSink>,
    client: ScaleClient,
    namespaces: BTreeMap<Arc<str>, Namespace>,
    writes: FuturesUnordered<BoxFuture<'static, FinishedWrite>>,
}

#[derive(Default)]
struct Namespace {
    groups: NamespaceGroups,
    due_at: BootTime,
    rests_until: BootTime,
}

impl GroupController {
    pub(crate) fn new(parts: &DeciderParts, client: &ScaleClient) -> Self {
        Self {
            cache: parts.cache.clone(),
            consensus: parts.consensus.clone(),
            clock: parts.clock.clone(),
            reporter: parts.status_reporter.clone(),
            client: client.for_members(),
            namespaces: BTreeMap::new(),
            writes: FuturesUnordered::new(),
        }
    }

    /// Never ends.
    pub async fn run(mut self) {
        self.cache.wait_until_synced().await;
        let (mut leadership, mut pauses) = (self.consensus.leadership(), self.cache.pauses());
        loop {
            let due_at = self.namespaces.values().map(|one| one.due_at).min();
            let changed: BTreeSet<Arc<str>> = tokio::select! {
                biased;
                Ok(()) = leadership.changed() => self.namespaces.keys().cloned().collect(),
                Ok(()) = pauses.changed() => self.namespaces.keys().cloned().collect(),
                Some((name, id, error)) = self.writes.next() => {
                    let namespace = self.namespaces.get_mut(&name);
                    if let Some(member) = namespace.and_then(|one| one.groups.memory.members.get_mut(&id)) {
                        member.writes.finish(error, self.clock.boottime());
                    }
                    BTreeSet::from([name])
                }
                changed = self.cache.changed_groups() => changed,
                () = self.clock.sleep_until(due_at.unwrap_or_default()), if due_at.is_some() => BTreeSet::new(),
            };
            for name in changed {
                let namespace = self.namespaces.entry(name).or_default();
                namespace.due_at = namespace.rests_until;
            }
            let leadership = leadership.borrow().clone();
            let now = self.clock.boottime();
            let due = self.namespaces.iter().filter(|(_, one)| one.due_at <= now);
            let due: Vec<Arc<str>> = due.map(|(name, _)| name.clone()).collect();
            for name in due {
                if neap_tasks::isolate("groups", || self.reconcile(&name, &leadership)).is_err() {
                    // Its requests must not wait for ever. Its next change starts it again.
                    self.cache.publish_groups(&name, Vec::new(), HashMap::new());
                }
                tokio::task::yield_now().await;
            }
        }
    }

    fn reconcile(&mut self, name: &Arc<str>, leadership: &Leadership) {
        let leader = leadership.own().map(|own| own.id);
        let mut groups = self.namespaces.remove(name).unwrap_or_default().groups;
        let now = self.clock.boottime();
        let objects = self
            .cache
            .group_objects(name, |id| groups.memory.members.contains_key(id));
        let context = ReconcileContext {
            objects: &objects,
            leads: leader.is_some(),
            has_leader: leadership.leader.is_some(),
            is_outdated: self.cache.has_outdated_groups(name, now),
            now,
            wall: self.clock.wall(),
            requeue_at: Cell::default(),
        };
        let outcome = groups.update(&context);
        self.cache
            .publish_groups(name, outcome.statuses, outcome.orders);
        for (id, (from, to), cancel) in outcome.writes {
            if let Some((member, leader)) = objects.workloads.get(&id).zip(leader) {
                let write = ScaleWrite {
                    target: id.target(name),
                    from,
                    to,
                    resource_version: member.workload.resource_version.clone(),
                    leader,
                };
                self.writes
                    .push(Box::pin(send(self.client.clone(), id, write, cancel)));
            }
        }
        for event in outcome.events {
            tracing::warn!(target = %event.regarding, "{}", event.note);
            self.reporter.record_event(event);
        }
        let is_in_use = !groups.memory.groups.is_empty() || !objects.workloads.is_empty();
        // Namespaces share this time, so that the task wakes once for all.
        context.requeue_by(is_in_use.then(|| now.next_multiple(RECHECK_INTERVAL)));
        if let Some(due_at) = context.requeue_at.get() {
            let end = self.clock.boottime();
            let namespace = Namespace {
                groups,
                due_at,
                rests_until: end + (REST_FACTOR * end.since(now)).min(MAX_REST),
            };
            self.namespaces.insert(name.clone(), namespace);
        }
    }
}

async fn send(
    client: ScaleClient,
    id: MemberId,
    write: ScaleWrite,
    cancel: CancellationToken,
) -> FinishedWrite {
    let namespace = write.target.namespace.clone();
    tracing::info!(%namespace, member = %id, from = write.from, to = write.to, "scaling a member of a group");
    let error = tokio::select! {
        biased;
        () = cancel.cancelled() => Some(ScaleError::Cancelled),
        result = client.write(&write) => result.err(),
    };
    // A write is also cancelled if the cache shows its result before the answer arrives.
    if let Some(error) = error.as_ref().filter(|one| **one != ScaleError::Cancelled) {
        tracing::info!(%namespace, member = %id, %error, "a member may not have been scaled");
    }
    (namespace, id, error)
}
