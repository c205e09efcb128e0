//! The sockets of one pod: accept queues, connections, passive opens, and the first listener of
//! each watched port.

use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use neap_proto::node::{PortListening, SeriesKind};
use neap_units::clock::BootTime;

use super::connections::CountedPort;
use super::pod_index::PodIndex;
use crate::cgroup::parse::number;
use crate::directives::PodPlan;
use crate::net::accept_queue::{AcceptQueue, is_listening};
use crate::net::diag::DiagSocket;
use crate::net::namespace::{NamespaceId, Namespaces, passive_opens};
use crate::series::slot::Slot;
use crate::series::table::{Definition, Table};

/// Interval between checks that the open namespace is still the pod's. The agent must not keep the
/// namespace of an ended pod alive, and a recreated sandbox has another one.
const NAMESPACE_CHECK: Duration = Duration::from_secs(1);

/// Interval between look-ups of a watched port that does not listen yet.
const WATCH_INTERVAL: Duration = Duration::from_millis(20);
/// Time after which a watched port is looked up only at [`SLOW_WATCH_INTERVAL`].
const WATCH_TIMEOUT: Duration = Duration::from_secs(120);
const SLOW_WATCH_INTERVAL: Duration = Duration::from_secs(1);

const PASSIVE_OPENS_INTERVAL: Duration = Duration::from_secs(1);

/// Due time of what is not scheduled.
const NEVER: BootTime = BootTime::from_nanos(u64::MAX);

/// Everything that reading sockets needs.
pub(super) struct SocketContext<'a> {
    /// `None` if the agent may not enter namespaces.
    pub(super) namespaces: Option<&'a Namespaces>,
    /// Root of the hierarchy in which pods were found. `None` if they have no cgroups.
    pub(super) cgroup_root: Option<&'a Path>,
    /// Knows the agent's own connections.
    pub(super) pods: &'a PodIndex,
    pub(super) buffer: &'a mut [u8],
    /// Time of the reading.
    pub(super) at: BootTime,
    /// Number of failed look-ups.
    pub(super) errors: u64,
}

/// The sockets of one pod.
#[derive(Debug)]
pub(super) struct Sockets {
    namespace: Option<OpenNamespace>,
    namespace_check_due: BootTime,
    /// Declared ports, with the ports that the pod listens on instead.
    port_mapping: Vec<(u16, u16)>,
    ports: Vec<Port>,
    counted: Vec<CountedPort>,
    watched: Vec<WatchedPort>,
    /// Time until which watched ports are looked up at [`WATCH_INTERVAL`].
    watch_until: BootTime,
    passive_opens: Slot,
    passive_opens_due: BootTime,
    /// Earliest time at which anything is due.
    due: BootTime,
    /// The plan needs the pod's namespace.
    is_needed: bool,
}

#[derive(Debug)]
struct OpenNamespace {
    id: NamespaceId,
    /// The process through which it was found.
    pid: u32,
    diag: DiagSocket,
    /// The open `net/snmp`, which has the number of passive opens. `None` until its first reading.
    snmp: Option<File>,
}

#[derive(Debug)]
struct Port {
    /// The port that the pod declares. Its series are reported under this number.
    declared: u16,
    queue: AcceptQueue,
    interval: Duration,
    due: BootTime,
    backlog: Slot,
    limit: Slot,
}

#[derive(Debug)]
struct WatchedPort {
    declared: u16,
    due: BootTime,
    /// Time of the first look-up that found a listener.
    listening_since: Option<BootTime>,
    /// The pod's address at that time.
    address: Option<IpAddr>,
    /// The listener was reported on the current stream.
    is_reported: bool,
}

impl Sockets {
    /// `port_mapping` pairs declared ports with the ports that the pod listens on instead.
    pub(super) fn new(port_mapping: Vec<(u16, u16)>) -> Self {
        Self {
            namespace: None,
            namespace_check_due: NEVER,
            port_mapping,
            ports: Vec::new(),
            counted: Vec::new(),
            watched: Vec::new(),
            watch_until: BootTime::default(),
            passive_opens: Slot::default(),
            passive_opens_due: NEVER,
            due: NEVER,
            is_needed: false,
        }
    }

    /// Earliest time at which anything is due.
    pub(super) fn due(&self) -> BootTime {
        self.due
    }

    pub(super) fn holds_namespace(&self) -> bool {
        self.namespace.is_some()
    }

    pub(super) fn set_plan(&mut self, plan: &PodPlan, now: BootTime, table: &mut Table) {
        self.is_needed = plan.needs_sockets();
        self.set_ports(&plan.ports, now, table);
        self.set_counted(&plan.count_connections, now, table);
        self.set_watched(&plan.watch_listen, now);
        if plan.passive_opens {
            self.passive_opens_due = self.passive_opens_due.min(now);
        } else {
            self.passive_opens_due = NEVER;
            self.passive_opens.remove(table);
        }
        if self.is_needed {
            self.check_namespace_at(now);
        } else {
            self.namespace = None;
            self.namespace_check_due = NEVER;
            self.due = NEVER;
        }
    }

    fn set_ports(&mut self, wanted: &[(u16, Duration)], now: BootTime, table: &mut Table) {
        self.ports.retain_mut(|port| {
            let interval = wanted
                .iter()
                .find(|(declared, _)| *declared == port.declared)
                .map(|(_, interval)| *interval);
            match interval {
                Some(interval) => port.set_interval(interval, now, table),
                None => port.remove_series(table),
            }
            interval.is_some()
        });
        for (declared, interval) in wanted {
            if !self.ports.iter().any(|port| port.declared == *declared) {
                let actual = actual_port(&self.port_mapping, *declared);
                self.ports
                    .push(Port::new(*declared, actual, *interval, now));
            }
        }
    }

    fn set_counted(&mut self, wanted: &[u16], now: BootTime, table: &mut Table) {
        if self.counted.iter().map(|counted| &counted.port).ne(wanted) {
            for counted in &mut self.counted {
                counted.remove_series(table);
            }
            self.counted = wanted
                .iter()
                .map(|port| CountedPort::new(*port, now))
                .collect();
        }
    }

    fn set_watched(&mut self, wanted: &[u16], now: BootTime) {
        self.watched
            .retain(|watched| wanted.contains(&watched.declared));
        for port in wanted {
            if !self.watched.iter().any(|watched| watched.declared == *port) {
                self.watched.push(WatchedPort {
                    declared: *port,
                    due: now,
                    listening_since: None,
                    address: None,
                    is_reported: false,
                });
                self.watch_until = now + WATCH_TIMEOUT;
            }
        }
    }

    /// Schedules the next check of the namespace, if the plan needs one.
    pub(super) fn check_namespace_at(&mut self, at: BootTime) {
        if self.is_needed {
            self.namespace_check_due = at;
            self.due = at;
        }
    }

    /// Reads everything that is due. `containers` are the cgroups, or the first processes, of the
    /// pod's containers.
    pub(super) fn read<'p>(
        &mut self,
        pod: &Arc<str>,
        plan: &PodPlan,
        containers: impl Iterator<Item = (&'p Path, Option<u32>)>,
        now: BootTime,
        context: &mut SocketContext<'_>,
        table: &mut Table,
    ) {
        if self.namespace_check_due <= now {
            self.check_namespace(plan, containers, now, context, table);
        }
        if let Err(error) = self.read_due(pod, plan, now, context, table) {
            context.errors += 1;
            tracing::debug!(pod = &**pod, %error, "socket look-up failed, reopening the network namespace");
            self.close_namespace(table);
            self.namespace_check_due = now.next_multiple(NAMESPACE_CHECK);
        }
        self.update_due();
    }

    /// Opens the pod's namespace, or closes the open one if the pod has left it.
    fn check_namespace<'p>(
        &mut self,
        plan: &PodPlan,
        containers: impl Iterator<Item = (&'p Path, Option<u32>)>,
        now: BootTime,
        context: &mut SocketContext<'_>,
        table: &mut Table,
    ) {
        let Some(namespaces) = context.namespaces else {
            self.namespace_check_due = NEVER;
            return;
        };
        self.namespace_check_due = now.next_multiple(NAMESPACE_CHECK);
        if let Some(open) = &self.namespace
            && namespaces.id_of(open.pid) == Some(open.id)
        {
            return;
        }
        let mut found = None;
        for (cgroup, pid) in containers {
            let pids = match (pid, context.cgroup_root) {
                (Some(pid), _) => vec![pid],
                (None, Some(root)) => processes(&root.join(cgroup), context.buffer),
                (None, None) => Vec::new(),
            };
            found = namespaces.of_container(&pids, plan.host_network);
            if found.is_some() {
                break;
            }
        }
        let Some(namespace) = found else {
            self.close_namespace(table);
            if self.is_watching(now) {
                self.namespace_check_due = now.next_multiple(WATCH_INTERVAL);
            }
            return;
        };
        if let Some(open) = &mut self.namespace
            && open.id == namespace.id
        {
            // The former process has ended, but another one of the pod is in the same namespace.
            open.pid = namespace.pid;
            return;
        }
        self.close_namespace(table);
        match namespaces.open_diag(&namespace) {
            Ok(diag) => {
                self.namespace = Some(OpenNamespace {
                    id: namespace.id,
                    pid: namespace.pid,
                    diag,
                    snmp: None,
                });
            }
            Err(error) => {
                context.errors += 1;
                tracing::debug!(%error, "cannot open the network namespace of a pod");
            }
        }
    }

    /// Looks up everything that is due. Without a namespace, all of it becomes due as soon as there
    /// is one.
    fn read_due(
        &mut self,
        pod: &Arc<str>,
        plan: &PodPlan,
        now: BootTime,
        context: &mut SocketContext<'_>,
        table: &mut Table,
    ) -> io::Result<()> {
        let Some(open) = &mut self.namespace else {
            self.ports.iter_mut().for_each(|port| port.due = now);
            if self.passive_opens_due != NEVER {
                self.passive_opens_due = now;
            }
            return Ok(());
        };
        for port in self.ports.iter_mut().filter(|port| port.due <= now) {
            port.read(pod, &plan.pod_ips, &mut open.diag, context.at, table)?;
            port.due = now.next_multiple(port.queue.lookup_interval(port.interval));
        }
        for watched in self.watched.iter_mut().filter(|port| port.due <= now) {
            let actual = actual_port(&self.port_mapping, watched.declared);
            if is_listening(&mut open.diag, actual, &plan.pod_ips)? {
                watched.listening_since = Some(context.at);
                watched.address = context
                    .namespaces
                    .and_then(|namespaces| namespaces.address_of(open.pid, open.id));
                watched.due = NEVER;
            } else if now < self.watch_until {
                watched.due = now.next_multiple(WATCH_INTERVAL);
            } else {
                watched.due = now.next_multiple(SLOW_WATCH_INTERVAL);
            }
        }
        for counted in self.counted.iter_mut().filter(|port| port.due <= now) {
            let actual = actual_port(&self.port_mapping, counted.port);
            counted.read(pod, actual, context.pods, &mut open.diag, context.at, table)?;
        }
        if self.passive_opens_due <= now {
            self.passive_opens_due = now.next_multiple(PASSIVE_OPENS_INTERVAL);
            let value = open.read_passive_opens(context);
            self.passive_opens.record(table, value, context.at, || {
                Definition::of_pod(SeriesKind::PassiveOpens, pod, PASSIVE_OPENS_INTERVAL)
            });
        }
        Ok(())
    }

    /// Whether a watched port without a listener is looked up at [`WATCH_INTERVAL`].
    fn is_watching(&self, now: BootTime) -> bool {
        let mut watched = self.watched.iter();
        now < self.watch_until && watched.any(|watched| watched.listening_since.is_none())
    }

    fn update_due(&mut self) {
        self.due = self.namespace_check_due;
        if self.namespace.is_some() {
            let ports = self.ports.iter().map(|port| port.due);
            let watched = self.watched.iter().map(|watched| watched.due);
            let counted = self.counted.iter().map(|counted| counted.due);
            let earliest = ports.chain(watched).chain(counted).min().unwrap_or(NEVER);
            self.due = self.due.min(earliest).min(self.passive_opens_due);
        }
    }

    /// Closes the namespace and removes all series that were read in it.
    pub(super) fn close_namespace(&mut self, table: &mut Table) {
        self.namespace = None;
        for port in &mut self.ports {
            port.remove_series(table);
        }
        for counted in &mut self.counted {
            counted.remove_series(table);
        }
        self.passive_opens.remove(table);
        for watched in &mut self.watched {
            watched.listening_since = None;
            watched.due = BootTime::default();
        }
    }

    /// Adds the listening ports that have not been reported on the current stream.
    pub(super) fn take_listening(&mut self, pod: &Arc<str>, listening: &mut Vec<PortListening>) {
        for watched in self.watched.iter_mut().filter(|port| !port.is_reported) {
            if let Some(since) = watched.listening_since {
                watched.is_reported = true;
                listening.push(PortListening {
                    pod_uid: (**pod).to_owned(),
                    port: watched.declared.into(),
                    boottime_ns: since.as_nanos(),
                    pod_ip: watched
                        .address
                        .map(|address| address.to_string())
                        .unwrap_or_default(),
                });
            }
        }
    }

    /// Reports all listening ports again, to a new stream.
    pub(super) fn reset_reported(&mut self) {
        for watched in &mut self.watched {
            watched.is_reported = false;
        }
    }
}

impl OpenNamespace {
    fn read_passive_opens(&mut self, context: &mut SocketContext<'_>) -> Option<u64> {
        if self.snmp.is_none() {
            self.snmp = context.namespaces?.open_snmp(self.pid).ok();
        }
        let length = self.snmp.as_ref()?.read_at(context.buffer, 0).ok()?;
        passive_opens(context.buffer.get(..length)?)
    }
}

impl Port {
    fn new(declared: u16, actual: u16, interval: Duration, now: BootTime) -> Self {
        Self {
            declared,
            queue: AcceptQueue::new(actual),
            interval,
            due: now,
            backlog: Slot::default(),
            limit: Slot::default(),
        }
    }

    fn set_interval(&mut self, interval: Duration, now: BootTime, table: &mut Table) {
        if self.interval != interval {
            self.interval = interval;
            self.due = now;
            self.backlog.set_interval(table, interval);
            self.limit.set_interval(table, interval);
        }
    }

    fn read(
        &mut self,
        pod: &Arc<str>,
        pod_ips: &[IpAddr],
        diag: &mut DiagSocket,
        at: BootTime,
        table: &mut Table,
    ) -> io::Result<()> {
        let reading = self.queue.read(diag, pod_ips, at)?;
        let backlog = reading.map(|reading| reading.backlog);
        let limit = reading.map(|reading| reading.limit);
        let definition = |kind| Definition::of_port(kind, pod, self.declared, self.interval);
        self.backlog
            .record(table, backlog, at, || definition(SeriesKind::AcceptBacklog));
        self.limit
            .record(table, limit, at, || definition(SeriesKind::AcceptLimit));
        Ok(())
    }

    fn remove_series(&mut self, table: &mut Table) {
        self.backlog.remove(table);
        self.limit.remove(table);
        // Another namespace has other listeners.
        self.queue = AcceptQueue::new(self.queue.port());
    }
}

/// Returns the port that a pod listens on in place of a declared one.
pub(super) fn actual_port(port_mapping: &[(u16, u16)], declared: u16) -> u16 {
    port_mapping
        .iter()
        .find(|(from, _)| *from == declared)
        .map_or(declared, |(_, actual)| *actual)
}

/// Returns the processes of a container's cgroup or, if it has none, of the cgroups directly below
/// it. A container with its own init system has its processes there.
pub(super) fn processes(cgroup: &Path, buffer: &mut [u8]) -> Vec<u32> {
    let mut pids = read_pids(&cgroup.join("cgroup.procs"), buffer);
    if pids.is_empty()
        && let Ok(entries) = std::fs::read_dir(cgroup)
    {
        for entry in entries.filter_map(Result::ok) {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                pids.append(&mut read_pids(&entry.path().join("cgroup.procs"), buffer));
            }
        }
    }
    pids
}

/// Reads as many process ids as fit into `buffer`, which is enough to find the container's first
/// process.
fn read_pids(path: &Path, buffer: &mut [u8]) -> Vec<u32> {
    let length = File::open(path)
        .and_then(|file| file.read_at(buffer, 0))
        .unwrap_or(0);
    let lines = buffer
        .get(..length)
        .unwrap_or_default()
        .split(|byte| *byte == b'\n');
    lines
        .filter_map(number)
        .filter_map(|pid| u32::try_from(pid).ok())
        // The kernel shows 0 for a process outside the agent's pid namespace.
        .filter(|pid| *pid != 0)
        .collect()
}
