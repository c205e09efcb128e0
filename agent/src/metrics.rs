//! Metrics of the agent itself, in the OpenMetrics format.

use std::sync::atomic::AtomicU64;

use neap_tasks::PanicCollector;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

use crate::machine::Machine;

/// Labels of `streams_ended`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct EndLabels {
    /// `connect`, `credentials`, `silent`, `closed`, `other`, or a gRPC code such as `unavailable`.
    pub reason: &'static str,
}

/// Labels of `scrape_failures`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct FailureLabels {
    pub(crate) reason: &'static str,
}

/// Metrics of the scraper. [`Metrics::register_scrapes`] describes them.
#[derive(Debug, Default)]
pub(crate) struct ScrapeMetrics {
    pub(crate) endpoints: Gauge,
    pub(crate) slowed: Gauge,
    pub(crate) history_bytes: Gauge,
    pub(crate) requests: Counter,
    pub(crate) received_bytes: Counter,
    pub(crate) evicted: Counter,
    pub(crate) parser_starts: Counter,
    pub(crate) failures: Family<FailureLabels, Counter>,
}

/// Labels of the `filesystem` metrics.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct FilesystemLabels {
    /// Device as in /proc/mounts.
    pub device: String,
    /// First mount point of the device.
    pub mountpoint: String,
}

/// Labels of the `network` metrics.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct InterfaceLabels {
    /// Name of the interface.
    pub interface: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct BuildLabels {
    version: &'static str,
    commit: &'static str,
    profile: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct NodeLabels {
    kernel: String,
    architecture: String,
}

/// All metrics. Any thread may update them.
#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    /// Pods on the node.
    pub pods: Gauge,
    /// Containers on the node, including sandboxes.
    pub containers: Gauge,
    /// Live series.
    pub series: Gauge,
    /// Network namespaces that are held open.
    pub namespaces: Gauge,
    /// Pods that appeared.
    pub pods_appeared: Counter,
    /// Pods that vanished.
    pub pods_vanished: Counter,
    /// Samples messages queued for the leader.
    pub batches: Counter,
    /// Attempts to send that found the queue full.
    pub batches_deferred: Counter,
    /// Points queued for the leader.
    pub points: Counter,
    /// Failed socket look-ups.
    pub socket_errors: Counter,
    /// Refused parts of directives.
    pub directives_refused: Counter,
    /// Wake-ups by the node's PSI trigger.
    pub trigger_fired: Counter,
    /// Duration of one step of the sampler.
    pub step_seconds: Histogram,
    /// 1 while samples are sent to the leader.
    pub connected: Gauge,
    /// Streams that ended, by reason.
    pub streams_ended: Family<EndLabels, Counter>,
    /// Size of each file system, bytes.
    pub filesystem_size: Family<FilesystemLabels, Gauge>,
    /// Space that unprivileged users may fill, bytes.
    pub filesystem_available: Family<FilesystemLabels, Gauge>,
    /// Bytes received by each interface.
    pub network_received: Family<InterfaceLabels, Counter>,
    /// Bytes transmitted by each interface.
    pub network_transmitted: Family<InterfaceLabels, Counter>,
    pub(crate) scrapes: ScrapeMetrics,
    backwards: Counter<u64, AtomicU64>,
    node: Family<NodeLabels, Gauge>,
    cpus: Gauge,
    memory: Gauge,
}

impl Metrics {
    /// Registers all metrics, at zero.
    pub fn new(profile: &'static str) -> Self {
        let mut metrics = Self {
            registry: Registry::with_prefix("neap_agent"),
            pods: Gauge::default(),
            containers: Gauge::default(),
            series: Gauge::default(),
            namespaces: Gauge::default(),
            pods_appeared: Counter::default(),
            pods_vanished: Counter::default(),
            batches: Counter::default(),
            batches_deferred: Counter::default(),
            points: Counter::default(),
            socket_errors: Counter::default(),
            directives_refused: Counter::default(),
            trigger_fired: Counter::default(),
            step_seconds: Histogram::new([0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1, 1.0]),
            connected: Gauge::default(),
            streams_ended: Family::default(),
            filesystem_size: Family::default(),
            filesystem_available: Family::default(),
            network_received: Family::default(),
            network_transmitted: Family::default(),
            scrapes: ScrapeMetrics::default(),
            backwards: Counter::default(),
            node: Family::default(),
            cpus: Gauge::default(),
            memory: Gauge::default(),
        };
        let panics = PanicCollector { name: "panics" };
        metrics.registry.register_collector(Box::new(panics));
        metrics.register_build(profile);
        metrics.register_sampler();
        metrics.register_streams();
        metrics.register_scrapes();
        metrics.register_machine();
        metrics
    }

    fn register_build(&mut self, profile: &'static str) {
        let build = Family::<BuildLabels, Gauge>::default();
        let labels = BuildLabels {
            version: neap_units::build_info::version(),
            commit: neap_units::build_info::commit(),
            profile,
        };
        build.get_or_create(&labels).set(1);
        self.registry.register(
            "build_info",
            "Version, commit and profile of the agent",
            build,
        );
    }

    fn register_sampler(&mut self) {
        let gauges = [
            ("pods", "Pods on the node", &self.pods),
            (
                "containers",
                "Containers on the node, including sandboxes",
                &self.containers,
            ),
            ("series", "Live series", &self.series),
            (
                "network_namespaces",
                "Network namespaces of pods that are held open",
                &self.namespaces,
            ),
        ];
        for (name, help, gauge) in gauges {
            self.registry.register(name, help, gauge.clone());
        }
        let counters = [
            ("pods_appeared", "Pods that appeared", &self.pods_appeared),
            ("pods_vanished", "Pods that vanished", &self.pods_vanished),
            (
                "socket_errors",
                "Failed socket look-ups",
                &self.socket_errors,
            ),
            (
                "directives_refused",
                "Parts of directives that were out of range",
                &self.directives_refused,
            ),
            (
                "pressure_trigger_fired",
                "Wake-ups by the node's PSI trigger",
                &self.trigger_fired,
            ),
            (
                "counters_backwards",
                "Readings dropped because a counter went backwards",
                &self.backwards,
            ),
        ];
        for (name, help, counter) in counters {
            self.registry.register(name, help, counter.clone());
        }
        self.registry.register_with_unit(
            "step",
            "Duration of one step of the sampler",
            Unit::Seconds,
            self.step_seconds.clone(),
        );
    }

    fn register_streams(&mut self) {
        self.registry.register(
            "connected",
            "1 while samples are sent to the leader",
            self.connected.clone(),
        );
        let counters = [
            (
                "batches_sent",
                "Samples messages queued for the leader",
                &self.batches,
            ),
            (
                "batches_deferred",
                "Attempts to send that found the queue full",
                &self.batches_deferred,
            ),
            ("points_sent", "Points queued for the leader", &self.points),
        ];
        for (name, help, counter) in counters {
            self.registry.register(name, help, counter.clone());
        }
        self.registry.register(
            "streams_ended",
            "Streams that ended, by reason",
            self.streams_ended.clone(),
        );
    }

    fn register_scrapes(&mut self) {
        let (registry, scrapes) = (&mut self.registry, &self.scrapes);
        registry.register(
            "scrape_endpoints",
            "Ports and paths of pods whose metrics are read",
            scrapes.endpoints.clone(),
        );
        registry.register(
            "scrape_endpoints_slowed",
            "Costly endpoints whose scrape was skipped in the last second",
            scrapes.slowed.clone(),
        );
        registry.register(
            "scrapes",
            "Attempts to read an endpoint",
            scrapes.requests.clone(),
        );
        registry.register(
            "scrape_failures",
            "Failed readings of a pod for a query, by reason",
            scrapes.failures.clone(),
        );
        registry.register_with_unit(
            "scrape_received",
            "Answers of pods",
            Unit::Bytes,
            scrapes.received_bytes.clone(),
        );
        registry.register_with_unit(
            "scrape_history",
            "Results that are kept for the next leader",
            Unit::Bytes,
            scrapes.history_bytes.clone(),
        );
        registry.register(
            "scrape_results_evicted",
            "Results that were dropped early, because the history was full",
            scrapes.evicted.clone(),
        );
        registry.register(
            "scrape_parser_starts",
            "Starts of the process that parses the answers of pods",
            scrapes.parser_starts.clone(),
        );
    }

    fn register_machine(&mut self) {
        let registry = &mut self.registry;
        registry.register(
            "node_info",
            "Kernel and CPU architecture of the node",
            self.node.clone(),
        );
        registry.register("node_cpus", "Online CPUs of the node", self.cpus.clone());
        registry.register_with_unit(
            "node_memory",
            "Memory of the node",
            Unit::Bytes,
            self.memory.clone(),
        );
        let filesystems = [
            (
                "filesystem_size",
                "Size of a file system mounted in the agent's container",
                &self.filesystem_size,
            ),
            (
                "filesystem_available",
                "Space available to unprivileged users",
                &self.filesystem_available,
            ),
        ];
        for (name, help, family) in filesystems {
            registry.register_with_unit(name, help, Unit::Bytes, family.clone());
        }
        let interfaces = [
            (
                "network_received",
                "Bytes received by an interface of the agent's network namespace",
                &self.network_received,
            ),
            (
                "network_transmitted",
                "Bytes transmitted by an interface of the agent's network namespace",
                &self.network_transmitted,
            ),
        ];
        for (name, help, family) in interfaces {
            registry.register_with_unit(name, help, Unit::Bytes, family.clone());
        }
    }

    /// Sets the description of the node.
    pub fn set_machine(&self, machine: &Machine) {
        let labels = NodeLabels {
            kernel: machine.kernel.clone(),
            architecture: machine.architecture.clone(),
        };
        self.node.get_or_create(&labels).set(1);
        self.cpus.set(machine.cpus.into());
        self.memory
            .set(i64::try_from(machine.memory_bytes).unwrap_or(i64::MAX));
    }

    /// Removes all file systems.
    pub fn clear_filesystems(&self) {
        self.filesystem_size.clear();
        self.filesystem_available.clear();
    }

    /// Sets the number of readings dropped because a counter went backwards, since the agent
    /// started.
    pub fn set_backwards(&self, total: u64) {
        self.backwards
            .inc_by(total.saturating_sub(self.backwards.get()));
    }

    /// Returns the metrics as OpenMetrics text.
    ///
    /// # Errors
    /// Never in practice: writing to a string does not fail.
    pub fn encode(&self) -> Result<String, std::fmt::Error> {
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &self.registry)?;
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_metric_is_exported_under_its_name() {
        let metrics = Metrics::new("full");
        metrics.pods.set(3);
        metrics.set_backwards(2);
        metrics.set_backwards(5);
        metrics.step_seconds.observe(0.002);
        metrics
            .streams_ended
            .get_or_create(&EndLabels { reason: "silent" })
            .inc();
        metrics.set_machine(&Machine {
            kernel: "6.12.1".into(),
            architecture: "aarch64".into(),
            cpus: 8,
            memory_bytes: 1 << 34,
        });
        let text = metrics.encode().unwrap();
        for line in [
            "neap_agent_pods 3",
            "neap_agent_counters_backwards_total 5",
            "neap_agent_step_seconds_count 1",
            "neap_agent_streams_ended_total{reason=\"silent\"} 1",
            "neap_agent_pods_appeared_total 0",
            "neap_agent_connected 0",
            "neap_agent_node_info{kernel=\"6.12.1\",architecture=\"aarch64\"} 1",
            "neap_agent_node_cpus 8",
            "neap_agent_node_memory_bytes 17179869184",
        ] {
            assert!(
                text.lines().any(|found| found == line),
                "missing {line} in\n{text}"
            );
        }
        assert!(text.contains("profile=\"full\""));
    }
}
