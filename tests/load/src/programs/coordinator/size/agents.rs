//! Samplers that send only what sizing reads, and as rarely as it allows. The messages cost the same with and without
//! sizing, so more of them would only add noise to the difference.

use std::time::Duration;

use anyhow::Result;
use neap_load::replicas::agent::Feed;
use neap_load::replicas::fleet;
use neap_proto::node::{CounterPoint, GaugePoint, SeriesDefinition, SeriesKind};

use crate::coordinator::cluster::{Cluster, Pod};

/// The coordinator ignores a node after 3 s of silence.
const HEARTBEAT_SECONDS: u64 = 2;
const READING_INTERVAL: Duration = Duration::from_secs(30);
const MILLICORES: u64 = 90;
const WORKING_SET: u64 = 64 << 20;

/// The sampler of one node.
pub(super) struct Sampler {
    feed: Feed,
    pods: Vec<Pod>,
    has_peaks: bool,
    /// Starts differently on each node, so that not all of them send at the same time.
    seconds: u64,
}

/// Returns the samplers of all agents.
pub(super) fn samplers(cluster: &Cluster, has_peaks: bool) -> Result<Vec<Sampler>> {
    let mut nodes = vec![Vec::new(); cluster.agents];
    for pod in cluster.all_replicas() {
        nodes[pod.node(cluster.agents)].push(pod);
    }
    let sampler = |(pods, seconds)| {
        Ok(Sampler {
            feed: Feed::new()?,
            pods,
            has_peaks,
            seconds,
        })
    };
    nodes.into_iter().zip(0..).map(sampler).collect()
}

impl fleet::Sampler for Sampler {
    fn feed(&self) -> &Feed {
        &self.feed
    }

    fn handle_requests(&mut self) {
        self.feed.take_requests();
    }

    fn send_samples(&mut self) {
        self.seconds += 1;
        if !self.seconds.is_multiple_of(HEARTBEAT_SECONDS) {
            return;
        }
        let Some(mut samples) = self.feed.next_samples() else {
            return;
        };
        let is_first = samples.sequence == 1;
        if is_first || self.seconds.is_multiple_of(READING_INTERVAL.as_secs()) {
            for (pod, cpu) in self.pods.iter().zip((0..).step_by(2)) {
                let memory = cpu + 1;
                if is_first {
                    samples.defined.extend([
                        definition(cpu, SeriesKind::CpuUsage, *pod),
                        definition(memory, SeriesKind::MemoryWorkingSet, *pod),
                    ]);
                }
                samples.counters.push(CounterPoint {
                    series: cpu,
                    value: samples.boottime_ns / 1_000_000 * MILLICORES,
                    ..CounterPoint::default()
                });
                samples.gauges.push(GaugePoint {
                    series: memory,
                    age_us: 0,
                    integral: (self.seconds * WORKING_SET) as f64,
                    last: WORKING_SET,
                    recent_peak: if self.has_peaks {
                        WORKING_SET * 5 / 4
                    } else {
                        0
                    },
                });
            }
        }
        self.feed.send_samples(samples);
    }
}

fn definition(id: u32, kind: SeriesKind, pod: Pod) -> SeriesDefinition {
    SeriesDefinition {
        id,
        kind: kind.into(),
        pod_uid: pod.uid(),
        container_id: pod.container_id(),
        interval_ms: READING_INTERVAL.as_millis() as u32,
        ..SeriesDefinition::default()
    }
}
