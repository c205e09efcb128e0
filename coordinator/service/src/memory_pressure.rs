//! Gives up histories and recommendations while the process is near its memory limit. Scaling needs neither.

use std::time::Duration;

use neap_consensus::Role;
use neap_reporting::metrics::{ProcessCollector, ProcessUsage};
use neap_units::clock::BootTime;
use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::{Service, process_memory};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A shortage begins above this percentage of the limit. The kernel needs a part of the rest for sockets.
const BEGINS_ABOVE: usize = 85;
/// It ends once the process would stay below this percentage with its histories.
const ENDS_BELOW: usize = 80;
/// Loading the histories is too costly to follow each peak.
const MIN_SHORTAGE: Duration = Duration::from_secs(60);
/// What a leader needs beyond a follower, mostly for the agents' streams and series.
const LEADING_BYTES_PER_POD: usize = 4 << 10;
/// After leading for this long, that is part of the measurement.
const LEADER_SETTLES: Duration = Duration::from_secs(60);

struct Pressure {
    /// One percent of the limit.
    percent: usize,
    shortage: Option<Shortage>,
}

struct Shortage {
    since: BootTime,
    /// The size of the histories at that time.
    given_up: usize,
}

impl Pressure {
    fn new(limit: Option<usize>) -> Self {
        Self {
            percent: limit.unwrap_or(usize::MAX) / 100,
            shortage: None,
        }
    }

    fn is_high(&self, used: usize) -> bool {
        match &self.shortage {
            Some(shortage) => used + shortage.given_up >= ENDS_BELOW * self.percent,
            None => used > BEGINS_ABOVE * self.percent,
        }
    }

    /// Returns whether memory is short, if that has changed.
    fn update(&mut self, used: usize, histories: usize, now: BootTime) -> Option<bool> {
        self.shortage = match (&self.shortage, self.is_high(used)) {
            (None, true) => Some(Shortage {
                since: now,
                given_up: histories,
            }),
            (Some(shortage), false) if now.since(shortage.since) >= MIN_SHORTAGE => None,
            _ => return None,
        };
        Some(self.shortage.is_some())
    }
}

impl Service {
    /// Measures the memory of the process, and frees some near its limit. Call it after [`recommend`](Self::recommend).
    /// Also counts the tasks of the current runtime and of `raft_runtime`.
    pub fn watch_memory(&mut self, raft_runtime: Handle) {
        let pool = self.cache.memory().clone();
        let limit = pool.limit();
        let (usage, published) = watch::channel(None);
        self.metrics
            .add_collector(Box::new(ProcessCollector(published)));
        let (history, recommender) = (self.history.clone(), self.recommender.clone());
        let (cache, consensus) = (self.cache.clone(), self.consensus.clone());
        let clock = self.http.clock.clone();
        self.spawn_until_stopped("memory pressure", async move {
            let mut pressure = Pressure::new(limit);
            let mut followed_at = clock.boottime();
            loop {
                let (now, used) = (clock.boottime(), process_memory::used());
                pool.set_measured(used.unwrap_or(0));
                // A leader whose lease has lapsed keeps its streams, and their memory.
                if consensus.status().role != Role::Leader {
                    followed_at = now;
                }
                pool.reserve_for_leading(if now.since(followed_at) < LEADER_SETTLES {
                    cache.object_counts().pods * LEADING_BYTES_PER_POD
                } else {
                    0
                });
                let histories = history.bytes() + recommender.as_ref().map_or(0, |one| one.bytes());
                if let Some(is_short) = used.and_then(|used| pressure.update(used, histories, now))
                {
                    log_change(is_short, used, limit);
                    history.set_short_of_memory(is_short);
                    if let Some(recommender) = &recommender {
                        recommender.set_short_of_memory(is_short);
                    }
                }
                usage.send_replace(used.map(|memory| ProcessUsage {
                    memory,
                    memory_limit: limit,
                    is_short_of_memory: pressure.shortage.is_some(),
                    tasks: Handle::current().metrics().num_alive_tasks()
                        + raft_runtime.metrics().num_alive_tasks(),
                }));
                clock.sleep_until(now + CHECK_INTERVAL).await;
            }
        });
    }
}

fn log_change(is_short: bool, used: Option<usize>, limit: Option<usize>) {
    if is_short {
        tracing::warn!(
            used,
            limit,
            "memory is short, so histories and recommendations are given up; scaling goes on; raise coordinator.resources.limits.memory"
        );
    } else {
        tracing::info!(
            used,
            limit,
            "there is enough memory again for histories and recommendations"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histories_return_only_after_a_minute_and_if_they_fit() {
        let mut pressure = Pressure::new(Some(1_000));
        for (second, used, histories, change) in [
            (0, 850, 130, None),
            (1, 851, 130, Some(true)),
            (60, 100, 0, None),
            (61, 721, 0, None),
            (62, 669, 0, Some(false)),
            (63, 799, 130, None),
        ] {
            let now = BootTime::from_micros(second * 1_000_000);
            assert_eq!(pressure.update(used, histories, now), change, "{second}");
        }
        assert!(!Pressure::new(None).is_high(1 << 40));
    }
}
