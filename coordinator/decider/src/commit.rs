//! Commits decision state to the replicated log.

use std::time::Duration;

use neap_consensus::ProposeError;
use neap_engine::DecisionState;
use neap_units::clock::BootTime;
use neap_units::{ObjectKey, Timestamp};

use super::decider::Decider;
use super::decision_table::{Command, TargetRecord, writable_format};
use super::leadership::LeaderTerm;
use super::scale_writes::PlannedWrite;
use super::target::Target;

/// Approximate maximum size of the records in one log entry.
const MAX_ENTRY_BYTES: usize = 1 << 20;
/// While a target is active, a later activity alone is committed at most this often. Together with
/// `commit_interval`, a new leader may miss at most 5 s of activity.
const ACTIVITY_COMMIT_INTERVAL: Duration = Duration::from_secs(4);

/// A record to set, or to delete if `None`.
type RecordChange = (ObjectKey, Option<TargetRecord>);

impl Decider {
    pub(super) fn has_uncommitted_changes(&self) -> bool {
        !self.uncommitted.is_empty() || !self.removed_records.is_empty()
    }

    /// Adds the target to the next commit if its record has changed.
    pub(super) fn mark_uncommitted(&mut self, key: &ObjectKey, now: Timestamp) {
        let Some(target) = self.targets.get(key) else {
            return;
        };
        let Some(record) = target.record() else {
            return;
        };
        match &target.committed {
            Some(committed) if *committed == record => {
                self.uncommitted.remove(key);
            }
            Some(committed) if only_activity_advanced(target, committed, &record, now) => {}
            _ => {
                self.uncommitted.insert(key.clone());
            }
        }
    }

    /// Commits the decision state of `writes`, of all other changed targets, and the removed records.
    /// Uses one log entry if they fit.
    pub(super) async fn commit(
        &mut self,
        term: &LeaderTerm,
        now: BootTime,
        writes: &[PlannedWrite],
    ) -> Result<(), ProposeError> {
        let removed = std::mem::take(&mut self.removed_records);
        let mut uncommitted = std::mem::take(&mut self.uncommitted);
        for write in writes {
            uncommitted.remove(&write.key);
        }
        // Removals come first: a ScaledObject of the same name may have been created since.
        let mut changes: Vec<RecordChange> =
            removed.keys().map(|key| (key.clone(), None)).collect();
        changes.extend(writes.iter().map(|write| {
            let record = TargetRecord {
                replicas: write.to,
                state: write.evaluation.state.encode(),
            };
            (write.key.clone(), Some(record))
        }));
        changes.extend(uncommitted.iter().filter_map(|key| {
            let record = |decider: &mut Self| decider.targets.get(key)?.record();
            let record = self.isolate_target("commit", key, record).flatten()?;
            Some((key.clone(), Some(record)))
        }));

        let result = self.propose(&changes, term.clock.at(now)).await;
        let after = self.parts.clock.boottime();
        self.next_commit = after + self.parts.settings.commit_interval;
        if result.is_ok() {
            self.last_commit = after;
        } else {
            self.uncommitted = uncommitted;
            self.uncommitted
                .extend(writes.iter().map(|write| write.key.clone()));
            self.removed_records = removed;
        }
        for (key, record) in changes {
            if let Some(target) = self.targets.get_mut(&key) {
                // After an error, the log may hold the old record or the new one.
                target.committed = record.filter(|_| result.is_ok());
            }
        }
        result
    }

    /// Appends `changes` to the log. Without changes, appends one entry that carries only the time.
    async fn propose(&self, changes: &[RecordChange], at: Timestamp) -> Result<(), ProposeError> {
        let mut remaining = changes;
        loop {
            let (entry, rest) = remaining.split_at(entry_len(remaining));
            let command = Command {
                at,
                wall_micros: self.parts.clock.wall().as_microsecond(),
                changes: entry.to_vec(),
            };
            let consensus = &self.parts.consensus;
            let format = writable_format(consensus.format());
            let started = self.parts.clock.boottime();
            let result = consensus.propose(format, command.encode_as(format)).await;
            let duration = self.parts.clock.boottime().since(started);
            self.parts.metrics.record_commit(duration, result.is_ok());
            result?;
            if rest.is_empty() {
                return Ok(());
            }
            remaining = rest;
        }
    }
}

/// Whether an active target's record differs from the committed one only in its last activity, by less
/// than [`ACTIVITY_COMMIT_INTERVAL`]. A target that is no longer active is committed at once, because no
/// later change would commit the end of its activity.
fn only_activity_advanced(
    target: &Target,
    committed: &TargetRecord,
    record: &TargetRecord,
    now: Timestamp,
) -> bool {
    if committed.replicas != record.replicas || target.state.last_active() != Some(now) {
        return false;
    }
    let Ok(mut state) = DecisionState::decode(&committed.state) else {
        return false;
    };
    let is_recent = state
        .last_active()
        .is_some_and(|last| now.since(last) < ACTIVITY_COMMIT_INTERVAL);
    state.mark_active(now);
    is_recent && state == target.state
}

/// Returns how many of `changes` fit into one log entry: at least one, if there are any.
fn entry_len(changes: &[RecordChange]) -> usize {
    let mut bytes = 0;
    for (index, (key, record)) in changes.iter().enumerate() {
        bytes += key.namespace.len() + key.name.len() + 16;
        bytes += record.as_ref().map_or(0, |record| record.state.len());
        if bytes > MAX_ENTRY_BYTES && index > 0 {
            return index;
        }
    }
    changes.len()
}
