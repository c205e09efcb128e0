//! The series of the connections to one port of a pod.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use neap_proto::node::SeriesKind;
use neap_units::clock::BootTime;

use super::pod_index::PodIndex;
use crate::net::connections::Connections;
use crate::net::diag::DiagSocket;
use crate::series::slot::Slot;
use crate::series::table::{Definition, Table};

const INTERVAL: Duration = Duration::from_secs(1);

/// A port with many connections is read less often, so that one pod cannot keep the agent busy.
const INTERVAL_PER_CONNECTION: Duration = Duration::from_micros(200);

#[derive(Debug)]
pub(super) struct CountedPort {
    pub(super) port: u16,
    pub(super) due: BootTime,
    busy: Slot,
    active: Slot,
}

impl CountedPort {
    pub(super) fn new(port: u16, now: BootTime) -> Self {
        Self {
            port,
            due: now,
            busy: Slot::default(),
            active: Slot::default(),
        }
    }

    /// `actual` is the port that the pod listens on.
    pub(super) fn read(
        &mut self,
        pod: &Arc<str>,
        actual: u16,
        pods: &PodIndex,
        diag: &mut DiagSocket,
        at: BootTime,
        table: &mut Table,
    ) -> io::Result<()> {
        // A pod whose metrics are read would otherwise never be idle.
        let is_own = |peer| pods.is_own(pod, peer, actual, at);
        let connections = Connections::count(diag, actual, is_own)?;
        self.due = (at + INTERVAL_PER_CONNECTION * connections.total).next_multiple(INTERVAL);
        for (slot, kind, count) in [
            (
                &mut self.busy,
                SeriesKind::BusyConnections,
                connections.busy,
            ),
            (
                &mut self.active,
                SeriesKind::ActiveConnections,
                connections.active,
            ),
        ] {
            slot.record(table, Some(count.into()), at, || {
                Definition::of_port(kind, pod, self.port, INTERVAL)
            });
        }
        Ok(())
    }

    pub(super) fn remove_series(&mut self, table: &mut Table) {
        self.busy.remove(table);
        self.active.remove(table);
    }
}
