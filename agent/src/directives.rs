//! Directives of the coordinator: what to read, and how often. Validates them and applies defaults.

use std::collections::HashMap;
use std::net::IpAddr;
use std::path::{Component, Path};
use std::sync::Arc;
use std::time::Duration;

use neap_proto::node;

/// The pressure of the kind `full` is reported only for pods that are read at this interval or more often. Only triggers use
/// it, and most pods have none.
pub const MAX_FULL_PRESSURE_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of pods with a directive. Kubelets run at most half as many in practice.
const MAX_PODS: usize = 1024;
/// Maximum number of ports, and of addresses, of a pod.
const MAX_PER_POD: usize = 64;
/// Maximum number of spools.
const MAX_SPOOLS: usize = 64;
/// Maximum length of a spool's path, bytes.
pub const MAX_SPOOL_PATH: usize = 1_024;

/// An invalid part of a directive. It is ignored, and the rest is applied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("directive for {object}: {field} = {value:?} is ignored, allowed: {allowed}")]
pub struct Refused {
    /// The object of the directive: `pod "uid"` or `the node`.
    pub object: String,
    /// Name of the field.
    pub field: &'static str,
    /// Its value.
    pub value: String,
    /// The allowed values.
    pub allowed: &'static str,
}

/// Intervals that apply to the whole node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Interval for CPU and pressure of pods without a directive.
    pub pod_interval: Duration,
    /// Interval for series of the node.
    pub node_interval: Duration,
    /// Maximum time between two messages.
    pub heartbeat: Duration,
    /// Default interval for memory of pods.
    pub memory_interval: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self::from_wire(&node::NodeSettings::default())
    }
}

impl Settings {
    fn from_wire(wire: &node::NodeSettings) -> Self {
        Self {
            pod_interval: millis(wire.default_interval_ms, 10_000, 1_000),
            node_interval: millis(wire.node_interval_ms, 1_000, 500),
            heartbeat: millis(wire.heartbeat_ms, 1_000, 500).min(Duration::from_secs(30)),
            memory_interval: millis(wire.memory_interval_ms, 10_000, 1_000),
        }
    }
}

/// What to read of one pod, and how often.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodPlan {
    /// Interval for CPU and pressure.
    pub interval: Duration,
    /// Interval for memory.
    pub memory_interval: Duration,
    /// TCP ports whose accept queues are read, with their intervals.
    pub ports: Vec<(u16, Duration)>,
    /// Whether to read PassiveOpens of the network namespace.
    pub passive_opens: bool,
    /// TCP ports whose first listener is reported.
    pub watch_listen: Vec<u16>,
    /// TCP ports whose connections are counted.
    pub count_connections: Vec<u16>,
    /// The pod's addresses.
    pub pod_ips: Vec<IpAddr>,
    /// Whether the pod uses the node's network namespace.
    pub host_network: bool,
}

impl PodPlan {
    /// Returns the plan of a pod without a directive.
    pub fn default_of(settings: &Settings) -> Self {
        Self {
            interval: settings.pod_interval,
            memory_interval: settings.memory_interval,
            ports: Vec::new(),
            passive_opens: false,
            watch_listen: Vec::new(),
            count_connections: Vec::new(),
            pod_ips: Vec::new(),
            host_network: false,
        }
    }

    /// Whether the plan needs the pod's network namespace.
    pub fn needs_sockets(&self) -> bool {
        !(self.ports.is_empty()
            && self.watch_listen.is_empty()
            && self.count_connections.is_empty())
            || self.passive_opens
    }
}

/// A directory in which files wait to be processed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Spool {
    /// Absolute path on the node.
    pub path: Arc<str>,
    /// Files that were modified earlier are not counted.
    pub max_age: Option<Duration>,
}

impl Spool {
    /// Returns `max_age` in milliseconds, 0 for `None`.
    pub fn max_age_ms(&self) -> u64 {
        self.max_age
            .map_or(0, |age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX))
    }
}

/// All directives.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Number of the set. Increases with each set of a stream.
    pub generation: u64,
    /// Settings of the node.
    pub settings: Settings,
    /// Plans of the pods that have a directive.
    pub pods: HashMap<Arc<str>, PodPlan>,
    /// Spools to count, with their intervals.
    pub spools: Vec<(Arc<Spool>, Duration)>,
}

impl Plan {
    /// Converts a message. Also returns its invalid parts, which are ignored.
    pub fn from_wire(wire: &node::Directives) -> (Self, Vec<Refused>) {
        let settings = Settings::from_wire(&wire.node.unwrap_or_default());
        let mut refused = Vec::new();
        let mut pods = HashMap::with_capacity(wire.pods.len().min(MAX_PODS));
        for pod in &wire.pods {
            if pods.len() >= MAX_PODS {
                refused.push(Refused {
                    object: pod_name(pod),
                    field: "pods",
                    value: wire.pods.len().to_string(),
                    allowed: "at most 1024 pods",
                });
                break;
            }
            pods.insert(
                Arc::from(pod.pod_uid.as_str()),
                pod_plan(pod, &settings, &mut refused),
            );
        }
        let spools = spools(&wire.spools, &mut refused);
        (
            Self {
                generation: wire.generation,
                settings,
                pods,
                spools,
            },
            refused,
        )
    }

    /// Returns the plan of a pod: the default one if it has no directive.
    pub fn pod(&self, uid: &str) -> PodPlan {
        self.pods
            .get(uid)
            .cloned()
            .unwrap_or_else(|| PodPlan::default_of(&self.settings))
    }
}

fn pod_plan(wire: &node::PodDirective, settings: &Settings, refused: &mut Vec<Refused>) -> PodPlan {
    let mut refuse = |field, value: String, allowed| {
        refused.push(Refused {
            object: pod_name(wire),
            field,
            value,
            allowed,
        });
    };
    let mut plan = PodPlan::default_of(settings);
    if wire.interval_ms != 0 {
        plan.interval = millis(wire.interval_ms, 0, 500);
    }
    if wire.memory_interval_ms != 0 {
        plan.memory_interval = millis(wire.memory_interval_ms, 0, 1_000);
    }
    for queue in &wire.accept_queues {
        match port(queue.port) {
            Some(port) if plan.ports.len() < MAX_PER_POD => {
                if !plan.ports.iter().any(|(known, _)| *known == port) {
                    plan.ports.push((port, millis(queue.interval_ms, 100, 50)));
                }
            }
            _ => refuse(
                "accept_queues.port",
                queue.port.to_string(),
                "1 to 65535, at most 64 ports",
            ),
        }
    }
    for (field, wanted, ports) in [
        ("watch_listen", &wire.watch_listen, &mut plan.watch_listen),
        (
            "count_connections",
            &wire.count_connections,
            &mut plan.count_connections,
        ),
    ] {
        for wanted in wanted {
            match port(*wanted) {
                Some(port) if ports.contains(&port) => {}
                Some(port) if ports.len() < MAX_PER_POD => ports.push(port),
                _ => refuse(field, wanted.to_string(), "1 to 65535, at most 64 ports"),
            }
        }
    }
    for address in &wire.pod_ips {
        match address.parse() {
            Ok(address) if plan.pod_ips.len() < MAX_PER_POD => plan.pod_ips.push(address),
            _ => refuse(
                "pod_ips",
                address.clone(),
                "an IPv4 or IPv6 address, at most 64",
            ),
        }
    }
    plan.host_network = wire.host_network;
    plan.passive_opens = wire.passive_opens && !wire.host_network;
    plan
}

fn pod_name(wire: &node::PodDirective) -> String {
    format!("pod {:?}", wire.pod_uid)
}

fn spools(wire: &[node::Spool], refused: &mut Vec<Refused>) -> Vec<(Arc<Spool>, Duration)> {
    let mut spools: Vec<(Arc<Spool>, Duration)> = Vec::new();
    for spool in wire {
        let is_plain = Path::new(&spool.path)
            .components()
            .all(|part| matches!(part, Component::RootDir | Component::Normal(_)));
        let fits = spool.path.starts_with('/') && spool.path.len() <= MAX_SPOOL_PATH;
        if !(is_plain && fits) || spools.len() >= MAX_SPOOLS {
            refused.push(Refused {
                object: "the node".into(),
                field: "spools.path",
                value: spool.path.clone(),
                allowed: "an absolute path without \"..\" of at most 1024 bytes, at most 64 spools",
            });
            continue;
        }
        let max_age = Some(Duration::from_millis(spool.max_age_ms)).filter(|age| !age.is_zero());
        let (path, interval) = (
            spool.path.as_str().into(),
            millis(spool.interval_ms, 1_000, 200),
        );
        let spool = Spool { path, max_age };
        if !spools.iter().any(|(known, _)| **known == spool) {
            spools.push((Arc::new(spool), interval));
        }
    }
    spools
}

fn port(wire: u32) -> Option<u16> {
    u16::try_from(wire).ok().filter(|port| *port != 0)
}

/// Returns an interval: `default` for 0, and at least `min` otherwise. All in milliseconds.
fn millis(wire: u32, default: u64, min: u64) -> Duration {
    Duration::from_millis(if wire == 0 {
        default
    } else {
        u64::from(wire).max(min)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_have_defaults_and_minimums() {
        let (plan, refused) = Plan::from_wire(&node::Directives::default());
        assert_eq!(refused, []);
        assert_eq!(plan.settings, Settings::default());
        assert_eq!(plan.pod("any").interval, Duration::from_secs(10));
        let wire = node::Directives {
            generation: 4,
            node: Some(node::NodeSettings {
                heartbeat_ms: 90_000,
                node_interval_ms: 1,
                ..Default::default()
            }),
            pods: vec![node::PodDirective {
                pod_uid: "a".into(),
                interval_ms: 1_000,
                accept_queues: vec![
                    node::AcceptQueue {
                        port: 80,
                        interval_ms: 0,
                    },
                    node::AcceptQueue {
                        port: 81,
                        interval_ms: 1,
                    },
                ],
                passive_opens: true,
                ..Default::default()
            }],
            ..Default::default()
        };
        let (plan, refused) = Plan::from_wire(&wire);
        assert_eq!((plan.generation, refused.len()), (4, 0));
        assert_eq!(plan.settings.heartbeat, Duration::from_secs(30));
        assert_eq!(plan.settings.node_interval, Duration::from_millis(500));
        let pod = plan.pod("a");
        assert_eq!(pod.interval, Duration::from_secs(1));
        assert_eq!(pod.memory_interval, Duration::from_secs(10));
        assert_eq!(
            pod.ports,
            [
                (80, Duration::from_millis(100)),
                (81, Duration::from_millis(50))
            ]
        );
        assert!(pod.passive_opens && pod.needs_sockets());
        assert!(!plan.pod("b").needs_sockets());
    }

    #[test]
    fn invalid_fields_are_reported_and_the_rest_applies() {
        let wire = node::Directives {
            pods: vec![node::PodDirective {
                pod_uid: "a".into(),
                accept_queues: [0, 80, 70_000]
                    .map(|port| node::AcceptQueue {
                        port,
                        interval_ms: 0,
                    })
                    .to_vec(),
                watch_listen: vec![65_536, 443],
                pod_ips: vec!["10.0.0.1".into(), "nonsense".into()],
                ..Default::default()
            }],
            ..Default::default()
        };
        let (plan, refused) = Plan::from_wire(&wire);
        let pod = plan.pod("a");
        assert_eq!(
            (pod.ports.len(), pod.watch_listen.len(), pod.pod_ips.len()),
            (1, 1, 1)
        );
        let fields: Vec<_> = refused.iter().map(|refused| refused.field).collect();
        assert_eq!(
            fields,
            [
                "accept_queues.port",
                "accept_queues.port",
                "watch_listen",
                "pod_ips"
            ]
        );
        assert_eq!(
            refused[1].to_string(),
            "directive for pod \"a\": accept_queues.port = \"70000\" is ignored, allowed: 1 to 65535, at most 64 ports"
        );
    }

    #[test]
    fn spools_differ_by_path_and_age_and_invalid_ones_are_reported() {
        let spool = |path: &str, max_age_ms, interval_ms| node::Spool {
            path: path.into(),
            max_age_ms,
            interval_ms,
        };
        let wire = node::Directives {
            spools: vec![
                spool("/spool", 0, 0),
                spool("/spool", 0, 1),
                spool("/spool", 500, 1),
                spool("spool", 0, 0),
                spool("/spool/../etc", 0, 0),
            ],
            ..Default::default()
        };
        let (plan, refused) = Plan::from_wire(&wire);
        let accepted: Vec<_> = plan
            .spools
            .iter()
            .map(|(spool, interval)| (&*spool.path, spool.max_age, interval.as_millis()))
            .collect();
        let half = Some(Duration::from_millis(500));
        assert_eq!(accepted, [("/spool", None, 1_000), ("/spool", half, 200)]);
        assert_eq!(refused.len(), 2);
        assert_eq!(
            refused[1].to_string(),
            "directive for the node: spools.path = \"/spool/../etc\" is ignored, allowed: an absolute path without \"..\" of at most 1024 bytes, at most 64 spools"
        );
        let many = (0..100).map(|n| spool(&format!("/{n}"), 0, 0)).collect();
        let wire = node::Directives {
            spools: many,
            ..Default::default()
        };
        let (plan, refused) = Plan::from_wire(&wire);
        assert_eq!((plan.spools.len(), refused.len()), (MAX_SPOOLS, 36));
    }

    #[test]
    fn the_number_of_pods_is_limited() {
        let pods = (0..2_000)
            .map(|n| node::PodDirective {
                pod_uid: n.to_string(),
                ..Default::default()
            })
            .collect();
        let (plan, refused) = Plan::from_wire(&node::Directives {
            pods,
            ..Default::default()
        });
        assert_eq!((plan.pods.len(), refused.len()), (MAX_PODS, 1));
    }

    #[test]
    fn passive_opens_are_not_read_for_pods_in_the_nodes_namespace() {
        let pod = node::PodDirective {
            pod_uid: "a".into(),
            passive_opens: true,
            host_network: true,
            ..Default::default()
        };
        let (plan, _) = Plan::from_wire(&node::Directives {
            pods: vec![pod],
            ..Default::default()
        });
        assert!(!plan.pod("a").passive_opens);
    }
}
