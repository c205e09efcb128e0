//! A state machine for tests: a list of all applied commands, and a set of registers with their
//! last command.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use neap_consensus::{ApplyError, LogPosition, RestoreError, SnapshotWriter, StateMachine};

/// Returns the register that a command writes: its upper 20 bits.
pub fn register_of(command: u64) -> u64 {
    command >> 44
}

/// Returns the lowest command that writes to this register.
pub fn first_command_of(register: u64) -> u64 {
    register << 44
}

#[derive(Default)]
struct Applied {
    list: Vec<(LogPosition, u64)>,
    registers: HashMap<u64, u64>,
}

impl Applied {
    fn push(&mut self, position: LogPosition, value: u64) {
        self.list.push((position, value));
        self.registers.insert(register_of(value), value);
    }
}

/// Read access to the state.
#[derive(Clone, Default)]
pub struct ListView(Arc<Mutex<Applied>>);

impl ListView {
    /// Returns all commands with their positions.
    pub fn get(&self) -> Vec<(LogPosition, u64)> {
        self.0.lock().unwrap().list.clone()
    }

    /// Returns the last command that wrote to a register.
    pub fn read(&self, register: u64) -> Option<u64> {
        self.0.lock().unwrap().registers.get(&register).copied()
    }

    /// Returns all commands.
    pub fn values(&self) -> Vec<u64> {
        self.0
            .lock()
            .unwrap()
            .list
            .iter()
            .map(|(_, value)| *value)
            .collect()
    }

    pub fn len(&self) -> usize {
        self.0.lock().unwrap().list.len()
    }
}

/// The state machine.
pub struct List {
    view: ListView,
}

/// Encodes a command with this value.
pub fn command(value: u64) -> bytes::Bytes {
    let mut bytes = vec![1];
    bytes.extend_from_slice(&value.to_le_bytes());
    bytes.into()
}

impl List {
    pub fn new() -> (Self, ListView) {
        let view = ListView::default();
        (Self { view: view.clone() }, view)
    }
}

impl StateMachine for List {
    fn apply(&mut self, position: LogPosition, command: &[u8]) -> Result<(), ApplyError> {
        let error = |reason: String| ApplyError { reason };
        let value = match command {
            [1, value @ ..] if value.len() == 8 => u64::from_le_bytes(value.try_into().unwrap()),
            [version, ..] => {
                return Err(error(format!(
                    "command has version {version}; allowed is 1"
                )));
            }
            [] => return Err(error("command is empty".into())),
        };
        self.view.0.lock().unwrap().push(position, value);
        Ok(())
    }

    fn snapshot(&self, _format: u8) -> SnapshotWriter {
        let list = self.view.get();
        Box::new(move || {
            let mut out = Vec::with_capacity(list.len() * 32);
            for (at, value) in list {
                for word in [at.term, at.node.0, at.index, value] {
                    out.extend_from_slice(&word.to_le_bytes());
                }
            }
            out
        })
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        if !bytes.len().is_multiple_of(32) {
            return Err(RestoreError {
                reason: format!(
                    "snapshot has {} bytes; allowed is a multiple of 32",
                    bytes.len()
                ),
            });
        }
        let rows = bytes.as_chunks::<32>().0.iter().map(|row| {
            let word = |at: usize| u64::from_le_bytes(row[at..at + 8].try_into().unwrap());
            let position = LogPosition {
                term: word(0),
                node: neap_consensus::NodeId(word(8)),
                index: word(16),
            };
            (position, word(24))
        });
        let mut restored = Applied::default();
        rows.for_each(|(position, value)| restored.push(position, value));
        *self.view.0.lock().unwrap() = restored;
        Ok(())
    }
}
