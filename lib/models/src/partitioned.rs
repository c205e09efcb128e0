//! A queue whose partitions have one consumer each, as in Kafka.

use std::time::Duration;

use fastrand::Rng;
use neap_units::PartitionOffsets;

use crate::backlog::Backlog;
use crate::ticks::Ticks;
use crate::waits::Waits;

/// Mean time until a consumer's next heartbeat, which starts its rebalance. The default interval is 3 s.
const UNTIL_HEARTBEAT: Duration = Duration::from_millis(1_500);

/// How consumers read a partitioned queue.
#[derive(Clone, Copy, Debug)]
pub struct ConsumerGroup {
    /// Number of partitions. Each message goes to a random one.
    pub partitions: u32,
    /// Time between two commits of a consumer.
    pub commit: Duration,
    /// Time for which all consumers pause when their number has changed.
    pub rebalance: Duration,
}

#[derive(Clone, Debug, Default)]
struct Partition {
    backlog: Backlog,
    committed: u64,
    /// The end of the partition at the last rebalance.
    fetched: u64,
    /// The last tick of the work on the message that was taken last.
    busy_until: u64,
    is_blocked: bool,
}

impl Partition {
    fn commit(&mut self, tick: u64) {
        let finished = self.backlog.taken - u64::from(tick < self.busy_until);
        self.committed = self.committed.max(finished);
    }
}

#[derive(Clone, Debug)]
struct Consumer {
    /// The last tick of its current work.
    busy_until: u64,
    commits_at: u64,
}

/// Partitions and their consumers.
#[derive(Clone, Debug)]
pub(crate) struct Partitioned {
    /// The speed of the consumers.
    pub(crate) ticks: Ticks,
    commit_ticks: u64,
    rebalance_ticks: u64,
    partitions: Vec<Partition>,
    /// Chooses the partitions of the messages, and when each consumer first commits.
    random: Rng,
    /// Members of the group, including those without a partition. `None` before the first tick.
    pods: Option<u64>,
    /// The tick of the pending rebalance. Until then, nobody reads the partitions of consumers that have left.
    rebalances_at: Option<u64>,
    consumers: Vec<Consumer>,
}

impl Partitioned {
    /// Creates empty partitions.
    pub(crate) fn new(group: ConsumerGroup, ticks: Ticks, seed: u64) -> Self {
        Self {
            ticks,
            // A client commits a little after its interval has passed. So commits do not keep step with the polls.
            commit_ticks: ticks.within(group.commit) + 1,
            rebalance_ticks: ticks.within(group.rebalance),
            partitions: vec![Partition::default(); group.partitions.max(1) as usize],
            random: Rng::with_seed(seed).fork(),
            pods: None,
            rebalances_at: None,
            consumers: Vec::new(),
        }
    }

    /// Runs one tick, in which messages have `arrived`.
    pub(crate) fn step(&mut self, tick: u64, arrived: u64, pods: u64, waits: &mut Waits) {
        self.produce(arrived, tick);
        match self.pods.replace(pods) {
            None => self.rebalance(pods, tick, 0),
            Some(before) if before != pods => {
                let noticed_at = tick + self.ticks.within(UNTIL_HEARTBEAT);
                self.rebalances_at.get_or_insert(noticed_at);
            }
            Some(_) => {}
        }
        if self.rebalances_at.take_if(|at| *at <= tick).is_some() {
            self.rebalance(pods, tick, self.rebalance_ticks);
        }
        // The first consumers have one partition more than the others.
        let count = self.consumers.len().max(1);
        let (each, with_more) = (self.partitions.len() / count, self.partitions.len() % count);
        let mut first = 0;
        for (index, consumer) in self.consumers.iter_mut().take(pods as usize).enumerate() {
            let own = &mut self.partitions[first..][..each + usize::from(index < with_more)];
            first += own.len();
            if tick > consumer.busy_until {
                consumer.work(own, self.ticks, tick, waits);
            }
            if tick >= consumer.commits_at {
                consumer.commits_at = tick.saturating_add(self.commit_ticks);
                own.iter_mut().for_each(|partition| partition.commit(tick));
            }
        }
    }

    /// Messages go to random partitions, as with keys. Whole rounds are dealt evenly, which bounds the work of a tick.
    fn produce(&mut self, messages: u64, tick: u64) {
        let count = self.partitions.len() as u64;
        if messages >= count {
            self.backlogs()
                .for_each(|backlog| backlog.push(messages / count, tick));
        }
        for _ in 0..messages % count {
            let chosen = self.random.u64(..count) as usize;
            self.partitions[chosen].backlog.push(1, tick);
        }
    }

    /// Consumers commit before they give up their partitions, and all of them pause.
    fn rebalance(&mut self, pods: u64, tick: u64, pause: u64) {
        let resumes_after = (tick - 1).saturating_add(pause);
        self.commit_all();
        for partition in &mut self.partitions {
            partition.fetched = partition.backlog.arrived;
        }
        let count = pods.min(self.partitions.len() as u64);
        self.consumers.resize_with(count as usize, || Consumer {
            busy_until: 0,
            commits_at: tick.saturating_add(self.random.u64(..self.commit_ticks)),
        });
        for consumer in &mut self.consumers {
            consumer.busy_until = consumer.busy_until.max(resumes_after);
        }
    }

    pub(crate) fn commit_all(&mut self) {
        for partition in &mut self.partitions {
            partition.committed = partition.backlog.taken;
        }
    }

    /// Selects, by their index, the partitions from which no message is taken.
    pub(crate) fn block(&mut self, is_blocked: impl Fn(usize) -> bool) {
        for (index, partition) in self.partitions.iter_mut().enumerate() {
            partition.is_blocked = is_blocked(index);
        }
    }

    /// Returns the offsets of each partition.
    pub(crate) fn offsets(&self) -> impl Iterator<Item = PartitionOffsets> {
        (0..)
            .zip(&self.partitions)
            .map(|(id, partition)| PartitionOffsets {
                id,
                end: partition.backlog.arrived,
                committed: partition.committed,
            })
    }

    /// Returns the backlog of each partition.
    pub(crate) fn backlogs(&mut self) -> impl Iterator<Item = &mut Backlog> {
        self.partitions.iter_mut().map(|one| &mut one.backlog)
    }
}

impl Consumer {
    /// Takes messages until it has enough for a tick, or its partitions are empty.
    ///
    /// A client fetches messages as they arrive, and works in that order. But after a rebalance, it fetches the backlog of
    /// each partition in one piece.
    fn work(&mut self, own: &mut [Partition], ticks: Ticks, tick: u64, waits: &mut Waits) {
        let mut room = ticks.batch;
        while room > 0
            && let Some(partition) = next_to_read(own)
        {
            room -= partition.backlog.take_oldest(room, tick, waits);
            self.busy_until = tick + ticks.per_batch - 1;
            partition.busy_until = self.busy_until;
        }
    }
}

fn next_to_read(own: &mut [Partition]) -> Option<&mut Partition> {
    let fetched_at = |one: &Partition| match one.backlog.taken < one.fetched {
        true => Some(0),
        false => one.backlog.oldest_tick(),
    };
    own.iter_mut()
        .filter(|one| !one.is_blocked)
        .filter_map(|one| Some((fetched_at(one)?, one)))
        .min_by_key(|(tick, _)| *tick)
        .map(|(_, one)| one)
}
