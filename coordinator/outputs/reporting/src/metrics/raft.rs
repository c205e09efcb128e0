//! Metrics of the Raft log and its members.

use std::fmt;
use std::time::Duration;

use neap_consensus::{Consensus, FsyncStats, LeaderView, Role, Status};
use neap_metrics::MetricWriter;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use tokio::sync::watch;

/// A member counts as reachable for this time after its last message.
const REACHABLE_FOR: Duration = Duration::from_secs(2);

/// Collects the state of the Raft log.
pub struct RaftCollector {
    /// The log.
    pub consensus: Consensus,
    /// The current leader.
    pub leader_view: watch::Receiver<LeaderView>,
}

impl fmt::Debug for RaftCollector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftCollector").finish_non_exhaustive()
    }
}

/// Histogram of the time that commits to disk take.
struct FsyncHistogram<'a>(&'a FsyncStats);

impl EncodeMetric for FsyncHistogram<'_> {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        let FsyncStats {
            count,
            total,
            buckets,
            ..
        } = self.0;
        let bounds = FsyncStats::BOUNDS.iter().map(Duration::as_secs_f64);
        // `FsyncStats` has cumulative counts; the encoder expects one count per bucket.
        let mut previous = 0;
        let counts: Vec<(f64, u64)> = bounds
            .chain([f64::INFINITY])
            .zip(buckets)
            .map(|(bound, cumulative)| {
                let count = cumulative - previous;
                previous = *cumulative;
                (bound, count)
            })
            .collect();
        encoder.encode_histogram::<NoLabelSet>(total.as_secs_f64(), *count, &counts, None)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

/// Counts the voters that this member is in contact with, including itself. A follower exchanges messages with the
/// leader only.
fn reachable_voters(status: &Status) -> usize {
    let recent = |elapsed: Option<Duration>| elapsed.is_some_and(|time| time < REACHABLE_FOR);
    if status.role == Role::Leader {
        let voters = status.members.iter().filter(|member| member.voter);
        return voters
            .filter(|member| status.node == Some(member.node) || recent(member.last_ack))
            .count();
    }
    usize::from(status.node.is_some()) + usize::from(recent(status.last_contact))
}

impl Collector for RaftCollector {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let out = &mut MetricWriter(encoder);
        let status = self.consensus.status();
        let number = |value: u64| usize::try_from(value).unwrap_or(usize::MAX);
        let voters = status.members.iter().filter(|member| member.voter);
        for (name, help, value) in [
            (
                "neap_leader",
                "1 while this replica leads, also during a short lapse of its lease",
                usize::from(self.leader_view.borrow().leadership.is_self),
            ),
            (
                "neap_raft_term",
                "Latest Raft term that this coordinator knows",
                number(status.term),
            ),
            (
                "neap_raft_is_leader",
                "1 while this coordinator is the Raft leader",
                usize::from(status.role == Role::Leader),
            ),
            (
                "neap_raft_lease",
                "1 while this coordinator holds the leader's lease, so that no other can lead",
                usize::from(self.consensus.lease().is_some()),
            ),
            (
                "neap_raft_members",
                "Number of coordinators in the Raft cluster",
                status.members.len(),
            ),
            (
                "neap_raft_voters",
                "Number of coordinators that vote",
                voters.count(),
            ),
            (
                "neap_raft_voters_heard",
                "Number of voters that this coordinator is in contact with, including itself; a follower is in contact with the leader only",
                reachable_voters(&status),
            ),
            (
                "neap_raft_last_index",
                "Index of the last log entry",
                number(status.last_index),
            ),
            (
                "neap_raft_committed_index",
                "Index of the last log entry known to be committed",
                number(status.committed_index),
            ),
            (
                "neap_raft_applied_index",
                "Index of the last log entry applied",
                status.applied.map_or(0, |at| number(at.index)),
            ),
            (
                "neap_raft_snapshot_index",
                "Index of the last log entry in the latest snapshot",
                number(status.snapshot_index),
            ),
            (
                "neap_raft_log_bytes",
                "Size of the commands in the log, in bytes",
                status.log_bytes,
            ),
        ] {
            out.gauge(name, help, value)?;
        }
        out.family(
            "neap_raft_elections",
            "Changes of leader that this coordinator has seen, by likely cause: hand_over, stopped, cpu, disk or network",
            status.elections.iter().map(|count| {
                ([("cause", count.cause.as_str())], ConstCounter::new(count.total))
            }),
        )?;
        let others = || {
            status
                .members
                .iter()
                .filter(|member| status.node != Some(member.node))
        };
        out.gauges(
            "neap_raft_follower_lag",
            "Number of log entries that a coordinator has not acknowledged; reported by the leader",
            "member",
            others().filter_map(|member| Some((&*member.name, member.lag? as f64))),
        )?;
        out.gauges(
            "neap_raft_follower_silence_seconds",
            "Time since a coordinator last acknowledged a message of the leader; reported by the leader",
            "member",
            others().filter_map(|member| Some((&*member.name, member.last_ack?.as_secs_f64()))),
        )?;
        out.metric(
            "neap_raft_fsync_duration_seconds",
            "Duration of commits of the log to disk",
            &FsyncHistogram(&status.fsync),
        )?;
        out.metric(
            "neap_raft_fsync_longest_seconds",
            "Duration of the slowest commit of the log to disk",
            &ConstGauge::new(status.fsync.max.as_secs_f64()),
        )
    }
}
