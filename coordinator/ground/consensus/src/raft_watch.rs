//! Follows openraft's metrics: publishes who leads, and keeps the lease of a leader.

use std::sync::Arc;

use neap_units::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant as _, RaftMetrics, ServerState};
use tokio::time::Instant;

use crate::leadership::Leadership;
use crate::lease::Acknowledged;
use crate::membership::is_only_voter;
use crate::node::Node;
use crate::types::{TypeConfig, leader_id};

/// Publishes the leadership and renews or clears the lease whenever openraft's metrics change. Stops the member if
/// openraft stops. Runs until the member has stopped.
pub(crate) async fn follow_raft_metrics(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let own_id = member.identity.node;
    let mut updates = member.raft.metrics();
    // The last term in which this member was a candidate.
    let mut candidate_term = 0;
    loop {
        // Cloned, because openraft's core blocks while the guard is held.
        let metrics = updates.borrow_watched().clone();
        if let Err(fatal) = &metrics.running_state {
            if !node.cancel.is_cancelled() {
                node.stop(fatal.to_string());
            }
            return;
        }
        // The lease compares two clocks to detect a suspend, and needs a sample from before this member became the
        // leader.
        node.lease.sample_clocks(&*node.clock);
        let vote = metrics.vote;
        let is_leader = metrics.state == ServerState::Leader
            && vote.committed
            && vote.leader_id.node_id == own_id;
        if metrics.state == ServerState::Candidate && metrics.current_term > candidate_term {
            candidate_term = metrics.current_term;
            // A candidate votes for itself, and must not support another one at the same time.
            node.recent_grant.record_vote(own_id, node.lease_length());
        }
        let membership = metrics.membership_config.membership();
        if is_leader {
            node.elections.note_leader(vote.leader_id, Instant::now());
            let id = leader_id(&vote.leader_id);
            if is_only_voter(membership, own_id) {
                // The lease of an only voter does not expire.
                node.lease.renew(id, None, &*node.clock);
            } else if let Some(acknowledged) = acknowledged(&node, &metrics) {
                node.lease.renew(id, Some(acknowledged), &*node.clock);
            } else {
                node.lease.clear();
            }
        } else {
            node.lease.clear();
        }
        // Once an entry of its own term is applied, so is everything that earlier leaders committed.
        let has_caught_up = metrics
            .last_applied
            .is_some_and(|at| at.leader_id == vote.leader_id);
        let mut current = Leadership {
            node: Some(NodeId(own_id)),
            term: metrics.current_term,
            leader: vote
                .committed
                .then(|| node.describe_leader(&vote.leader_id)),
            is_self: is_leader && has_caught_up,
        };
        let mut previous = None;
        node.leadership.send_if_modified(|published| {
            // A hand-over or a stop first revokes the lease and then sets `is_self` to false. The check is made while
            // `published` is locked, so that this task cannot undo that.
            current.is_self &= !node.lease.is_revoked(current.term);
            let is_changed = *published != current;
            if is_changed {
                previous = Some(std::mem::replace(published, current.clone()));
            }
            is_changed
        });
        if let Some(previous) = previous
            && (previous.leader != current.leader || previous.is_self != current.is_self)
        {
            let leader = current.leader.as_ref().map(|leader| leader.id.to_string());
            let name = current.leader.as_ref().map(|leader| leader.name.clone());
            tracing::info!(
                term = current.term,
                leader,
                name,
                is_self = current.is_self,
                "leadership changed"
            );
        }
        tokio::select! {
            changed = updates.changed() => if changed.is_err() {
                if !node.cancel.is_cancelled() {
                    node.stop("openraft has ended unexpectedly");
                }
                return;
            },
            () = node.cancel.cancelled() => return,
        }
    }
}

fn acknowledged(node: &Node, metrics: &RaftMetrics<TypeConfig>) -> Option<Acknowledged> {
    let sent_at = metrics.last_quorum_acked?;
    // These members and the leader include a majority.
    let members = metrics.heartbeat.as_ref()?.iter();
    let majority =
        members.filter(|(id, at)| **id != metrics.id && at.is_some_and(|at| *at >= *sent_at));
    let granted = majority.map(|(id, _)| node.grants.of(*id)).min()?;
    Some(Acknowledged {
        // The clock is read before `elapsed()`, so the result is never later than openraft's own instant.
        sent_at: Instant::now().checked_sub(sent_at.elapsed())?,
        lease: granted.min(node.lease_length()),
    })
}
