//! The samplers of the agents. They send what the agent sends for real pods, at the same pace, because they use its table
//! of series and its directives. Only the values are made up.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Result;
use neap_agent::directives::{MAX_FULL_PRESSURE_INTERVAL, Plan, PodPlan, Settings};
use neap_agent::series::slot::Slot;
use neap_agent::series::table::{Definition, Table};
use neap_load::replicas::agent::Feed;
use neap_load::replicas::fleet;
use neap_proto::node::SeriesKind;
use neap_units::clock::{BootClock, BootTime, SystemClock};

use crate::coordinator::cluster::{Cluster, MIN_REPLICAS, Pod, TARGETS_PER_NODE};
use crate::coordinator::scrapes::Scraper;

/// Series per replay message, as in the agent.
const SERIES_PER_REPLAY: usize = 16;
/// Earlier readings with which an agent starts, because real agents have run for a while.
const EARLIER_READINGS: u32 = 12;
const EARLIER_INTERVAL: Duration = Duration::from_secs(50);
/// CPU time of a pod per second, microseconds. 40 % of what its trigger allows.
const CPU_PER_SECOND: u64 = 25_000;

const PRESSURE: [SeriesKind; 6] = [
    SeriesKind::PressureCpuSome,
    SeriesKind::PressureCpuFull,
    SeriesKind::PressureMemorySome,
    SeriesKind::PressureMemoryFull,
    SeriesKind::PressureIoSome,
    SeriesKind::PressureIoFull,
];
const NODE: [SeriesKind; 6] = [
    SeriesKind::NodeCpuUsage,
    SeriesKind::NodeMemoryWorkingSet,
    SeriesKind::NodeLoad1,
    SeriesKind::NodePressureCpuSome,
    SeriesKind::NodePressureMemorySome,
    SeriesKind::NodePressureIoSome,
];

/// A pod with its main container, and the sandbox container, which does nothing.
struct SampledPod {
    pod: Pod,
    uid: Arc<str>,
    containers: [Arc<str>; 2],
    plan: PodPlan,
    cpu: [Slot; 2],
    memory: [Slot; 2],
    pressure: [Slot; 6],
    backlog: Slot,
    backlog_limit: Slot,
    cpu_time: u64,
}

impl SampledPod {
    fn new(pod: Pod, plan: PodPlan) -> Self {
        let main = pod.container_id();
        let sandbox = main.replacen('0', "f", 1);
        Self {
            pod,
            uid: pod.uid().into(),
            containers: [main.into(), sandbox.into()],
            plan,
            cpu: Default::default(),
            memory: Default::default(),
            pressure: Default::default(),
            backlog: Slot::default(),
            backlog_limit: Slot::default(),
            cpu_time: 0,
        }
    }

    fn set_plan(&mut self, plan: PodPlan, table: &mut Table) {
        for slot in self.cpu.iter().chain(&self.pressure) {
            slot.set_interval(table, plan.interval);
        }
        for slot in &self.memory {
            slot.set_interval(table, plan.memory_interval);
        }
        self.plan = plan;
    }

    /// Reads CPU time and pressure. `elapsed` is the time since the last reading, and `noise` changes the values slightly.
    fn read_cpu(&mut self, elapsed: Duration, noise: u64, at: BootTime, table: &mut Table) {
        self.cpu_time += elapsed.as_secs() * (CPU_PER_SECOND + noise * 20);
        let interval = self.plan.interval;
        let values = [self.cpu_time, 20_000];
        for ((slot, container), value) in self.cpu.iter_mut().zip(&self.containers).zip(values) {
            slot.record(table, Some(value), at, || {
                Definition::of_container(SeriesKind::CpuUsage, &self.uid, container, interval)
            });
        }
        // Only the CPU is under pressure.
        let full = |value| (interval <= MAX_FULL_PRESSURE_INTERVAL).then_some(value);
        let stalled = [self.cpu_time / 100, 0, 0]
            .into_iter()
            .flat_map(|some| [Some(some), full(some / 4)]);
        for ((slot, kind), value) in self.pressure.iter_mut().zip(PRESSURE).zip(stalled) {
            slot.record(table, value, at, || {
                Definition::of_pod(kind, &self.uid, interval)
            });
        }
    }

    fn read_memory(&mut self, noise: u64, at: BootTime, table: &mut Table) {
        let (kind, interval) = (SeriesKind::MemoryWorkingSet, self.plan.memory_interval);
        let values = [(64 << 20) + noise * 4_096, 300 << 10];
        for ((slot, container), value) in self.memory.iter_mut().zip(&self.containers).zip(values) {
            slot.record(table, Some(value), at, || {
                Definition::of_container(kind, &self.uid, container, interval)
            });
        }
    }

    fn read_queue(&mut self, connections: u64, at: BootTime, table: &mut Table) {
        let Some((port, interval)) = self.plan.ports.first().copied() else {
            return;
        };
        let definition = |kind| Definition::of_port(kind, &self.uid, port, interval);
        self.backlog.record(table, Some(connections), at, || {
            definition(SeriesKind::AcceptBacklog)
        });
        self.backlog_limit.record(table, Some(4_096), at, || {
            definition(SeriesKind::AcceptLimit)
        });
    }

    fn remove_series(&mut self, table: &mut Table) {
        let containers = self.cpu.iter_mut().chain(&mut self.memory);
        let slots = containers.chain(&mut self.pressure);
        for slot in slots.chain([&mut self.backlog, &mut self.backlog_limit]) {
            slot.remove(table);
        }
    }
}

/// The sampler of one node.
pub(crate) struct Sampler {
    cluster: Arc<Cluster>,
    node: usize,
    feed: Feed,
    table: Table,
    plan: Plan,
    pods: Vec<SampledPod>,
    node_series: [Slot; 6],
    scraper: Scraper,
    /// Number of readings, one per second. It starts differently on each node, so that not all of them read their slow
    /// series at the same time.
    seconds: u64,
    has_all_directives: bool,
}

impl Sampler {
    /// Creates the sampler of `node`, with some history.
    pub(crate) fn new(cluster: Arc<Cluster>, node: usize) -> Result<Self> {
        let mut sampler = Self {
            node,
            feed: Feed::new()?,
            table: Table::default(),
            plan: Plan::default(),
            pods: Vec::new(),
            node_series: Default::default(),
            scraper: Scraper::default(),
            seconds: node as u64,
            has_all_directives: false,
            cluster,
        };
        let now = SystemClock.boottime();
        sampler.find_pods(now - EARLIER_INTERVAL * (EARLIER_READINGS + 1));
        for reading in (1..=EARLIER_READINGS).rev() {
            let at = now - EARLIER_INTERVAL * reading;
            let noise = u64::from(reading);
            for pod in &mut sampler.pods {
                pod.read_cpu(EARLIER_INTERVAL, noise, at, &mut sampler.table);
                pod.read_memory(noise, at, &mut sampler.table);
            }
        }
        Ok(sampler)
    }

    /// Adds and removes pods as their targets are scaled.
    fn find_pods(&mut self, now: BootTime) {
        let (cluster, table) = (&self.cluster, &mut self.table);
        self.pods.retain_mut(|pod| {
            let exists = cluster.exists(pod.pod);
            if !exists {
                pod.remove_series(table);
            }
            exists
        });
        for pod in cluster.pods_of(self.node) {
            if cluster.exists(pod) && !self.pods.iter().any(|known| known.pod == pod) {
                let mut sampled = SampledPod::new(pod, self.plan.pod(&pod.uid()));
                sampled.read_cpu(Duration::from_secs(1), 0, now, table);
                sampled.read_memory(0, now, table);
                self.pods.push(sampled);
            }
        }
    }

    fn read_queues(&mut self, now: BootTime) {
        for pod in &mut self.pods {
            pod.read_queue(self.cluster.connections(pod.pod), now, &mut self.table);
        }
    }

    fn read_cgroups(&mut self, now: BootTime) {
        let is_due = |interval: Duration| self.seconds.is_multiple_of(interval.as_secs().max(1));
        for (index, pod) in self.pods.iter_mut().enumerate() {
            let noise = (self.seconds * 31 + index as u64 * 17) % 100;
            let interval = pod.plan.interval;
            if is_due(interval) {
                pod.read_cpu(interval, noise, now, &mut self.table);
            }
            if is_due(pod.plan.memory_interval) {
                pod.read_memory(noise, now, &mut self.table);
            }
        }
    }

    fn read_node(&mut self, now: BootTime) {
        let total = self.seconds * 1_000_000;
        let noise = self.seconds * 31 % 100;
        let memory = (8 << 30) + (noise << 20);
        let values = [total, memory, 1_000 + noise, total / 50, 0, total / 200];
        let interval = Settings::default().node_interval;
        for ((slot, kind), value) in self.node_series.iter_mut().zip(NODE).zip(values) {
            slot.record(&mut self.table, Some(value), now, || {
                Definition::of_node(kind, interval)
            });
        }
    }

    /// Sends the changes, and a message without any if `is_heartbeat`.
    fn send(&mut self, is_heartbeat: bool) {
        if !(is_heartbeat || self.table.has_changes()) {
            return;
        }
        let Some(mut samples) = self.feed.next_samples() else {
            return;
        };
        let created = BootTime::from_nanos(samples.boottime_ns);
        let changes = self.table.take_changes(created);
        samples.gone = changes.removed;
        samples.defined = changes.defined;
        samples.counters = changes.counters;
        samples.gauges = changes.gauges;
        self.feed.send_samples(samples);
    }

    fn start_stream(&mut self) {
        if !self.feed.is_active() {
            self.table.stop_stream();
            self.cluster.lost_streams.fetch_add(1, Ordering::Relaxed);
            return;
        }
        self.table.start_stream();
        self.scraper.start_over();
        let mut next = Some(0);
        while let Some(from) = next {
            let now = SystemClock.boottime();
            let (replay, more) = self.table.replay(from, SERIES_PER_REPLAY, now);
            self.feed.send_replay(replay);
            next = more;
        }
        self.send(true);
    }
}

impl fleet::Sampler for Sampler {
    fn feed(&self) -> &Feed {
        &self.feed
    }

    fn handle_requests(&mut self) {
        let requests = self.feed.take_requests();
        if requests.stream_changed {
            self.start_stream();
        }
        if let Some(directives) = requests.directives {
            self.plan = Plan::from_wire(&directives).0;
            self.feed.set_generation(self.plan.generation);
            for pod in &mut self.pods {
                pod.set_plan(self.plan.pod(&pod.uid), &mut self.table);
            }
            self.scraper.follow(directives.scrapes);
            let mut directed = self.scraper.pod_uids();
            directed.extend(self.plan.pods.keys().map(|uid| &**uid));
            let is_complete = directed.len() >= TARGETS_PER_NODE * MIN_REPLICAS;
            if is_complete && !std::mem::replace(&mut self.has_all_directives, true) {
                self.cluster.ready_nodes.fetch_add(1, Ordering::Relaxed);
            }
        }
        self.read_queues(SystemClock.boottime());
        self.send(false);
    }

    fn send_samples(&mut self) {
        let now = SystemClock.boottime();
        self.seconds += 1;
        self.find_pods(now);
        self.read_queues(now);
        self.read_cgroups(now);
        self.read_node(now);
        self.send(true);
        if let Some(scrapes) = self.scraper.scrape(now)
            && !self.feed.send_scrapes(scrapes)
        {
            self.scraper.start_over();
        }
    }
}
