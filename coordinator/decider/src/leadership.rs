//! Start and end of a leader term.

use std::time::Duration;

use kube_core::ResourceExt;
use neap_cluster::{EventRecord, EventSeverity};
use neap_consensus::{LeaderId, Leadership};
use neap_engine::{DecisionState, StateError};
use neap_units::ObjectKey;

use super::conflict_detector::ConflictDetector;
use super::decider::Decider;
use super::decision_clock::DecisionClock;
use super::mass_scale_down::TargetActivity;
use super::scale_client::MAX_WRITE_TIME;
use super::target::Target;
use super::target_throttle::TargetThrottle;

/// A new leader keeps records without a ScaledObject for this time. Deleting the record of an object that
/// still exists would lose the history of its target.
const KEEP_ORPHANED_RECORDS: Duration = Duration::from_secs(60);

/// A term in which this replica leads.
#[derive(Debug, Clone, Copy)]
pub(super) struct LeaderTerm {
    pub(super) id: LeaderId,
    /// Converts boot time to decision time.
    pub(super) clock: DecisionClock,
}

impl Decider {
    pub(super) fn on_leadership_change(&mut self, leadership: &Leadership) {
        let leader = leadership.leader.as_ref();
        let follows = leader.is_some_and(|leader| Some(leader.id.node) != leadership.node);
        if !self.log_replayed && (leadership.is_self || follows) {
            self.log_replayed = true;
            self.parts.log_opened.replayed_until = self.parts.clock.boottime();
        }
        let former = self.leader_term.map(|term| term.id);
        match leadership.own().map(|leader| leader.id) {
            current if current == former => {}
            Some(id) => self.start_leading(id),
            None => self.stop_leading(),
        }
    }

    fn start_leading(&mut self, id: LeaderId) {
        let decision_clock = self.resume_decision_clock();
        let clock = self.parts.clock.clone();
        let now = clock.boottime();
        self.leader_term = Some(LeaderTerm {
            id,
            clock: decision_clock,
        });
        self.parts.store.begin_leadership(now);
        self.last_commit = now;
        self.next_commit = now;
        self.uncommitted.clear();
        self.removed_records.clear();
        self.orphan_removal_at = Some(now + KEEP_ORPHANED_RECORDS);
        self.schedule.clear();
        // Another replica may have led since this one last polled or wrote.
        self.discard_polled_readings();
        for target in self.targets.values_mut() {
            target.conflicts = ConflictDetector::default();
            target.api_usage = None;
        }
        let keys: Vec<ObjectKey> = self.targets.keys().cloned().collect();
        for key in keys {
            self.isolate_target("start of a term", &key, |decider| {
                decider.restore_decision_state(&key);
                if let Some(target) = decider.targets.get_mut(&key) {
                    target.update_timestamps(&decision_clock, clock.as_ref());
                }
            });
            self.schedule.schedule_by(&key, now);
        }
        self.parts.status_reporter.set_leading(true);
        tracing::info!(leader = %id, targets = self.targets.len(), "started leading");
    }

    fn stop_leading(&mut self) {
        if let Some(term) = self.leader_term.take() {
            tracing::info!(leader = %term.id, "stopped leading");
        }
        self.schedule.clear();
        self.uncommitted.clear();
        self.removed_records.clear();
        self.orphan_removal_at = None;
        for target in self.targets.values_mut() {
            target.api_usage = None;
        }
        self.parts.status_reporter.set_leading(false);
    }

    /// Returns the clock of the current leader term. A follower's clock continues from the last entry that
    /// it has applied.
    pub(super) fn decision_clock(&self) -> DecisionClock {
        match &self.leader_term {
            Some(term) => term.clock,
            None => self.resume_decision_clock(),
        }
    }

    fn resume_decision_clock(&self) -> DecisionClock {
        DecisionClock::resume(
            self.parts.table.committed_time(),
            self.parts.log_opened,
            self.parts.clock.as_ref(),
        )
    }

    /// Deletes the records of ScaledObjects that were deleted while no replica led. Runs once per term.
    pub(super) fn remove_orphaned_records(&mut self) {
        let now = self.parts.clock.boottime();
        if self.orphan_removal_at.is_none_or(|at| now < at) {
            return;
        }
        self.orphan_removal_at = None;
        for key in self.parts.table.keys() {
            let is_unreadable = self.parts.cache.is_unreadable(&key.namespace);
            if !self.targets.contains_key(&key) && !is_unreadable {
                self.removed_records.entry(key).or_default();
            }
        }
    }

    /// Loads a target's decision state from the committed table.
    pub(super) fn restore_decision_state(&mut self, key: &ObjectKey) {
        let boottime = self.parts.clock.boottime();
        let now = self.decision_clock().at(boottime);
        let Some(target) = self.targets.get_mut(key) else {
            return;
        };
        // A record that waits for its deletion belongs to an earlier ScaledObject of the same name.
        let record = self.parts.table.record(key);
        target.committed = record.filter(|_| !self.removed_records.contains_key(key));
        // The former leader, or this one for an earlier ScaledObject, may have written to the target just before.
        target.throttle = TargetThrottle::after_earlier_writes(boottime + MAX_WRITE_TIME);
        target.conflicts.on_write_answered();
        target.unconfirmed_writes.clear();
        target.activity = TargetActivity::default();
        target.cleanup_in_progress = false;
        target.restore_in_progress = None;
        target.next_cleanup = None;
        target.cleanup_error = None;
        target.state = DecisionState::default();
        let Some(record) = target.committed.clone() else {
            return;
        };
        let may_lack_activity = match DecisionState::decode(&record.state) {
            Ok(state) => {
                target.state = state;
                target.exclude_unwritten_change(record.replicas);
                // Scaling up from zero is written and committed concurrently. The former leader may have stopped
                // after the write and before the commit.
                record.replicas == 0
            }
            // Nothing is committed without a scale, and the state is loaded again when that is known.
            Err(_) if target.scale.is_none() => return,
            Err(error) => {
                tracing::error!(target = %key, %error, "cannot read the committed decision state; starting without it");
                let event = state_lost_event(target, &error);
                self.parts.status_reporter.record_event(event);
                true
            }
        };
        let is_running = target
            .scale
            .as_ref()
            .is_some_and(|scale| scale.replicas > 0);
        if may_lack_activity && is_running {
            target.state.mark_active(now);
        }
    }
}

fn state_lost_event(target: &Target, error: &StateError) -> EventRecord {
    EventRecord {
        regarding: target.key.clone(),
        uid: target.object.uid().unwrap_or_default(),
        severity: EventSeverity::Warning,
        reason: "DecisionStateLost".to_owned(),
        note: format!(
            "the stored state cannot be read ({error}); stabilization windows, policies and the cooldown start again from the current replicas"
        ),
    }
}
