//! Additional replicas that start before the pods on a leaving node stop.

use std::time::Duration;

use neap_units::Timestamp;

/// A node can stay cordoned for days. Its pods are replaced only for this time, because the target cannot be scaled
/// down meanwhile.
const DURATION: Duration = Duration::from_secs(600);

/// The additional replicas of one target.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Surge {
    /// Replicas and leaving pods at the last observation. Pods that are leaving at the first one may have their
    /// replacements already.
    last: Option<(u32, u32)>,
    drain: Option<Drain>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Drain {
    /// Replicas without replacements.
    base: u32,
    /// Largest number of replicas with them.
    peak: u32,
    until: Timestamp,
}

/// The effect of a [`Surge`] at one time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Replacements {
    /// Replicas that the target should have at least.
    pub(crate) min_replicas: Option<u32>,
    /// Leaving pods whose replacements are among these.
    pub(crate) requested: u32,
    /// Current replicas that exist because of the surge, and not because of the load.
    pub(crate) existing: u32,
}

impl Surge {
    /// Records the replicas and the leaving pods of a target that may have `max` replicas.
    pub(crate) fn observe(
        &mut self,
        replicas: u32,
        leaving: u32,
        max: u32,
        now: Timestamp,
    ) -> Replacements {
        self.drain.take_if(|drain| now >= drain.until);
        // The earlier replicas count: a follower may observe the node and the leader's reaction together.
        if let Some((before, left_before)) = self.last.replace((replicas, leaving))
            && leaving > left_before
        {
            // If nodes are drained one after the other, their replacements must not add up.
            let former = self.drain.filter(|drain| before <= drain.peak);
            self.drain = Some(Drain {
                base: former.map_or(before, |drain| drain.base.min(before)),
                peak: before,
                until: now + DURATION,
            });
        }
        let Some(drain) = &mut self.drain else {
            return Replacements::default();
        };
        let requested = leaving.min(drain.base).min(max.saturating_sub(drain.base));
        let min_replicas = drain.base + requested;
        drain.peak = drain.peak.max(min_replicas);
        if replicas > drain.peak {
            // The load needs all replicas.
            return Replacements::default();
        }
        Replacements {
            min_replicas: (requested > 0).then_some(min_replicas),
            requested,
            existing: replicas.saturating_sub(drain.base),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observes replicas and leaving pods once a minute. Returns the minimums, and 0 for none.
    fn minimums(steps: &[(u32, u32)]) -> Vec<u32> {
        let mut surge = Surge::default();
        let minimums = (0..).zip(steps).map(|(minute, (replicas, leaving))| {
            let now = Timestamp::from_millis(minute * 60_000);
            surge
                .observe(*replicas, *leaving, 20, now)
                .min_replicas
                .unwrap_or(0)
        });
        minimums.collect()
    }

    #[test]
    fn replacements_of_consecutive_drains_do_not_add_up() {
        let steps = [
            (10, 0),
            (13, 3),
            (13, 1),
            (13, 0),
            (13, 4),
            (18, 0),
            (18, 4),
        ];
        assert_eq!(minimums(&steps), [0, 13, 11, 0, 14, 0, 20]);
    }

    #[test]
    fn a_restart_does_not_replace_pods_again() {
        assert_eq!(minimums(&[(13, 3), (13, 3)]), [0, 0]);
    }

    #[test]
    fn a_node_that_stays_cordoned_does_not_keep_the_replicas() {
        let mut steps = [(13, 3); 13];
        steps[0] = (10, 0);
        assert_eq!(minimums(&steps)[10..], [13, 0, 0]);
    }
}
