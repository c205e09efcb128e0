//! The series of one node in numbered slots, and an index by key.
//!
//! A stream looks up its series by slot, without hashing a key. The index contains only the numbers of slots: keys are long,
//! and a cluster may have millions of series.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::ops::Range;
use std::sync::Arc;

use hashbrown::HashTable;

use super::series::Series;
use super::series_key::{SeriesKey, Signal, Subject};

/// Number of slots for which memory is reserved at least when there is no room.
const MORE_SLOTS: usize = 16;

/// Number of a slot.
pub(super) type Slot = u32;

/// A series with its key.
#[derive(Debug)]
pub(super) struct Entry {
    /// Shared with the other series of the same pod or container.
    pub(super) subject: Arc<Subject>,
    pub(super) signal: Signal,
    pub(super) series: Series,
}

impl Entry {
    pub(super) fn key(&self) -> SeriesKey {
        SeriesKey {
            subject: Subject::clone(&self.subject),
            signal: self.signal.clone(),
        }
    }

    fn borrowed_key(&self) -> (&Subject, &Signal) {
        (&self.subject, &self.signal)
    }
}

/// Series by slot and by key.
#[derive(Debug, Default)]
pub(super) struct SeriesSlots {
    slots: Vec<Option<Entry>>,
    free: Vec<Slot>,
    slots_by_key: HashTable<Slot>,
    hasher: RandomState,
}

impl SeriesSlots {
    /// Returns the number of series.
    pub(super) fn len(&self) -> usize {
        self.slots_by_key.len()
    }

    /// Returns the slot of a series.
    pub(super) fn find(&self, key: &SeriesKey) -> Option<Slot> {
        let key = (&key.subject, &key.signal);
        let hash = self.hasher.hash_one(key);
        let slot = self.slots_by_key.find(hash, |slot| {
            self.get(*slot)
                .is_some_and(|entry| entry.borrowed_key() == key)
        });
        slot.copied()
    }

    pub(super) fn get(&self, slot: Slot) -> Option<&Entry> {
        self.slots.get(slot as usize)?.as_ref()
    }

    pub(super) fn get_mut(&mut self, slot: Slot) -> Option<&mut Entry> {
        self.slots.get_mut(slot as usize)?.as_mut()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.slots.iter().flatten()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.slots.iter_mut().flatten()
    }

    /// Adds a series whose key is new. Returns its slot.
    pub(super) fn insert(&mut self, entry: Entry) -> Slot {
        let hash = self.hasher.hash_one(entry.borrowed_key());
        let slot = self.free.pop().unwrap_or_else(|| {
            if self.slots.len() == self.slots.capacity() {
                self.slots
                    .reserve_exact(MORE_SLOTS.max(self.slots.len() / 8));
            }
            self.slots.push(None);
            // The number of series per node is limited to far less.
            Slot::try_from(self.slots.len() - 1).unwrap_or(Slot::MAX)
        });
        self.slots[slot as usize] = Some(entry);
        let (slots, hasher) = (&self.slots, &self.hasher);
        self.slots_by_key.insert_unique(hash, slot, |other| {
            let entry = slots.get(*other as usize).and_then(Option::as_ref);
            entry.map_or(0, |entry| hasher.hash_one(entry.borrowed_key()))
        });
        slot
    }

    /// Removes a series.
    pub(super) fn remove(&mut self, slot: Slot) -> Option<Entry> {
        let entry = self.slots.get_mut(slot as usize)?.take()?;
        let hash = self.hasher.hash_one(entry.borrowed_key());
        let indexed = self.slots_by_key.find_entry(hash, |other| *other == slot);
        if let Ok(indexed) = indexed {
            indexed.remove();
        }
        self.free.push(slot);
        Some(entry)
    }

    /// Returns the numbers of all slots. Some may be free.
    pub(super) fn numbers(&self) -> Range<Slot> {
        0..Slot::try_from(self.slots.len()).unwrap_or(Slot::MAX)
    }
}

/// The slots of the ids that one stream has assigned, sorted by id. It is half as large as a hash map.
#[derive(Debug, Default)]
pub(super) struct SlotsById(Vec<(u32, Slot)>);

impl SlotsById {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn get(&self, id: u32) -> Option<Slot> {
        self.search(id).ok().map(|index| self.0[index].1)
    }

    pub(super) fn insert(&mut self, id: u32, slot: Slot) {
        match self.search(id) {
            Ok(index) => self.0[index].1 = slot,
            Err(index) => self.0.insert(index, (id, slot)),
        }
    }

    pub(super) fn remove(&mut self, id: u32) -> Option<Slot> {
        self.search(id).ok().map(|index| self.0.remove(index).1)
    }

    fn search(&self, id: u32) -> Result<usize, usize> {
        // Agents assign ids from 0 and reuse them, so most are at their own index.
        match self.0.get(id as usize) {
            Some((known, _)) if *known == id => Ok(id as usize),
            _ => self.0.binary_search_by_key(&id, |(known, _)| *known),
        }
    }
}
