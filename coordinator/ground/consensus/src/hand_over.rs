//! Leadership transfer, and leaving the cluster permanently.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use neap_proto::peer as pb;
use neap_units::NodeId;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, timeout_at};

use crate::error::{HandOverError, LeaveError};
use crate::membership::is_reachable;
use crate::node::{Member, Node};
use crate::status::ElectionCause;

/// Once a suitable successor is known, how long to wait for further answers. A voter that does
/// not answer must not delay the hand-over.
const FURTHER_ANSWER_TIMEOUT: Duration = Duration::from_millis(20);
/// A voter that lacks at most this many entries receives them before its election.
const MAX_PREFERRED_LAG: u64 = 10;
/// A voter that lacks more entries than this would take too long to catch up, and cannot be the
/// successor.
const MAX_LAG: u64 = 1_000;
/// Delay between two attempts to leave.
const LEAVE_RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Time limit for one leave request.
const LEAVE_REQUEST_TIMEOUT: Duration = Duration::from_secs(6);

/// See [`Consensus::hand_over`](crate::Consensus::hand_over).
pub(crate) async fn hand_over(node: &Arc<Node>) -> Result<NodeId, HandOverError> {
    if let Some(reason) = node.stop_reason() {
        return Err(HandOverError::Stopped { reason });
    }
    let member = node.member().ok_or(HandOverError::NotLeader)?;
    own_term(member)?;
    let to = choose_successor(node, member)
        .await
        .ok_or(HandOverError::NoSuccessor)?;
    // Read after the wait: this member may have lost its leadership, or hold the lease of a later term.
    let term = own_term(member)?;

    // Revoked before the request is sent: the successor may be elected at once, in spite of the
    // lease.
    node.lease.revoke(term);
    let cause = node.trouble().unwrap_or(ElectionCause::HandOver);
    node.elections.note_departure(term, cause);
    node.leadership
        .send_modify(|leadership| leadership.is_self = false);
    let mut leadership = node.leadership.subscribe();
    let _pause = ElectionPause::begin(member);
    if let Err(fatal) = member.raft.trigger().transfer_leader(to).await {
        return Err(HandOverError::Stopped {
            reason: fatal.to_string(),
        });
    }
    tracing::info!(term, to, "handing leadership over");
    let after = node.config.timings.hand_over;
    let own_id = member.identity.node;
    let transferred = leadership.wait_for(|current| {
        let other = current
            .leader
            .as_ref()
            .filter(|leader| leader.id.term > term);
        other.is_some_and(|leader| leader.id.node.0 != own_id)
    });
    match tokio::time::timeout(after, transferred).await {
        Ok(Ok(current)) => Ok(current
            .leader
            .as_ref()
            .map_or(NodeId(to), |leader| leader.id.node)),
        _ => Err(HandOverError::Timeout {
            to: NodeId(to),
            after,
        }),
    }
}

/// Keeps a leader from standing for election again, which openraft does if the successor is slow.
struct ElectionPause<'a>(&'a Member);

impl<'a> ElectionPause<'a> {
    fn begin(member: &'a Member) -> Self {
        member.raft.runtime_config().elect(false);
        Self(member)
    }
}

impl Drop for ElectionPause<'_> {
    fn drop(&mut self) {
        self.0.raft.runtime_config().elect(true);
    }
}

/// Returns the term in which this member leads.
fn own_term(member: &Member) -> Result<u64, HandOverError> {
    let metrics = member.raft.metrics();
    let metrics = metrics.borrow_watched();
    let is_leader = metrics.state == ServerState::Leader;
    is_leader
        .then_some(metrics.current_term)
        .ok_or(HandOverError::NotLeader)
}

/// Chooses a fit voter that answers: among those that lack only few entries the one with the lowest
/// id, otherwise the one that lacks the fewest.
async fn choose_successor(node: &Node, member: &Member) -> Option<u64> {
    let (membership, matched, last) = {
        let metrics = member.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership().clone();
        (
            membership,
            metrics.replication.clone().unwrap_or_default(),
            metrics.last_log_index,
        )
    };
    let voters: BTreeSet<u64> = membership.voter_ids().collect();
    let own_id = member.identity.node;
    let candidates = voters
        .into_iter()
        .filter(|voter| *voter != own_id)
        .filter_map(|voter| {
            let matched_index = matched
                .get(&voter)
                .and_then(|id| id.as_ref().map(|id| id.index))?;
            let lag = last.unwrap_or(0).saturating_sub(matched_index);
            let address = membership.get_node(&voter)?.address.clone();
            (lag <= MAX_LAG).then_some((lag, voter, address))
        });
    let ask = |lag, voter, address: String| async move {
        let answer = node
            .channels
            .identify(&address, node.peer().name, node.lease_length())
            .await
            .ok()?;
        let is_voter = answer.cluster == member.identity.cluster && answer.node == voter;
        (is_voter && answer.fit).then(|| Candidate::new(voter, lag))
    };
    let requests = candidates
        .map(|(lag, voter, address)| (is_reachable(member, voter), ask(lag, voter, address)));
    best_of(requests.collect(), node.lease_length()).await
}

/// Returns the best voter that answers in time. Each request comes with whether its voter has acknowledged a recent
/// heartbeat.
async fn best_of(
    requests: Vec<(bool, impl Future<Output = Option<Candidate>>)>,
    within: Duration,
) -> Option<u64> {
    let mut awaited = requests.iter().filter(|(is_alive, _)| *is_alive).count();
    let mut answers = FuturesUnordered::new();
    for (is_alive, request) in requests {
        answers.push(request.map(move |answer| (is_alive, answer)));
    }
    let mut fit: Vec<Candidate> = Vec::new();
    let mut deadline = Instant::now() + within;
    while let Ok(Some((is_alive, answer))) = timeout_at(deadline, answers.next()).await {
        awaited -= usize::from(is_alive);
        fit.extend(answer);
        // The voters with the lowest ids stand for election first, so agents expect them to lead
        // next. Their answers are worth a short wait. A longer one is only for a voter that is alive
        // and may be better than a second choice.
        if fit.iter().any(Candidate::is_preferred) || (awaited == 0 && !fit.is_empty()) {
            deadline = deadline.min(Instant::now() + FURTHER_ANSWER_TIMEOUT);
        }
    }
    fit.into_iter().min().map(|candidate| candidate.voter)
}

/// A fit voter. The least is the best successor.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    /// 0 if it lacks only few entries.
    lag: u64,
    voter: u64,
}

impl Candidate {
    fn new(voter: u64, lag: u64) -> Self {
        Self {
            lag: if lag <= MAX_PREFERRED_LAG { 0 } else { lag },
            voter,
        }
    }

    fn is_preferred(&self) -> bool {
        self.lag == 0
    }
}

/// See [`Consensus::leave`](crate::Consensus::leave).
pub(crate) async fn leave(node: &Arc<Node>, within: Duration) -> Result<(), LeaveError> {
    // Set first, so that two members that leave at the same time do not hand leadership to each
    // other.
    node.leaving.store(true, Ordering::Relaxed);
    let left = retry_leaving(node, within).await;
    if left.is_err() {
        node.leaving.store(false, Ordering::Relaxed);
    }
    left
}

async fn retry_leaving(node: &Arc<Node>, within: Duration) -> Result<(), LeaveError> {
    let deadline = Instant::now() + within;
    // A registration that the leader handled after the removal would add this member again.
    drop(timeout_at(deadline, node.registration.lock()).await);
    let mut last_error = "this member has not joined yet".to_owned();
    loop {
        if let Some(reason) = node.stop_reason() {
            return Err(LeaveError::Stopped { reason });
        }
        if let Some(member) = node.member() {
            match try_leave(node, member, deadline).await {
                Attempt::Done(result) => return result,
                Attempt::Retry(reason) => last_error = reason,
            }
        }
        if Instant::now() + LEAVE_RETRY_INTERVAL >= deadline {
            return Err(LeaveError::Timeout {
                after: within,
                last_error,
            });
        }
        tokio::time::sleep(LEAVE_RETRY_INTERVAL).await;
    }
}

/// The outcome of one attempt to leave.
enum Attempt {
    Done(Result<(), LeaveError>),
    /// The attempt failed for this reason and may be repeated.
    Retry(String),
}

async fn try_leave(node: &Arc<Node>, member: &Member, deadline: Instant) -> Attempt {
    use pb::leave_reply::Outcome;
    let voters: BTreeSet<u64> = crate::membership::current(member).voter_ids().collect();
    if voters == BTreeSet::from([member.identity.node]) {
        return Attempt::Done(Err(LeaveError::LastVoter));
    }
    let leader = node.leadership.borrow().leader.clone();
    let Some(leader) = leader else {
        return Attempt::Retry("no leader is known".into());
    };
    if node.is_self(leader.id.node) {
        return match hand_over(node).await {
            Ok(to) => Attempt::Retry(format!("leadership was handed over to {to}")),
            Err(error) => Attempt::Retry(error.to_string()),
        };
    }
    let request = pb::LeaveRequest {
        route: Some(pb::Route {
            cluster: member.identity.cluster.clone(),
            from: member.identity.node,
            to: leader.id.node.0,
        }),
    };
    let remaining = deadline.saturating_duration_since(Instant::now());
    let timeout = LEAVE_REQUEST_TIMEOUT.min(remaining);
    match node.channels.leave(&leader.address, request, timeout).await {
        Ok(pb::LeaveReply { outcome }) => match outcome {
            Some(Outcome::Left(_)) => Attempt::Done(Ok(())),
            Some(Outcome::LastVoter(_)) => Attempt::Done(Err(LeaveError::LastVoter)),
            _ => Attempt::Retry(format!("{} no longer leads", leader.id.node)),
        },
        Err(error) => Attempt::Retry(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_successor_is_chosen_by_its_log_then_its_id() {
        let best_first = [
            Candidate::new(5, MAX_PREFERRED_LAG),
            Candidate::new(6, 0),
            Candidate::new(4, MAX_PREFERRED_LAG + 1),
            Candidate::new(2, MAX_LAG),
        ];
        assert!(best_first.is_sorted(), "{best_first:?}");
    }

    /// Returns the chosen voter and the milliseconds until then. Each voter is alive or not, and answers after some
    /// milliseconds.
    async fn choose(voters: Vec<(bool, u64, Candidate)>) -> (Option<u64>, u128) {
        let started = Instant::now();
        let requests = voters.into_iter().map(|(is_alive, millis, candidate)| {
            let delay = tokio::time::sleep(Duration::from_millis(millis));
            (is_alive, delay.map(|()| Some(candidate)))
        });
        let chosen = best_of(requests.collect(), Duration::from_secs(1)).await;
        (chosen, started.elapsed().as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn a_dead_voter_does_not_delay_the_hand_over_to_a_second_choice() {
        let lagging = Candidate::new(2, MAX_PREFERRED_LAG + 1);
        let dead = (false, 60_000, Candidate::new(1, 0));
        assert_eq!(choose(vec![dead, (true, 1, lagging)]).await, (Some(2), 21));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_voter_is_awaited_only_for_lack_of_a_preferred_one() {
        let slow = |is_alive| (is_alive, 200, Candidate::new(1, 0));
        let other = |voter, millis, lag| (true, millis, Candidate::new(voter, lag));
        assert_eq!(
            choose(vec![slow(true), other(2, 1, MAX_LAG)]).await,
            (Some(1), 200)
        );
        assert_eq!(choose(vec![slow(false)]).await, (Some(1), 200));
        let voters = vec![slow(true), other(2, 1, 0), other(3, 15, 0)];
        assert_eq!(choose(voters).await, (Some(2), 21));
    }
}
