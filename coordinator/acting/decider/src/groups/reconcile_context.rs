//! The inputs of one reconciliation of a namespace's groups, and the time of the next one.

use std::cell::Cell;

use neap_cluster::GroupObjects;
use neap_units::clock::BootTime;

pub(super) struct ReconcileContext<'a> {
    pub(super) objects: &'a GroupObjects,
    pub(super) leads: bool,
    /// Whether any coordinator leads.
    pub(super) has_leader: bool,
    pub(super) is_outdated: bool,
    pub(super) now: BootTime,
    pub(super) wall: jiff::Timestamp,
    /// When the next reconciliation is due, if no object changes.
    pub(super) requeue_at: Cell<Option<BootTime>>,
}

impl ReconcileContext<'_> {
    /// Asks for another reconciliation no later than `at`.
    pub(super) fn requeue_by(&self, at: Option<BootTime>) {
        let earliest = self.requeue_at.get().into_iter().chain(at).min();
        self.requeue_at.set(earliest);
    }

    /// Returns whether `at` is still to come, and then asks for a reconciliation at that time.
    pub(super) fn waits_until(&self, at: BootTime) -> bool {
        self.requeue_by((self.now < at).then_some(at));
        self.now < at
    }
}
