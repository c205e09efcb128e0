//! Computes the metric from offsets.

use neap_triggers::metadata::Settings;

use crate::messages::{Offsets, Partition};

/// Offsets of a group and its partitions. None is negative.
#[derive(Default)]
pub(crate) struct Positions {
    pub(crate) committed: Offsets,
    /// Only of the partitions that the group would read from their beginning.
    pub(crate) oldest: Offsets,
    /// Of all partitions that count.
    pub(crate) newest: Offsets,
}

pub(crate) struct LagRules {
    /// Lag per replica, at least 1.
    threshold: i64,
    activation: i64,
    pub(crate) starts_at_oldest: bool,
    ignores_uncommitted: bool,
    allows_idle_consumers: bool,
    limits_to_lagging: bool,
    distributes_evenly: bool,
}

impl LagRules {
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            threshold: settings.integer("lagThreshold"),
            activation: settings.integer("activationLagThreshold"),
            starts_at_oldest: settings.text("offsetResetPolicy") == "earliest",
            ignores_uncommitted: settings.boolean("scaleToZeroOnInvalidOffset"),
            allows_idle_consumers: settings.boolean("allowIdleConsumers"),
            limits_to_lagging: settings.boolean("limitToPartitionsWithLag"),
            distributes_evenly: settings.boolean("ensureEvenDistributionOfPartitions"),
        }
    }

    /// Returns the metric, and whether the trigger is active.
    ///
    /// A partition whose committed offset is still that in `previous` is stuck. More replicas would not help it, so it
    /// only keeps the trigger active.
    pub(crate) fn measure(&self, positions: &Positions, previous: &Offsets) -> (i64, bool) {
        if positions.newest.is_empty() {
            // The topics of a group are unknown until one of its consumers has run.
            let lag = i64::from(!self.ignores_uncommitted);
            return (lag, lag > self.activation);
        }
        let (mut total, mut moving, mut lagging) = (0_i64, 0_i64, 0);
        for (partition, newest) in &positions.newest {
            let lag = self.lag_of(partition, *newest, positions);
            total = total.saturating_add(lag);
            let committed = positions.committed.get(partition);
            let is_stuck = committed.is_some() && committed == previous.get(partition);
            if lag > 0 && !is_stuck {
                moving = moving.saturating_add(lag);
                lagging += 1;
            }
        }
        (
            self.limit(moving, positions.newest.len() as i64, lagging),
            total > self.activation,
        )
    }

    fn lag_of(&self, partition: &Partition, newest: i64, positions: &Positions) -> i64 {
        match (
            positions.committed.get(partition),
            positions.oldest.get(partition),
        ) {
            (None, _) if self.ignores_uncommitted => 0,
            (Some(next), _) | (None, Some(next)) => (newest - next).max(0),
            // A consumer has to run, or the group would skip all messages until one does.
            (None, None) => 1,
        }
    }

    /// Adjusts the lag so that it asks for a number of consumers that the partitions can keep busy.
    fn limit(&self, mut lag: i64, partitions: i64, lagging: i64) -> i64 {
        let lag_for = |consumers: i64| consumers.saturating_mul(self.threshold);
        if self.distributes_evenly {
            let mut divisors = (1..partitions).filter(|consumers| partitions % consumers == 0);
            lag = lag_for(
                divisors
                    .find(|consumers| lag_for(*consumers) >= lag)
                    .unwrap_or(partitions),
            );
        }
        let busy = if self.limits_to_lagging {
            lagging
        } else {
            partitions
        };
        // Rounded down as in KEDA, so a lag just above the limit asks for one idle consumer.
        if !self.allows_idle_consumers && lag / self.threshold > busy {
            return lag_for(busy);
        }
        lag
    }
}

#[cfg(test)]
mod tests {
    use neap_triggers::metadata::Value;

    use super::*;

    fn rules(flag: &'static str) -> LagRules {
        let mut settings = Settings::default();
        settings.replace("lagThreshold", Value::Integer(10));
        settings.replace(flag, Value::Bool(true));
        LagRules::new(&settings)
    }

    fn offsets(offsets: &[i64]) -> Offsets {
        (0..)
            .zip(offsets)
            .map(|(index, offset)| (("t".into(), index), *offset))
            .collect()
    }

    fn positions(committed: &[i64], newest: &[i64]) -> Positions {
        Positions {
            committed: offsets(committed),
            newest: offsets(newest),
            ..Positions::default()
        }
    }

    #[test]
    fn options_limit_the_consumers() {
        for (flag, lag, expected) in [
            ("", 35, 35),
            ("", 69, 69),
            ("", 70, 60),
            ("allowIdleConsumers", 500, 500),
            ("limitToPartitionsWithLag", 500, 10),
            ("ensureEvenDistributionOfPartitions", 21, 30),
            ("ensureEvenDistributionOfPartitions", 31, 60),
            ("ensureEvenDistributionOfPartitions", i64::MAX, 60),
        ] {
            let positions = positions(&[0; 6], &[lag, 0, 0, 0, 0, 0]);
            assert_eq!(
                rules(flag).measure(&positions, &Offsets::new()),
                (expected, true),
                "{flag}"
            );
        }
    }

    #[test]
    fn a_stuck_partition_only_activates() {
        let positions = positions(&[2, 3], &[9, 8]);
        assert_eq!(rules("").measure(&positions, &offsets(&[2, 1])), (5, true));
        assert_eq!(rules("").measure(&positions, &offsets(&[2, 3])), (0, true));
    }

    #[test]
    fn a_group_without_offsets_needs_a_consumer() {
        for (newest, lag) in [(&[][..], 1), (&[9, 9], 2)] {
            let measure = |flag| rules(flag).measure(&positions(&[], newest), &Offsets::new());
            assert_eq!(measure(""), (lag, true));
            assert_eq!(measure("scaleToZeroOnInvalidOffset"), (0, false));
        }
    }
}
