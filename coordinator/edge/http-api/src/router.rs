//! The routes of the port, and the answers about this replica itself.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Json, Response};
use axum::routing::get;
use neap_answers::{AsOf, DroppedPoints, NodeCounts, Role, Status, WatchState};
use neap_cluster::ClusterCache;
use neap_consensus::{Consensus, LeaderId, LeaderView};
use neap_history::{DecisionLog, ReportReplica};
use neap_metrics::Metrics;
use neap_signals::SignalStore;
use neap_units::clock::{BootTime, Clock};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::access::{HttpAccess, Refusal, answer_on_own_thread};
use crate::members::{leader, member, millis};
use crate::overview::Catalog;
use crate::top_query::TopQuery;
use crate::{Platform, overview, targets, top, values};

/// Sources of the answers.
#[derive(Clone)]
pub struct HttpState {
    /// Metrics.
    pub metrics: Arc<Metrics>,
    /// Decisions of this replica while it leads.
    pub decision_log: Arc<DecisionLog>,
    /// Decisions received from the leader, used while this replica follows.
    pub replica: Arc<ReportReplica>,
    /// The rows of the overview.
    pub catalog: Arc<Catalog>,
    /// State of the Raft log.
    pub consensus: Consensus,
    /// The current leader.
    pub leader_view: watch::Receiver<LeaderView>,
    /// Kubernetes objects.
    pub cache: Arc<ClusterCache>,
    /// Signals from agents.
    pub store: Arc<SignalStore>,
    /// Whether this replica has been a voter since it started.
    pub has_voted: Arc<AtomicBool>,
    /// Decides which agents count as silent.
    pub clock: Arc<dyn Clock>,
    /// Where the pods run. The advice on their problems depends on it.
    pub platform: Platform,
    /// Decides who may read.
    pub access: HttpAccess,
    /// The last metrics without workloads, and when they were encoded.
    pub public_metrics: Arc<Mutex<Option<(BootTime, String)>>>,
}

/// Returns the routes of the HTTP port.
pub fn router(state: HttpState) -> Router {
    Router::new()
        .route("/metrics", get(metrics))
        .route("/healthz", get(healthz))
        .route("/readyz", get(readyz))
        .route("/api/v1/status", get(status))
        .route("/api/v1/top/{resource}", get(top))
        .merge(targets::routes())
        .merge(overview::routes())
        .merge(values::routes())
        .with_state(state)
}

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// Interval at which the metrics without workloads are encoded. Every pod of the cluster may request them.
const PUBLIC_METRICS_INTERVAL: Duration = Duration::from_secs(1);

/// Requests without a valid token get no metrics whose labels name workloads.
async fn metrics(State(state): State<HttpState>, headers: HeaderMap) -> Response {
    let encoded = match state.access.admit_to_metrics(&headers).await {
        Ok(_slot) => state.metrics.encode(),
        Err(Refusal(_, reason)) => {
            tracing::debug!(reason, "answered with the metrics that need no token");
            state.public_metrics()
        }
    };
    match encoded {
        Ok(text) => ([(header::CONTENT_TYPE, OPEN_METRICS)], text).into_response(),
        Err(error) => (
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("cannot encode the metrics: {error}\n"),
        )
            .into_response(),
    }
}

/// Fails once the Raft log has stopped: only a restart of the process starts it again.
async fn healthz(State(state): State<HttpState>) -> Response {
    match state.consensus.status().stopped {
        None => "ok\n".into_response(),
        Some(reason) => (
            StatusCode::SERVICE_UNAVAILABLE,
            format!("the log has stopped: {reason}\n"),
        )
            .into_response(),
    }
}

/// Succeeds once all kinds of objects have been listed, and this replica has been a voter and has the history. A rolling
/// update therefore continues only after the restarted replica can take the place of the next one.
///
/// A quorum is not required: removing replicas from their Service would not restore one.
async fn readyz(State(state): State<HttpState>) -> Response {
    let mut problems = Vec::new();
    for (kind, freshness) in state.cache.sync_status().borrow().iter() {
        if !freshness.synced {
            let reason = freshness.error.as_deref().unwrap_or("not listed yet");
            problems.push(format!("{}: {reason}", kind.name()));
        }
    }
    let consensus = state.consensus.status();
    if let Some(other) = &consensus.foreign_cluster {
        problems.push(format!(
            "membership: the disk of this replica belongs to cluster {}, but the other replicas are in cluster {other}; to join them, delete this pod and its PersistentVolumeClaim",
            consensus.cluster
        ));
    }
    if consensus.is_voter {
        state.has_voted.store(true, Ordering::Relaxed);
    } else if !state.has_voted.load(Ordering::Relaxed) {
        let role = consensus.role.as_str();
        problems.push(format!("membership: no voter yet, this replica is {role}"));
    }
    // The copy starts once there is no other problem.
    if problems.is_empty() && state.replica.history().awaits_copy() {
        problems.push("history: not copied from the other replicas yet".to_owned());
    }
    if problems.is_empty() {
        return "ok\n".into_response();
    }
    (StatusCode::SERVICE_UNAVAILABLE, problems.join("\n") + "\n").into_response()
}

impl HttpState {
    fn public_metrics(&self) -> Result<String, std::fmt::Error> {
        let now = self.clock.boottime();
        let mut last = self.public_metrics.lock();
        if let Some((encoded_at, text)) = &*last
            && now.since(*encoded_at) < PUBLIC_METRICS_INTERVAL
        {
            return Ok(text.clone());
        }
        let text = self.metrics.encode_without_workloads()?;
        *last = Some((now, text.clone()));
        Ok(text)
    }

    /// Returns whether this replica leads.
    pub fn is_leading(&self) -> bool {
        self.leader_view.borrow().leadership.is_self
    }

    /// Returns the leader whose decisions this replica answers with; `None` if it has not received any.
    pub(crate) fn as_of(&self) -> Option<AsOf> {
        let own = self.leader_view.borrow().own_leadership();
        let (leader, age) = match own {
            Some(own) => (own, Duration::ZERO),
            None => self.replica.as_of()?,
        };
        Some(AsOf {
            leader: leader.to_string(),
            name: self.member_name(leader),
            age_millis: millis(age),
        })
    }

    fn member_name(&self, leader: LeaderId) -> Option<String> {
        let members = self.consensus.status().members.into_iter();
        let mut leaders = members.filter(|member| member.node == leader.node);
        leaders.next().map(|member| member.name)
    }

    /// Returns the status as this replica knows it, without the leader's report.
    pub fn own_status(&self) -> Status {
        let pauses = self.cache.pauses().borrow().clone();
        let leadership = self.leader_view.borrow().leadership.clone();
        let consensus = self.consensus.status();
        let sizes = self.cache.object_counts();
        let signals = self.store.stats(self.clock.boottime());
        let freshness = self.cache.sync_status();
        let objects = freshness
            .borrow()
            .iter()
            .map(|(kind, freshness)| {
                let state = WatchState {
                    synced: freshness.synced,
                    error: freshness.error.as_deref().map(str::to_owned),
                };
                (kind.name().to_owned(), state)
            })
            .collect();
        let own_member = consensus
            .members
            .iter()
            .find(|member| Some(member.node) == consensus.node);
        Status {
            version: neap_units::build_info::version().to_owned(),
            commit: Some(neap_units::build_info::commit().to_owned()),
            name: own_member.map(|member| member.name.clone()),
            leads: leadership.is_self,
            leader: leader(&leadership),
            as_of: self.as_of(),
            role: match consensus.role {
                neap_consensus::Role::Leader => Role::Leader,
                other => Role::Other(other.as_str().to_owned()),
            },
            term: consensus.term,
            elections_last_hour: consensus
                .elections
                .iter()
                .map(|count| (count.cause.as_str().to_owned(), count.last_hour))
                .collect(),
            committed: consensus.committed_index,
            scaled_objects: sizes.scaled_objects,
            pods: sizes.pods,
            objects,
            members: consensus.members.iter().map(member).collect(),
            nodes: NodeCounts {
                known: signals.nodes,
                fresh: signals.fresh_nodes,
            },
            series: signals.series,
            points: signals.points,
            dropped: DroppedPoints {
                backwards: signals.decreased_points,
                stale: signals.late_points,
                unknown: signals.undefined_points,
            },
            questions: self.metrics.poll_queries.get(),
            pauses: pauses.iter().map(ToString::to_string).collect(),
            paused_namespaces: pauses.namespaces(),
            cluster: consensus.cluster,
        }
    }
}

async fn status(
    State(state): State<HttpState>,
    headers: HeaderMap,
) -> Result<Json<Status>, Refusal> {
    let _slot = state.access.admit(&headers, None).await?;
    let own = state.own_status();
    let from_leader = state.replica.status().filter(|_| !state.is_leading());
    Ok(Json(match from_leader {
        None => own,
        // Only the leader knows these: agents and event sources are connected to it.
        Some(leader) => Status {
            members: leader.members,
            nodes: leader.nodes,
            series: leader.series,
            points: leader.points,
            dropped: leader.dropped,
            questions: leader.questions,
            ..own
        },
    }))
}

/// Resource usage of pods or nodes. Only the leader can answer, because agents stream to the leader only.
async fn top(
    State(state): State<HttpState>,
    Path(resource): Path<String>,
    Query(parameters): Query<HashMap<String, String>>,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    let query = TopQuery::parse(&parameters).map_err(Refusal::bad_request)?;
    let wants_nodes = match resource.as_str() {
        "pods" => false,
        "nodes" => true,
        _ => {
            let error = format!("{resource:?} is not a measured resource; allowed: pods, nodes");
            return Err(Refusal(StatusCode::NOT_FOUND, error));
        }
    };
    if wants_nodes && let Err(error) = query.check_for_nodes() {
        return Err(Refusal::bad_request(error.to_owned()));
    }
    // The values of a node include the pods of all namespaces.
    let namespace = query.namespace().filter(|_| !wants_nodes);
    let slot = state.access.admit(&headers, namespace).await?;
    if !state.is_leading() {
        let leader = state.leader_view.borrow().leadership.leader.clone();
        let error = match leader {
            Some(leader) => format!(
                "this replica is a follower, and agents report to the leader only; ask the leader {}",
                leader.name
            ),
            None => "no leader is known, and agents report to the leader only; try again later"
                .to_owned(),
        };
        return Err(Refusal(StatusCode::SERVICE_UNAVAILABLE, error));
    }
    let answer = move || {
        let now = state.clock.boottime();
        if wants_nodes {
            Json(state.catalog.memos.nodes.top(&state.store, now, &query)).into_response()
        } else {
            Json(top::pods(&state.cache, &state.store, now, &query)).into_response()
        }
    };
    Ok(answer_on_own_thread("top", slot, answer).await)
}
