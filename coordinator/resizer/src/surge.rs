//! Notices scale-outs and rollouts, whoever causes them.

use std::sync::Arc;
use std::time::Duration;

use neap_cluster::{HorizontalScaling, PodInfo, PodOwner};
use neap_size::rule::Surge;
use neap_units::clock::{BootTime, Clock};

use crate::fields::age;

/// The surges of one target.
#[derive(Debug, Default)]
pub(crate) struct Surges {
    replicas: Option<usize>,
    scaled_out: Option<BootTime>,
    is_rolling_out: bool,
    rolled_out: Option<BootTime>,
}

impl Surges {
    /// Returns the last surge, and how long ago it ended.
    ///
    /// Pods that stay pending do not prolong a scale-out: they may be waiting for the room that a resize frees.
    pub(crate) fn observe(
        &mut self,
        pods: &[Arc<PodInfo>],
        scaling: &HorizontalScaling,
        leads_since: BootTime,
        clock: &dyn Clock,
    ) -> Option<(Surge, Duration)> {
        let (now, target) = (clock.boottime(), scaling.target.as_deref());
        let wanted = target.and_then(|target| usize::try_from(target.replicas).ok());
        let replicas = wanted.unwrap_or(pods.len());
        match self.replicas.replace(replicas) {
            Some(before) if replicas > before => self.scaled_out = Some(now),
            Some(_) => {}
            None => {
                let youngest = pods.iter().filter_map(|pod| pod.started).max();
                self.scaled_out = youngest.map(|started| now - age(started, clock.wall()));
            }
        }

        let was_rolling_out = self.is_rolling_out;
        self.is_rolling_out = target.is_some_and(|target| target.is_rolling_out)
            || pods.windows(2).any(|pair| {
                pair[0].revision() != pair[1].revision() && pair[0].workload == pair[1].workload
            });
        if was_rolling_out || self.is_rolling_out {
            self.rolled_out = Some(now);
        }

        let maximum = scaling
            .max_replicas
            .and_then(|max| usize::try_from(max).ok());
        let is_at_maximum = maximum.is_some_and(|maximum| replicas >= maximum);
        // More nodes do not spread the load of a DaemonSet.
        let follows_nodes = pods
            .first()
            .is_some_and(|pod| pod.owner == Some(PodOwner::DaemonSet));
        let surges = [
            (Surge::Rollout, self.rolled_out),
            (
                Surge::ScaleOut,
                self.scaled_out.filter(|_| !is_at_maximum && !follows_nodes),
            ),
            (Surge::NewLeader, Some(leads_since)),
        ];
        let ages = surges
            .into_iter()
            .filter_map(|(surge, ended)| Some((surge, now.since(ended?))));
        ages.min_by_key(|(_, ago)| *ago)
    }
}
