//! A stream after the agent's `Hello`: follows the leadership, sends directives and receives samples.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use neap_consensus::LeaderView;
use neap_proto::node::agent_message::Message as FromAgent;
use neap_proto::node::coordinator_message::Message as ToAgent;
use neap_proto::node::{AgentMessage, Directives, LeaderHint, NodeSettings};
use neap_units::clock::BootTime;
use tokio::sync::watch;
use tonic::{Status, Streaming};

use super::active_stream::{ActiveStream, status_of};
use super::agent_info::AgentInfo;
use super::connection::Connection;
use crate::ingest::directives::pod_directives;
use crate::ingest::spool_messages::{select_spools, spool_directive};
use crate::ingest::stats::IngestStats;
use crate::ingest::stream_slots::StreamSlot;
use crate::ingest::token_watch::TokenEnd;
use crate::{NodePlan, Spool};

/// Minimum time between two checks of timeouts and unknown pods.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time without any leader after which a former leader ends its streams, so that the agents look for the new leader. If
/// the lease is only renewed late, the streams continue.
const NO_LEADER_TIMEOUT: Duration = Duration::from_secs(1);

/// A stream after the agent's `Hello`.
pub(super) struct Session {
    connection: Connection,
    leader_view: watch::Receiver<LeaderView>,
    agent: AgentInfo,
    /// What the agent has to sample of its pods.
    node_plan: NodePlan,
    /// The spools that agents have to count.
    spools: watch::Receiver<Arc<[Spool]>>,
    /// Set while this replica is the leader.
    active: Option<ActiveStream>,
    /// Time at which this replica lost its leadership, until another leader is known.
    leaderless_since: Option<BootTime>,
    /// The leader that was last reported to the agent.
    last_hint: Option<LeaderHint>,
    /// Generation of the last directives. It increases with each message.
    generation: u64,
    _slot: StreamSlot,
}

impl Session {
    pub(super) fn new(connection: Connection, agent: AgentInfo, slot: StreamSlot) -> Self {
        Self {
            leader_view: connection.parts.leader_view.clone(),
            node_plan: connection.parts.sampling_plan.watch_node(&agent.node),
            spools: connection.parts.sampling_plan.watch_spools(),
            connection,
            agent,
            active: None,
            leaderless_since: None,
            last_hint: None,
            generation: 0,
            _slot: slot,
        }
    }

    /// Serves the stream. Returns `Ok` when the agent ends it, and an error if the coordinator has to end it.
    pub(super) async fn run(
        &mut self,
        inbound: &mut Streaming<AgentMessage>,
    ) -> Result<(), Status> {
        let parts = self.connection.parts.clone();
        let clock = &parts.clock;
        self.leader_view.mark_unchanged();
        self.update_leadership().await?;
        let token = self.connection.token.clone();
        let mut token_end = Box::pin(token.wait_for_end(parts.limits.token_review_interval));
        let mut stopped = pin!(parts.stop.cancelled());
        let mut last_check = clock.boottime();
        let mut check_at = last_check + CHECK_INTERVAL;
        let mut check = clock.sleep_until(check_at);
        loop {
            // Each message postpones a deadline. The timer is only ever brought forward, so that it rarely changes.
            let due = self
                .next_deadline()
                .map(|at| first_check_from(at, last_check));
            if let Some(due) = due.filter(|due| *due < check_at) {
                check_at = due;
                check = clock.sleep_until(check_at);
            }
            tokio::select! {
                biased;
                () = &mut stopped => return Err(Status::unavailable("the coordinator is stopping")),
                changed = self.leader_view.changed() => {
                    if changed.is_err() {
                        return Err(Status::unavailable("the coordinator is stopping"));
                    }
                    self.update_leadership().await?;
                }
                () = self.node_plan.changed() => self.send_directives().await?,
                Ok(()) = self.spools.changed() => self.send_directives().await?,
                end = &mut token_end => return Err(match end {
                    TokenEnd::Expired(status) => status,
                    TokenEnd::Rejected(status) => {
                        IngestStats::add(&parts.stats.review_failed, 1);
                        status
                    }
                }),
                () = &mut check => {
                    last_check = clock.boottime();
                    check_at = last_check + parts.limits.silence_timeout;
                    check = clock.sleep_until(check_at);
                    self.check()?;
                }
                message = inbound.message() => match message? {
                    Some(AgentMessage { message: Some(message) }) => self.handle_message(message).await?,
                    // A kind of message that only newer agents send.
                    Some(AgentMessage { message: None }) => {}
                    None => return Ok(()),
                },
            }
        }
    }

    /// Sends the current leader to the agent, and starts or stops receiving samples.
    async fn update_leadership(&mut self) -> Result<(), Status> {
        let view = self.leader_view.borrow_and_update().clone();
        let parts = self.connection.parts.clone();
        let hint = parts.addresses.leader_hint(&view);
        let leadership = view.leadership;
        if leadership.leader.is_some() {
            self.leaderless_since = None;
        } else if self.active.is_some() {
            self.leaderless_since = Some(parts.clock.boottime());
        }
        if !leadership.is_self {
            self.active = None;
        }
        if self.last_hint.as_ref() != Some(&hint) {
            self.last_hint = Some(hint.clone());
            self.connection.send(ToAgent::Leader(hint)).await?;
        }
        if !leadership.is_self {
            return Ok(());
        }
        match &mut self.active {
            Some(active) if active.term == leadership.term => return Ok(()),
            Some(active) => {
                // The agent expects all directives again from each new leader.
                active.term = leadership.term;
                active.last_directives = None;
            }
            None => {
                let active = ActiveStream::start(
                    &self.agent,
                    leadership.term,
                    &parts.store,
                    parts.cache.clone(),
                    parts.stats.clone(),
                    parts.limits.series_per_stream,
                    parts.clock.boottime(),
                );
                self.active = Some(active?);
            }
        }
        self.send_directives().await
    }

    /// Sends directives if this replica is the leader and they have changed.
    async fn send_directives(&mut self) -> Result<(), Status> {
        let Some(active) = &mut self.active else {
            return Ok(());
        };
        let spools = select_spools(&self.spools.borrow_and_update(), &self.agent.spool_roots);
        let current = (self.node_plan.requests(), spools.clone());
        if active.last_directives.as_ref() == Some(&current) {
            return Ok(());
        }
        active
            .writer
            .batch()
            .map_err(|error| status_of(&error))?
            .set_requested_spools(spools);
        active.last_directives = Some(current.clone());
        self.generation += 1;
        let (requests, spools) = current;
        let directives = Directives {
            generation: self.generation,
            // Unset fields stand for the defaults of the protocol.
            node: Some(NodeSettings::default()),
            pods: pod_directives(&requests),
            spools: spools.iter().map(spool_directive).collect(),
        };
        self.connection.send(ToAgent::Directives(directives)).await
    }

    /// Returns when [`check`](Self::check) has work to do, if no message arrives.
    fn next_deadline(&self) -> Option<BootTime> {
        let silence_timeout = self.connection.parts.limits.silence_timeout;
        let active = self.active.as_ref();
        let deadlines = [
            self.leaderless_since.map(|since| since + NO_LEADER_TIMEOUT),
            active.map(|active| active.last_message_at + silence_timeout),
            active.and_then(ActiveStream::next_lookup),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Checks timeouts and unknown pods.
    fn check(&mut self) -> Result<(), Status> {
        let parts = self.connection.parts.clone();
        let now = parts.clock.boottime();
        let leaderless_since = self.leaderless_since;
        if leaderless_since.is_some_and(|since| now.since(since) >= NO_LEADER_TIMEOUT) {
            return Err(Status::unavailable(
                "this coordinator's lease has ended, and it does not know another leader",
            ));
        }
        let Some(active) = &mut self.active else {
            return Ok(());
        };
        let timeout = parts.limits.silence_timeout;
        if now.since(active.last_message_at) >= timeout {
            let seconds = timeout.as_secs();
            return Err(Status::deadline_exceeded(format!(
                "no message from the agent within {seconds} s"
            )));
        }
        active.write_resolved(now)
    }

    async fn handle_message(&mut self, message: FromAgent) -> Result<(), Status> {
        let now = self.connection.parts.clock.boottime();
        // The agent may have sent samples before it received the new leader.
        let Some(active) = &mut self.active else {
            return Ok(());
        };
        match active.handle_message(message, now)? {
            Some(ack) => self.connection.send(ToAgent::Ack(ack)).await,
            None => Ok(()),
        }
    }
}

/// Rounds `deadline` up to the stream's next check. Checks are a whole number of intervals after `last_check`, at least one.
///
/// Streams start at different times, so their checks are spread over the interval. If the lease is renewed a little after
/// [`NO_LEADER_TIMEOUT`], only the few streams that were checked in between have ended.
fn first_check_from(deadline: BootTime, last_check: BootTime) -> BootTime {
    let intervals = deadline.since(last_check).div_duration_f64(CHECK_INTERVAL);
    last_check + CHECK_INTERVAL.mul_f64(intervals.ceil().max(1.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_keep_the_phase_of_their_stream() {
        let at = |millis: u64| BootTime::from_micros(0) + Duration::from_millis(millis);
        let checks =
            [0, 1_300, 1_301, 5_000].map(|deadline| first_check_from(at(deadline), at(300)));
        assert_eq!(checks, [1_300, 1_300, 2_300, 5_300].map(at));
    }
}
