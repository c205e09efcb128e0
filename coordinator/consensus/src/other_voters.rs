//! The state of the other voters. A member that has lost its leader asks for it.

use neap_proto::peer as pb;
use neap_units::NodeId;

use crate::bootstrap::IDENTIFY_TIMEOUT;
use crate::membership;
use crate::net::wire;
use crate::node::{Member, Node};
use crate::position::LogPosition;
use crate::types::position;

/// See `IdentifyReply.revision`.
pub(crate) const REVISION: u32 = 1;

/// Another voter of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtherVoter {
    /// Stable name.
    pub name: String,
    /// Its id.
    pub node: NodeId,
    /// What the member with that name reported. `None` if it did not answer in time, or could not
    /// authenticate.
    pub state: Option<VoterState>,
}

/// The state of a member, as it reported it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VoterState {
    /// It is in no cluster, because its disk is empty. The voter has lost its disk.
    Joining,
    /// It is a member of a cluster.
    Member {
        /// Id of that cluster.
        cluster: String,
        /// Its own id. If it is not the voter's, the voter has lost its disk, and a new member has its
        /// name and is not a voter yet.
        node: NodeId,
        /// Whether it leads, or has received a message from another leader than this member within the
        /// last 5 s. A member that leads without a majority still sends messages.
        has_leader: bool,
        /// Position of its last log entry. `None` if it has none, or runs a version that does not
        /// report it.
        last_log: Option<LogPosition>,
    },
}

/// Asks all other voters at once. See [`Consensus::ask_voters`](crate::Consensus::ask_voters).
pub(crate) async fn ask(node: &Node) -> Vec<OtherVoter> {
    let Some(member) = node.member() else {
        return Vec::new();
    };
    let answers = identify_all(node, member).await.into_iter();
    let voters = answers.map(|(id, name, answer)| OtherVoter {
        name,
        node: id,
        state: answer.and_then(|answer| state_of(answer, member.identity.node)),
    });
    voters.collect()
}

/// See [`Consensus::voters_of_earlier_releases`](crate::Consensus::voters_of_earlier_releases).
pub(crate) async fn of_earlier_releases(node: &Node) -> Vec<NodeId> {
    let Some(member) = node.member() else {
        return Vec::new();
    };
    let mut answers = identify_all(node, member).await;
    answers.retain(|(_, _, answer)| {
        answer
            .as_ref()
            .is_none_or(|answer| answer.revision < REVISION)
    });
    answers.into_iter().map(|(id, _, _)| id).collect()
}

/// Returns the id, the name and the answer of each other voter.
async fn identify_all(
    node: &Node,
    member: &Member,
) -> Vec<(NodeId, String, Option<pb::IdentifyReply>)> {
    let membership = membership::current(member);
    let others = membership
        .voter_ids()
        .filter(|id| *id != member.identity.node);
    let peers = others.filter_map(|id| Some((id, membership.get_node(&id)?)));
    let answers = peers.map(|(id, peer)| async move {
        let answer = node
            .channels
            .identify(&peer.address, node.peer().name, IDENTIFY_TIMEOUT)
            .await;
        (NodeId(id), peer.name.clone(), answer.ok())
    });
    futures::future::join_all(answers).await
}

/// Returns the state in an answer to the member `own_id`, or `None` if the answer is invalid.
fn state_of(answer: pb::IdentifyReply, own_id: u64) -> Option<VoterState> {
    if answer.cluster.is_empty() {
        return Some(VoterState::Joining);
    }
    let last_log = wire::to_optional_log_id(answer.last_log).ok()?;
    let follows_this_member = answer.leader.is_some_and(|leader| leader.node == own_id);
    Some(VoterState::Member {
        cluster: answer.cluster,
        node: NodeId(answer.node),
        has_leader: answer.has_leader && !follows_this_member,
        last_log: last_log.as_ref().map(position),
    })
}
