//! How a member gets into a cluster: it forms one, joins one, or continues with the identity on its
//! disk. An identity consists of the id of the cluster and the id of the member in it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use neap_proto::peer as pb;
use openraft::{SnapshotPolicy, StepDownPolicy};
use tokio::time::Instant;

use crate::cluster_id::ClusterId;
use crate::codec::Identity;
use crate::config::{PeerConfig, Timings};
use crate::error::OpenError;
use crate::leadership::Leadership;
use crate::log_store::LogStore;
use crate::membership::BY_RESTORE;
use crate::node::{Member, Node};
use crate::raft_client::RaftClientFactory;
use crate::release::{self, Verdict};
use crate::state_machine_adapter::StateMachineAdapter;
use crate::tombstone::Discard;
use crate::types::{Peer, Raft};
use crate::{broadcast, election, heartbeat, log_size, membership, raft_watch};

/// Time limit for a request that makes the leader write to the log.
const JOIN_TIMEOUT: Duration = Duration::from_secs(6);
/// Delay between two rounds of requests to all members.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Id of the member that forms a cluster. All other ids are indexes of log entries, and the first
/// two entries (0 and 1) are the founder's own.
const FOUNDER: u64 = 1;

/// When a replica forms a new cluster. It never does while another one reports a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Forming {
    /// If it is the first replica, and all others have answered, or a majority has for long enough.
    #[default]
    WithMajority,
    /// If it is the first replica, and all others have answered.
    WithAll,
    /// Not yet. Meanwhile it does not answer that it is in no cluster, so that no other replica forms one.
    Reserved,
    /// At once. The caller has made sure that the silent replicas can do no harm.
    Now,
}

/// Joins or forms a cluster and starts raft. Retries until it succeeds or the member is cancelled.
pub(crate) async fn join_or_form(
    node: Arc<Node>,
    log: LogStore,
    machine: StateMachineAdapter,
    cluster_seed: u64,
) {
    let identity = tokio::select! {
        identity = find_cluster(&node, cluster_seed) => identity,
        () = node.cancel.cancelled() => return,
    };
    if let Err(error) = log.save_identity(identity.clone()).await {
        node.stop(format!("cannot store the identity of this member: {error}"));
        return;
    }
    if let Err(error) = start_raft(&node, log, machine, identity).await {
        node.stop(format!("cannot start raft: {error}"));
    }
    // A shutdown that began before raft had started could not stop it, and waits for this task.
    if node.cancel.is_cancelled()
        && let Some(member) = node.member()
    {
        drop(member.raft.shutdown().await);
    }
}

/// Returns an identity in an existing cluster, or in a new one if there is none.
async fn find_cluster(node: &Arc<Node>, cluster_seed: u64) -> Identity {
    let new_cluster = Identity {
        cluster: ClusterId::new(cluster_seed).to_string(),
        node: FOUNDER,
        founder: true,
    };
    let Some(peer) = &node.config.peer else {
        return new_cluster;
    };
    let members = &peer.bootstrap.members;
    let expected: Vec<&(String, String)> = members
        .iter()
        .filter(|(name, _)| *name != peer.name)
        .collect();
    let leaving = &peer.bootstrap.leaving;
    let is_first = members.first().is_some_and(|(name, _)| *name == peer.name);
    let patience = peer.bootstrap.form_without_minority_after;
    // The time since another member last answered that it is in a cluster.
    let mut waited = Duration::ZERO;
    // The same for the leaving members, if one has ever answered that.
    let mut waited_for_leaving: Option<Duration> = None;
    let mut round_ended = Instant::now();
    // Since when enough members have answered that they are in no cluster.
    let mut empty_since: Option<Instant> = None;
    let mut logged_cluster = String::new();
    let mut logged_silent = String::new();
    loop {
        let peers = expected.iter().copied().chain(leaving);
        let requests = peers.clone().map(|(_, address)| {
            node.channels
                .identify(address, peer.name.clone(), node.lease_length())
        });
        let answers = futures::future::join_all(requests).await;
        // Any time beyond the delay and the timeout is a pause of this process, not silence of the others.
        let round = round_ended.elapsed();
        let round = round.min(RETRY_INTERVAL + node.lease_length());
        waited += round;
        waited_for_leaving = waited_for_leaving.map(|time| time + round);
        let mut without_cluster = 0;
        let mut cluster_exists = false;
        let mut silent = Vec::new();
        for (n, (answer, (name, address))) in answers.into_iter().zip(peers).enumerate() {
            let is_expected = n < expected.len();
            match answer {
                Ok(answer) if answer.cluster.is_empty() => {
                    without_cluster += usize::from(is_expected);
                }
                Ok(answer) => {
                    cluster_exists = true;
                    if !is_expected {
                        waited_for_leaving = Some(Duration::ZERO);
                    }
                    if let Some(identity) = request_identity(node, peer, address).await {
                        tracing::info!(
                            cluster = identity.cluster,
                            id = identity.node,
                            "joining a cluster"
                        );
                        return identity;
                    }
                    if logged_cluster != answer.cluster {
                        tracing::info!(%address, cluster = answer.cluster, "waiting for a leader of this cluster to join it");
                        logged_cluster = answer.cluster;
                    }
                }
                Err(error) => {
                    tracing::debug!(%address, %error, "member does not answer");
                    if is_expected {
                        silent.push(name.as_str());
                    }
                }
            }
        }
        let silent = silent.join(", ");
        if silent != logged_silent {
            if !silent.is_empty() {
                tracing::info!(silent, "waiting for expected members to answer");
            }
            logged_silent = silent;
        }
        // A member of a cluster has that cluster's state, even while the cluster has no leader. A second cluster would
        // decide without that state. So if that member does not answer in the next round, it gets the full time again.
        if cluster_exists {
            waited = Duration::ZERO;
            empty_since = None;
        } else {
            let all_answered = without_cluster == expected.len()
                && waited_for_leaving.is_none_or(|time| time > patience);
            let has_waited = waited >= patience;
            let majority_answered = 2 * (without_cluster + 1) > expected.len() + 1;
            let forming = *node.forming.lock();
            let enough_answered =
                all_answered || (majority_answered && forming == Forming::WithMajority);
            empty_since = enough_answered.then(|| empty_since.unwrap_or_else(Instant::now));
            let is_due = empty_since.is_some_and(|at| at.elapsed() >= node.config.form_after);
            let forms_cluster = match forming {
                Forming::WithMajority | Forming::WithAll => {
                    is_first && is_due && (all_answered || has_waited)
                }
                Forming::Reserved => false,
                Forming::Now => true,
            };
            if forms_cluster {
                tracing::info!(
                    cluster = new_cluster.cluster,
                    answered = without_cluster,
                    "forming a cluster"
                );
                return new_cluster;
            }
        }
        round_ended = Instant::now();
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Requests an identity in the cluster of the member at `address`.
async fn request_identity(node: &Node, peer: &PeerConfig, address: &str) -> Option<Identity> {
    use pb::join_reply::Outcome;
    let request = pb::JoinRequest {
        // Shows that this member has no identity yet.
        route: None,
        name: peer.name.clone(),
        address: peer.advertise.clone(),
        format: node.config.reads_format.into(),
    };
    let mut address = address.to_owned();
    // Any member redirects to the leader. The third attempt covers a leader that has just changed.
    for _ in 0..3 {
        match release::check(&node.channels, &node.config, &address).await {
            Verdict::Accepted => {}
            Verdict::TooOld(older) => {
                node.stop(older.to_string());
                return None;
            }
            Verdict::Unknown => return None,
        }
        let reply = match node
            .channels
            .join(&address, request.clone(), JOIN_TIMEOUT)
            .await
        {
            Ok(reply) => reply,
            Err(error) => {
                tracing::debug!(%address, %error, "cannot join through this member");
                return None;
            }
        };
        match reply.outcome {
            Some(Outcome::Allocated(allocated)) => {
                return Some(Identity {
                    cluster: allocated.cluster,
                    node: allocated.node,
                    founder: false,
                });
            }
            Some(Outcome::Redirect(pb::Redirect {
                leader: Some(leader),
            })) => address = leader.address,
            _ => return None,
        }
    }
    None
}

/// Starts raft and its tasks with an identity that is already on disk.
pub(crate) async fn start_raft(
    node: &Arc<Node>,
    log: LogStore,
    machine: StateMachineAdapter,
    identity: Identity,
) -> Result<(), OpenError> {
    let start_error = |error: &dyn std::fmt::Display| OpenError::Start(error.to_string());
    let cluster: ClusterId = identity
        .cluster
        .parse()
        .map_err(|error| start_error(&error))?;
    let restarted = !log.is_pristine();
    let formats = machine.formats();
    let factory = RaftClientFactory::new(
        node.clone(),
        node.channels.clone(),
        identity.cluster.clone(),
        identity.node,
    );
    let config = raft_config(node).map_err(|error| start_error(&error))?;
    let raft = Raft::new(identity.node, Arc::new(config), factory, log, machine).await;
    let raft = raft.map_err(|error| start_error(&error))?;
    let is_refilling = election::is_refilling(&raft, identity.node, node.log.last()).await;
    let is_refilling = is_refilling.map_err(|error| start_error(&error))? && restarted;
    raft.runtime_config().elect(!is_refilling);

    let now = Instant::now();
    // A member that has last voted for itself has granted no lease.
    let supported = raft
        .with_raft_state(|state| state.vote_ref().leader_id.node_id)
        .await;
    let supported = supported.map_err(|error| start_error(&error))?;
    let abstains_until = if restarted && supported != identity.node {
        now + Timings::LONGEST_LEASE
    } else {
        now
    };
    if identity.founder
        && !raft
            .is_initialized()
            .await
            .map_err(|error| start_error(&error))?
    {
        let alone: std::collections::BTreeMap<u64, Peer> = [(identity.node, node.peer())].into();
        raft.initialize(alone)
            .await
            .map_err(|error| start_error(&error))?;
    }
    node.set_member(Member {
        identity,
        cluster,
        raft,
        formats,
        restarted,
        was_refilling: is_refilling,
        abstains_until,
    });
    node.spawn("raft watch", raft_watch::follow_raft_metrics(node.clone()));
    node.spawn("raft log size", log_size::limit_log_size(node.clone()));
    node.spawn("raft broadcasts", broadcast::send_broadcasts(node.clone()));
    node.spawn("raft heartbeats", heartbeat::send_heartbeats(node.clone()));
    node.spawn("raft registration", register(node.clone()));
    Ok(())
}

fn raft_config(node: &Node) -> Result<openraft::Config, openraft::ConfigError> {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let timings = &node.config.timings;
    openraft::Config {
        cluster_name: "neap".into(),
        // See the module `heartbeat`.
        enable_heartbeat: false,
        // These three must ascend. They are also the time limit of a heartbeat, that of a vote, and the lease.
        heartbeat_interval: millis(timings.lease * 3 / 4),
        election_timeout_min: millis(timings.lease * 4 / 5),
        election_timeout_max: millis(timings.lease),
        // Until `start_raft` has examined the log.
        enable_elect: false,
        enable_pre_vote: Some(true),
        // A restarted leader must be elected again. Its state machine was in memory, and the stored
        // committed position may be old, so it does not know what it had already applied.
        enable_leader_restore: Some(false),
        // A follower loses entries that it has acknowledged if its disk is restored, or its log has diverged.
        allow_log_reversion: Some(true),
        removed_leader_step_down: StepDownPolicy::After(millis(timings.lease)),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(node.config.snapshot_every),
        max_in_snapshot_log_to_keep: node.config.snapshot_every / 5,
        replication_lag_threshold: node.config.snapshot_every * 2,
        max_payload_entries: 300,
        install_snapshot_timeout: millis(timings.snapshot),
        ..openraft::Config::default()
    }
    .validate()
}

/// Asks the leader to record this member as a voter, with its address and command format, and retries
/// until that is done. For a restarted member there is usually nothing to change. A member that was
/// removed and has returned with its disk becomes a voter again.
async fn register(node: Arc<Node>) {
    let registration = async {
        let Some(member) = node.member() else { return };
        let mut leadership = node.leadership.subscribe();
        loop {
            let current = leadership.borrow_and_update().clone();
            let is_done = try_register(&node, member, current).await;
            if is_done {
                return;
            }
            let pause = tokio::time::sleep(RETRY_INTERVAL * 3);
            tokio::select! {
                () = pause => {}
                changed = leadership.changed() => if changed.is_err() { return },
            }
        }
    };
    tokio::select! {
        () = registration => {}
        () = node.cancel.cancelled() => {}
    }
}

/// Makes one attempt to register. Returns whether no further one is needed.
async fn try_register(node: &Arc<Node>, member: &Member, leadership: Leadership) -> bool {
    let _registering = node.registration.lock().await;
    // A later attempt follows if the member cannot leave.
    if node.leaving.load(Ordering::Relaxed) {
        return false;
    }
    if leadership.is_self {
        let registered = membership::register_leader(node, member).await;
        if let Err(error) = &registered {
            tracing::debug!(%error, "cannot register this leader yet");
        }
        return registered.is_ok();
    }
    let Some(peer) = &node.config.peer else {
        return false;
    };
    let leader = leadership.leader.map(|leader| leader.address);
    let leader = leader.filter(|address| !address.is_empty());
    let others = peer.others();
    for address in leader.iter().chain(others.map(|(_, address)| address)) {
        let is_done = register_at(node, member, peer, address).await;
        if is_done {
            return true;
        }
    }
    false
}

/// Asks the member at `address` to register this one. Returns whether no further request is needed.
/// Stops this member if it was replaced by a newer one, if its cluster was recovered without it, or if
/// the release of its leader is too old.
async fn register_at(node: &Arc<Node>, member: &Member, peer: &PeerConfig, address: &str) -> bool {
    use pb::join_reply::Outcome;
    let request = pb::JoinRequest {
        route: Some(pb::Route {
            cluster: member.identity.cluster.clone(),
            from: member.identity.node,
            // Any member may answer.
            to: 0,
        }),
        name: peer.name.clone(),
        address: peer.advertise.clone(),
        format: node.config.reads_format.into(),
    };
    match node.channels.join(address, request, JOIN_TIMEOUT).await {
        Ok(pb::JoinReply {
            outcome: Some(Outcome::Joined(_)),
        }) => {
            node.foreign_cluster.send_replace(None);
            let leader = release::check(&node.channels, &node.config, address).await;
            if let Verdict::TooOld(older) = leader {
                node.stop(older.to_string());
            }
            true
        }
        Ok(pb::JoinReply {
            outcome: Some(Outcome::Superseded(by)),
        }) => {
            let id = member.identity.node;
            let reason = match by.by {
                BY_RESTORE => {
                    format!("the cluster was restored to a time before member {id} joined")
                }
                by => format!("member {id} was replaced by member {by} of the same name"),
            };
            node.stop_and_discard(Discard::Member, &reason);
            true
        }
        Ok(_) => false,
        Err(error) => {
            tracing::debug!(%address, %error, "cannot register with this member");
            // The refusal may come from a later generation of this cluster. Only `identify` returns
            // its id.
            if let Ok(answer) = node
                .channels
                .identify(address, peer.name.clone(), node.lease_length())
                .await
            {
                node.stop_if_superseded_by(&answer.cluster);
                if answer.leader.is_some() {
                    node.record_foreign_cluster(&answer);
                }
            }
            false
        }
    }
}
