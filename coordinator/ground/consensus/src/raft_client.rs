//! Sends openraft's messages to other members.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use neap_proto::peer as pb;
use neap_proto::peer::peer_client::PeerClient;
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{Backoff, RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tonic::Status;
use tonic::transport::Channel;

use crate::codec::Record;
use crate::divergence::add_checksum;
use crate::election::awaits_leader;
use crate::grants::announce;
use crate::net::{CLUSTER_HEADER, CallError, Channels, Purpose, chunks, from_status, wire};
use crate::node::Node;
use crate::types::{Peer, Snapshot, TypeConfig, Vote};

/// Delay before the next request to an unreachable member.
const BACKOFF: Duration = Duration::from_millis(100);

/// Creates openraft's clients.
pub(crate) struct RaftClientFactory {
    node: Arc<Node>,
    channels: Channels,
    cluster: String,
    id: u64,
}

impl RaftClientFactory {
    pub(crate) fn new(node: Arc<Node>, channels: Channels, cluster: String, id: u64) -> Self {
        Self {
            node,
            channels,
            cluster,
            id,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for RaftClientFactory {
    type Network = RaftClient;

    async fn new_client(&mut self, target: u64, peer: &Peer) -> RaftClient {
        RaftClient {
            node: self.node.clone(),
            channels: self.channels.clone(),
            address: peer.address.clone(),
            route: pb::Route {
                cluster: self.cluster.clone(),
                from: self.id,
                to: target,
            },
            sends: Sends::Log,
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, peer: &Peer) -> RaftClient {
        RaftClient {
            sends: Sends::Heartbeats,
            ..self.new_client(target, peer).await
        }
    }
}

/// What the append requests of a client are for.
enum Sends {
    Log,
    Heartbeats,
}

/// Sends openraft's messages to one member.
pub(crate) struct RaftClient {
    node: Arc<Node>,
    channels: Channels,
    address: String,
    route: pb::Route,
    sends: Sends,
}

type Rpc = RPCError<TypeConfig>;

impl RaftClient {
    fn client(&self, purpose: Purpose) -> PeerClient<Channel> {
        self.channels.client(&self.address, purpose)
    }

    async fn send<T>(
        &self,
        action: RPCTypes,
        timeout: Duration,
        request: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<tonic::Response<T>, Rpc> {
        let error = match tokio::time::timeout(timeout, request).await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(status)) => {
                if let Some(cluster) = status.metadata().get(CLUSTER_HEADER) {
                    self.node
                        .stop_if_superseded_by(cluster.to_str().unwrap_or_default());
                }
                from_status(&status, timeout)
            }
            Err(_) => CallError::Timeout(timeout),
        };
        Err(match error {
            CallError::Timeout(timeout) => Rpc::Timeout(Timeout {
                action,
                id: self.route.from,
                target: self.route.to,
                timeout,
            }),
            // Reported as unreachable, because a member that refuses a message will refuse the next
            // ones too, and openraft then waits before it tries again.
            error => Rpc::Unreachable(Unreachable::new(&error)),
        })
    }
}

fn invalid_message(error: &wire::WireError) -> Rpc {
    Rpc::Network(NetworkError::new(error))
}

impl RaftNetworkV2<TypeConfig> for RaftClient {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, Rpc> {
        let request = wire::from_append_request(&rpc, self.route.clone());
        let mut request = tonic::Request::new(request.map_err(|error| invalid_message(&error))?);
        add_checksum(&self.node, rpc.prev_log_id, request.metadata_mut());
        announce(self.node.lease_length(), request.metadata_mut());
        let mut client = self.client(Purpose::Requests);
        let request = client.append(request);
        let timeout = match self.sends {
            // Openraft sends no further heartbeat until this one has returned.
            Sends::Heartbeats => option.hard_ttl(),
            // Entries that are sent again only add to the work of a slow member.
            Sends::Log => self.node.config.timings.election_timeout(),
        };
        let reply = self.send(RPCTypes::AppendEntries, timeout, request).await?;
        self.node.grants.record(self.route.to, reply.metadata());
        wire::to_append_response(reply.into_inner(), wire::Appended::of(&rpc))
            .map_err(|error| invalid_message(&error))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Rpc> {
        let mut client = self.client(Purpose::Requests);
        let request = client.vote(wire::from_vote_request(&rpc, self.route.clone()));
        let reply = self
            .send(RPCTypes::Vote, option.hard_ttl(), request)
            .await?;
        wire::to_vote_response(reply.into_inner()).map_err(|error| invalid_message(&error))
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Rpc> {
        if awaits_leader(&self.node) {
            let reason = std::io::Error::other("this member still waits for its leader");
            return Err(Rpc::Network(NetworkError::new(&reason)));
        }
        let mut client = self.client(Purpose::Requests);
        let request = client.pre_vote(wire::from_vote_request(&rpc, self.route.clone()));
        let reply = self
            .send(RPCTypes::Vote, option.hard_ttl(), request)
            .await?;
        wire::to_vote_response(reply.into_inner()).map_err(|error| invalid_message(&error))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        use pb::snapshot_chunk::Part;
        let meta = snapshot.meta.to_bytes();
        let meta = meta.map_err(|error| NetworkError::<TypeConfig>::new(&error))?;
        let head = pb::SnapshotChunk {
            part: Some(Part::Head(pb::SnapshotHead {
                route: Some(self.route.clone()),
                vote: Some(wire::from_vote(&vote)),
                meta,
                size: snapshot.snapshot.len() as u64,
                crc: crc32fast::hash(&snapshot.snapshot),
            })),
        };
        let data = chunks(snapshot.snapshot).map(|data| pb::SnapshotChunk {
            part: Some(Part::Data(data)),
        });
        let chunks = futures::stream::iter(std::iter::once(head).chain(data));
        let mut client = self.client(Purpose::Streams);
        let request = client.snapshot(chunks);
        let reply = tokio::select! {
            closed = cancel => return Err(StreamingError::Closed(closed)),
            reply = self.send(RPCTypes::InstallSnapshot, option.soft_ttl(), request) => reply?,
        };
        let vote = wire::to_vote(reply.into_inner().vote, "SnapshotReply.vote");
        Ok(SnapshotResponse::new(
            vote.map_err(|error| invalid_message(&error))?,
        ))
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Rpc> {
        use pb::transfer_leader_reply::Outcome;
        let mut client = self.client(Purpose::Requests);
        let request = client.transfer_leader(wire::from_transfer_request(&req, self.route.clone()));
        let reply = self
            .send(RPCTypes::TransferLeader, option.soft_ttl(), request)
            .await?;
        Ok(match reply.into_inner().outcome {
            Some(Outcome::Taken(_)) => Ok(()),
            other => {
                tracing::info!(
                    to = self.route.to,
                    ?other,
                    "successor did not accept the leadership"
                );
                // Openraft only logs the error, so its kind does not matter.
                Err(TransferLeaderError::LogNotFlushed {
                    expected: req.last_log_id().copied(),
                    actual: None,
                })
            }
        })
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(BACKOFF)))
    }
}
