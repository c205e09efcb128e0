//! Commits decision state to the replicated log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use neap_consensus::ProposeError;
use neap_engine::DecisionState;
use neap_units::clock::BootTime;
use neap_units::{ObjectKey, Timestamp};

use super::recovered_state;
use crate::context::{Context, DeciderParts};
use crate::log::decision_table::{Command, RecordChange, TargetRecord, writable_format};
use crate::target::Target;

/// Approximate maximum size of the records in one log entry.
const MAX_ENTRY_BYTES: usize = 1 << 20;
/// While a target is active, a later activity alone is committed at most this often. A new leader makes up for that with
/// [`DecisionState::distrust_last_activity`].
const ACTIVITY_COMMIT_INTERVAL: Duration = Duration::from_secs(4);
/// A new leader keeps records without a ScaledObject for this time. Deleting the record of an object that
/// still exists would lose the history of its target.
const KEEP_ORPHANED_RECORDS: Duration = Duration::from_secs(60);

/// What the log does not have yet.
#[derive(Default)]
pub(crate) struct Uncommitted {
    /// Targets whose decision state differs from the committed one.
    pub(crate) changed: BTreeSet<ObjectKey>,
    /// Records to delete from the log, each with the UID of its ScaledObject if that is known.
    pub(crate) removed: BTreeMap<ObjectKey, Option<String>>,
}

/// Knows what has to be committed, and when.
pub(crate) struct Committer {
    uncommitted: Uncommitted,
    /// The scale-downs of the last commit that were outdated at its end, with the replicas before and after.
    outdated_writes: BTreeMap<ObjectKey, (i32, i32)>,
    /// When to delete the records that have no ScaledObject. Set once per leader term.
    orphan_removal_at: Option<BootTime>,
    /// Earliest time of the next commit, if no scale write needs it before.
    next_commit: BootTime,
    /// The time from which `time_commit_interval` counts.
    last_commit: BootTime,
    /// Why the last commit has failed.
    failure: Option<String>,
}

impl Committer {
    /// Creates a committer that has nothing to commit.
    pub(crate) fn new(now: BootTime) -> Self {
        Self {
            uncommitted: Uncommitted::default(),
            outdated_writes: BTreeMap::new(),
            orphan_removal_at: None,
            next_commit: now,
            last_commit: now,
            failure: None,
        }
    }

    /// Creates the committer of a leader term that starts `now`.
    pub(crate) fn for_term(now: BootTime) -> Self {
        Self {
            orphan_removal_at: Some(now + KEEP_ORPHANED_RECORDS),
            ..Self::new(now)
        }
    }

    /// Drops what a former leader has not committed.
    pub(crate) fn end_term(&mut self) {
        self.uncommitted = Uncommitted::default();
        self.orphan_removal_at = None;
    }

    /// Returns when the next commit is due if no scale write needs it before.
    pub(crate) fn due_at(&self, context: &Context) -> BootTime {
        let time_due = self.last_commit + context.parts.settings.time_commit_interval;
        if self.uncommitted.changed.is_empty() && self.uncommitted.removed.is_empty() {
            time_due
        } else {
            time_due.min(self.next_commit)
        }
    }

    /// Returns why changes are not written, if the last commit has failed.
    pub(crate) fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// Lets no commit be due before `at`.
    pub(crate) fn postpone(&mut self, at: BootTime, context: &Context) {
        self.next_commit = self.next_commit.max(at);
        let time_commit_interval = context.parts.settings.time_commit_interval;
        self.last_commit = self.last_commit.max(at - time_commit_interval);
    }

    /// Adds the target to the next commit.
    pub(crate) fn add(&mut self, key: &ObjectKey) {
        self.uncommitted.changed.insert(key.clone());
    }

    /// Adds the target to the next commit if its record has changed.
    pub(crate) fn add_if_changed(&mut self, target: &Target, now: Timestamp) {
        let Some(record) = target.record() else {
            return;
        };
        match &target.term.committed {
            Some(committed) if *committed == record => {
                self.uncommitted.changed.remove(&target.key);
            }
            Some(committed) if only_activity_advanced(target, committed, &record, now) => {}
            _ => self.add(&target.key),
        }
    }

    /// Records that the log has a scale-down that was too old to be sent.
    pub(crate) fn on_write_outdated(&mut self, key: &ObjectKey, from: i32, to: i32) {
        self.outdated_writes.insert(key.clone(), (from, to));
    }

    /// Returns the replicas of the outdated scale-down that the log still has, if it starts at `current`.
    pub(crate) fn reusable_replicas(&self, key: &ObjectKey, current: i32) -> Option<i32> {
        let (from, to) = *self.outdated_writes.get(key)?;
        (from == current).then_some(to)
    }

    /// Returns whether the log still has this scale-down as an outdated one. If so, the next commit leaves it there.
    pub(crate) fn reuse_commit(&mut self, key: &ObjectKey, from: i32, to: i32) -> bool {
        let is_committed = self.outdated_writes.remove(key) == Some((from, to));
        if is_committed {
            self.uncommitted.changed.remove(key);
        }
        is_committed
    }

    /// If this replica leads, lets its next commit delete the record of a target that is gone, or was handed back.
    pub(crate) fn on_target_removed(&mut self, target: &Target, context: &Context) {
        self.uncommitted.changed.remove(&target.key);
        // Even if no record is known: after a failed commit, the log may hold one.
        if context.term.is_some() {
            let uid = target.object.uid();
            self.uncommitted.removed.insert(target.key.clone(), uid);
        }
    }

    /// The same object can reappear, for example after a relist. Then its record stays in the log.
    pub(crate) fn on_target_added(&mut self, key: &ObjectKey, uid: Option<&str>) {
        let removed_uid = self.uncommitted.removed.get(key);
        if removed_uid.is_some_and(|removed| removed.is_none() || removed.as_deref() == uid) {
            self.uncommitted.removed.remove(key);
        }
    }

    /// Whether the record of `key` waits for its deletion.
    pub(crate) fn is_removed(&self, key: &ObjectKey) -> bool {
        self.uncommitted.removed.contains_key(key)
    }

    /// Deletes the records of ScaledObjects that were deleted while no replica led. Runs once per term.
    pub(crate) fn remove_orphaned_records(
        &mut self,
        has_target: impl Fn(&ObjectKey) -> bool,
        context: &Context,
    ) {
        let now = context.parts.clock.boottime();
        if self.orphan_removal_at.is_none_or(|at| now < at) {
            return;
        }
        self.orphan_removal_at = None;
        for key in context.parts.table.keys() {
            let is_unreadable = context.parts.cache.is_unreadable(&key.namespace);
            if !has_target(&key) && !is_unreadable && key != recovered_state::generation_key() {
                self.uncommitted.removed.entry(key).or_default();
            }
        }
    }

    /// Returns what the next commit has to include. Pass it on to [`commit`](Self::commit).
    pub(crate) fn take_uncommitted(&mut self) -> Uncommitted {
        std::mem::take(&mut self.uncommitted)
    }

    /// Appends `changes` to the log, in one entry if they fit. If that fails, the next commit includes `uncommitted` again.
    pub(crate) async fn commit(
        &mut self,
        uncommitted: Uncommitted,
        changes: &[RecordChange],
        at: Timestamp,
        parts: &DeciderParts,
    ) -> Result<(), ProposeError> {
        self.outdated_writes.clear();
        let result = propose(changes, at, parts).await;
        let after = parts.clock.boottime();
        self.next_commit = after + parts.settings.commit_interval;
        self.failure = result.as_ref().err().map(|error| {
            format!("the coordinators cannot commit the change to their Raft log ({error}); check their disks and their connections to each other")
        });
        if result.is_ok() {
            self.last_commit = after;
        } else {
            self.uncommitted = uncommitted;
        }
        result
    }
}

/// Appends `changes` to the log. Without changes, appends one entry that carries only the time.
async fn propose(
    changes: &[RecordChange],
    at: Timestamp,
    parts: &DeciderParts,
) -> Result<(), ProposeError> {
    let after_recovery = recovered_state::first_commit(changes, at, parts);
    let mut remaining = after_recovery.as_deref().unwrap_or(changes);
    loop {
        let (entry, rest) = remaining.split_at(entry_len(remaining));
        let command = Command {
            at,
            wall_micros: parts.clock.wall().as_microsecond(),
            changes: entry.to_vec(),
        };
        let consensus = &parts.consensus;
        let format = writable_format(consensus.format());
        let started = parts.clock.boottime();
        let result = consensus.propose(format, command.encode_as(format)).await;
        let duration = parts.clock.boottime().since(started);
        parts.metrics.record_commit(duration, result.is_ok());
        result?;
        if rest.is_empty() {
            return Ok(());
        }
        remaining = rest;
    }
}

/// Whether an active target's record differs from the committed one only in its last activity, by less
/// than [`ACTIVITY_COMMIT_INTERVAL`]. A target that is no longer active is committed at once, because no
/// later change would commit the end of its activity. So is one that is active again, because a new leader
/// would continue the cooldown that the log shows.
fn only_activity_advanced(
    target: &Target,
    committed: &TargetRecord,
    record: &TargetRecord,
    now: Timestamp,
) -> bool {
    if committed.replicas != record.replicas || target.term.state.last_active() != Some(now) {
        return false;
    }
    let Ok(mut state) = DecisionState::decode(&committed.state) else {
        return false;
    };
    if state.has_cooldown_begun() {
        return false;
    }
    let is_recent = state
        .last_active()
        .is_some_and(|last| now.since(last) < ACTIVITY_COMMIT_INTERVAL);
    state.mark_active(now);
    is_recent && state.encode() == record.state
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
