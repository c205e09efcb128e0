//! Adapts a [`StateMachine`] to openraft, and stores its snapshots.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::{BufMut, Bytes, BytesMut};
use futures::{Stream, TryStreamExt};
use openraft::storage::RaftStateMachine;
use openraft::{EntryPayload, RaftSnapshotBuilder};
use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::codec::FORMAT;
use crate::isolated::isolated;
use crate::snapshot_store::SnapshotStore;
use crate::state_machine::{RestoreError, SnapshotWriter, StateMachine};
use crate::types::{
    Command, LogId, Membership, Snapshot, SnapshotMeta, StoredMembership, TypeConfig, position,
};

/// The latest command format that each member can read, by member id.
pub(crate) type Formats = BTreeMap<u64, u8>;

/// Returns the latest format that all members can read. Learners count, because they apply entries
/// too. A member without a record reads format 1 only.
pub(crate) fn common_format(membership: &Membership, formats: &Formats) -> u8 {
    let members = membership.nodes();
    let readable = members.map(|(id, _)| formats.get(id).copied().unwrap_or(1));
    readable.min().unwrap_or(1)
}

/// Openraft's state machine. Passes commands to the user's state machine, and keeps the membership
/// and the formats itself.
pub(crate) struct StateMachineAdapter {
    inner: Box<dyn StateMachine>,
    applied: Option<LogId>,
    membership: StoredMembership,
    formats: Arc<Formats>,
    /// Copy of `formats` for readers in other tasks.
    published_formats: Arc<ArcSwap<Formats>>,
    store: SnapshotStore,
    /// Last entry in the stored snapshot. Openraft installs that snapshot at start, and it need not
    /// be written again.
    stored_snapshot: Option<LogId>,
}

impl StateMachineAdapter {
    /// Wraps an empty state machine. Openraft then installs the last snapshot.
    pub(crate) fn new(state_machine: Box<dyn StateMachine>, store: SnapshotStore) -> Self {
        Self {
            inner: state_machine,
            applied: None,
            membership: StoredMembership::default(),
            formats: Arc::default(),
            published_formats: Arc::default(),
            store,
            stored_snapshot: None,
        }
    }

    /// Returns the formats, which are updated as entries are applied.
    pub(crate) fn formats(&self) -> Arc<ArcSwap<Formats>> {
        self.published_formats.clone()
    }

    fn apply_command(&mut self, id: LogId, command: &Command) -> Result<(), io::Error> {
        match command {
            Command::App(bytes) => isolated("state machine", || {
                let result = aside(|| self.inner.apply(position(&id), bytes));
                result.map_err(|error| io::Error::other(format!("entry {id}: {error}")))
            }),
            Command::RecordFormat { node, format } => {
                let mut formats = (*self.formats).clone();
                formats.insert(*node, *format);
                self.set_formats(formats);
                Ok(())
            }
            // The index of the entry is the allocated id, so there is nothing to apply.
            Command::AllocateId { .. } => Ok(()),
        }
    }

    fn set_formats(&mut self, formats: Formats) {
        self.formats = Arc::new(formats);
        self.published_formats.store(self.formats.clone());
    }

    /// Removes the formats of former members. A member that returns records its format again.
    fn remove_formats_of_former_members(&mut self) {
        let members: Vec<u64> = self
            .membership
            .membership()
            .nodes()
            .map(|(id, _)| *id)
            .collect();
        if self.formats.keys().all(|id| members.contains(id)) {
            return;
        }
        let mut formats = (*self.formats).clone();
        formats.retain(|id, _| members.contains(id));
        self.set_formats(formats);
    }
}

impl RaftStateMachine<TypeConfig> for StateMachineAdapter {
    type SnapshotData = Bytes;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<openraft::storage::EntryResponder<TypeConfig>, io::Error>>
            + Unpin
            + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            match &entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(command) => self.apply_command(entry.log_id, command)?,
                EntryPayload::Membership(membership) => {
                    self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                    self.remove_formats_of_former_members();
                }
            }
            self.applied = Some(entry.log_id);
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let format = common_format(self.membership.membership(), &self.formats);
        SnapshotBuilder {
            meta: SnapshotMeta {
                last_log_id: self.applied,
                last_membership: self.membership.clone(),
            },
            formats: self.formats.clone(),
            writer: Mutex::new(Some(aside(|| self.inner.snapshot(format)))),
            store: self.store.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Bytes,
    ) -> Result<(), io::Error> {
        let (formats, state) = decode(&snapshot).map_err(io::Error::other)?;
        isolated("state machine", || {
            aside(|| self.inner.restore(&state)).map_err(io::Error::other)
        })?;
        if self.stored_snapshot.is_none() || self.stored_snapshot != meta.last_log_id {
            let snapshot = Snapshot {
                meta: meta.clone(),
                snapshot,
            };
            save(self.store.clone(), snapshot).await?;
        }
        self.stored_snapshot = meta.last_log_id;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.set_formats(formats);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        let store = self.store.clone();
        let load = move || store.load().map_err(io::Error::other);
        let loaded = if self.store.blocks() {
            tokio::task::spawn_blocking(load)
                .await
                .map_err(io::Error::other)?
        } else {
            load()
        }?;
        if let Some(snapshot) = &loaded {
            self.stored_snapshot = snapshot.meta.last_log_id;
        }
        Ok(loaded)
    }
}

/// Builds and stores the snapshot of one frozen state.
pub(crate) struct SnapshotBuilder {
    meta: SnapshotMeta,
    formats: Arc<Formats>,
    /// The mutex makes the type `Sync`, as openraft requires. It is only accessed through `&mut`.
    writer: Mutex<Option<SnapshotWriter>>,
    store: SnapshotStore,
}

/// The data of a snapshot before it is encoded.
pub(crate) struct SnapshotContent {
    pub(crate) formats: Arc<Formats>,
    pub(crate) writer: SnapshotWriter,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let Some(writer) = self.writer.get_mut().take() else {
            return Err(io::Error::other("a snapshot builder can be used only once"));
        };
        let content = SnapshotContent {
            formats: self.formats.clone(),
            writer,
        };
        let encode = move || isolated("state machine", || Ok(content.encode()));
        let data = if self.store.blocks() {
            let encoded = tokio::task::spawn_blocking(encode).await;
            encoded.map_err(io::Error::other)?
        } else {
            encode()
        }?;
        let snapshot = Snapshot {
            meta: self.meta.clone(),
            snapshot: data,
        };
        save(self.store.clone(), snapshot.clone()).await?;
        Ok(snapshot)
    }
}

/// Lets another thread take over Raft's tasks during `work`, which may be long or wait for a lock of the state's readers.
fn aside<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

async fn save(store: SnapshotStore, snapshot: Snapshot) -> io::Result<()> {
    if store.blocks() {
        let saved = tokio::task::spawn_blocking(move || store.save(&snapshot)).await;
        saved.map_err(io::Error::other)?
    } else {
        store.save(&snapshot)
    }
}

impl SnapshotContent {
    /// Encodes the version, the number of formats, the formats and the state, in this order.
    pub(crate) fn encode(self) -> Bytes {
        let state = (self.writer)();
        let mut out = BytesMut::with_capacity(16 + self.formats.len() * 9 + state.len());
        out.put_u8(FORMAT);
        out.put_u32_le(u32::try_from(self.formats.len()).unwrap_or(u32::MAX));
        for (node, format) in self.formats.iter() {
            out.put_u64_le(*node);
            out.put_u8(*format);
        }
        out.extend_from_slice(&state);
        out.freeze()
    }
}

/// Decodes what [`SnapshotContent::encode`] returned.
pub(crate) fn decode(snapshot: &Bytes) -> Result<(Formats, Bytes), RestoreError> {
    let error = |reason: String| RestoreError { reason };
    let too_short = || error(format!("snapshot of {} bytes is too short", snapshot.len()));
    let version = *snapshot.first().ok_or_else(too_short)?;
    if version == 0 || version > FORMAT {
        return Err(error(format!(
            "snapshot has format {version}; this version reads up to {FORMAT}"
        )));
    }
    let count = snapshot
        .get(1..5)
        .and_then(|bytes| bytes.try_into().ok())
        .ok_or_else(too_short)?;
    let count = usize::try_from(u32::from_le_bytes(count)).unwrap_or(usize::MAX);
    let end = count
        .checked_mul(9)
        .and_then(|length| length.checked_add(5))
        .ok_or_else(too_short)?;
    let rows = snapshot.get(5..end).ok_or_else(too_short)?;
    let mut formats = Formats::new();
    for &[node @ .., format] in rows.as_chunks::<9>().0 {
        formats.insert(u64::from_le_bytes(node), format);
    }
    Ok((formats, snapshot.slice(end..)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_format_is_one_that_learners_can_read_too() {
        let members = BTreeMap::from([1, 7].map(|id| (id, crate::types::Peer::default())));
        let membership = Membership::new(vec![[1].into()], members).unwrap();
        let common = |formats: Formats| common_format(&membership, &formats);
        assert_eq!(common([(1, 3), (7, 2)].into()), 2);
        assert_eq!(common([(1, 3)].into()), 1);
    }

    #[test]
    fn a_snapshot_contains_formats_and_state() {
        let formats = Formats::from([(1, 1), (7, 3)]);
        let content = SnapshotContent {
            formats: Arc::new(formats.clone()),
            writer: Box::new(|| b"state".to_vec()),
        };
        let bytes = content.encode();
        let (read, state) = decode(&bytes).unwrap();
        assert_eq!((read, &state[..]), (formats, &b"state"[..]));
        for length in 0..bytes.len() - b"state".len() {
            assert!(decode(&bytes.slice(..length)).is_err(), "{length} bytes");
        }
    }

    #[test]
    fn a_snapshot_in_a_later_format_is_refused() {
        let error = decode(&Bytes::from_static(&[FORMAT + 1, 0, 0, 0, 0])).unwrap_err();
        assert!(error.reason.contains("format 2"), "{error}");
    }
}
