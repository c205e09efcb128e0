//! One request for the topics of many idle groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use neap_connect::PollError;

use crate::broker::Address;
use crate::cluster::Cluster;
use crate::messages::{LogEnd, Offsets, Partition};

/// A sweep asks for further topics with further requests, so that each response stays below its limit.
const MAX_PARTITIONS: usize = 5_000;

/// What the last poll has read of a group that is not active.
pub(crate) struct IdleGroup {
    pub(crate) topics: Vec<String>,
    /// The partitions of `topics` that count. Empty for all.
    pub(crate) partitions: BTreeSet<i64>,
    pub(crate) newest: Offsets,
    pub(crate) committed: Offsets,
    /// The broker that has the commits.
    pub(crate) coordinator: Address,
}

impl IdleGroup {
    /// Returns the partitions in `all` that count for this group, in order.
    fn counted<'a, V>(
        &'a self,
        all: &'a BTreeMap<Partition, V>,
    ) -> impl Iterator<Item = (&'a Partition, &'a V)> {
        let topics: BTreeSet<Arc<str>> = self.topics.iter().map(|topic| topic[..].into()).collect();
        let own = topics
            .into_iter()
            .flat_map(move |topic| all.range((topic.clone(), i32::MIN)..=(topic, i32::MAX)));
        own.filter(move |((_, index), _)| {
            self.partitions.is_empty() || self.partitions.contains(&i64::from(*index))
        })
    }

    /// Whether its topics have the same partitions and ends in `newest`, which has other topics too.
    fn is_unchanged_in(&self, newest: &Offsets) -> bool {
        self.counted(newest).eq(&self.newest)
    }
}

/// Finds out which groups have neither a new message nor a new partition.
pub(crate) async fn sweep(
    cluster: &Cluster,
    groups: Vec<Arc<IdleGroup>>,
) -> Result<Vec<bool>, PollError> {
    let mut are_unchanged = Vec::with_capacity(groups.len());
    let mut rest = &groups[..];
    while !rest.is_empty() {
        let (groups, others) = rest.split_at(batch_size(rest));
        let topics = groups.iter().flat_map(|group| &group.topics).cloned();
        let topics = Vec::from_iter(BTreeSet::from_iter(topics));
        let mut metadata = cluster.metadata(&topics).await?;
        // A partition that counts for no group may be without a leader.
        metadata.leaders = groups
            .iter()
            .flat_map(|group| group.counted(&metadata.leaders))
            .map(|(partition, leader)| (partition.clone(), *leader))
            .collect();
        let newest = cluster.list_offsets(&metadata, LogEnd::Newest).await?;
        are_unchanged.extend(groups.iter().map(|group| group.is_unchanged_in(&newest)));
        rest = others;
    }
    Ok(are_unchanged)
}

/// Returns how many of the first groups fit into one request: at least one.
fn batch_size(groups: &[Arc<IdleGroup>]) -> usize {
    let mut partitions = 0;
    let fitting = groups.iter().take_while(|group| {
        partitions += group.newest.len();
        partitions <= MAX_PARTITIONS
    });
    fitting.count().max(1)
}
