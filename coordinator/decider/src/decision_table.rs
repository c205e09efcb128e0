//! The replicated decision state of all targets.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use neap_consensus::{ApplyError, LogPosition, RestoreError, SnapshotWriter, StateMachine};
use neap_units::clock::Clock;
use neap_units::{ObjectKey, Timestamp};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::decision_clock::CommittedTime;

/// The latest format of log entries and snapshots that this version reads.
pub const FORMAT: u8 = 1;

/// The replicated state of one target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TargetRecord {
    /// The replicas that were decided last.
    pub replicas: i32,
    /// The engine's decision state, encoded.
    pub state: Vec<u8>,
}

/// One log entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// Decision time of the entry.
    pub at: Timestamp,
    /// The leader's wall clock, in microseconds since the Unix epoch. See
    /// [`DecisionClock`](crate::DecisionClock).
    pub wall_micros: i64,
    /// Records to set, or to delete if `None`.
    pub changes: Vec<(ObjectKey, Option<TargetRecord>)>,
}

impl Command {
    /// Encodes the command for the log.
    pub fn encode(&self) -> Bytes {
        // The log keeps entries in memory, and counts only their length.
        encode(self).into_boxed_slice().into()
    }

    /// Decodes the result of [`encode`](Self::encode).
    ///
    /// # Errors
    /// Returns a message if `bytes` is not a command, or has an unknown format.
    pub fn decode(bytes: &[u8]) -> Result<Self, String> {
        decode(bytes)
    }
}

/// Encodes `value` after a byte with the format.
fn encode(value: &impl Serialize) -> Vec<u8> {
    // Writing plain data to memory cannot fail. `decode` would refuse the empty default.
    postcard::to_extend(value, vec![FORMAT]).unwrap_or_default()
}

fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, String> {
    match bytes.split_first() {
        None => Err("it is empty".to_owned()),
        Some((&FORMAT, rest)) => postcard::from_bytes(rest).map_err(|error| error.to_string()),
        Some((format, _)) => Err(format!(
            "it has format {format}; this version reads {FORMAT}"
        )),
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Snapshot {
    at: Timestamp,
    wall_micros: i64,
    records: BTreeMap<ObjectKey, TargetRecord>,
}

/// The result of all applied entries.
#[derive(Debug, Default)]
struct Applied {
    records: HashMap<ObjectKey, TargetRecord>,
    committed_time: Option<CommittedTime>,
}

/// Read access to the committed state. Clones share the same state.
#[derive(Debug, Clone)]
pub struct DecisionTable {
    applied: Arc<Mutex<Applied>>,
    clock: Arc<dyn Clock>,
}

impl DecisionTable {
    /// Creates an empty table.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            applied: Arc::default(),
            clock,
        }
    }

    /// Returns the record of a target.
    pub fn record(&self, key: &ObjectKey) -> Option<TargetRecord> {
        self.applied.lock().records.get(key).cloned()
    }

    /// Returns the keys of all records.
    pub fn keys(&self) -> Vec<ObjectKey> {
        self.applied.lock().records.keys().cloned().collect()
    }

    /// Returns the time of the last applied entry, or `None` if there is no entry.
    pub fn committed_time(&self) -> Option<CommittedTime> {
        self.applied.lock().committed_time
    }

    /// Returns the state machine that updates this table.
    pub fn state_machine(&self) -> DecisionStateMachine {
        DecisionStateMachine {
            table: self.clone(),
        }
    }

    /// Returns the time of an entry or snapshot that is applied now.
    fn committed_now(&self, at: Timestamp, wall_micros: i64) -> CommittedTime {
        CommittedTime {
            at,
            wall_micros,
            applied_at: self.clock.boottime(),
        }
    }
}

/// Applies committed log entries to a [`DecisionTable`].
#[derive(Debug)]
pub struct DecisionStateMachine {
    table: DecisionTable,
}

impl StateMachine for DecisionStateMachine {
    fn apply(&mut self, position: LogPosition, command: &[u8]) -> Result<(), ApplyError> {
        let command = Command::decode(command).map_err(|reason| ApplyError {
            reason: format!("entry {position}: {reason}"),
        })?;
        let committed_time = self.table.committed_now(command.at, command.wall_micros);
        let mut applied = self.table.applied.lock();
        for (key, record) in command.changes {
            match record {
                Some(record) => applied.records.insert(key, record),
                None => applied.records.remove(&key),
            };
        }
        applied.committed_time = Some(committed_time);
        Ok(())
    }

    /// Ignores `_format`, because there is only one so far.
    fn snapshot(&self, _format: u8) -> SnapshotWriter {
        let applied = self.table.applied.lock();
        let (at, wall_micros) = applied
            .committed_time
            .map_or_else(Default::default, |time| (time.at, time.wall_micros));
        let records = applied.records.iter();
        let snapshot = Snapshot {
            at,
            wall_micros,
            records: records
                .map(|(key, record)| (key.clone(), record.clone()))
                .collect(),
        };
        Box::new(move || encode(&snapshot))
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        let snapshot: Snapshot = decode(bytes).map_err(|reason| RestoreError { reason })?;
        let committed_time = self.table.committed_now(snapshot.at, snapshot.wall_micros);
        *self.table.applied.lock() = Applied {
            records: snapshot.records.into_iter().collect(),
            committed_time: Some(committed_time),
        };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use neap_consensus::NodeId;

    use super::*;
    use neap_units::clock::{BootTime, ManualClock};

    fn table() -> DecisionTable {
        DecisionTable::new(Arc::new(ManualClock::new(
            BootTime::from_micros(0),
            jiff::Timestamp::UNIX_EPOCH,
        )))
    }

    fn position(index: u64) -> LogPosition {
        LogPosition {
            term: 1,
            node: NodeId(1),
            index,
        }
    }

    fn record(replicas: i32) -> TargetRecord {
        TargetRecord {
            replicas,
            state: vec![1, 2, 3],
        }
    }

    fn command(at: i64, changes: &[(&str, Option<i32>)]) -> Command {
        Command {
            at: Timestamp::from_millis(at),
            wall_micros: at * 1_000,
            changes: changes
                .iter()
                .map(|(name, n)| (ObjectKey::new("ns", *name), n.map(record)))
                .collect(),
        }
    }

    #[test]
    fn a_snapshot_contains_all_records_and_the_time() {
        let from = table();
        let mut machine = from.state_machine();
        machine
            .apply(
                position(1),
                &command(1_000, &[("a", Some(1)), ("b", Some(2))]).encode(),
            )
            .unwrap();
        machine
            .apply(
                position(2),
                &command(2_000, &[("a", None), ("b", Some(3))]).encode(),
            )
            .unwrap();
        let to = table();
        to.state_machine()
            .restore(&machine.snapshot(FORMAT)())
            .unwrap();
        assert_eq!(to.keys(), [ObjectKey::new("ns", "b")]);
        assert_eq!(to.record(&ObjectKey::new("ns", "b")), Some(record(3)));
        assert_eq!(
            to.committed_time().map(|time| time.at),
            Some(Timestamp::from_millis(2_000))
        );
    }

    #[test]
    fn invalid_entries_are_refused_and_change_nothing() {
        let table = table();
        let mut machine = table.state_machine();
        machine
            .apply(position(1), &command(1_000, &[("a", Some(1))]).encode())
            .unwrap();
        assert!(machine.apply(position(2), &[]).is_err());
        let later = machine.apply(position(2), &[9, 0, 0]).unwrap_err();
        assert!(
            later.reason.contains("format 9; this version reads 1"),
            "{}",
            later.reason
        );
        assert!(machine.restore(&[FORMAT, 0xff]).is_err());
        assert_eq!(table.record(&ObjectKey::new("ns", "a")), Some(record(1)));
    }
}
